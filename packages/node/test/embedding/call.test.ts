import { waitUntil } from "@quorate/test-kit";
import { createSoloReplica } from "@quorate/test-kit/solo-replica";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  CallError,
  call,
  createLocalCluster,
  defineModule,
  type LocalCluster,
  openServers,
  Refusal,
  tryCall,
} from "../../src/index.ts";

const tally = defineModule({
  name: "tally",
  commands: {
    add(state, [name = "", by = "1"], { user }) {
      const sum = (state.get<number>(name) ?? 0) + Number(by);
      if (sum > 10) throw new Refusal(`${name} is full`, "FULL");
      state.set(name, sum);
      return { sum, by: user };
    },
    read: { readonly: true, run: (state, [name = ""]) => state.get(name) ?? 0 },
  },
});

let cluster: LocalCluster;
beforeAll(async () => {
  cluster = await createLocalCluster({ replicas: 3, durability: "memory", modules: [tally] });
});
afterAll(() => cluster.close());

async function thrown(promise: Promise<unknown>): Promise<CallError> {
  const error = await promise.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  expect(error).toBeInstanceOf(CallError);
  return error as CallError;
}

describe("call", () => {
  it("returns plain values from any replica", async () => {
    const a = cluster.replica(0);
    const b = cluster.replica(1);
    const c = cluster.replica(2);
    expect(await call(a, "SET", "greeting", "grüße")).toBe("OK");
    expect(await call(b, "GET", "greeting")).toBe("grüße");
    expect(await call(c, "GET", "nothing")).toBeNull();
    expect(await call<number>(b, "INCRBY", "n", 41n)).toBe(41);
    expect(await call(c, "INCRBY", "n", 1)).toBe(42);
    expect(await call(a, "SET", "big", "9223372036854775806")).toBe("OK");
    expect(await call(a, "INCR", "big")).toBe(9223372036854775807n);
    expect(await call(a, "RPUSH", "list", "x", 2, Uint8Array.of(0xff))).toBe(3);
    expect(await call(b, "LRANGE", "list", 0, -1)).toEqual(["x", "2", Uint8Array.of(0xff)]);
    expect(await call(a, "HSET", "hash", "field", 1.5)).toBe(1);
    expect(await call(b, "HGETALL", "hash")).toEqual(new Map([["field", "1.5"]]));
    expect(await call(a, "ZADD", "board", 2, "two")).toBe(1);
    expect(await call(b, "ZSCORE", "board", "two")).toBe(2);
  });

  it("returns bytes with the option bytes", async () => {
    const replica = cluster.replica(0);
    await call(replica, "SET", "text", "abc");
    expect(await tryCall(replica, ["GET", "text"], { bytes: true })).toMatchObject({
      kind: "committed",
      value: Uint8Array.of(97, 98, 99),
    });
  });

  it("throws a CallError for a refused command", async () => {
    const replica = cluster.replica(1);
    await call(replica, "SET", "word", "x");
    const error = await thrown(call(replica, "LPUSH", "word", "y"));
    expect(error).toMatchObject({ code: "WRONGTYPE", outcome: "rejected" });
    expect(error.message).toMatch(/^LPUSH was refused: WRONGTYPE /);
    expect(await call(replica, "GET", "word")).toBe("x");
    expect(await thrown(call(replica, "NO-SUCH", "x"))).toMatchObject({ code: "ERR", outcome: "rejected" });
    expect(await thrown(call(replica, "GET"))).toMatchObject({ code: "ERR", outcome: "rejected" });
  });

  it("reports a refused command of a transaction in its reply", async () => {
    const replica = cluster.replica(2);
    expect(await thrown(call(replica, "TXN", "THEN", 2, "INCR", "word2", 3, "LPUSH", "word", "z"))).toMatchObject({
      code: "ABORTED",
    });
    expect(await call(replica, "TXN", "IF", "MISSING", "t", "THEN", 3, "SET", "t", "1")).toEqual([1, ["OK"]]);
  });

  it("refuses commands that need a lasting connection", async () => {
    for (const name of ["MULTI", "watch"] as const)
      expect(await thrown(call(cluster.replica(0), name, "k"))).toMatchObject({ code: "ERR", outcome: "rejected" });
  });

  it("runs module commands with the given user name", async () => {
    const replica = cluster.replica(0);
    const ada = await tryCall(replica, ["tally.add", "a", 7], { user: "ada" });
    expect(ada).toMatchObject({
      kind: "committed",
      value: new Map<string, string | number>([
        ["by", "ada"],
        ["sum", 7],
      ]),
    });
    expect(await thrown(call(cluster.replica(1), "tally.add", "a", 7))).toMatchObject({ code: "FULL" });
    expect(await call(cluster.replica(2), "tally.read", "a")).toBe(7);
  });

  it("applies a numbered command once, through any replica", async () => {
    const id = await call<string>(cluster.replica(0), "SESSION.OPEN");
    const session = { id, sequence: 1, acknowledgedUpTo: 0 };
    const replies = [];
    for (const replica of cluster.replicas) replies.push(await tryCall(replica!, ["INCR", "once"], { session }));
    expect(replies.map((reply) => reply.kind === "committed" && reply.value)).toEqual([1, 1, 1]);
    const forgotten = { id: "never-opened", sequence: 1, acknowledgedUpTo: 0 };
    expect(await tryCall(cluster.replica(0), ["INCR", "once"], { session: forgotten })).toMatchObject({
      kind: "indeterminate",
    });
    expect(await call(cluster.replica(1), "GET", "once")).toBe("1");
  });

  it("keeps passwords out of the log and needs no permissions", async () => {
    const replica = createSoloReplica();
    await call(replica, "USER.SET", "ann", "+@all", "PASSWORD", "a swordfish of silver");
    const [submission, ...more] = replica.submissions;
    expect(more).toEqual([]);
    expect(Buffer.concat(submission!.words as Uint8Array[]).toString("latin1")).not.toContain("swordfish");
    expect(await call(replica, "USER.LIST")).toEqual(["ann"]);
    expect(await call(replica, "SET", "k", "v")).toBe("OK");
    await replica.close();
  });

  it("reports an unknown outcome as indeterminate", async () => {
    const replica = createSoloReplica();
    replica.blur("a block was lost");
    const error = await thrown(call(replica, "INCR", "n"));
    expect(error).toMatchObject({ code: "INDETERMINATE", outcome: "indeterminate" });
    expect(error.message).toMatch(/^the outcome of INCR is not known: a block was lost; /);
    replica.blur(undefined);
    expect(await call(replica, "GET", "n")).toBe("1");
    replica.hold();
    const outcome = await tryCall(replica, ["INCR", "n"], { timeoutMs: 20 });
    expect(outcome).toMatchObject({ kind: "indeterminate", error: { code: "INDETERMINATE" } });
    await replica.close();
  });
});

