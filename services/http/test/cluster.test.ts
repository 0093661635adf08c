// The HTTP servers of a real cluster of three replicas, which stop and restart.

import type { Change } from "@quorate/client/api";
import { type ClientServer, createAccess, type RunningReplica } from "@quorate/server";
import { atScale, waitUntil } from "@quorate/test-kit";
import { testHost } from "@quorate/test-kit/host";
import * as fc from "fast-check";
import { createLocalCluster, type LocalCluster } from "quorate/internals";
import { describe, expect, it, onTestFinished } from "vitest";
import { startHttpServer } from "../src/http-server.ts";
import { type FetchInit, type Response, send } from "./open-server.ts";
import { type Stream, watch } from "./watch-stream.ts";

interface TestServerCluster extends LocalCluster {
  port(index: number): number;
  fetch(index: number, path: string, init?: FetchInit): Promise<Response>;
  command(index: number, ...words: readonly (string | number)[]): Promise<Response>;
}

async function openCluster(): Promise<TestServerCluster> {
  const servers = new Map<string, ClientServer>();
  const openServers = async (replica: RunningReplica): Promise<readonly ClientServer[]> => {
    const access = createAccess(replica);
    const limits = { heartbeatMs: 50 };
    const server = await startHttpServer({ ...testHost(replica, { access }), limits });
    servers.set(replica.name, server);
    return [server];
  };
  const cluster = await createLocalCluster({ replicas: 3, durability: "os", openServers });
  onTestFinished(() => cluster.close());
  const port = (index: number): number =>
    Number(servers.get(cluster.genesis.members[index]!.name)!.address.split(":").at(-1));
  const fetch = (index: number, path: string, init?: FetchInit): Promise<Response> => send(port(index), path, init);
  const open = Object.assign(cluster, {
    port,
    fetch,
    command: (index: number, ...words: readonly (string | number)[]) =>
      fetch(index, "/v1/commands", { method: "POST", json: { words } }),
  });
  for (const index of [0, 1, 2]) await serves(open, index);
  return open;
}

/** Waits until a replica serves commands. After its start, a replica refuses clients until it knows its users. */
async function serves(cluster: TestServerCluster, index: number): Promise<void> {
  await waitUntil(async () => (await cluster.command(index, "GET", "a")).status === 200);
}

const raw = { "content-type": "application/octet-stream" };

