// redis-cli, redis-benchmark, ioredis and node-redis with the server.

import { execFile, spawn } from "node:child_process";
import { atEnd, encode, RespClient, waitUntil } from "@quorate/test-kit";
import { createTestAccess } from "@quorate/test-kit/access";
import { startCluster } from "@quorate/test-kit/cluster";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { describe, expect, it } from "vitest";
import { openTestServer } from "../server/open-server.ts";
import { has } from "./tools.ts";

/** Runs a program, and resolves with its standard output. Rejects if the program fails. */
function run(program: string, args: readonly string[], input = ""): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = execFile(program, args, { timeout: 60_000, maxBuffer: 1e8 }, (failure, stdout, stderr) => {
      if (failure === null) resolve(stdout);
      else reject(new Error(`${program} ${args.join(" ")}: ${failure.message}\n${stdout}\n${stderr}`));
    });
    child.stdin!.end(input, "latin1");
  });
}

describe.runIf(has("redis-cli"))("redis-cli", () => {
  it("runs commands from arguments and from standard input, in RESP2 and RESP3", async () => {
    const { port } = await openTestServer();
    const cli = (args: readonly string[], input?: string) => run("redis-cli", ["-p", String(port), ...args], input);
    expect(await cli(["SET", "greeting", "hello"])).toBe("OK\n");
    expect(await cli(["--no-raw", "HSET", "h", "f", "1"])).toBe("(integer) 1\n");
    expect(await cli(["-3", "--no-raw", "HGETALL", "h"])).toBe('1# "f" => "1"\n');
    const lines = ["MULTI", "INCR n", "GET greeting", "EXEC", "OBJECT ENCODING greeting", "NONSENSE"];
    expect(await cli([], lines.join("\n"))).toMatch(/^OK\nQUEUED\nQUEUED\n1\nhello\n\w+\nERR unknown command/);
    expect(await cli(["--no-raw", "-n", "0", "GET", "greeting"])).toBe('"hello"\n');
    expect(await cli(["SELECT", "16"])).toBe("ERR DB index is out of range\n\n");
  });

  it("shows help from COMMAND DOCS", async () => {
    const { port } = await openTestServer();
    const cli = (...args: string[]) => run("redis-cli", ["-p", String(port), ...args]);
    // The output contains color codes.
    expect(await cli("HELP", "LOCK.TRY")).toMatch(/LOCK\.TRY\S* \S*key owner milliseconds/);
    expect(await cli("HELP", "SET")).toMatch(/key value \[NX\|XX\|IFEQ value\|IFNE value\] \[GET\]/);
  });

  it("supports --pipe, --scan, --bigkeys and --memkeys", async () => {
    const { port } = await openTestServer();
    const cli = (args: readonly string[], input?: string) => run("redis-cli", ["-p", String(port), ...args], input);
    const stream = Array.from({ length: 3000 }, (_, at) => encode(["SET", `key:${at}`, `v${at}`])).join("");
    expect(await cli(["--pipe"], stream)).toMatch(/errors: 0, replies: 3000/);
    expect((await cli(["--scan", "--pattern", "key:1*"])).trim().split("\n").length).toBe(1111);
    await cli(["RPUSH", "list", "a", "b", "c"]);
    expect(await cli(["--bigkeys"])).toMatch(/Biggest\s+list found .*list.* has 3 items/);
    expect(await cli(["--memkeys"])).toMatch(/Biggest string found/);
  });

  it("signs in with a user's password", async () => {
    const { port } = await openTestServer({ makeAccess: createTestAccess });
    const cli = (...args: string[]) => run("redis-cli", ["-p", String(port), ...args]);
    await cli("USER.SET", "ann", "PASSWORD", "ann-secret", "+@all");
    expect(await cli("--user", "ann", "-a", "ann-secret", "--no-auth-warning", "SET", "a", "1")).toBe("OK\n");
    expect(await cli("GET", "a")).toBe("NOAUTH Authentication required.\n\n");
  });
});

const BENCHMARKS =
  "PING_INLINE PING_MBULK SET GET INCR LPUSH RPUSH LPOP RPOP SADD HSET SPOP ZADD ZPOPMIN LRANGE_100 LRANGE_600 MSET".split(
    " ",
  );

