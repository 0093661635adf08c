// Runs units of Redis's tests without a tenant, and as a tenant while another tenant flushes, scans and exceeds its quota.
import { setTimeout } from "node:timers/promises";
import { RespClient } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";

type RunUnit = (unit: string, port: number) => Promise<{ readonly passed: ReadonlyMap<string, number> }>;

const TOKEN = "0".repeat(32);
const PAUSE_MS = 20;

/** The tests do not sign in, so their tenant is that of the user `default`. */
async function prepare(port: number): Promise<RespClient> {
  const client = await RespClient.connect(port);
  for (const line of [
    "TENANT.SET tested",
    "TENANT.SET noisy KEYS 20 BYTES 100000",
    `USER.SET root TOKEN root${TOKEN} ALLOW all`,
    `AUTH root${TOKEN}`,
    `USER.SET noisy TOKEN noisy${TOKEN} ALLOW all TENANT noisy`,
    "USER.SET default ALLOW all TENANT tested",
    "ACL SETUSER default nopass",
    `AUTH noisy${TOKEN}`,
  ]) {
    const reply = await client.run(...line.split(" "));
    if (reply !== "OK") throw new Error(`${line}: ${reply}`);
  }
  return client;
}

/** The keys have names that the tests use. Returns the number of refused writes. */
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

/** Returns whether the same tests pass. `port` is that of a cluster without users. */
export async function compareAsTenant(units: readonly string[], port: number, runUnit: RunUnit): Promise<boolean> {
  const cluster = await startProcessCluster({ durability: "os" });
  const noisy = await prepare(cluster.redisPort(0));
  let isEqual = true;
  for (const unit of units) {
    const { passed: plain } = await runUnit(unit, port);
    let isOver = false;
    const disturbing = disturb(noisy, () => isOver);
    const { passed } = await runUnit(unit, cluster.redisPort(0));
    isOver = true;
    const differing = [...new Set([...plain.keys(), ...passed.keys()])].filter(
      (title) => plain.get(title) !== passed.get(title),
    );
    console.log(
      `${unit}: ${plain.size} without a tenant, ${passed.size} as a tenant; the other tenant hit its quota ${await disturbing} times`,
    );
    for (const title of differing)
      console.log(`    ${title}: ${passed.has(title) ? "passes only" : "fails"} as a tenant`);
    isEqual &&= differing.length === 0;
  }
  return isEqual;
}
