// Causes a known trouble, and checks that the reports name its cause. The tests compare values, and a real Redis is their control.
import { totalmem } from "node:os";
import { atEnd, RespClient, scaled, type Wire } from "@quorate/test-kit";
import { createTestAccess } from "@quorate/test-kit/access";
import { startCluster } from "@quorate/test-kit/cluster";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { hasReference, RedisServer } from "../module/compare/redis-server.ts";
import { openTestServer } from "./open-server.ts";

const MIB = 1024 * 1024;

const itemsOf = ({ value }: Wire): readonly Wire[] => value as readonly Wire[];

async function ask(client: RespClient, ...words: string[]): Promise<Wire> {
  client.send(words);
  return await client.wire();
}

async function infoOf(client: RespClient): Promise<Record<string, string | undefined>> {
  const lines = String((await ask(client, "INFO", "all")).value).split("\r\n");
  return Object.fromEntries(lines.map((line) => line.split(/:(.*)/)));
}

/** Returns the entries of the slow log, oldest first. */
async function slowLogOf(client: RespClient) {
  return itemsOf(await ask(client, "SLOWLOG", "GET", "-1"))
    .map(itemsOf)
    .map(([, , microseconds, words, address, name]) => ({
      microseconds: Number(microseconds!.value),
      command: itemsOf(words!)
        .map(({ value }) => value)
        .join(" "),
      address: address!.value,
      name: name!.value,
    }))
    .reverse();
}

async function connectToRedis(): Promise<RespClient> {
  const server = await RedisServer.start();
  atEnd(() => server.stop());
  return await RespClient.connect(server.port);
}

describe.each([
  { name: "Quorate", isPresent: true, connect: async () => await (await openTestServer()).connect() },
  { name: "Redis", isPresent: hasReference(), connect: connectToRedis },
])("$name", ({ connect, isPresent }) => {
  it.skipIf(!isPresent)("reports the memory that maxmemory counts, and keeps its peak", async () => {
    const client = await connect();
    const limit = 64 * MIB;
    await client.run("CONFIG", "SET", "maxmemory", String(limit));
    expect(Number((await infoOf(client))["used_memory"]) / limit).toBeLessThan(0.2);

    const value = "v".repeat(65_000);
    let reply = "OK";
    for (let at = 0; reply === "OK"; at++) reply = await client.run("SET", `k${at}`, value);
    expect(reply).toMatch(/^-OOM/);
    expect(Number((await ask(client, "MEMORY", "USAGE", "k0")).value) / value.length).toBeCloseTo(1.1, 0);
    const full = await infoOf(client);
    expect(Number(full["used_memory"]) / limit).toBeCloseTo(1, 1);
    // Redis takes this ratio from a periodic sample, which can be older than the writes.
    await expect.poll(async () => Number((await infoOf(client))["mem_fragmentation_ratio"] ?? 1)).toBeLessThan(2);
    expect(Number(full["total_system_memory"])).toBeGreaterThan(limit);
    expect(Number(full["total_system_memory"])).toBeLessThanOrEqual(totalmem());
    const stats = itemsOf(await ask(client, "MEMORY", "STATS")).map((item) => item.value);
    const [data, total, peak] = ["dataset.bytes", "total.allocated", "peak.allocated"].map((name) =>
      Number(stats[stats.indexOf(name) + 1]),
    );
    expect(data).toBeLessThanOrEqual(total!);
    for (const bytes of [data!, total!, peak!]) expect(Math.abs(bytes / limit - 1)).toBeLessThan(0.1);

    await client.run("FLUSHALL", "SYNC");
    const empty = await infoOf(client);
    expect(Number(empty["used_memory"]) / limit).toBeLessThan(0.2);
    expect(Number(empty["used_memory_peak"])).toBeGreaterThanOrEqual(Number(full["used_memory_peak"]));
  });

  it.skipIf(!isPresent)("counts the keys that have an expiry, after any commands", async () => {
    const client = await connect();
    const commands = [
      ...[
        "SET a 1",
        "SET a 1 EX 1000",
        "SET a 1 KEEPTTL",
        "GETEX a PERSIST",
        "EXPIRE a 1000",
        "EXPIRE a 0",
        "PERSIST a",
      ],
      ...["DEL a", "RENAME a b", "COPY a b REPLACE", "MOVE a 1", "HSET a f 1", "HEXPIRE a 1000 FIELDS 1 f", "HDEL a f"],
      ...["SELECT 0", "SELECT 1", "SWAPDB 0 1", "FLUSHDB", "FLUSHALL"],
    ].flatMap((line) => [line, line.replace(/\b[ab]\b/g, (key) => (key === "a" ? "b" : "a"))]);
    const check = async (lines: readonly string[]): Promise<void> => {
      client.send(...lines.map((line) => line.split(" ")));
      await client.replies(lines.length);
      const info = await infoOf(client);
      for (const database of ["1", "0"]) {
        client.send(["SELECT", database], ["TTL", "a"], ["TTL", "b"]);
        const times = (await client.replies(3)).slice(1).filter((time) => time !== ":-2");
        const expected = `keys=${times.length},expires=${times.filter((time) => time !== ":-1").length}`;
        expect(info[`db${database}`]?.replace(/,avg_ttl.*/, "") ?? "keys=0,expires=0").toBe(expected);
      }
    };
    const lines = fc.array(fc.constantFrom(...commands), { minLength: 1, maxLength: 6 });
    await fc.assert(fc.property(lines, check), { numRuns: scaled({ small: 300, all: 1000 }), endOnFailure: true });
  });
});

