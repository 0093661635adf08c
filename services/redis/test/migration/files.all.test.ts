// Dumps and RDB files of real servers move into a cluster.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { run } from "../../../../packages/node/test/cli/run.ts";
import type { Step } from "../../src/client/read-value.ts";
import { withWriter } from "../../src/import/import-writer.ts";
import { crc64 } from "../../src/module/rdb/crc64.ts";
import { sealed } from "../../src/module/rdb/seal.ts";
import { dumpString } from "../../src/module/rdb/writer.ts";
import { exchange } from "../module/compare/compare.ts";
import { REDIS_8 } from "../module/compare/redis-server.ts";
import type { Wire } from "../module/compare/wire.ts";
import { openTestServer } from "../server/open-server.ts";
import {
  commandsIn,
  contentOf,
  expectEqual,
  FAR,
  hasServers,
  SERVERS,
  type Side,
  sideAt,
  startServer,
  write,
  writeSamples,
} from "./servers.ts";

const openCluster = async (): Promise<Side> => sideAt((await openTestServer()).port);

async function saved({ client }: Side): Promise<string> {
  const [, directory] = await exchange(client, [["SAVE"], ["CONFIG", "GET", "dir"]]);
  return join(String((directory!.value as readonly Wire[])[1]!.value), "dump.rdb");
}

function fileOf(records: string): string {
  const path = join(temporaryDirectory("rdb"), "dump.rdb");
  const content = `REDIS0009${records}\xff`;
  writeFileSync(path, content + crc64(content), "latin1");
  return path;
}

describe.runIf(hasServers).each(SERVERS)("the keys of $name", ({ program }) => {
  it("move by MIGRATE, by an RDB file, and by a scan", async () => {
    const redis = await startServer(program);
    const cluster = await openCluster();
    await writeSamples(redis, redis.hasFieldExpiry);
    const elements = Array.from({ length: 3000 }, (_, at) => `element ${at}`);
    await write(redis, ["SADD", "in several parts", ...elements]);
    const path = await saved(redis);
    for (const source of [path, redis.url]) {
      expect(await run("import", source, "--to", cluster.url)).toMatchObject({ code: 0 });
      await expectEqual(cluster, redis);
      expect((await run("import", source, "--to", cluster.url)).stdout).toMatch(
        /^copied 0 of (\d+) .* \1 existed already\n$/,
      );
      await write(cluster, ["FLUSHALL"], ["FUNCTION", "FLUSH"]);
    }
    // MIGRATE sends the remaining time instead of the expiry.
    await write(redis, ...commandsIn("FUNCTION FLUSH; PERSIST expires; SELECT 15; FLUSHDB; SELECT 0"), [
      "PERSIST",
      "a long list",
    ]);
    const keys = Object.keys(await contentOf(redis)).flatMap((name) => (name.startsWith("0 ") ? name.slice(2) : []));
    await write(redis, ["MIGRATE", "127.0.0.1", String(cluster.port), "", "0", "60000", "COPY", "KEYS", ...keys]);
    await expectEqual(cluster, redis);
  });
});

describe.runIf(hasServers)("quorate import", () => {
  it("selects keys with --match, and lists the refused ones with --dry-run", async () => {
    const redis = await startServer("redis-server");
    const cluster = await openCluster();
    await write(redis, ...commandsIn("MSET user:1 a user:2 b other c; SETRANGE user:long 9000000 x"), [
      "SET",
      "k".repeat(1025),
      "1",
    ]);
    for (const source of [await saved(redis), redis.url]) {
      const dry = await run("import", source, "--to", cluster.url, "--dry-run");
      expect(dry).toMatchObject({ code: 1, stdout: "can copy 3 of 5 keys (0.0 MiB), 2 refused\n" });
      expect(dry.stderr).toContain('key "user:long" in database 0 cannot be copied: a value has 9000001 bytes');
      expect(await cluster.client.run("DBSIZE")).toBe(":0");
      const some = await run("import", source, "--to", cluster.url, "--match", "user:?");
      expect(some).toMatchObject({ code: 0, stdout: "copied 2 of 2 keys (0.0 MiB)\n" });
      expect(await cluster.client.run("DEL", "user:1", "user:2", "other")).toBe(":2");
    }
  });

  it("leaves out the keys that only a feed may write, and names them", async () => {
    const redis = await startServer("redis-server");
    const cluster = await openCluster();
    await write(redis, ...commandsIn("SET a 1; XADD quorate:feed:f * a 1; SET quorate:feed:g 1"));
    for (const source of [await saved(redis), redis.url]) {
      const { code, stderr, stdout } = await run("import", source, "--to", cluster.url, "--replace");
      expect([code, stdout]).toEqual([0, expect.stringContaining("copied 1 of 1 keys")]);
      expect(stderr).toContain('key "quorate:feed:f" in database 0 is left out');
      expect(await cluster.client.run("DBSIZE")).toBe(":1");
    }
  });

  it("copies a stream of Redis 8 with the entries that XNACK has released, and stops at an array before any write", async () => {
    const redis = await startServer(REDIS_8);
    const cluster = await openCluster();
    const stream = `XADD s 1-1 a 1; XADD s IDMP producer one * a 2; XGROUP CREATE s g 0; XREADGROUP GROUP g c STREAMS s >`;
    await write(redis, ...commandsIn(`${stream}; XNACK s g FAIL IDS 1 1-1`));
    expect((await run("import", await saved(redis), "--to", cluster.url)).code).toBe(0);
    await expectEqual(cluster, redis);
    await write(redis, ...commandsIn("ARSET numbers 0 a; MSET a 1 b 2 c 3 d 4"));
    const stopped = await run("import", await saved(redis), "--to", cluster.url);
    expect(stopped).toMatchObject({ code: 7, stderr: expect.stringMatching(/the type array .* in the key "numbers"/) });
    expect(await cluster.client.run("DBSIZE")).toBe(":1");
    const [dump] = await exchange(redis.client, [["DUMP", "numbers"]]);
    expect(await cluster.client.run("RESTORE", "k", "0", String(dump!.value))).toContain("Quorate has no type array");
  });
});

