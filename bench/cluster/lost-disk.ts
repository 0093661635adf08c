// Measures how long a member with a lost disk takes to copy a large state, and the latency for the clients of the other members
// meanwhile. Then measures how much the member fetches after it was killed during the copy, and after an absence in which few
// keys have changed.
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { StatusReport } from "@quorate/client/api";
import { endScope } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { now, pause } from "./load/clock.ts";
import { RedisClient } from "./load/redis.ts";

const MIB = 2 ** 20;
const VALUE = "v".repeat(1024);
const KEYS_PER_COMMAND = 100;
const WRITERS = 16;
const WRITES_PER_SECOND = 300;
const BEFORE_MS = 15_000;
const HEAP_MB = 512;
const KILLED_AT_SHARE = 0.8;
const CHANGED_KEYS = 500;

export async function benchLostDisk(mib: number): Promise<readonly object[]> {
  try {
    const cluster = await startProcessCluster({
      replicas: 3,
      durability: "fsync",
      nodeFlags: [`--max-old-space-size=${HEAP_MB}`],
      readyMs: 900_000,
    });
    await fill(cluster, (mib * MIB) / VALUE.length);
    console.error(`${mib} MiB written`);
    const load = new SteadyLoad(cluster);
    await pause(BEFORE_MS);
    const before = load.take();
    await cluster.kill(2);
    rmSync(join(cluster.directoryOf(2), "data"), { recursive: true });
    const began = now();
    await cluster.start(2);
    const seconds = (now() - began) / 1000;
    const during = load.take();
    const fetchedAgain = await killDuringCopy(cluster, mib * MIB);
    await load.stop();
    const fetchedChanges = await changeFewKeys(cluster, (mib * MIB) / VALUE.length, seconds);
    return [
      {
        state: `${mib} MiB`,
        "serves again after, s": Math.round(seconds),
        "writes/s of the others": Math.round(during.length / seconds),
        "median latency before, ms": at(before, 0.5),
        "median meanwhile": at(during, 0.5),
        "p99 before": at(before, 0.99),
        "p99 meanwhile": at(during, 0.99),
        "fetched after a kill at 80 %, % of the state": fetchedAgain,
        "fetched for 500 changed keys, %": fetchedChanges,
      },
    ];
  } finally {
    await endScope();
  }
}

/**
 * Returns the percentage of the state that the third replica fetched over the network when it last copied a snapshot. The numbers
 * come from the replica's log file, after the offset `logBytesBefore`.
 */
function fetchedPercent(cluster: ProcessCluster, logBytesBefore: number): number {
  const lines = readLog(cluster).slice(logBytesBefore).split("\n");
  const { doneBytes, fetchedBytes } = JSON.parse(lines.findLast((line) => line.includes('"snapshot-copied"')) ?? "{}");
  return Math.round((1000 * fetchedBytes) / doneBytes) / 10;
}

const readLog = (cluster: ProcessCluster): string => readFileSync(join(cluster.directoryOf(2), "log.jsonl"), "utf8");

async function killDuringCopy(cluster: ProcessCluster, bytes: number): Promise<number> {
  await cluster.kill(2);
  rmSync(join(cluster.directoryOf(2), "data"), { recursive: true });
  let isReady = false;
  const started = cluster.start(2).then(
    () => void (isReady = true),
    () => undefined,
  );
  for (let share = 0; share < KILLED_AT_SHARE; await pause(50)) {
    if (isReady) return Number.NaN;
    const response = await fetch(`${cluster.httpUrl(0)}/v1/status`).catch(() => undefined);
    const transfer = ((await response?.json()) as StatusReport | undefined)?.members[2]?.transfer;
    share = (transfer?.doneBytes ?? 0) / bytes;
  }
  await cluster.kill(2);
  await started;
  const { length } = readLog(cluster);
  await cluster.start(2);
  return fetchedPercent(cluster, length);
}

/**
 * Changes a few keys while the third replica is down, restarts that replica, and returns the percentage of the state that it
 * fetches over the network.
 *
 * The replica must catch up from a snapshot, not from blocks. The other replicas keep their blocks for a while after a state
 * transfer, so this function keeps writing to one further key until they have deleted the blocks that the third replica has
 * missed.
 */
async function changeFewKeys(cluster: ProcessCluster, keys: number, copySeconds: number): Promise<number> {
  const client = new RedisClient({ host: "127.0.0.1", port: cluster.redisPort(0) });
  const writeFor = async (ms: number): Promise<void> => {
    for (const until = now() + ms; now() < until; ) await client.run(["SET", "hot", VALUE.repeat(8)]);
  };
  // The third replica writes its state to its disk meanwhile.
  await writeFor(Math.max(30, 3 * copySeconds) * 1000);
  await cluster.kill(2);
  for (let nth = 0; nth < CHANGED_KEYS; nth++)
    await client.run(["SET", `key:${Math.floor(Math.random() * keys)}`, `${nth}${VALUE}`]);
  await writeFor(30_000);
  client.close();
  const { length } = readLog(cluster);
  await cluster.start(2);
  return fetchedPercent(cluster, length);
}

const at = (latencies: readonly number[], share: number): number =>
  latencies.toSorted((a, b) => a - b)[Math.floor(latencies.length * share)] ?? Number.NaN;

async function fill(cluster: ProcessCluster, count: number): Promise<void> {
  let next = 0;
  const write = async (_: unknown, nth: number): Promise<void> => {
    const client = new RedisClient({ host: "127.0.0.1", port: cluster.redisPort(nth % 3) });
    while (next < count) {
      const words = Array.from({ length: KEYS_PER_COMMAND }, () => [`key:${next++}`, VALUE]).flat();
      // Retry, because a disk that three replicas share may take longer than a client waits.
      while ((await client.run(["MSET", ...words])) !== "OK") await pause(1000);
    }
    client.close();
  };
  await Promise.all(Array.from({ length: WRITERS }, write));
}

/** Writes on a fixed schedule through the first two replicas. */
class SteadyLoad {
  /** The clients that do not wait for the answer to a write, and so can send the next one. */
  readonly #free: RedisClient[] = [];
  readonly #cluster: ProcessCluster;
  readonly #timer: NodeJS.Timeout;
  #latencies: number[] = [];
  #open = 0;
  #sent = 0;

  constructor(cluster: ProcessCluster) {
    this.#cluster = cluster;
    const began = now();
    this.#timer = setInterval(() => {
      while (this.#sent < ((now() - began) * WRITES_PER_SECOND) / 1000) void this.#write();
    }, 1);
  }

  take(): readonly number[] {
    return this.#latencies.splice(0);
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer);
    while (this.#open > 0) await pause(10);
    for (const client of this.#free) client.close();
  }

  async #write(): Promise<void> {
    const sentAt = now();
    this.#open += 1;
    this.#sent += 1;
    const port = this.#cluster.redisPort(this.#sent % 2);
    const client = this.#free.shift() ?? new RedisClient({ host: "127.0.0.1", port });
    await client.run(["SET", `key:${this.#sent * 7919}`, VALUE]);
    this.#free.push(client);
    this.#open -= 1;
    this.#latencies.push(now() - sentAt);
  }
}
