// Resources of a running cluster: CPU time while it is idle, then memory and disk under an hour of load. The load overwrites
// the same keys or lets them expire, so any unlimited growth is a defect.

import { readFileSync } from "node:fs";
import { endScope } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import type { Findings } from "../../packages/sim/src/cli/experiment.ts";
import { cpuSeconds } from "./cpu-seconds.ts";
import { now, pause } from "./load/clock.ts";
import { ConnectionEnded, RedisClient, RespError } from "./load/redis.ts";

const REPLICAS = 5;
const CONNECTIONS = 20;
const COMMANDS_PER_SECOND = 300;
const SETTLE_MS = 5_000;
const IDLE_MS = 60_000;
const SAMPLE_MS = 5_000;
const ROWS = 12;
/** The limit on the resident memory of a replica, above which the benchmark fails. */
const RESIDENT_MIB_MAX = 400;
const IDLE_PERCENT_MAX = 1;
const VALUE = "v".repeat(200);

export async function benchEndurance(minutes: number): Promise<Findings> {
  try {
    return await measure(await startProcessCluster({ replicas: REPLICAS }), minutes * 60_000);
  } finally {
    await endScope();
  }
}

async function measure(cluster: ProcessCluster, durationMs: number): Promise<Findings> {
  const idle = await measureIdle(cluster);
  const load = new Load(cluster);
  const running = load.run(durationMs);
  const rows: object[] = [];
  let highest = 0;
  const from = now();
  for (let row = 1; row <= ROWS; row++) {
    const endMs = (row * durationMs) / ROWS;
    let highestInRow = 0;
    for (let elapsedMs = 0; elapsedMs < endMs; elapsedMs = now() - from) {
      await pause(Math.min(SAMPLE_MS, endMs - elapsedMs));
      highestInRow = Math.max(highestInRow, ...forEachReplica(cluster, residentMib));
    }
    highest = Math.max(highest, highestInRow);
    rows.push({
      minutes: (endMs / 60_000).toFixed(1),
      commands: load.answered,
      errors: [...load.errors.values()].reduce((sum, count) => sum + count, 0),
      "resident, MiB: now": forEachReplica(cluster, residentMib)
        .map((mib) => mib.toFixed(0))
        .join(", "),
      "most since the row before": highestInRow.toFixed(0),
      "disk of a replica, MiB: most": Math.max(...forEachReplica(cluster, diskMib)).toFixed(0),
    });
    console.error(JSON.stringify(rows.at(-1)));
  }
  await running;
  const isWithinLimits = highest <= RESIDENT_MIB_MAX && Math.max(...idle) <= IDLE_PERCENT_MAX && load.errors.size === 0;
  if (!isWithinLimits) process.exitCode = 1;
  const notes = [
    `idle for ${IDLE_MS / 1_000} s: ${idle.map((percent) => percent.toFixed(2)).join(", ")} % of a core per replica (limit: ${IDLE_PERCENT_MAX} %)`,
    `highest resident memory: ${highest.toFixed(0)} MiB (limit: ${RESIDENT_MIB_MAX} MiB)`,
    `errors: ${JSON.stringify(Object.fromEntries(load.errors))}`,
    isWithinLimits ? "within the limits" : "LIMIT EXCEEDED",
  ];
  return { tables: { "": rows }, notes };
}

async function measureIdle(cluster: ProcessCluster): Promise<readonly number[]> {
  await pause(SETTLE_MS);
  const before = forEachReplica(cluster, cpuSeconds);
  const from = now();
  await pause(IDLE_MS);
  const seconds = (now() - from) / 1_000;
  return forEachReplica(cluster, cpuSeconds).map((after, index) => (100 * (after - before[index]!)) / seconds);
}

/** A load generator that sends commands of many types on a fixed schedule, over connections to all replicas. */
class Load {
  answered = 0;
  readonly errors: Map<string, number> = new Map();
  readonly #clients: readonly RedisClient[];

  constructor(cluster: ProcessCluster) {
    this.#clients = Array.from({ length: CONNECTIONS }, (_, index) => {
      return new RedisClient({ host: "127.0.0.1", port: cluster.redisPort(index % cluster.size) });
    });
  }

  async run(ms: number): Promise<void> {
    const until = now() + ms;
    await Promise.all(this.#clients.map((client, index) => this.#runClient(client, index, until)));
  }

  async #runClient(client: RedisClient, index: number, until: number): Promise<void> {
    const periodMs = (1_000 * CONNECTIONS) / COMMANDS_PER_SECOND;
    let due = now() + (index * periodMs) / CONNECTIONS;
    for (let turn = index; now() < until; turn += CONNECTIONS, due += periodMs) {
      // Skip missed turns: making up for them would be a burst.
      due = Math.max(due, now());
      await pause(due - now());
      const reply = await client.run(wordsOf(turn));
      if (reply instanceof RespError || reply instanceof ConnectionEnded) {
        const kind = reply instanceof RespError ? reply.code : "ended";
        this.errors.set(kind, (this.errors.get(kind) ?? 0) + 1);
      } else this.answered += 1;
    }
    client.close();
  }
}

function wordsOf(turn: number): readonly string[] {
  const random = Math.imul(turn, 0x9e3779b1) >>> 0;
  switch (turn % 10) {
    case 0:
      return ["INCR", `counter:${random % 500}`];
    case 1:
      return ["LPUSH", "queue", VALUE];
    case 2:
      return ["RPOP", "queue"];
    case 3:
      return ["ZADD", `board:${random % 50}`, String(turn), `player:${random % 997}`];
    case 4:
      return ["HSET", `profile:${random % 2000}`, `field:${random % 7}`, VALUE];
    case 5:
      return ["SET", `fresh:${turn}`, VALUE, "PX", "30000"];
    case 6:
    case 7:
      return ["GET", `key:${random % 20_000}`];
    default:
      return ["SET", `key:${random % 20_000}`, VALUE];
  }
}

function forEachReplica(cluster: ProcessCluster, of: (cluster: ProcessCluster, index: number) => number): number[] {
  return Array.from({ length: cluster.size }, (_, index) => of(cluster, index));
}

function residentMib(cluster: ProcessCluster, index: number): number {
  const status = readFileSync(`/proc/${cluster.process(index).pid}/status`, "utf8");
  return Number(/^VmRSS:\s+(\d+) kB/m.exec(status)?.[1] ?? Number.NaN) / 1_024;
}

function diskMib(cluster: ProcessCluster, index: number): number {
  return cluster.diskBytes(index) / 2 ** 20;
}