describe("quorate import of a file", () => {
  const STRING = `\0${dumpString("k")}${dumpString("v")}`;

  it("names the type of a module, and copies the other keys", async () => {
    const cluster = await openCluster();
    // A Bloom filter with an integer and a string.
    const value = `\x81\x30\x16\xe5\xa2\x89\xbe\xf8\x04\x02\x01\x05${dumpString("bits")}\0`;
    const result = await run("import", fileOf(`\x07${dumpString("filter")}${value}${STRING}`), "--to", cluster.url);
    expect(result).toMatchObject({ code: 1, stdout: "copied 1 of 2 keys (0.0 MiB), 1 failed\n" });
    expect(result.stderr).toContain('key "filter" in database 0 was not copied: Quorate has no type MBbloom--');
    expect(await cluster.client.run("RESTORE", "f", "0", sealed(`\x07${value}`))).toContain("no type MBbloom--");
  });

  it("reads the ziplists of Redis 6.2, and skips expired keys", async () => {
    const cluster = await openCluster();
    const ziplist = dumpString("\x10\0\0\0\x0d\0\0\0\x02\0\0\x01a\x03\xf2\xff");
    const keys = `\x0e\x01l\x01${ziplist}\x0d\x01h${ziplist}\x0c\x01z${ziplist}\xfd\x01\0\0\0${STRING}`;
    expect((await run("import", fileOf(keys), "--to", cluster.url)).stdout).toBe(
      "copied 3 of 4 keys (0.0 MiB), 1 expired\n",
    );
    cluster.client.send(...commandsIn("LRANGE l 0 -1; HGET h a; ZSCORE z a"));
    expect(await cluster.client.replies(3)).toEqual(['["a" "1"]', '"1"', '"1"']);
  });

  it.each(["a second import", "an eviction"])("reports a large key whose first parts %s has removed", async (cause) => {
    const cluster = await openCluster();
    const target = { addresses: [{ host: "127.0.0.1", port: cluster.port }], tls: false, user: "", password: "" };
    const counts = { total: 0, copied: 0, bytes: 0, kept: 0, gone: 0, failed: 0 };
    const options = { target, match: undefined, replace: false, isDryRun: false, report() {}, note() {} };
    const part: Step = (key) => ["RPUSH", key, ...Array<string>(1500).fill("x")];
    async function* steps(): AsyncGenerator<Step> {
      yield* [part, part];
      if (cause === "an eviction") await write(cluster, ["DEL", "quorate:import:0"]);
      else expect((await run("import", fileOf(STRING), "--to", cluster.url)).code).toBe(0);
      yield part;
    }
    await withWriter(options, counts, (writer) => writer.copy("list", steps(), 0));
    expect(counts).toMatchObject({ copied: 0, failed: 1 });
    expect(await cluster.client.run("KEYS", "[lq]*")).toBe("[]");
  });

  it.each([
    { event: "were evicted", expiry: FAR, failed: 1, fields: "[]" },
    { event: "have expired", expiry: "1", failed: 0, fields: '["b" "c"]' },
  ])(
    "copies all live fields of a large hash or none if its first fields $event",
    async ({ event, expiry, failed, fields }) => {
      const cluster = await openCluster();
      const target = { addresses: [{ host: "127.0.0.1", port: cluster.port }], tls: false, user: "", password: "" };
      const counts = { total: 0, copied: 0, bytes: 0, kept: 0, gone: 0, failed: 0 };
      const options = { target, match: undefined, replace: false, isDryRun: false, report() {}, note() {} };
      const value = "x".repeat(300_000);
      async function* steps(): AsyncGenerator<Step> {
        yield (key) => ["HSET", key, "a", value];
        yield (key) => ["HPEXPIREAT", key, expiry, "FIELDS", "1", "a"];
        yield (key) => ["HSET", key, "b", value];
        if (event === "were evicted") await write(cluster, ["DEL", "quorate:import:0"]);
        yield (key) => ["HSET", key, "c", value];
      }
      await withWriter(options, counts, (writer) => writer.copy("hash", steps(), 0));
      expect([counts.failed, await cluster.client.run("HKEYS", "hash")]).toEqual([failed, fields]);
    },
  );

  it("writes nothing if the file is damaged, and says why", async () => {
    const cluster = await openCluster();
    const changed = fileOf(STRING);
    writeFileSync(changed, readFileSync(changed, "latin1").replace("v", "w"), "latin1");
    for (const [path, code, message] of [
      [changed, 8, "its checksum is wrong"],
      [fileOf(`${STRING}\0\x01x\x81\0\0\0\0\x10\0\0\0`), 8, 'corrupt at byte 26, in the key "x" of database 0'],
      [fileOf(`${STRING}\x63\x01x`), 7, "has the type 99"],
      [new URL(import.meta.url).pathname, 8, "is not an RDB file"],
      [`${changed}.missing`, 2, "ENOENT"],
    ] as const)
      expect(await run("import", path, "--to", cluster.url)).toMatchObject({
        code,
        stderr: expect.stringContaining(message),
      });
    expect(await cluster.client.run("DBSIZE")).toBe(":0");
  });
});
