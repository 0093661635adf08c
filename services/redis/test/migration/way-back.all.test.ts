// Real servers and `redis-cli --rdb` copy the data of a cluster with SYNC and PSYNC.
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { call } from "@quorate/server";
import { RespClient, SEED, scaled, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { createTestAccess } from "@quorate/test-kit/access";
import { startCluster } from "@quorate/test-kit/cluster";
import { describe, expect, it } from "vitest";
import { exchange } from "../module/compare/compare.ts";
import { REDIS_8, VALKEY } from "../module/compare/redis-server.ts";
import { openTestServer } from "../server/open-server.ts";
import { randomWrites } from "./random-writes.ts";
import {
  arrives,
  commandsIn,
  expectEqual,
  FAR,
  hasServers,
  LIBRARY,
  runTool,
  SERVERS,
  sideAt,
  startServer,
  TIMEOUT_MS,
  write,
  writeSamples,
} from "./servers.ts";

const RARE =
  commandsIn(`XADD x 1-1 a 1; XADD x 1-2 a 1; XADD x 1-3 a 1; XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >
  XACKDEL x g IDS 1 1-1; XDEL x 1-2; XCLAIM x g d 0 1-2 KEEPREF; PEXPIREAT x ${FAR}; RENAME x y; XGROUP DELCONSUMER y g c
  RPUSH l a; PEXPIREAT l ${FAR}; LMOVE l l LEFT RIGHT; SADD s a; PEXPIREAT s ${FAR}; PERSIST s; MOVE s 4; FUNCTION DELETE lib`);

describe.runIf(hasServers).each(SERVERS)("$name", ({ program }) => {
  it("saves, checks and loads an RDB file of the cluster", async () => {
    const cluster = await sideAt((await openTestServer()).port);
    // `valkey-cli` does not say that it is Valkey's, so field expiries would have the format of Redis.
    await writeSamples(cluster, program === REDIS_8);
    await write(cluster, ["LOCK.TRY", "door", "ann", "600000"], ["FEED.CREATE", "feed", "PREFIX", "none"]);
    const path = join(temporaryDirectory("rdb"), "dump.rdb");
    await runTool(program, "cli", "-p", String(cluster.port), "--rdb", path);
    expect(readFileSync(path, "latin1").slice(0, 9)).toBe(program === REDIS_8 ? "REDIS0012" : "REDIS0010");
    expect(await runTool(program, "check-rdb", path)).toContain("Checksum OK");
    await write(cluster, ["DEL", "door"], ["FEED.DROP", "feed"]);
    await expectEqual(await startServer(program, { dir: dirname(path) }), cluster);
  });

  it(
    "follows random writes as a replica without a second copy, and the feed ends with the replica",
    async () => {
      const redis = await startServer(program);
      const { port, replica } = await openTestServer();
      const cluster = await sideAt(port);
      await writeSamples(cluster, redis.hasFieldExpiry);
      await write(redis, ["REPLICAOF", "127.0.0.1", String(port)]);
      await arrives(redis, cluster);
      const copyId = async () => /master_replid:(\w+)/.exec(await redis.client.run("INFO", "replication"))![1];
      const first = await copyId();
      await write(cluster, ...RARE, ["FUNCTION", "LOAD", LIBRARY.replaceAll("one", "two")]);
      const excluded = new RegExp(`^(B[LRZ]|SWAPDB${redis.hasFieldExpiry ? "" : "|HP?EXPIRE"})`);
      for (let round = 0; round <= scaled({ small: 2, all: 2, long: 200 }); round++) {
        await arrives(redis, cluster);
        await expectEqual(redis, cluster);
        await exchange(cluster.client, randomWrites(1000 * SEED + round, 1000, excluded));
      }
      await arrives(redis, cluster);
      expect(await copyId()).toBe(first);
      // The replica has not refused a command.
      expect(await redis.client.run("INFO", "stats")).toContain("unexpected_error_replies:0");
      await waitUntil(async () =>
        /state=online,offset=(\d+),.*master_repl_offset:\1\\r/.test(await cluster.client.run("INFO")),
      );
      await write(redis, ["REPLICAOF", "NO", "ONE"]);
      await waitUntil(() => replica.machine.stats.captures?.length === 0, "the end of the feed");
    },
    TIMEOUT_MS,
  );
});

it.runIf(hasServers)("a replica gets a new copy after SWAPDB", async () => {
  const redis = await startServer(VALKEY);
  const cluster = await sideAt((await openTestServer()).port);
  await write(redis, ["REPLICAOF", "127.0.0.1", String(cluster.port)]);
  await arrives(redis, cluster);
  await write(cluster, ["SWAPDB", "0", "1"]);
  await arrives(redis, cluster);
  await expectEqual(redis, cluster);
});

describe("SYNC", () => {
  it("needs an administrator, and ends when the user loses that right", async () => {
    const { connect, replica } = await openTestServer({ makeAccess: createTestAccess });
    for (const [name, ...rules] of [
      ["root", "+@all"],
      ["second", "+@all"],
      ["ann", "+@read", "+sync", "+psync"],
    ])
      await call(replica, "USER.SET", name!, "TOKEN", name!.repeat(32), ...rules);
    const ann = await connect();
    const second = await connect();
    expect(await ann.run("SYNC")).toMatch(/^-NOAUTH/);
    ann.send(["AUTH", "ann".repeat(32)], ["SYNC"], ["PSYNC", "?", "-1"], ["SYNC.OPEN", "1"], ["SYNC.READ", "1", "0"]);
    expect((await ann.replies(5)).map((reply) => reply.split(" ")[0])).toEqual(["OK", ...Array(4).fill("-NOPERM")]);
    await second.run("AUTH", "second".repeat(32));
    expect(await second.run("PSYNC", "?", "-1")).toMatch(/^FULLRESYNC \w{40} 0$/);
    await call(replica, "USER.SET", "second", "-@admin");
    await call(replica, "SET", "secret", "1");
    expect(await second.end()).not.toContain("secret");
  });

  it("counts among the eight backups, and does not delay writes for readers that read nothing", async () => {
    const cluster = await startCluster({ replicas: 1, durability: "memory", redis: {} });
    const connect = () => RespClient.connect(cluster.redisPort(0));
    const writer = await sideAt(cluster.redisPort(0));
    const readers = await Promise.all(Array.from({ length: 8 }, connect));
    for (const reader of readers) {
      expect(await reader.run("PSYNC", "?", "-1")).toMatch(/^FULLRESYNC/);
      reader.socket.pause();
    }
    expect(await (await connect()).run("SYNC")).toContain("too many backups");
    expect(cluster.replicas[0]!.backup()).toBeUndefined();
    for (let round = 0; round < 16; round++) await write(writer, ["SET", "k", String(round % 10).repeat(2 ** 20)]);
    const unsent = [...(await (await connect()).run("CLIENT", "LIST")).matchAll(/omem=(\d+)/g)].map(([, bytes]) =>
      Number(bytes),
    );
    expect(Math.max(...unsent)).toBeLessThan(2 * 2 ** 20);
    for (const reader of readers) reader.close();
    await waitUntil(() => cluster.replicas[0]!.stats()?.captures?.length === 0, "the end of the feed");
    cluster.replicas[0]!.backup()!.close();
  });
});