describe.runIf(has("redis-benchmark"))("redis-benchmark", () => {
  it("runs every supported test, with and without pipelining", async () => {
    const { port } = await openTestServer();
    const tests = "ping,set,get,incr,lpush,rpush,lpop,rpop,sadd,hset,spop,zadd,zpopmin,lrange,mset";
    for (const pipeline of ["1", "16"]) {
      const output = await run("redis-benchmark", [
        "-p",
        String(port),
        "-q",
        "-n",
        "400",
        "-c",
        "10",
        "-P",
        pipeline,
        "-t",
        tests,
      ]);
      const lines = output.split(/[\r\n]+/);
      for (const test of BENCHMARKS) {
        const pattern = new RegExp(`^${test}.*: \\S+ requests per second`);
        expect(
          lines.some((line) => pattern.test(line.trim())),
          test,
        ).toBe(true);
      }
      expect(output).not.toMatch(/ERR|Error/);
    }
  });

  it("leaves no connections when it is killed", async () => {
    const { port, server, replica } = await openTestServer();
    const child = spawn("redis-benchmark", ["-p", String(port), "-q", "-l", "-c", "20", "-P", "64", "-t", "set"], {
      stdio: "ignore",
    });
    await waitUntil(() => replica.appliedIndex > 0, "the first command of redis-benchmark");
    child.kill("SIGKILL");
    await waitUntil(() => server.connections === 0, "the end of all connections");
  });
});

describe("ioredis", () => {
  const connect = (port: number) => {
    const redis = new Redis({ port, host: "127.0.0.1", connectionName: "ours" });
    atEnd(() => redis.disconnect());
    return redis;
  };

  it("runs pipelines, transactions, WATCH and scans", async () => {
    const { port } = await openTestServer();
    const redis = connect(port);
    expect(await redis.set("a", "1")).toBe("OK");
    const replies = await redis
      .pipeline()
      .incr("a")
      .get("a")
      .hset("h", { f: "1", g: "2" })
      .hgetall("h")
      .lpop("a")
      .exec();
    expect(replies!.slice(0, 4)).toEqual([
      [null, 2],
      [null, "2"],
      [null, 2],
      [null, { f: "1", g: "2" }],
    ]);
    expect(replies![4]![0]!.message).toMatch(/^WRONGTYPE/);
    expect(await redis.multi().incr("a").ping().get("a").exec()).toEqual([
      [null, 3],
      [null, "PONG"],
      [null, "3"],
    ]);
    const other = connect(port);
    await redis.watch("a");
    await other.set("a", "9");
    expect(await redis.multi().incr("a").exec()).toBeNull();
    await redis.mset(Object.fromEntries(Array.from({ length: 500 }, (_, at) => [`k${at}`, String(at)])));
    const found: string[] = [];
    for await (const keys of redis.scanStream({ match: "k*", count: 50 })) found.push(...(keys as string[]));
    expect(new Set(found).size).toBe(500);
    expect(await redis.getBuffer("a")).toEqual(Buffer.from("9"));
    expect(await redis.client("GETNAME")).toBe("ours");
  });

  it("pipelines commands automatically", async () => {
    const { port } = await openTestServer();
    const redis = new Redis({ port, host: "127.0.0.1", enableAutoPipelining: true });
    atEnd(() => redis.disconnect());
    const all = await Promise.all(Array.from({ length: 2000 }, () => redis.incr("n")));
    expect(all.at(-1)).toBe(2000);
  });

  it("reconnects after a restart of the server", async () => {
    const first = await openTestServer();
    const redis = new Redis({ port: first.port, host: "127.0.0.1", retryStrategy: () => 20 });
    atEnd(() => redis.disconnect());
    await redis.set("a", "1");
    await first.server.close();
    const second = await openTestServer({ listen: { host: "127.0.0.1", port: first.port } });
    expect(await redis.set("a", "2")).toBe("OK");
    expect(second.server.connections).toBe(1);
  });

  it("continues after a restart of its replica", async () => {
    const cluster = await startCluster({ durability: "fsync", redis: {} });
    const redis = new Redis(cluster.redisPort(0), { retryStrategy: () => 30, maxRetriesPerRequest: null });
    redis.on("error", () => {});
    atEnd(() => redis.disconnect());
    expect(await redis.incr("n")).toBe(1);
    await cluster.stop(0);
    const next = redis.incr("n");
    await cluster.start(0);
    expect(await next).toBe(2);
  });

  it("reads values up to the limit of the genesis", async () => {
    const valueBytesMax = 32 * 1024 * 1024;
    const cluster = await startCluster({ durability: "memory", redis: {}, limits: { valueBytesMax } });
    const writer = await RespClient.connect(cluster.redisPort(0));
    const reader = new Redis(cluster.redisPort(1));
    atEnd(() => reader.disconnect());
    const value = "x".repeat(valueBytesMax);
    expect(await writer.run("CONFIG", "GET", "proto-max-bulk-len")).toContain(`"${valueBytesMax}"`);
    expect(await writer.run("CONFIG", "SET", "proto-max-bulk-len", "512mb")).toContain("--value-mib");
    expect(await writer.run("SET", "a", value)).toBe("OK");
    expect(await writer.run("APPEND", "a", "x")).toMatch(/^-ERR string exceeds/);
    const script = "return redis.call('RPUSH', 'list', redis.call('GET', 'a'))";
    expect(await writer.run("EVAL", script, "0")).toBe(":1");
    expect((await reader.lpop("list")) === value).toBe(true);
    const keys = Array.from({ length: 26_000 }, (_, key) => `key:${key}`);
    await reader.multi(keys.map((key) => ["set", key, "1"])).exec();
    expect(await writer.run("DBSIZE")).toBe(`:${keys.length + 1}`);
  });
});