it("the peak of the memory includes data that no report has seen", async () => {
  const client = await (await openTestServer()).connect();
  await client.run("SET", "k", "v".repeat(1000));
  await client.run("DEL", "k");
  expect(await infoOf(client)).toMatchObject({ used_memory: "0", used_memory_peak: String(64 + 1 + 1000) });
});

it("a key no longer counts among those with an expiry when it has expired", async () => {
  const { connect, replica } = await openTestServer();
  const client = await connect();
  for (const seconds of ["1000", "3000"]) await client.run("SET", seconds, "1", "EX", seconds);
  replica.advance(2_000_000);
  expect((await infoOf(client))["db0"]).toBe("keys=1,expires=1,avg_ttl=0");
});

describe("a slow script among many fast commands", () => {
  const SCRIPT = "return redis.call('SET', 'slow', 1)";
  /** Longer than any real pause of this test, because the server measures its own commands with the real clock. */
  const SCRIPT_MICROSECONDS = 1_000_000_000;
  const VICTIMS = 200;

  /** Runs the script three times, each in one commit with the other commands. By the clock, each of these takes 2 µs. */
  async function runLoad() {
    let microseconds = 0;
    const workClock = (): number => (microseconds += 2) / 1000;
    const opened = await openTestServer({ solo: { grouped: true, workClock } });
    opened.replica.machine.observeScripts(() => void (microseconds += SCRIPT_MICROSECONDS - 2));
    const client = await opened.connect();
    await client.run("CONFIG", "SET", "slowlog-log-slower-than", String(SCRIPT_MICROSECONDS));
    await client.run("CONFIG", "SET", "latency-monitor-threshold", String(SCRIPT_MICROSECONDS / 1000));
    await client.run("CLIENT", "SETNAME", "culprit");
    const victims = Array.from({ length: VICTIMS / 2 }, () => ["INCR", "n"]);
    for (let round = 0; round < 3; round++) {
      client.send(...victims, ["EVAL", SCRIPT, "0"], ...victims);
      await client.replies(VICTIMS + 1);
    }
    return { ...opened, client };
  }

  it("is the only entry of the slow log, with its arguments and its client", async () => {
    const { client, server } = await runLoad();
    const command = `EVAL ${SCRIPT} 0`;
    const address = expect.stringMatching(/^127\.0\.0\.1:/);
    const entry = { microseconds: SCRIPT_MICROSECONDS, command, address, name: "culprit" };
    expect(await slowLogOf(client)).toEqual([entry, entry, entry]);
    const reported = { tookMs: SCRIPT_MICROSECONDS / 1000, command, address, user: null };
    expect(server.clients!.report().slow).toMatchObject([reported, reported, reported]);
  });

  it("adds its time only to its own statistics", async () => {
    const { client } = await runLoad();
    await client.run("GET", "n");
    expect(await infoOf(client)).toMatchObject({
      cmdstat_eval: expect.stringContaining(`calls=3,usec=${3 * SCRIPT_MICROSECONDS},`),
      cmdstat_incr: expect.stringContaining(`calls=${3 * VICTIMS},usec=${2 * 3 * VICTIMS},`),
      cmdstat_get: expect.stringContaining("calls=1,usec=2,"),
      latency_percentiles_usec_incr: "p50=2.000,p99=2.000,p99.9=2.000",
    });
    expect(await client.run("LATENCY", "LATEST")).toMatch(/^\[\["command" :\d+ :1000000 :1000000\]\]$/);
  });

  it("is in the slow log as EXEC if it runs in a transaction, and the log keeps its newest entries", async () => {
    const { client } = await runLoad();
    await client.run("CONFIG", "SET", "slowlog-max-len", "2");
    client.send(["MULTI"], ["EVAL", SCRIPT, "0"], ["EXEC"]);
    await client.replies(3);
    expect((await slowLogOf(client)).map(({ command }) => command)).toEqual([`EVAL ${SCRIPT} 0`, "EXEC"]);
    expect(await client.run("SLOWLOG", "GET", "1")).toMatch(/^\[\[:3 :\d+ :\d+ \["EXEC"\] \S+ "culprit"\]\]$/);
    expect(await client.run("SLOWLOG", "GET", "0")).toBe("[]");
  });
});

