// The time that a replica takes to start, with a small and with a large state. The process includes Node.js itself.
import { endScope } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { now, pause } from "./load/clock.ts";
import { RedisClient } from "./load/redis.ts";

const MIB = 2 ** 20;
const SMALL_MIB = 20;
const LIVE_MS_MAX = 1000;
/** The maximum time by which the start with the large state may be slower than the start with the small state. */
const LONGER_MS_MAX = 1000;
const RUNS = 3;
const VALUE_BYTES = 10_000;
const KEYS_PER_COMMAND = 50;
const WRITERS = 4;
const POLL_MS = 5;
/**
 * The number of small commits that the benchmark makes after it has filled the store. After this many commits, the block log no
 * longer needs the large blocks that carried the data.
 */
const SETTLING_COMMITS = 3000;

interface Started {
  /** The time from the start of the process until `/livez` succeeds. */
  readonly liveMs: number;
  /** The time from the start of the process until the replica serves. */
  readonly readyMs: number;
}

export async function benchStart(largeMib: number): Promise<readonly object[]> {
  try {
    const cluster = await startProcessCluster({ replicas: 1, durability: "os", readyMs: 600_000 });
    const rows: object[] = [];
    const fastest: number[] = [];
    let written = 0;
    for (const mib of [SMALL_MIB, largeMib]) {
      written = await fill(cluster, written, (mib * MIB) / VALUE_BYTES);
      await settle(cluster);
      console.error(`${mib} MiB written`);
      for (const end of ["stop", "kill"] as const) {
        const runs: Started[] = [];
        while (runs.length < RUNS) runs.push(await restart(cluster, end));
        const [liveMs, readyMs] = [least(runs, "liveMs"), least(runs, "readyMs")];
        if (end === "stop") fastest.push(readyMs);
        if (liveMs > LIVE_MS_MAX) process.exitCode = 1;
        console.error(`${mib} MiB, ${end}: ${runs.map((run) => JSON.stringify(run)).join(" ")}`);
        rows.push({
          "values in the state": `${mib} MiB`,
          "ended by": end === "stop" ? "SIGTERM" : "`kill -9`",
          "`/livez` succeeds after, ms": liveMs,
          "serves after, ms": readyMs,
        });
      }
    }
    if (fastest[1]! - fastest[0]! > LONGER_MS_MAX) process.exitCode = 1;
    return rows;
  } finally {
    await endScope();
  }
}

/** Returns the shortest of the measured times, because other load on the machine can only make a start slower. */
const least = (runs: readonly Started[], of: keyof Started): number =>
  Math.round(Math.min(...runs.map((run) => run[of])));

async function restart(cluster: ProcessCluster, end: "stop" | "kill"): Promise<Started> {
  await cluster[end](0);
  const began = now();
  const starting = cluster.start(0);
  while (!(await isLive(cluster))) await pause(POLL_MS);
  const liveMs = now() - began;
  await starting;
  return { liveMs, readyMs: now() - began };
}

async function isLive(cluster: ProcessCluster): Promise<boolean> {
  try {
    return (await fetch(`${cluster.httpUrl(0)}/livez`)).ok;
  } catch {
    return false;
  }
}

/**
 * Makes many small commits, so that the block log drops the large blocks with which the benchmark has filled the store. A
 * starting replica reads its block log, so these blocks would slow down the start. That delay depends on the newest writes,
 * whereas the benchmark measures the effect of the size of the state.
 */
async function settle(cluster: ProcessCluster): Promise<void> {
  const client = new RedisClient({ host: "127.0.0.1", port: cluster.redisPort(0) });
  for (let commit = 0; commit < SETTLING_COMMITS; commit++) await client.run(["INCR", "commits"]);
  client.close();
}

/** Writes new keys to a cluster that has `from` keys, until it has at least `count`. Returns the new number of keys. */
async function fill(cluster: ProcessCluster, from: number, count: number): Promise<number> {
  const value = "v".repeat(VALUE_BYTES);
  let next = from;
  const write = async (): Promise<void> => {
    const client = new RedisClient({ host: "127.0.0.1", port: cluster.redisPort(0) });
    while (next < count) {
      const keys = Array.from({ length: KEYS_PER_COMMAND }, () => `key:${next++}`);
      const reply = await client.run(["MSET", ...keys.flatMap((key) => [key, value])]);
      if (reply !== "OK") throw new Error(`MSET failed: ${JSON.stringify(reply)}`);
    }
    client.close();
  };
  await Promise.all(Array.from({ length: WRITERS }, write));
  return next;
}
