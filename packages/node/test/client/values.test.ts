// Watched values and commands that wait, with real replicas.
import { type Client, cmd, connect, type ValuedChange, type Watch } from "@quorate/client";
import { atScale, scaled } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { openRealCluster, pause, type RealCluster } from "./real-cluster.ts";

async function open(
  options: { readonly byzantine?: number } = {},
): Promise<{ readonly cluster: RealCluster; readonly client: Client }> {
  const { byzantine = 0 } = options;
  const cluster = await openRealCluster({ replicas: byzantine > 0 ? 4 : 3, ...(byzantine > 0 ? { byzantine } : {}) });
  return { cluster, client: connect(cluster.urls, { attemptMs: 1000, timeoutMs: 20_000 }) };
}

async function take(watch: Watch<ValuedChange>, count: number): Promise<unknown[]> {
  const taken: unknown[] = [];
  for await (const { key, event, type, value } of watch) if (taken.push([key, event, type, value]) === count) break;
  return taken;
}

describe("a watch with values", () => {
  it("delivers the value of each type, and null for a removed key", async () => {
    const { client } = await open();
    const watch = client.watch({ prefix: "k:", values: true });
    await watch.started;
    await client.transaction({
      do: [
        cmd.set("k:string", "é"),
        cmd.set("k:bytes", Uint8Array.of(0xff)),
        cmd.hset("k:hash", { name: "Ada", age: 36 }),
        cmd.rpush("k:list", "a", "b"),
        cmd.sadd("k:set", "a"),
        cmd.zadd("k:zset", { ada: 1.5 }),
        cmd.command("XADD", "k:stream", "1-1", "a", "b"),
        cmd.set("k:gone", "1"),
        cmd.del("k:gone"),
      ],
    });
    expect(await take(watch, 8)).toEqual([
      ["k:string", "set", "string", "é"],
      ["k:bytes", "set", "bytes", Uint8Array.of(0xff)],
      ["k:hash", "hset", "hash", { name: "Ada", age: "36" }],
      ["k:list", "rpush", "list", ["a", "b"]],
      ["k:set", "sadd", "set", ["a"]],
      ["k:zset", "zadd", "zset", [{ member: "ada", score: 1.5 }]],
      ["k:stream", "xadd", "other", undefined],
      ["k:gone", "del", "none", null],
    ]);
    await client.close();
  });

  it("repeats a key of the initial state after a flush that came before the key was read", async () => {
    const { client } = await open();
    const watch = client.watch({ prefix: "flag:", initial: true });
    await watch.started;
    await client.command("FLUSHALL");
    await client.set("flag:a", "1");
    expect(await take(watch, 3)).toEqual([
      ["flag:a", "current", "string", "1"],
      ["", "flushall", "none", null],
      ["flag:a", "set", "string", "1"],
    ]);
    await client.close();
  });

  it.each(atScale("all") ? [0, 1] : [0])(
    "follows the state without gap or repetition while keys change (byzantine: %i)",
    async (byzantine) => {
      const { client } = await open({ byzantine });
      const keys = scaled({ small: 20, all: 40, long: 200 });
      const keyOf = (at: number): string => `k*[${at % keys}]`;
      for (let at = 0; at < keys; at += 2) await client.set(keyOf(at), `old ${at}`);
      await client.set("k*other", "not watched");
      const watch = client.watch({ prefix: "k*[", initial: true });
      const state = new Map<unknown, unknown>();
      const revisions = new Map<unknown, number>();
      const following = (async () => {
        for await (const { key, revision, type, value } of watch) {
          // Each change is delivered once, and the value of a key never goes back.
          expect(revision).toBeGreaterThan(revisions.get(key) ?? 0);
          revisions.set(key, revision);
          if (type === "none") state.delete(key);
          else state.set(key, value);
          if (value === "end") return;
        }
      })();
      for (let at = 0; at < 2 * keys; at++) {
        if (at % 5 === 0) await client.del(keyOf(at * 7));
        else await client.set(keyOf(at * 7), `new ${at}`);
      }
      await watch.loaded;
      await client.set("k*[end", "end");
      await following;
      const existing = (await client.keys("k\\*\\[*")).toSorted();
      expect([...state.keys()].toSorted()).toEqual(existing);
      expect(await client.mget(...existing)).toEqual(existing.map((key) => state.get(key)));
      await client.close();
    },
  );
});

describe("a command that waits for an element", () => {
  it("returns an element, or null after its time, and does not delay other commands", async () => {
    const { client, cluster } = await open();
    const waiting = client.blpop(["urgent", "jobs"]);
    // More writes than the session may have unacknowledged.
    for (let at = 0; at < 3; at++) await client.pipeline(Array.from({ length: 250 }, () => cmd.incr("n")));
    const other = connect(cluster.urls[1]!);
    await other.rpush("jobs", "a", "b", "c");
    expect(await waiting).toEqual({ key: "jobs", value: "a" });
    expect(await client.bytes.brpop("jobs")).toEqual({ key: "jobs", value: Uint8Array.of(0x63) });
    expect(await client.blmove("jobs", "running", "LEFT", "RIGHT")).toBe("b");
    expect(await client.blpop("jobs", { waitMs: 50 })).toBe(null);
    await client.set("text", "x");
    await expect(client.blpop("text")).rejects.toMatchObject({ code: "WRONGTYPE" });
    // In a transaction it does not wait.
    expect(await client.transaction({ do: [cmd.blpop("jobs")] })).toEqual({ held: true, replies: [null] });
    const stop = new AbortController();
    const aborted = client.with({ signal: stop.signal }).blpop("jobs");
    await pause(20);
    stop.abort();
    await expect(aborted).rejects.toMatchObject({ name: "RejectedError" });
    await client.rpush("jobs", "d");
    expect(await client.llen("jobs")).toBe(1);
    await Promise.all([client.close(), other.close()]);
  });

  it.runIf(atScale("all")).each(scaled({ small: [0], all: [0], long: [0, 1] }))(
    "takes each element once while replicas restart (byzantine: %i)",
    async (byzantine) => {
      const { cluster, client } = await open({ byzantine });
      const producer = connect(cluster.urls, { attemptMs: 1000, timeoutMs: 20_000 });
      const elements = Array.from({ length: scaled({ small: 50, all: 50, long: 150 }) }, (_, at) => String(at));
      const taken: string[] = [];
      const workers = Array.from({ length: 5 }, async () => {
        while (taken.length < elements.length) {
          const popped = await client.blpop("jobs", { waitMs: 1000 });
          if (popped !== null) taken.push(popped.value);
        }
      });
      const restarts = (async () => {
        for (let round = 0; taken.length < elements.length; round++) {
          const index = round % cluster.replicas.length;
          await cluster.stop(index);
          await pause(50);
          await cluster.start(index);
          await cluster.ready();
        }
      })();
      for (const element of elements) {
        await producer.rpush("jobs", element);
        await pause(10);
      }
      await Promise.all(workers);
      await restarts;
      expect(taken.toSorted()).toEqual(elements.toSorted());
      expect(await client.llen("jobs")).toBe(0);
      await Promise.all([client.close(), producer.close()]);
    },
  );
});
