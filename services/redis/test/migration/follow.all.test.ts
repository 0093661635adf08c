// `quorate import --follow` and `--verify` with real servers.
import { atEnd, SEED, scaled, waitUntil } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { type Run, run, start } from "../../../../packages/node/test/cli/run.ts";
import { exchange } from "../module/compare/compare.ts";
import { REDIS_8 } from "../module/compare/redis-server.ts";
import { openTestServer } from "../server/open-server.ts";
import { randomWrites } from "./random-writes.ts";
import {
  arrives,
  commandsIn,
  contentOf,
  expectEqual,
  hasServers,
  openProxy,
  SERVERS,
  type Side,
  sideAt,
  startServer,
  TIMEOUT_MS,
  write,
  writeSamples,
} from "./servers.ts";

const openCluster = async (): Promise<Side> => sideAt((await openTestServer()).port);

function follow(from: string, to: string, ...flags: readonly string[]): Run {
  const running = start(["import", from, "--to", to, "--follow", ...flags]);
  atEnd(async () => {
    running.signal("SIGINT");
    await running.code;
  });
  return running;
}

async function finish(running: Run): Promise<{ code: number; stdout: string; stderr: string }> {
  running.signal("SIGINT");
  return { code: await running.code, ...running.output };
}

/** Commands that a primary sends to its replicas in another form. Each server knows only some of them. */
const REWRITTEN =
  commandsIn(`SETEX a 900 1; GETEX a PERSIST; INCRBYFLOAT a 0.1; SET a 2 IFEQ 1.1; DELIFEQ a 2; MSETEX 1 b 1 EX 900
  INCREX c BYINT 2 EX 900; SET d abc; BITOP DIFF e d b; BITOP ONE f d b c; HSET h a 1 b 2 c 3; HEXPIRE h 900 FIELDS 1 a
  HINCRBYFLOAT h a 0.5; HGETEX h EX 900 FIELDS 1 b; HGETDEL h FIELDS 1 c; HSETEX h FNX EX 900 FIELDS 1 d 4; SADD s 1 2 3; SPOP s 2
  RPUSH l 1 2 3; BLMOVE l m LEFT RIGHT 1; XADD x 1-1 a 1; XADD x 1-2 a 1; XADD x 1-3 a 1; XADD x MAXLEN ~ 100 LIMIT 7 * a 1
  XGROUP CREATE x g 0; XREADGROUP GROUP g c COUNT 3 STREAMS x >; XAUTOCLAIM x g d 0 0 COUNT 1; XACKDEL x g IDS 1 1-2
  XDELEX x DELREF IDS 1 1-1; XTRIM x MINID ~ 1 LIMIT 5; XADD x ACKED MAXLEN 1 * a 1; XADD y KEEPREF MAXLEN 5 * a 1; PUBLISH news 1`);

describe.runIf(hasServers).each(SERVERS)("quorate import --follow from $name", ({ program }) => {
  it(
    "applies random writes exactly once while both links break, and ends import mode",
    async () => {
      const redis = await startServer(program, { "repl-backlog-size": "64mb" });
      const cluster = await openCluster();
      await writeSamples(redis, redis.hasFieldExpiry);
      const from = await openProxy(redis.port);
      const to = await openProxy(cluster.port);
      const running = follow(`redis://127.0.0.1:${from.port}`, `redis://127.0.0.1:${to.port}`, "--verify");
      const catchUp = () => arrives(cluster, redis, () => running.output.stderr);
      await catchUp();
      await exchange(redis.client, REWRITTEN);
      await catchUp();
      await expectEqual(cluster, redis);
      for (let round = 0; round < scaled({ small: 2, all: 2, long: 200 }); round++) {
        const commands = randomWrites(1000 * SEED + round, 1000, /^B[LRZ]/);
        await exchange(redis.client, commands.slice(0, 500));
        (round % 2 === 0 ? from : to).cut();
        await exchange(redis.client, commands.slice(500));
        await catchUp();
        await expectEqual(cluster, redis);
      }
      await write(redis, ["CLIENT", "PAUSE", "60000", "WRITE"]);
      expect(await finish(running)).toMatchObject({
        code: 0,
        stdout: expect.stringMatching(/keys are equal\n.*move the clients/),
      });
      expect(await cluster.client.run("CONFIG", "GET", "import-mode")).toBe('["import-mode" "no"]');
    },
    TIMEOUT_MS,
  );
});