describe("node-redis", () => {
  for (const RESP of [2, 3] as const) {
    it(`runs pipelines, transactions, WATCH and scans in RESP${RESP}`, async () => {
      const { port } = await openTestServer();
      const client = createClient({ url: `redis://127.0.0.1:${port}`, RESP, name: "ours" });
      atEnd(() => client.destroy());
      await client.connect();
      expect(await Promise.all([client.set("a", "1"), client.incr("a"), client.get("a")])).toEqual(["OK", 2, "2"]);
      await client.hSet("h", { f: "1", g: "2" });
      expect({ ...(await client.hGetAll("h")) }).toEqual({ f: "1", g: "2" });
      expect(await client.multi().incr("a").get("a").exec()).toEqual([3, "3"]);
      await client.zAdd("z", [
        { score: 1.5, value: "x" },
        { score: 2, value: "y" },
      ]);
      expect(await client.zRangeWithScores("z", 0, -1)).toEqual([
        { score: 1.5, value: "x" },
        { score: 2, value: "y" },
      ]);
      const other = client.duplicate();
      atEnd(() => other.destroy());
      await other.connect();
      await client.watch("a");
      await other.set("a", "9");
      await expect(client.multi().incr("a").exec()).rejects.toThrow(/watched/i);
      await client.mSet(Array.from({ length: 300 }, (_, at): [string, string] => [`k${at}`, String(at)]));
      const found = new Set<string>();
      for await (const keys of client.scanIterator({ MATCH: "k*", COUNT: 50 })) for (const key of keys) found.add(key);
      expect(found.size).toBe(300);
      expect(await client.clientGetName()).toBe("ours");
      expect(await client.commandCount()).toBeGreaterThan(150);
      expect(await client.commandGetKeys(["MSET", "a", "1", "b", "2"])).toEqual(["a", "b"]);
    });
  }

  it("subscribes and runs commands on one connection in RESP3", async () => {
    const cluster = await startCluster({ durability: "memory", redis: {} });
    const client = createClient({ url: `redis://127.0.0.1:${cluster.redisPort(1)}`, RESP: 3 });
    atEnd(() => client.destroy());
    await client.connect();
    const received = new Promise((resolve) => void client.subscribe("news", resolve));
    await waitUntil(async () => (await client.publish("news", "hello")) > 0);
    expect(await received).toBe("hello");
    expect(await client.get("missing")).toBeNull();
  });
});
