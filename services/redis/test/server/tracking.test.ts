import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { call, Turns } from "@quorate/server";
import { atEnd, type RespClient } from "@quorate/test-kit";
import { createTestAccess } from "@quorate/test-kit/access";
import { describe, expect, it, vi } from "vitest";
import { openTestServer, type TestServerOptions } from "./open-server.ts";

const MIB = 1024 * 1024;
const TRACKING = ["CLIENT", "TRACKING", "ON"];

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as () => void;

/**
 * Returns the bytes of memory in use after garbage collection. It includes memory outside the heap, because V8 can store long
 * strings there. It collects twice, because only the second collection frees that memory.
 */
function usedBytes(): number {
  collectGarbage();
  collectGarbage();
  const { external, heapUsed } = process.memoryUsage();
  return external + heapUsed;
}

async function openClients(options?: TestServerOptions) {
  const { connect, replica } = await openTestServer(options);
  const cache = await connect();
  const writer = await connect();
  await cache.run("HELLO", "3");
  /** Sends a PING, and returns the push messages that arrive before its reply. */
  const messages = async (client: RespClient = cache): Promise<readonly string[]> => {
    client.send(["PING", "end"]);
    const found: string[] = [];
    for (let reply = await client.reply(); reply !== '"end"'; reply = await client.reply()) found.push(reply);
    return found;
  };
  return { cache, connect, messages, replica, writer };
}