describe("call without a quorum", () => {
  it("refuses writes or reports an unknown outcome, and serves stale reads", async () => {
    const alone = await createLocalCluster({ replicas: 3, durability: "memory" });
    try {
      await call(alone.replica(0), "SET", "kept", "yes");
      await alone.kill(1);
      await alone.kill(2);
      const outcome = await tryCall(alone.replica(0), ["SET", "kept", "no"], { timeoutMs: 300 });
      expect(["rejected", "indeterminate"]).toContain(outcome.kind);
      while ((await tryCall(alone.replica(0), ["PING"], { timeoutMs: 50 })).kind === "committed");
      const read = await tryCall(alone.replica(0), ["GET", "kept"], { timeoutMs: 300 });
      expect(read).toMatchObject({ kind: "rejected", error: { code: "NOQUORUM" } });
      expect(await tryCall(alone.replica(0), ["GET", "kept"], { stale: true })).toMatchObject({
        kind: "committed",
        value: "yes",
      });
    } finally {
      await alone.close();
    }
  });
});

describe("openServers", () => {
  it("opens servers for the replicas of a local cluster", async () => {
    const listen = { host: "127.0.0.1", port: 0 };
    const open = await createLocalCluster({
      replicas: 1,
      durability: "memory",
      openServers: (replica) => openServers(replica, { http: { listen }, redis: { listen } }),
    });
    try {
      const { servers } = open.replica(0).status();
      expect(servers.map(({ name }) => name).toSorted()).toEqual(["http", "redis"]);
      const { address } = servers.find(({ name }) => name === "http")!;
      // The servers open first, and learn a moment later that there are no users.
      await waitUntil(async () => {
        const response = await fetch(`http://${address}/v1/commands`, {
          method: "POST",
          headers: { "content-type": "application/json" },
          body: JSON.stringify({ words: ["SET", "n", "1"] }),
        });
        return response.ok;
      });
      expect(await call(open.replica(0), "GET", "n")).toBe("1");
    } finally {
      await open.close();
    }
  });
});