it("each replica logs a slow write, but only its origin has the values, counts the call, and logs a slow read", async () => {
  const cluster = await startCluster({ replicas: 3, redis: {} });
  const admins = await Promise.all([0, 1, 2].map((at) => RespClient.connect(cluster.redisPort(at))));
  await admins[0]!.run("ACL", "SETUSER", "ann", "on", ">ann-password", "allkeys", "+@all");
  const ann = await RespClient.connect(cluster.redisPort(1));
  await ann.run("AUTH", "ann", "ann-password");
  // With this threshold, the test does not depend on the speed of the machine.
  for (const admin of admins)
    await admin.run("CONFIG", "SET", "slowlog-log-slower-than", "0", "slowlog-max-len", "10000");
  await ann.run("EVAL", "return 'private'", "0");
  await ann.run("STRLEN", "private");
  // This command is larger than a block.
  await ann.run("APPEND", "private", "v".repeat(cluster.replica(0).genesis.limits.payloadBytesMax));
  await ann.run("TIMER.SET", "private", "1", "SET", "private-due", "1");
  await expect.poll(() => ann.run("EXISTS", "private-due")).toBe(":1");

  const ofAnn = { address: `replica:${cluster.replica(1).name}`, name: "user:ann" };
  for (const admin of [admins[0]!, admins[2]!]) {
    // A read waits until this replica has applied all earlier writes.
    await admin.run("DBSIZE");
    const log = await slowLogOf(admin);
    expect(log.filter(({ name }) => name === "user:ann")).toMatchObject([
      { command: "EVAL", ...ofAnn },
      { command: "APPEND", ...ofAnn },
      { command: "TIMER.SET", ...ofAnn },
    ]);
    expect(log).toContainEqual(expect.objectContaining({ command: "timers.run", address: "background" }));
    expect(JSON.stringify(log)).not.toMatch(/private|STRLEN/);
    expect((await infoOf(admin))["cmdstat_eval"]).toBeUndefined();
  }
  const own = (await slowLogOf(admins[1]!)).filter(({ command }) => /^(EVAL|STRLEN|APPEND)/.test(command));
  expect(own.map(({ command }) => command.slice(0, 21))).toEqual([
    "EVAL return 'private'",
    "STRLEN private",
    "APPEND private vvvvvv",
  ]);
  expect((await infoOf(admins[1]!))["cmdstat_eval"]).toContain(`calls=1,usec=${own[0]!.microseconds},`);
});

it("the users of a tenant cannot read the slow log, and count only their own keys", async () => {
  const { connect } = await openTestServer({ makeAccess: createTestAccess });
  const root = await connect();
  const ann = await connect();
  await root.run("SET", "other", "1", "EX", "1000");
  await root.run("ACL", "SETUSER", "root", "on", ">root-password", "allkeys", "+@all", "+@admin");
  await root.run("AUTH", "root", "root-password");
  expect(await root.run("TENANT.SET", "acme")).toBe("OK");
  expect(await root.run("USER.SET", "ann", "PASSWORD", "ann-password", "TENANT", "acme", "+@all", "+@admin")).toBe(
    "OK",
  );
  await ann.run("AUTH", "ann", "ann-password");
  await ann.run("SET", "own", "1");
  expect((await infoOf(ann))["db0"]).toBe("keys=1,expires=0,avg_ttl=0");
  for (const line of ["SLOWLOG GET", "SLOWLOG LEN", "SLOWLOG RESET", "LATENCY LATEST"])
    expect(await ann.run(...line.split(" "))).toMatch(/^-NOPERM/);
});
