// The proxy prefers a near replica, and moves a client to it if the client cannot notice that.
import { waitUntil } from "@quorate/test-kit";
import { describe, expect, it, vi } from "vitest";
import {
  afterChecks,
  ask,
  blocked,
  nameApart,
  openTestProxy,
  pretend,
  send,
  type TestProxy,
  type Wire,
} from "./open-proxy.ts";

const NEAR = 0;
const FAR = 1;
const FAR_MS = 40;

const replicasOf = ({ proxy }: TestProxy) => [...proxy.cluster.replicas.values()];
const linksOf = (test: TestProxy): number[] => replicasOf(test).map(({ links }) => links);

async function openTwoRegions(onLink: (wire: Wire) => void = () => {}): Promise<TestProxy> {
  const test = await openTestProxy({ relays: 2, delaysMs: [0, FAR_MS], limits: { settleMs: 20 }, onLink });
  nameApart(test.proxy);
  const [near, far] = replicasOf(test);
  await waitUntil(() => far!.isBeyond(near!.tripMs));
  return test;
}

/** Runs `action` while only the distant replica works. */
async function withoutNear<T>(test: TestProxy, action: () => Promise<T>): Promise<T> {
  test.relays[NEAR]!.kill();
  await waitUntil(() => replicasOf(test)[NEAR]!.state === "down");
  const result = await action();
  test.relays[NEAR]!.revive();
  await waitUntil(() => test.proxy.cluster.nearerThan(replicasOf(test)[FAR]!) !== undefined);
  return result;
}

const clientAfter = async ({ connect }: TestProxy, line: string) => {
  const client = await connect();
  await ask(client, line);
  return client;
};

describe("with a near and a distant replica", () => {
  it("new clients get the near one, even in a burst", async () => {
    const test = await openTwoRegions();
    await Promise.all(Array.from({ length: 50 }, () => clientAfter(test, "PING")));
    expect(linksOf(test)).toEqual([50, 0]);
  });

  it("a client that always has unanswered writes leaves and returns, and each write is applied once", async () => {
    const test = await openTwoRegions();
    const client = await clientAfter(test, "SELECT 1");
    let count = 0;
    let isDone = false;
    const writing = (async () => {
      for (send(client, "INCR n"); !isDone; expect(await client.reply()).toBe(`:${++count}`)) send(client, "INCR n");
    })();
    await withoutNear(test, () => waitUntil(() => linksOf(test)[FAR] === 1 && count > 0));
    await waitUntil(() => test.proxy.counts.moves === 1);
    isDone = true;
    await writing;
    await client.reply();
    expect([await ask(client, "GET n"), linksOf(test)]).toEqual([`"${count + 1}"`, [1, 0]]);
  });

  it("a client that would notice a move stays until it would not", async () => {
    const test = await openTwoRegions();
    const lines = ["SUBSCRIBE news", "HELLO 3; CLIENT TRACKING ON", "MULTI; INCR n", "MONITOR", "PING"];
    const clients = await withoutNear(test, async () => {
      const all = await Promise.all(lines.map((line) => clientAfter(test, line)));
      send(all[4]!, "BLPOP list 0");
      await blocked(test.direct, 1);
      return all;
    });
    await afterChecks(test.proxy, 5);
    expect(linksOf(test)).toEqual([0, 5]);
    await Promise.all([ask(clients[2]!, "EXEC"), ask(test.direct, "RPUSH list a")]);
    await waitUntil(() => test.proxy.counts.moves === 2);
    expect([await clients[4]!.reply(), linksOf(test)]).toEqual(['["list" "a"]', [2, 3]]);
  });

  it("a client whose password has changed keeps its link, and tries ever more rarely", async () => {
    const test = await openTwoRegions();
    await ask(test.direct, "ACL SETUSER default on nopass ~* +@all; ACL SETUSER ann on >old ~* +@all");
    const client = await withoutNear(test, async () => {
      const signedIn = await clientAfter(test, "AUTH ann old");
      await ask(test.direct, "ACL SETUSER ann resetpass >new");
      return signedIn;
    });
    await waitUntil(() => test.links.length > 2);
    const before = test.links.length;
    await afterChecks(test.proxy, 64);
    expect(test.links.length - before).toBeLessThanOrEqual(6);
    expect([await ask(client, "INCR n"), test.proxy.counts]).toMatchObject([":1", { moves: 0, switches: 0 }]);
  });

  it("a client that has given the user `default` only the hash of a password stays signed in", async () => {
    const test = await openTwoRegions();
    const client = await withoutNear(test, () =>
      clientAfter(test, `ACL SETUSER default on #${"a".repeat(64)} ~* +@all`),
    );
    await waitUntil(() => test.links.length > 2 || test.proxy.counts.moves > 0);
    expect([await ask(client, "INCR n"), test.proxy.counts.moves]).toEqual([":1", 0]);
  });

  it("a client without a sign-in stays if its tenant has no connection left at the near replica", async () => {
    const test = await openTwoRegions();
    await ask(
      test.direct,
      "ACL SETUSER root on >root ~* +@all; AUTH root root; USER.DROP default; TENANT.SET t CONNECTIONS 1",
    );
    expect(await ask(test.direct, "USER.SET default +@all TENANT t; USER.RULES default on nopass")).toBe("OK; OK");
    const client = await withoutNear(test, () => clientAfter(test, "INCR n"));
    await waitUntil(() => test.links.length > 2 || test.proxy.counts.moves > 0);
    expect([await ask(client, "INCR n"), test.proxy.counts.moves]).toEqual([":2", 0]);
  });

  it("new clients do not queue for a near replica that is ready, but restores no link", async () => {
    const test = await openTwoRegions();
    test.limit({ silenceMs: 100 });
    for (const relay of [NEAR, FAR]) pretend(test.proxy, relay, { state: "ready", hasCaughtUp: true });
    replicasOf(test)[NEAR]!.opening += 32;
    send(await test.connect(), "PING");
    await waitUntil(() => linksOf(test)[FAR] === 1);
  });

  it("a client stays if the near replica cannot catch up, because it could miss its own writes there", async () => {
    const test = await openTwoRegions();
    const client = await withoutNear(test, async () => {
      const writer = await clientAfter(test, "SET key value");
      test.limit({ settleMs: 0 });
      vi.spyOn(test.replica, "read").mockImplementation((_, answer) =>
        answer({ kind: "refused", reason: "no-quorum" }),
      );
      for (const relay of [NEAR, FAR]) pretend(test.proxy, relay, { state: "ready", hasCaughtUp: true });
      return writer;
    });
    await waitUntil(() => test.links.length > 3);
    expect([await ask(client, "INCR n"), test.proxy.counts.moves]).toEqual([":1", 0]);
  });
});

it("replicas whose round trips differ little share the clients", async () => {
  const test = await openTestProxy({ relays: 2, limits: { settleMs: 0 } });
  nameApart(test.proxy);
  for (const relay of [0, 1]) pretend(test.proxy, relay, { tripMs: 0.2 + 4 * relay });
  await afterChecks(test.proxy, 10);
  await Promise.all(Array.from({ length: 10 }, () => clientAfter(test, "PING")));
  await afterChecks(test.proxy, 3);
  expect(linksOf(test)).toEqual([5, 5]);
});