describe.runIf(hasServers)("quorate import --follow", () => {
  it(
    "leaves out the keys that only a feed may write, and applies the other effects of their commands",
    async () => {
      const redis = await startServer(REDIS_8);
      const cluster = await openCluster();
      const reserved = (text: string) => commandsIn(text.replaceAll("#", "quorate:feed:"));
      await write(redis, ...reserved("XADD #x * a 1; SET #a 1; MSET a 1 b 2 c 3; RPUSH l 1 2 3 4; SADD s 1 2"));
      const running = follow(redis.url, cluster.url, "--verify");
      await arrives(cluster, redis, () => running.output.stderr);
      await write(
        redis,
        ...reserved(`XADD #x * a 2; XGROUP CREATE #x g 0; EXPIRE #x 900; MSET #a 2 d #a; MSETEX 2 e 1 #b 1 EX 900; DEL #a a
          RENAME b #b; RENAME #b #c; COPY c #d; LMOVE l #l LEFT LEFT; RPOPLPUSH l #l; SMOVE s #s 1; SUNIONSTORE #t s #s
          SORT l STORE #m; SET value #a`),
      );
      await arrives(cluster, redis, () => running.output.stderr);
      expect(await finish(running)).toMatchObject({
        code: 0,
        stdout: expect.stringContaining("keys are equal"),
        stderr: expect.stringContaining('key "quorate:feed:x" in database 0 is left out'),
      });
      expect(await cluster.client.run("KEYS", "quorate:*")).toBe("[]");
    },
    TIMEOUT_MS,
  );

  it(
    "copies all keys again when Redis moves the value of such a key to an ordinary key",
    async () => {
      const redis = await startServer(REDIS_8);
      const cluster = await openCluster();
      await write(redis, ["RPUSH", "quorate:feed:l", "1", "2"]);
      const running = follow(redis.url, cluster.url, "--verify", "--replace");
      await arrives(cluster, redis, () => running.output.stderr);
      await write(redis, ...commandsIn("RENAME quorate:feed:l l; RPUSH l 3"));
      await arrives(cluster, redis, () => running.output.stderr);
      expect(await finish(running)).toMatchObject({ code: 0, stdout: expect.stringContaining("keys are equal") });
      expect(await cluster.client.run("LLEN", "l")).toBe(":3");
    },
    TIMEOUT_MS,
  );

  async function following(program = "redis-server", settings: Readonly<Record<string, string>> = {}) {
    const redis = await startServer(program, settings);
    const cluster = await openCluster();
    const running = follow(redis.url, cluster.url);
    await arrives(cluster, redis, () => running.output.stderr);
    return { redis, cluster, running };
  }

  it("keeps a session whose renewal arrives after its first expiry, and acknowledges only committed writes", async () => {
    const { redis, cluster, running } = await following("redis-server", { "repl-diskless-sync": "no" });
    await write(cluster, ["CLIENT", "PAUSE", "60000", "WRITE"]);
    await write(redis, ...commandsIn("MULTI; HSET session user 1; PEXPIRE session 20; PEXPIRE session 3600000; EXEC"));
    expect(await redis.client.run("WAIT", "1", "100")).toBe(":0");
    await write(cluster, ["CLIENT", "UNPAUSE"]);
    expect(await redis.client.run("WAIT", "1", "30000")).toBe(":1");
    expect(await cluster.client.run("HGET", "session", "user")).toBe('"1"');
    expect((await finish(running)).code).toBe(0);
  });

  it("stops at a refused command, has all earlier ones, and resumes there", async () => {
    const { redis, cluster, running } = await following();
    await write(cluster, ["SET", "list", "a string"]);
    await write(redis, ...commandsIn("INCR n; SELECT 2; MULTI; INCR n; SELECT 0; RPUSH list a; EXEC; INCR n"));
    expect(await running.code).toBe(1);
    expect(running.output.stderr).toMatch(/the cluster refuses RPUSH "list" at offset \d+: WRONGTYPE/);
    expect(await cluster.client.run("GET", "n")).toBe('"1"');
    await write(cluster, ["DEL", "list"]);
    follow(redis.url, cluster.url);
    await arrives(cluster, redis);
    await expectEqual(cluster, redis);
  });

  it("follows a replica of Redis whose primary has selected another database, and ends only with the primary", async () => {
    const primary = await startServer("redis-server");
    const cluster = await openCluster();
    const replica = await startServer("redis-server");
    await write(replica, ["REPLICAOF", "127.0.0.1", String(primary.port)]);
    await arrives(replica, primary);
    await write(primary, ...commandsIn("SELECT 5; INCR n; WAIT 1 0"));
    const running = follow(replica.url, cluster.url);
    await waitUntil(async () => (await cluster.client.run("EXISTS", "mark")) === ":1");
    await write(primary, ["INCR", "n"]);
    await arrives(cluster, primary);
    await expectEqual(cluster, primary);
    await write(replica, ["CLIENT", "PAUSE", "60000", "WRITE"]);
    await write(primary, ["INCR", "n"]);
    expect(await finish(running)).toMatchObject({ code: 1, stderr: expect.stringContaining("Redis is a replica") });
    const again = follow(primary.url, cluster.url);
    await arrives(cluster, primary);
    expect((await finish(again)).code).toBe(0);
    await expectEqual(cluster, primary);
  });

  it("stays in import mode after SIGTERM, and if the address of Redis has moved to another server", async () => {
    const old = await startServer("redis-server");
    const other = await startServer(REDIS_8);
    const cluster = await openCluster();
    const proxy = await openProxy(old.port);
    const first = follow(old.url, cluster.url);
    await arrives(cluster, old);
    first.signal("SIGTERM");
    expect([await first.code, first.output.stdout]).toEqual([1, ""]);
    const second = follow(`redis://127.0.0.1:${proxy.port}`, cluster.url);
    await arrives(cluster, old);
    proxy.redirect(other.port);
    expect(await finish(second)).toMatchObject({ code: 1, stderr: expect.stringContaining("has failed over") });
    expect(await cluster.client.run("SETTING.GET", "import-mode")).toBe('"yes"');
  });

  it("and a Redis that follows the cluster exclude each other", async () => {
    const { redis, cluster, running } = await following();
    expect(await (await sideAt(cluster.port)).client.run("PSYNC", "?", "-1")).toContain("is in import mode");
    expect((await finish(running)).code).toBe(0);
    await write(redis, ["REPLICAOF", "127.0.0.1", String(cluster.port)]);
    await arrives(redis, cluster);
    const before = await contentOf(cluster);
    const again = follow(redis.url, cluster.url, "--replace");
    expect([await again.code, again.output.stderr]).toEqual([1, expect.stringContaining("REPLICAOF NO ONE")]);
    expect([await contentOf(cluster), await contentOf(redis)]).toEqual([before, before]);
  });

  it("names a command that the cluster lacks, without its values", async () => {
    const { redis, running } = await following(REDIS_8);
    await write(redis, ...commandsIn("XADD s 1-1 a 1; XGROUP CREATE s g 0; XREADGROUP GROUP g c STREAMS s >"));
    await write(redis, ...commandsIn("MULTI; INCR n; XNACK s g FAIL IDS 1 1-1; EXEC"));
    expect(await running.code).toBe(1);
    expect(running.output.stderr).toMatch(
      /refuses XNACK "s" at offset \d+: the import does not support this command\./,
    );
  });

  it("is stopped by a second import, and by the end of import mode", async () => {
    const { redis, cluster, running } = await following();
    const stored = await cluster.client.run("IMPORT.POSITION");
    const second = follow(redis.url, cluster.url);
    await waitUntil(async () => (await cluster.client.run("IMPORT.POSITION")).slice(0, 30) !== stored.slice(0, 30));
    await write(redis, ["INCR", "n"]);
    expect([await running.code, running.output.stderr]).toEqual([
      1,
      expect.stringContaining("another import has taken over"),
    ]);
    await arrives(cluster, redis);
    await write(cluster, ["CONFIG", "SET", "import-mode", "no"]);
    await write(redis, ["INCR", "n"]);
    expect([await second.code, second.output.stderr]).toEqual([
      1,
      expect.stringContaining("import mode was turned off"),
    ]);
    expect(await cluster.client.run("GET", "n")).toBe('"1"');
    expect((await run("import", redis.url, "--to", cluster.url, "--follow")).stderr).toContain("the cluster has keys");
  });

  it("empties the cluster only with --replace if Redis demands a new copy", async () => {
    const { redis, cluster, running } = await following("redis-server", { "enable-debug-command": "yes" });
    await write(cluster, ["SET", "stale", "1"]);
    await write(redis, ["DEBUG", "CHANGE-REPL-ID"], ["CLIENT", "KILL", "TYPE", "replica"]);
    expect([await running.code, running.output.stderr]).toEqual([1, expect.stringContaining("add --replace")]);
    expect(await cluster.client.run("EXISTS", "stale")).toBe(":1");
    follow(redis.url, cluster.url, "--replace");
    await arrives(cluster, redis);
    await expectEqual(cluster, redis);
  });

  it("writes nothing if the cluster would refuse a key, or if the user of Redis may not replicate", async () => {
    const redis = await startServer(REDIS_8);
    const cluster = await openCluster();
    await write(redis, ...commandsIn("SET a 1; SETRANGE long 9000000 x; ACL SETUSER ann on >secret +info"));
    const refused = await run("import", redis.url, "--to", cluster.url, "--follow");
    expect(refused).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('key "long" in database 0 cannot be copied'),
    });
    const denied = await run("import", redis.url.replace("//", "//ann:secret@"), "--to", cluster.url, "--follow");
    expect(denied).toMatchObject({ code: 6, stderr: expect.stringContaining("+psync +replconf +info") });
    cluster.client.send(["DBSIZE"], ["SETTING.GET", "import-mode"]);
    expect(await cluster.client.replies(2)).toEqual([":0", '"no"']);
  });
});

