// Changes and cuts RDB files, dumps and streams of commands. Each result must be a clear error, or the data that Redis loads.
//
// Most inputs get a correct checksum, so that the change reaches the decoder. Redis also refuses some inputs whose data are intact,
// because it checks fields that the decoder does not need. The cluster must then still be able to read what it has stored.
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { DEFAULT_CONFIG } from "@quorate/machine";
import { atEnd, decode, encode, SEED, scaled, temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { run } from "../../../../packages/node/test/cli/run.ts";
import { ForwardError } from "../../src/forward/sides.ts";
import { CommandStream } from "../../src/import/command-stream.ts";
import { crc64 } from "../../src/module/rdb/crc64.ts";
import { Chance } from "../module/compare/chance.ts";
import { exchange } from "../module/compare/compare.ts";
import { REDIS_8, VALKEY } from "../module/compare/redis-server.ts";
import { openTestServer } from "../server/open-server.ts";
import {
  commandsIn,
  contentOf,
  FAR,
  hasServers,
  LIBRARY,
  type Side,
  sideAt,
  startServer,
  TIMEOUT_MS,
  write,
} from "./servers.ts";

const RUNS = scaled({ small: 50, all: 50, long: 5000 });
const LONG = "x".repeat(70);
const KEYS =
  commandsIn(`SET n 1234 PXAT ${FAR}; RPUSH l a -5 70000; SADD i 1 2; SADD s a b; SADD S a ${LONG}; ZADD z 1.5 a 2 b
  ZADD Z 1.5 a 2 ${LONG}; HSET h a 1 b 2; HSET H a 1 b ${LONG}; COPY h e; COPY H E; HPEXPIREAT e ${FAR} FIELDS 1 a
  HPEXPIREAT E ${FAR} FIELDS 1 a; XADD x 1-1 a 1; XADD x 2-1 b 2; XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >`);

function damaged(bytes: string, chance: Chance): string {
  const at = chance.below(bytes.length);
  const byte = String.fromCharCode(chance.pick([0, 0x80, 0x81, 0xff, chance.below(256), bytes.charCodeAt(at) ^ 1]));
  const before = bytes.slice(0, at);
  const after = bytes.slice(at + 1);
  return chance.weighted(
    [8, before + byte + after],
    [1, before],
    [1, before + after],
    [1, before + byte + bytes.slice(at)],
  );
}

const withChecksum = (bytes: string): string => bytes + crc64(bytes);

describe.runIf(hasServers).each([
  { name: "Redis 8", program: REDIS_8 },
  { name: "Valkey", program: VALKEY },
])("a damaged input of $name", ({ program }) => {
  async function setUp() {
    const dir = temporaryDirectory("fuzz");
    const settings = { dir, "enable-debug-command": "yes", "sanitize-dump-payload": "yes", "crash-log-enabled": "no" };
    let redis = await startServer(program, { ...settings, dbfilename: "loaded.rdb" });
    await write(redis, ...KEYS, ["FUNCTION", "LOAD", LIBRARY], ["SAVE"]);
    const path = join(dir, "loaded.rdb");
    const cluster = await sideAt((await openTestServer()).port);
    const file = readFileSync(path, "latin1");
    /** Returns the content of Redis after a command, or undefined if Redis refuses the input. It may exit for that. */
    const loaded = async (...words: readonly string[]): Promise<object | undefined> => {
      try {
        // Redis keeps the order of a packed sorted set even if a score is damaged. It sorts the members if it must unpack them.
        await write(redis, ["FLUSHALL"], ["FUNCTION", "FLUSH"], ["CONFIG", "SET", "zset-max-listpack-entries", "0"]);
        return (await redis.client.run(...words)) === "OK" ? await contentOf(redis) : undefined;
      } catch {
        await redis.stop();
        writeFileSync(path, file, "latin1");
        redis = await startServer(program, { ...settings, dbfilename: "loaded.rdb" });
        return undefined;
      }
    };
    return { redis, cluster, path, file, loaded, chance: new Chance(SEED) };
  }

  const empty = (cluster: Side) => write(cluster, ["FLUSHALL"], ["FUNCTION", "FLUSH"]);

  it("gives an error or the data of that server if it is a file", { timeout: TIMEOUT_MS }, async () => {
    const { cluster, path, file, loaded, chance } = await setUp();
    const outcomes = new Set<string>();
    for (let round = 0; round < RUNS; round++) {
      const bytes = chance.once(10) ? damaged(file, chance) : withChecksum(damaged(file.slice(0, -8), chance));
      writeFileSync(path, bytes, "latin1");
      await empty(cluster);
      const { code, stderr } = await run("import", path, "--to", cluster.url);
      const ours = await contentOf(cluster);
      const input = Buffer.from(bytes, "latin1").toString("hex");
      if (code === 1) expect(stderr, input).toContain("was not copied: ");
      else if (code !== 0) expect([code >= 7, ours], `${stderr} ${input}`).toEqual([true, { functions: "[]" }]);
      const theirs = code === 0 ? await loaded("DEBUG", "RELOAD", "NOSAVE") : undefined;
      if (theirs !== undefined) expect(ours, input).toEqual(theirs);
      outcomes.add(code !== 0 ? "refused" : theirs === undefined ? "only here" : "equal");
    }
    expect([...outcomes]).toEqual(expect.arrayContaining(["refused", "equal"]));
  });

  it("gives a sorted set in order although a damaged score is out of order", { timeout: TIMEOUT_MS }, async () => {
    const { cluster, path, file, loaded } = await setUp();
    // A listpack stores a small integer as one byte. This turns the score of b from 2 into 0.
    writeFileSync(
      path,
      withChecksum(file.slice(0, -8).replace("1.5\x04\x81b\x02\x02", "1.5\x04\x81b\x02\x00")),
      "latin1",
    );
    expect((await run("import", path, "--to", cluster.url)).code).toBe(0);
    const ours = await contentOf(cluster);
    expect(ours["0 z"]).toContain('["b 0","a 1.5"]');
    expect(ours).toEqual(await loaded("DEBUG", "RELOAD", "NOSAVE"));
  });

  it("gives an error or the data of that server if it is a dump", { timeout: TIMEOUT_MS }, async () => {
    const { redis, cluster, loaded, chance } = await setUp();
    const dumps = await exchange(
      redis.client,
      [..."nlisSzZhHeEx"].map((key) => ["DUMP", key]),
    );
    for (let round = 0; round < 2 * RUNS; round++) {
      const dump = String(chance.pick(dumps).value);
      const restore = ["RESTORE", "k", "0", withChecksum(damaged(dump.slice(0, -10), chance) + dump.slice(-10, -8))];
      const input = Buffer.from(restore[3]!, "latin1").toString("hex");
      await empty(cluster);
      const reply = await cluster.client.run(...restore);
      expect(reply, input).toMatch(/^(OK|-ERR Bad data format.*)$/);
      if (reply !== "OK") continue;
      const ours = await contentOf(cluster);
      expect(ours, input).toEqual((await loaded(...restore)) ?? ours);
    }
  });
});

const STREAM = commandsIn(
  `SELECT 0; SET a 1; MULTI; INCR a; SELECT 1; RPUSH l a b; EXEC; PING; XADD x 1-1 a 1; HSET h a 1`,
)
  .map(encode)
  .join("");

it("a damaged stream of commands gives a clear error or the commands of a strict parser, in pieces of any size", () => {
  const chance = new Chance(SEED);
  for (let round = 0; round < 50 * RUNS; round++) {
    const bytes = damaged(STREAM, chance);
    let taken = 0;
    const stream = new CommandStream(() => bytes.slice(taken, (taken += chance.between(1, 40))), 0, 0, DEFAULT_CONFIG);
    try {
      for (let next = stream.next(), at = 0; next !== undefined; next = stream.next()) {
        const strict: string[][] = [];
        expect(next.start).toBe(at);
        while (at < next.end) {
          const { wire, end } = decode(bytes, at)!;
          strict.push((wire.value as readonly { value: string }[]).map(({ value }) => value));
          at = end;
        }
        expect(next.commands).toEqual(strict.filter(([name]) => !/^(MULTI|EXEC|PING)$/i.test(name!)));
      }
    } catch (error) {
      if (!(error instanceof ForwardError)) throw error;
    }
  }
});

it.each([
  "SETTING.SET step-limit 1000",
  "TXN THEN 1 PING",
  "timer.set t 1 2 DEL a",
  "EVAL return 0",
  "EVAL return 1 quorate:feed:f",
  "XADD s MAXLEN = 5 LIMIT 9 IDMPAUTO p 1-1 a 1",
])("a stream of commands must not contain %s", (line) => {
  const stream = new CommandStream(() => encode(line.split(" ")), 0, 0, DEFAULT_CONFIG);
  expect(() => stream.next()).toThrow("the import does not support");
});

it.each(["XNACK quorate:feed:f g FAIL IDS 1 1-1", "XADD quorate:feed:f IDMPAUTO p 1-1 a 1"])(
  "the import leaves out %s, although the cluster lacks that command",
  (line) => {
    expect(new CommandStream(() => encode(line.split(" ")), 0, 0, DEFAULT_CONFIG).next()!.commands).toEqual([]);
  },
);

it.each(["RENAME quorate:feed:f a", "SUNIONSTORE a b quorate:feed:f", "SORT l GET quorate:feed:* STORE a"])(
  "the import needs a new copy after %s, because it lacks the value of that key",
  (line) => {
    const stream = new CommandStream(() => encode(line.split(" ")), 0, 0, DEFAULT_CONFIG);
    expect(() => stream.next()).toThrow("reserved for the stream of a feed");
  },
);

it.runIf(hasServers)(
  "a damaged stream of commands stops the import with the data of Redis up to that command",
  { timeout: TIMEOUT_MS },
  async () => {
    const redis = await startServer(REDIS_8);
    const cluster = await sideAt((await openTestServer()).port);
    const chance = new Chance(SEED);
    const file = withChecksum("REDIS0010\xff");
    let bytes = "";
    const serve = (socket: Socket) =>
      socket
        .on("error", () => {})
        .on("data", (request) => {
          if (/capa|version/.test(String(request))) socket.write("+OK\r\n");
          // The zeros end a command that the damage has left incomplete.
          if (request.includes("PSYNC"))
            socket.write(
              `+FULLRESYNC ${"a".repeat(40)} 0\r\n$${file.length}\r\n${file}${bytes}${"\0".repeat(1000)}`,
              "latin1",
            );
        });
    const primary = createServer(serve).listen(0, "127.0.0.1");
    atEnd(() => void primary.close());
    await once(primary, "listening");
    const url = `redis://127.0.0.1:${(primary.address() as AddressInfo).port}`;
    for (let round = 0; round < RUNS / 2; round++) {
      bytes = damaged(STREAM, chance);
      await write(cluster, ["SETTING.SET", "import-mode", "no"]);
      const { code, stderr } = await run("import", url, "--to", cluster.url, "--follow", "--replace");
      expect([code, stderr], JSON.stringify(bytes)).toEqual([
        1,
        expect.stringMatching(/(malformed command near|refuses .* at) offset/),
      ]);
      const applied = bytes.slice(0, Number((await cluster.client.run("IMPORT.POSITION")).split(" ")[3]));
      redis.client.write(`FLUSHALL\r\n${applied}ECHO end\r\n`);
      for (let reply = ""; reply !== '"end"'; reply = await redis.client.reply()) expect(reply).not.toMatch(/^-/);
      expect(await contentOf(cluster), JSON.stringify(bytes)).toEqual(await contentOf(redis));
    }
  },
);