describe("CLIENT TRACKING", () => {
  it("reports a key that begins like the prefix of another database, and BLPOP gets it", async () => {
    const { cache, connect, messages, writer } = await openClients();
    const key = "\0\x01id";
    const waiter = await connect();
    await cache.run("CLIENT", "TRACKING", "ON");
    await cache.run("LLEN", key);
    waiter.send(["BLPOP", key, "0"]);
    while (!(await writer.run("INFO", "clients")).includes("blocked_clients:1"));
    await writer.run("EVAL", "return redis.call('RPUSH', '\\0\\1id', 'job')", "0");
    expect(await waiter.reply()).toContain("job");
    expect((await messages()).join()).toMatch(/invalidate.*u0001id/);
  });

  it("reports changes of the keys that a client has read, once", async () => {
    const { cache, messages, writer } = await openClients();
    await cache.run("CLIENT", "TRACKING", "ON");
    await cache.run("MGET", "a", "b");
    await writer.run("MSET", "a", "1", "c", "1");
    await writer.run("SET", "a", "2");
    expect(await messages()).toEqual(['>["invalidate" ["a"]]']);
    await writer.run("FLUSHALL");
    expect(await messages()).toEqual(['>["invalidate" nil]']);
  });

  it.each([
    ["at once", []],
    [
      "behind a write that waits for a read",
      [
        ["GET", "other"],
        ["SET", "other", "1"],
      ],
    ],
  ])("tracks a transaction after CACHING YES that starts %s, and no later read", async (_, before) => {
    const { cache, messages, writer } = await openClients();
    const transaction = [["MULTI"], ["PTTL", "a"], ["GET", "a"], ["EXEC"]];
    const tracking = ["CLIENT", "TRACKING", "ON", "OPTIN"];
    const caching = ["CLIENT", "CACHING", "YES"];
    cache.send(...before, tracking, ...before, caching, ...transaction, ["GET", "b"]);
    await messages();
    await writer.run("MSET", "a", "1", "b", "1");
    expect(await messages()).toEqual(['>["invalidate" ["a"]]']);
  });

  it.each([[["PING"]], [["PUBLISH", "news", "x"]]])("tracks the read after CACHING NO and %j", async (between) => {
    const { cache, messages, writer } = await openClients();
    const caching = ["CLIENT", "CACHING", "NO"];
    cache.send([...TRACKING, "OPTOUT"], caching, ["GET", "b"], caching, between, ["GET", "a"]);
    await messages();
    await writer.run("MSET", "a", "1", "b", "1");
    expect(await messages()).toEqual(['>["invalidate" ["a"]]']);
  });

  it("tracks the keys that a script reads, and not those that it only declares or that another script reads", async () => {
    const { cache, messages, writer } = await openClients({ solo: { grouped: true } });
    const script = (key: string): string[] => ["EVAL", "return redis.call('GET', ARGV[1])", "1", "declared", key];
    await cache.run("CLIENT", "TRACKING", "ON");
    cache.send(script("a"), ["MULTI"], script("b"), ["EXEC"]);
    await writer.run(...script("foreign"));
    await messages();
    await writer.run("MSET", "a", "1", "b", "1", "declared", "1", "foreign", "1");
    expect(await messages()).toEqual(['>["invalidate" ["a"]]', '>["invalidate" ["b"]]']);
  });

  it.each([
    ["a declared", "KEYS[1]", "1"],
    ["an undeclared", "ARGV[1]", "0"],
  ])("tracks %s key that a script writes and then reads with OPTOUT NOLOOP", async (_, key, keyCount) => {
    const { cache, messages, writer } = await openClients();
    const script = `redis.call('SET', ${key}, 'own') return redis.call('GET', ${key})`;
    await cache.run(...TRACKING, "OPTOUT", "NOLOOP");
    expect([await cache.run("EVAL", script, keyCount, "a"), await messages()]).toEqual(['"own"', []]);
    await writer.run("SET", "a", "foreign");
    expect(await messages()).toEqual(['>["invalidate" ["a"]]']);
  });

  it("reports a change during a read after the reply", async () => {
    const { cache, replica, writer } = await openClients();
    await cache.run("CLIENT", "TRACKING", "ON");
    // The reply of the first command is late, so that of the read waits for it.
    cache.send(["BLPOP", "queue", "0"], ["GET", "a"]);
    await writer.run("SET", "a", "1");
    await writer.run("RPUSH", "queue", "x");
    expect(await cache.reply()).toBe('["queue" "x"]');
    expect(await cache.reply()).toBe('"1"');
    expect(replica.appliedIndex).toBeGreaterThan(0);
  });

  it("does not report an own change with NOLOOP when its commit also contains PUBLISH", async () => {
    const { cache, messages, replica } = await openClients({ solo: { grouped: true } });
    await cache.run("CLIENT", "TRACKING", "ON", "BCAST", "NOLOOP");
    cache.send(["SET", "a", "1"], ["PUBLISH", "news", "x"]);
    expect([await messages(), await messages(), replica.appliedIndex]).toEqual([["OK", ":0"], [], 1]);
  });

  it("reports the change of a timer with NOLOOP when its commit also contains an own change", async () => {
    let now = Date.now();
    const { cache, messages, writer } = await openClients({ solo: { clock: () => now } });
    await cache.run("CLIENT", "TRACKING", "ON", "NOLOOP");
    await cache.run("GET", "a");
    await writer.run("TIMER.SET", "t", "60000", "SET", "a", "1");
    now += 60_000;
    await cache.run("SET", "own", "1");
    expect(await messages()).toEqual(['>["invalidate" ["a"]]']);
  });

  it("reports a key with NOLOOP that was evicted in the commit of an own change", async () => {
    const { cache, messages, writer } = await openClients();
    await writer.run("SET", "a", "1", "EX", "1000");
    await writer.run("CONFIG", "SET", "maxmemory", "1000", "maxmemory-policy", "volatile-random");
    await cache.run("CLIENT", "TRACKING", "ON", "NOLOOP");
    await cache.run("GET", "a");
    await cache.run("SET", "own", "x".repeat(900));
    expect(await messages()).toEqual(['>["invalidate" ["a"]]']);
    expect(await cache.run("EXISTS", "a")).toBe(":0");
  });

  it("reports a change with NOLOOP when a transaction that only reads is answered with its commit", async () => {
    const { cache, messages, replica } = await openClients({ solo: { grouped: true } });
    await cache.run("CLIENT", "TRACKING", "ON", "NOLOOP");
    await cache.run("GET", "a");
    // The barrier of the read brings the write of another client.
    const read = replica.read.bind(replica);
    vi.spyOn(replica, "read").mockImplementationOnce((...request) => {
      void call(replica, "SET", "a", "1");
      read(...request);
    });
    cache.send(["MULTI"], ["GET", "b"], ["EXEC"]);
    expect([...(await messages()), ...(await messages())]).toContain('>["invalidate" ["a"]]');
  });

  it.each([
    ["transactions that were never finished", (key: string) => [["MULTI"], ["GET", key], ["RESET"], TRACKING]],
    ["scripts that a transaction has refused", (key: string) => [["MULTI"], ["EVAL", "return 1", "0", key]]],
  ])("keeps no memory for %s", async (_, commandsOf) => {
    const { cache, writer } = await openClients({ makeAccess: createTestAccess });
    await writer.run("ACL", "SETUSER", "default", "-eval");
    await cache.run(...TRACKING);
    const before = usedBytes();
    for (let at = 0; at < 64; at++) {
      const commands = commandsOf(String(at).padEnd(MIB, "k"));
      cache.send(...commands);
      await cache.replies(commands.length);
    }
    expect(usedBytes() - before).toBeLessThan(24 * MIB);
  });

  it("discards all caches when the replica loses its quorum", async () => {
    const { cache, replica } = await openClients();
    await cache.run("CLIENT", "TRACKING", "ON");
    await cache.run("GET", "a");
    replica.refuse("no-quorum");
    expect(await cache.reply()).toBe('>["invalidate" nil]');
  });

  it("reports own changes unless NOLOOP is set", async () => {
    const { cache, messages } = await openClients();
    for (const [options, expected] of [
      [[], ['>["invalidate" ["a"]]']],
      [["NOLOOP"], []],
    ] as const) {
      await cache.run("CLIENT", "TRACKING", "ON", ...options);
      await cache.run("GET", "a");
      await cache.run("SET", "a", "1");
      expect(await messages()).toEqual(expected);
    }
  });

  it("does not report an own change with NOLOOP when its reply waits for a turn", async () => {
    const { cache, messages } = await openClients();
    await cache.run(...TRACKING, "NOLOOP");
    await cache.run("GET", "a");
    // Only answers name their size.
    const hasTime = vi.spyOn(Turns.prototype, "hasTime").mockImplementation((_, bytes) => bytes === undefined);
    atEnd(() => hasTime.mockRestore());
    expect([await cache.run("SET", "a", "1"), await messages()]).toEqual(["OK", []]);
  });
});

describe("MONITOR", () => {
  it("shows commands and those of scripts, without secrets", async () => {
    const { connect, writer } = await openClients();
    const monitor = await connect();
    expect(await monitor.run("MONITOR")).toBe("OK");
    await writer.run("SET", "a", 'b"\n');
    await writer.run("EVAL", "return redis.call('GET', KEYS[1])", "1", "a");
    await writer.run("AUTH", "secret");
    for (const expected of [
      /^\d+\.\d{6} \[0 127.0.0.1:\d+\] "SET" "a" "b\\"\\n"$/,
      /"EVAL"/,
      /\[0 lua\] "GET" "a"$/,
      /"AUTH" "\(redacted\)"$/,
    ])
      expect(await monitor.reply()).toMatch(expected);
  });
});
