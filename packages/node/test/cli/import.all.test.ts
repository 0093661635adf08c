// `quorate import` with a real Redis server of any version.
import { RespClient } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { expect, it } from "vitest";
import { agree } from "../../../../services/redis/test/module/compare/agreement.ts";
import { exchange, type Words } from "../../../../services/redis/test/module/compare/compare.ts";
import { RedisServer, redisVersion } from "../../../../services/redis/test/module/compare/redis-server.ts";
import { VALUES } from "../../../../services/redis/test/module/compare/values.ts";
import { printWire, type Wire } from "../../../../services/redis/test/module/compare/wire.ts";
import { start } from "./run.ts";

const PASSWORD = "p@ss/word é";
const LARGE = 12_000;

/**
 * Matches the fields of a reply that the test ignores when it compares Redis with the data imported from it. An import does not
 * preserve the activity times of stream consumers or the sizes of Redis's internal radix trees. The other fields exist only in
 * Redis 8.
 */
const IGNORED = /^(seen-time|active-time|inactive|idle|radix-tree-.*|idmp-.*|[ip]ids-.*)$/;

/**
 * Normalizes a reply for comparison: removes the `IGNORED` fields, and reformats scores, because versions of Redis print the same
 * score differently.
 */
function normalized({ type, value }: Wire): Wire {
  if (typeof value === "string" && /^-?\d+\.\d{6,}$/.test(value)) return { type, value: String(Number(value)) };
  if (!Array.isArray(value)) return { type, value };
  const items = value as readonly Wire[];
  const kept = items.filter((_, at) => {
    const name = items[at - (at % 2)]!.value;
    return !(typeof name === "string" && IGNORED.test(name));
  });
  return { type, value: kept.map(normalized) };
}

it.skipIf(redisVersion() === undefined)(
  "copies all types and databases, reports the rest, and can be repeated",
  async () => {
    const redis = await RedisServer.start({ requirepass: PASSWORD });
    const cluster = await startCluster({ durability: "memory", redis: {} });
    const source = await RespClient.connect(redis.port);
    const target = await RespClient.connect(cluster.redisPort(1));
    await source.run("AUTH", Buffer.from(PASSWORD).toString("latin1"));

    const reads: Words[] = [];
    const fill = async (...commands: readonly Words[]): Promise<void> => {
      for (const reply of await exchange(source, commands)) expect(reply.type, printWire(reply)).not.toBe("-");
    };
    const hasFieldExpiry = (await source.run("COMMAND", "INFO", "HEXPIRE")).includes("hexpire");
    const values = Object.entries(VALUES).filter(([key]) => hasFieldExpiry || !key.endsWith("with expiries"));
    for (const [key, [create, read]] of values) {
      const named = (words: Words): Words => words.map((word) => (word === "v" ? key : word));
      await fill(...create.map(named));
      if (read[0] !== "XINFO") reads.push(named(read));
      else {
        reads.push(["XRANGE", key, "-", "+"], ["XINFO", "STREAM", key], ["XINFO", "GROUPS", key]);
        reads.push(["XPENDING", key, "g"], ["XINFO", "CONSUMERS", key, "g"]);
      }
    }
    const elements = Array.from({ length: LARGE }, (_, at) => `element ${at} ${"x".repeat(at % 200)}`);
    await fill(
      ["RPUSH", "large list", ...elements],
      ["SADD", "large set", ...elements],
      ["HSET", "large hash", ...elements],
      ["ZADD", "large zset", ...elements.flatMap((element, at) => [String(at / 7), element])],
      ["SET", "long string", "y".repeat(8 * 1024 * 1024)],
      ["SET", "\x00\xff binary", "\r\n\xfe"],
      ["SET", "expires", "1", "PX", "3600000"],
      ["PEXPIRE", "large list", "7200000"],
      ["SET", "too long", "y".repeat(8 * 1024 * 1024 + 1)],
      ["SET", "k".repeat(1025), "1"],
      ["SELECT", "15"],
      ["SET", "other", "1"],
      ["SELECT", "0"],
    );
    reads.push(["LRANGE", "large list", "0", "-1"], ["SMEMBERS", "large set"], ["HGETALL", "large hash"]);
    reads.push(["ZRANGE", "large zset", "0", "-1", "WITHSCORES"], ["GET", "long string"], ["GET", "\x00\xff binary"]);
    reads.push(["PTTL", "expires"], ["PTTL", "large list"], ["PTTL", "long string"]);
    const keys = values.length + 8;

    const from = `redis://:${encodeURIComponent(PASSWORD)}@127.0.0.1:${redis.port}`;
    const to = `redis://127.0.0.1:${cluster.redisPort(0)}`;
    const run = async (...args: readonly string[]): Promise<{ code: number; stdout: string; stderr: string }> => {
      const { code, output } = start(["import", ...args]);
      return { code: await code, ...output };
    };
    const first = await run(from, "--to", to);
    expect(first.stderr).toContain('key "too long" in database 0 was not copied: a value has 8388609 bytes');
    expect(first.stderr).toMatch(/kkk" in database 0 was not copied: .*key exceeds the maximum of 1024 bytes/);
    expect(first).toMatchObject({ code: 1, stdout: expect.stringContaining(`copied ${keys} of ${keys + 2} keys`) });

    const compareAll = async (): Promise<void> => {
      for (const read of reads) {
        const [[ours], [theirs]] = await Promise.all([exchange(target, [read]), exchange(source, [read])]);
        const isSame = agree(read, normalized(ours!), normalized(theirs!));
        expect(isSame, `${read.join(" ")}: ${printWire(ours!).slice(0, 800)} ${printWire(theirs!).slice(0, 800)}`).toBe(
          true,
        );
      }
    };
    await compareAll();
    expect(await target.run("DBSIZE")).toBe(`:${keys - 1}`);
    target.send(["SELECT", "15"], ["GET", "other"], ["SELECT", "0"]);
    expect(await target.replies(3)).toEqual(["OK", '"1"', "OK"]);

    // Existing keys stay as they are, unless they are to be replaced.
    await fill(["DEL", "too long", "k".repeat(1025)], ["RPUSH", "large list", "last"], ["SET", "new", "1"]);
    const second = await run(from, "--to", to);
    expect(second).toMatchObject({ code: 0, stdout: expect.stringMatching(/^copied 1 of .*, \d+ existed already\n$/) });
    expect(await target.run("LLEN", "large list")).toBe(`:${LARGE}`);
    const third = await run(`${from}/0`, "--to", to, "--replace");
    expect(third).toMatchObject({ code: 0, stdout: expect.stringContaining(`copied ${keys} of ${keys} keys`) });
    await compareAll();

    expect(await run(from.replace(/:[^:]*@/, ":wrong@"), "--to", to)).toMatchObject({
      code: 4,
      stderr: expect.stringContaining("refused the password"),
    });
    expect(await run(from, "--to", from)).toMatchObject({
      code: 4,
      stderr: expect.stringContaining("is not a replica"),
    });
    expect((await run("http://127.0.0.1")).code).toBe(2);
  },
);