describe("HTTP servers of a cluster", () => {
  it.runIf(atScale("all"))("return a write through every other replica", async () => {
    const cluster = await openCluster();
    for (let at = 0; at < 30; at++) {
      const put = await cluster.fetch(at % 3, "/v1/kv/a", { method: "PUT", headers: raw, body: String(at) });
      expect(put.status).toBe(200);
      const got = await cluster.fetch((at + 1) % 3, "/v1/kv/a");
      expect([got.text, got.headers["etag"]]).toEqual([String(at), put.headers["etag"]]);
    }
    const status = await cluster.fetch(0, "/v1/status");
    expect(status.json).toMatchObject({ ready: true, quorum: { reached: true }, cluster: { fault: { byzantine: 0 } } });
    expect((await cluster.fetch(2, "/readyz?verbose")).text).not.toContain("[-]");
  });

  it.runIf(atScale("all"))("apply one of several concurrent conditional writes to the same revision", async () => {
    const cluster = await openCluster();
    let etag = (await cluster.fetch(0, "/v1/kv/a", { method: "PUT", headers: raw, body: "0" })).headers["etag"]!;
    for (let round = 0; round < 10; round++) {
      const responses = await Promise.all(
        Array.from({ length: 9 }, (_, at) =>
          cluster.fetch(at % 3, "/v1/kv/a", {
            method: "PUT",
            headers: { ...raw, "if-match": etag },
            body: `${round}.${at}`,
          }),
        ),
      );
      const winners = responses.flatMap(({ status }, at) => (status === 200 ? [at] : []));
      expect(winners).toHaveLength(1);
      etag = responses[winners[0]!]!.headers["etag"]!;
      expect((await cluster.fetch(round % 3, "/v1/kv/a")).text).toBe(`${round}.${winners[0]}`);
    }
  });

  it.runIf(atScale("all"))(
    "let a client resume a watch on another replica without lost or repeated revisions",
    async () => {
      const cluster = await openCluster();
      let first = 1;
      await fc.assert(
        fc.property(
          fc.array(
            fc.record({
              kind: fc.constantFrom("write", "write", "move", "stop", "start"),
              at: fc.nat(2),
              keys: fc.integer({ min: 1, max: 50 }),
            }),
            {
              minLength: 5,
              maxLength: 15,
            },
          ),
          async (steps) => {
            const running = (): readonly number[] => [0, 1, 2].filter((index) => cluster.replicas[index] !== undefined);
            const seen: Change[] = [];
            let next = first;
            let stream: Stream | undefined;
            const move = async (wanted: number): Promise<void> => {
              stream?.cut();
              seen.push(...(stream?.changes ?? []));
              next = Number(stream?.lastId ?? next);
              // A replica that is behind or not ready refuses. Then try the next one.
              for (let turn = 0; ; turn++) {
                const up = running();
                stream = await watch(
                  { port: cluster.port(up[(wanted + turn) % up.length]!) },
                  `?from=${next}`,
                  {},
                  true,
                );
                if (stream.response.statusCode === 200) return;
                stream.cut();
                stream = undefined;
              }
            };
            await move(0);
            for (const { kind, at, keys } of steps) {
              const up = running();
              if (kind === "write") {
                const words = ["MSET", ...Array.from({ length: keys }, (_, key) => [`k${key}`, "v"]).flat()];
                await cluster.command(up[at % up.length]!, ...words).catch(() => {});
              } else if (kind === "move") await move(at);
              else if (kind === "stop" && up.length === 3) await cluster.stop(at);
              else if (kind === "start" && up.length === 2)
                await cluster.start([0, 1, 2].find((index) => !up.includes(index))!);
              if (stream?.isOver) await move(at + 1);
            }
            if (running().length === 2) await cluster.start([0, 1, 2].find((index) => !running().includes(index))!);
            await cluster.ready();
            await serves(cluster, 0);
            const [, last] = (await cluster.command(0, "CHANGES.RANGE")).json.reply;
            while (seen.length + stream!.changes.length < last - first + 1) {
              if (stream!.isOver) await move(1);
              await new Promise((resolve) => setTimeout(resolve, 5));
            }
            seen.push(...stream!.changes);
            stream!.cut();
            expect(seen.map(({ revision }) => revision)).toEqual(
              Array.from({ length: last - first + 1 }, (_, at) => first + at),
            );
            first = last + 1;
          },
        ),
        { numRuns: 6 },
      );
    },
  );

  it.runIf(atScale("all"))("return the outcome of a numbered command that was sent to another replica", async () => {
    const cluster = await openCluster();
    const { session } = (await cluster.fetch(0, "/v1/sessions", { method: "POST", json: {} })).json;
    const numbered = { words: ["INCR", "n"], session, seq: 1 };
    for (const index of [0, 1, 2])
      expect((await cluster.fetch(index, "/v1/commands", { method: "POST", json: numbered })).json.reply).toBe(1);
    expect((await cluster.fetch(2, `/v1/ops/${session}/1`)).json).toEqual({ state: "applied", reply: 1 });
    expect((await cluster.fetch(1, `/v1/ops/${session}/2/resolve`, { method: "POST" })).json.state).toBe("rejected");
    const late = await cluster.fetch(0, "/v1/commands", { method: "POST", json: { ...numbered, seq: 2 } });
    expect(late.json).toMatchObject({ outcome: "rejected", code: "REJECTED" });
  });

  it("refuse commands without a quorum, serve stale reads and reports, and recover when a member returns", async () => {
    const cluster = await openCluster();
    await cluster.command(0, "SET", "a", "1");
    await cluster.stop(1);
    await cluster.stop(2);
    await waitUntil(async () => (await cluster.fetch(0, "/readyz")).status === 503);
    const refused = await cluster.command(0, "SET", "a", "2");
    expect([refused.status, refused.json.outcome, refused.json.code]).toEqual([503, "rejected", "NOQUORUM"]);
    expect((await cluster.fetch(0, "/livez")).status).toBe(200);
    const stale = await cluster.fetch(0, "/v1/kv/a?stale=true");
    expect([stale.text, stale.headers["quorate-stale"]]).toEqual(["1", "true"]);
    expect((await cluster.fetch(0, "/v1/explain")).json.healthy).toBe(false);
    await cluster.start(1);
    await waitUntil(async () => (await cluster.fetch(0, "/readyz")).status === 200);
    expect((await cluster.command(0, "GET", "a")).json.reply).toBe("1");
  });
});
