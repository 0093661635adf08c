import { type ClientEvent, connect } from "@quorate/client";
import { atEnd, waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { expect, it } from "vitest";

it("a client survives the replacement of every replica, and applies each write once", async () => {
  const cluster = await startCluster({ http: {} });
  const urls = new Set([cluster.httpUrl(0)]);
  const log = (event: ClientEvent): void => {
    if (event.kind === "replica-added") urls.add(event.url);
    if (event.kind === "replica-removed") urls.delete(event.url);
  };
  const client = connect([...urls], { log });
  const fixed = connect([...urls], { followMembers: false, timeoutMs: 1_000 });
  atEnd(() => Promise.all([client.close(), fixed.close()]));
  await fixed.get("n").catch(() => undefined);
  let count = 0;
  const writeUntilKnown = (indexes: readonly number[]) =>
    waitUntil(
      async () => {
        expect(await client.incr("n")).toBe(++count);
        return String([...urls].sort()) === String(indexes.map(cluster.httpUrl).sort());
      },
      () => [...urls].join(),
    );
  await writeUntilKnown([0, 1, 2]);
  await cluster.kill(0);
  for (const old of [0, 1, 2]) {
    await cluster.replace(old);
    await writeUntilKnown([old + 1, old + 2, old + 3]);
  }
  expect(await client.get("n")).toBe(String(count));
  await expect(fixed.get("n")).rejects.toThrow();
});

it("a client does not use a named URL at which another cluster answers", async () => {
  const other = await startCluster({ replicas: 1, http: {} });
  const wrong = { host: "127.0.0.1", port: Number(new URL(other.httpUrl(0)).port) };
  const cluster = await startCluster({ http: { others: new Map([["r2", wrong]]) } });
  const added: string[] = [];
  const asked: string[] = [];
  const client = connect(cluster.httpUrl(0), {
    log: (event) => void (event.kind === "replica-added" && added.push(event.url)),
    fetch: (url, init) => {
      asked.push(String(url));
      return fetch(url, init);
    },
  });
  atEnd(() => client.close());
  await client.get("k");
  await waitUntil(() => asked.filter((url) => url.startsWith(other.httpUrl(0))).length >= 2, "a second attempt");
  expect(added).toEqual([cluster.httpUrl(2)]);
});
