// Small requests that need much memory. Three replicas with the default limits and the heap that docs/reference/redis.md names survive them.
import { RespClient, waitUntil } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { beforeAll, expect, it } from "vitest";

const TEST_MS = 300_000;

let cluster: ProcessCluster;
beforeAll(async () => {
  cluster = await startProcessCluster({ durability: "os", nodeFlags: ["--max-old-space-size=512"], readyMs: TEST_MS });
}, TEST_MS);

const connect = (replica = 0): Promise<RespClient> => RespClient.connect(cluster.redisPort(replica));
const list = (count: number, item: string): string => `[${Array.from({ length: count }, () => item)}]`;

/** Asserts that every replica acknowledges a write. This also shows that it has applied all earlier commits. */
async function expectAllToServe(): Promise<void> {
  for (let replica = 0; replica < cluster.size; replica++) {
    const client = await connect(replica);
    await waitUntil(async () => (await client.run("SET", "probe", "1")) === "OK", `r${replica + 1}`, TEST_MS);
  }
  expect(cluster.serving).toHaveLength(cluster.size);
}

/**
 * Asserts that all replicas serve. Then kills and restarts them, and asserts that they serve again. This tests the recent
 * commands a second time, because a restarted replica reapplies the commits after its last checkpoint.
 */
async function expectAllToSurvive(): Promise<void> {
  await expectAllToServe();
  const replicas = cluster.serving;
  await Promise.all(replicas.map((replica) => cluster.kill(replica)));
  await Promise.all(replicas.map((replica) => cluster.start(replica)));
  await expectAllToServe();
}

it(
  "a timer cannot store a document whose index selects one array many times",
  async () => {
    const client = await connect();
    const schema = ["SCHEMA", `$${list(1800, "0")}`, "AS", "n", "NUMERIC"];
    expect(await client.run("FT.CREATE", "i", "ON", "JSON", "PREFIX", "1", "indexed", ...schema)).toBe("OK");
    const write = ["JSON.SET", "indexed", "$", `[${list(10_000, "0.5")}]`];
    expect(await client.run("TIMER.SET", "store", "1", ...write)).not.toMatch(/^-/);
    const missing = await client.run("TIMER.GET", "missing");
    await waitUntil(async () => (await client.run("TIMER.GET", "store")) === missing, "the timer", TEST_MS);
    await expectAllToSurvive();
    expect(await (await connect()).run("EXISTS", "indexed")).toBe(":0");
  },
  TEST_MS,
);

it(
  "JSON.GET of millions of short lines is an error, as a read and in a transaction",
  async () => {
    const client = await connect();
    const document = "[".repeat(12) + list(10_500, "0") + "]".repeat(12);
    expect(await client.run("JSON.SET", "lines", "$", document)).toBe("OK");
    const get = ["JSON.GET", "lines", "INDENT", " ", "NEWLINE", "\n", `$${list(900, "0")}`];
    const limit = /ERR (the JSON text would have more than|the command allocates more than|.* exceeds the limit of)/;
    expect(await client.run(...get)).toMatch(limit);
    client.send(["MULTI"], ["SET", "written", "1"], get, ["EXEC"]);
    expect((await client.replies(4)).at(-1)).toMatch(limit);
    await expectAllToSurvive();
  },
  TEST_MS,
);

it(
  "2,000 locks whose waiters have the longest names end in the same millisecond",
  async () => {
    const client = await connect();
    const locks = 2000;
    const waiters = 4;
    const locksPerScript = 100;
    const wait = (bytes: number): string => `redis.call('LOCK.WAIT', key, string.rep(at, ${bytes}), 600000, 600000)`;
    const tooLong = await client.run("EVAL", `local key, at = 'lock', 1 ${wait(8_000_000)}`, "0");
    expect(tooLong).toContain("the name of an owner has at most 1024 bytes");
    const script = `local time = redis.call('TIME')
      local left = math.max(1, ARGV[2] - time[1] * 1000 - math.floor(time[2] / 1000))
      for lock = ARGV[1], ARGV[1] + ${locksPerScript - 1} do
        local key = 'lock:' .. lock
        redis.call('LOCK.TRY', key, string.rep('0', 1024), left)
        for at = 1, ${waiters} do ${wait(1024)} end
      end`;
    // On a slow machine, the last locks end a little later than the others.
    const end = String(Date.now() + 15_000);
    for (let first = 0; first < locks; first += locksPerScript)
      expect(await client.run("EVAL", script, "0", String(first), end)).toBe("nil");
    const hasPassed = async (lock: number): Promise<boolean> =>
      (await client.run("LOCK.HOLDER", `lock:${lock}`)).includes("1".repeat(20));
    for (const lock of [0, 999, locks - 1]) await waitUntil(() => hasPassed(lock), `the end of lock ${lock}`, TEST_MS);
    await expectAllToSurvive();
  },
  TEST_MS,
);