it.runIf(hasServers)("quorate import --verify names each kind of difference", async () => {
  const redis = await startServer(REDIS_8);
  const cluster = await openCluster();
  await writeSamples(redis, true);
  await run("import", redis.url, "--to", cluster.url);
  await write(cluster, ["LOCK.TRY", "door", "ann", "600000"]);
  expect(await run("import", redis.url, "--to", cluster.url, "--verify")).toMatchObject({
    code: 0,
    stdout: "22 keys are equal\n",
  });
  const changes = {
    "a binary string": ["APPEND", "x"],
    "a list": ["LSET", "3", "x"],
    "a set": ["SPOP"],
    "a large hash": ["HSET", "word 0 ", "x"],
    "a small hash with expiries": ["HPERSIST", "FIELDS", "1", "word 0 "],
    "a large sorted set": ["ZADD", "7", "a"],
    "a HyperLogLog": ["PFADD", "1", "2", "3"],
    "a stream with groups": ["XACK", "g", "5-2"],
    expires: ["PERSIST"],
    "a small set": ["DEL"],
    extra: ["SET", "1"],
  };
  await write(
    cluster,
    ["FUNCTION", "FLUSH"],
    ...Object.entries(changes).map(([key, words]) => words.toSpliced(1, 0, key)),
  );
  const { code, stderr } = await run("import", redis.url, "--to", cluster.url, "--verify");
  expect(code).toBe(3);
  expect([...stderr.matchAll(/^key "(.*)" in/gm)].map(([, key]) => key).sort()).toEqual(Object.keys(changes).sort());
  expect(stderr).toMatch(/the functions differ.*"extra" in database 0 is missing in Redis/s);
});
