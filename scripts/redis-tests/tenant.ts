// Runs units of Redis's tests without a tenant, and as a tenant while another tenant flushes, scans and exceeds its quota.
import { setTimeout } from "node:timers/promises";
import { RespClient } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";

export type RunUnit = (
  unit: string,
  port: number,
) => Promise<{
  readonly passed: ReadonlyMap<string, number>;
  readonly failures: ReadonlyMap<string, string>;
}>;

const TOKEN = "0".repeat(32);
const PAUSE_MS = 20;
/**
 * A file of Redis's test suite is repeated while different tests pass with and without a tenant. This is the maximum number of
 * runs. Repetition is needed because some tests have a race: they do not wait until their client is blocked, and so pass only in
 * some runs.
 */
const RUNS_MAX = 4;
/**
 * The title of the only test of Redis's suite that is allowed to fail when it runs as a tenant. It resets and reads the
 * statistics of the whole replica, but a tenant may not run CONFIG RESETSTAT.
 */
const USES_COUNTERS = "XGROUP DESTROY should unblock XREADGROUP with -NOGROUP";

/**
 * Creates two tenants: `tested`, in which Redis's test suite runs, and `noisy`, which tries to disturb it. Returns a connection
 * that is signed in as a user of `noisy`. Redis's tests do not sign in and so act as the user `default`, which is therefore
 * assigned to `tested`.
 */
async function prepare(port: number): Promise<RespClient> {
  const client = await RespClient.connect(port);
  for (const line of [
    "TENANT.SET tested",
    "TENANT.SET noisy KEYS 20 BYTES 100000",
    `USER.SET root TOKEN root${TOKEN} +@all`,
    `AUTH root${TOKEN}`,
    `USER.SET noisy TOKEN noisy${TOKEN} +@all TENANT noisy`,
    "USER.SET default +@all TENANT tested",
    "ACL SETUSER default nopass",
    `AUTH noisy${TOKEN}`,
  ]) {
    const reply = await client.run(...line.split(" "));
    if (reply !== "OK") throw new Error(`${line}: ${reply}`);
  }
  return client;
}

/**
 * Tries to disturb Redis's test suite from another tenant, as whose user `client` is signed in. Until `isOver` returns true, it
 * writes keys with names that the tests use too, scans the keys, and deletes them all. Returns the number of writes that were
 * refused because they exceeded the tenant's quota.
 */
async function disturb(client: RespClient, isOver: () => boolean): Promise<number> {
  let refused = 0;
  while (!isOver()) {
    for (const key of ["mylist", "myset", "myhash", "mystream", "blist", "foo", "x"])
      await client.run("LPUSH", key, "noise");
    const pairs = Array.from({ length: 20 }, (_, at) => [`key:${at}`, "noise"]).flat();
    if ((await client.run("MSET", ...pairs)).startsWith("-OOM")) refused++;
    for (const line of ["SCAN 0", "KEYS *", "FLUSHALL", "SCRIPT FLUSH", "FUNCTION FLUSH"])
      await client.run(...line.split(" "));
    await setTimeout(PAUSE_MS);
  }
  return refused;
}

/**
 * Runs each of the given files of Redis's test suite without a tenant and as a tenant, and returns whether the same tests pass.
 * `port` is the Redis port of a cluster without users, for the runs without a tenant.
 */
export async function compareAsTenant(units: readonly string[], port: number, runUnit: RunUnit): Promise<boolean> {
  const cluster = await startProcessCluster({ durability: "os" });
  const noisy = await prepare(cluster.redisPort(0));
  let isEqual = true;
  for (const unit of units) {
    const plain = new Set<string>();
    const asTenant = new Set<string>();
    const failures = new Map<string, string>();
    const differing = (): readonly string[] =>
      [...plain, ...asTenant].filter((title) => plain.has(title) !== asTenant.has(title));
    const isSame = (): boolean => differing().every((title) => title === USES_COUNTERS);
    let refused = 0;
    for (let run = 0; run === 0 || (run < RUNS_MAX && !isSame()); run++) {
      for (const title of (await runUnit(unit, port)).passed.keys()) plain.add(title);
      let isOver = false;
      const disturbing = disturb(noisy, () => isOver);
      const result = await runUnit(unit, cluster.redisPort(0));
      isOver = true;
      refused += await disturbing;
      for (const title of result.passed.keys()) asTenant.add(title);
      for (const [title, text] of result.failures) failures.set(title, text);
    }
    console.log(
      `${unit}: ${plain.size} without a tenant, ${asTenant.size} as a tenant; the other tenant hit its quota ${refused} times`,
    );
    for (const title of differing())
      console.log(`    ${title}: ${asTenant.has(title) ? "passes only as a tenant" : failures.get(title)}`);
    isEqual &&= isSame();
  }
  return isEqual;
}
