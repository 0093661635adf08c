// Runs loads of reads and writes against clusters of Quorate and of etcd, and measures their rate and CPU time.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { copyBundle, ROOT } from "../cluster/bundle.ts";
import { etcdVersion, startEtcd } from "../cluster/etcd.ts";
import { medianOf } from "../cluster/median.ts";
import { type Members, startReplicas } from "../cluster/members.ts";
import { type Network, onLoopback } from "../cluster/network.ts";
import { warmUntilSteady } from "../cluster/steady.ts";
import type { LoadOptions, LoadResult } from "./messages.ts";

export type Load = Pick<LoadOptions, "connections" | "pipeline" | "operation" | "countMax" | "perSecond">;

const WARM_UP_MS = 500;
/** The duration of one measured run. Replicas write their state every few seconds, so a shorter run could miss that work. */
const MEASURED_MS = 6_000;
/** The load that writes all keys before the measurements, because the reads need every key to exist. */
const FILLING: Load = { connections: 64, pipeline: 16, operation: "write" };
const WARMING: Load = { connections: 64, pipeline: 1, operation: "write" };
const WARMING_MS = 5_000;
/**
 * A measurement with a single connection has its own warm-up, after the warm-up with many connections. It repeats the load until
 * the CPU time is steady. This is the duration of one repetition.
 */
const LONE_WARMING_MS = 2_000;
const FILLING_MS = 4_000;

export interface System {
  readonly name: LoadOptions["protocol"];
  readonly network: Network;
  readonly members: Members;
}

interface Measured extends LoadResult {
  /** CPU time of all members together, in microseconds for each command. */
  readonly cpu: number;
}

/** Starts Quorate, and etcd if it is installed, prepares both, and calls `use`. Stops both systems afterwards. */
export async function withBoth<T>(use: (systems: readonly System[]) => Promise<T>, prepare = warmUp): Promise<T> {
  const bundle = await copyBundle();
  process.once("exit", bundle.remove);
  const systems: System[] = [];
  try {
    const network = await onLoopback(3);
    systems.push({ name: "redis", network, members: await startReplicas(network, bundle) });
    if (etcdVersion() !== undefined) {
      const other = await onLoopback(3);
      systems.push({ name: "etcd", network: other, members: await startEtcd(other) });
    }
    for (const system of systems) await prepare(system);
    return await use(systems);
  } finally {
    await Promise.all(systems.map(({ members }) => members.close()));
    process.off("exit", bundle.remove);
    bundle.remove();
  }
}

export async function warmUp(system: System): Promise<void> {
  await measure(system, FILLING, FILLING_MS);
  await warmUntilSteady(async () => (await measure(system, WARMING, WARMING_MS)).cpu);
}

interface Comparison {
  /** For each system, the median of each figure. */
  readonly medians: readonly Measured[];
  /**
   * The throughput of the first system divided by that of the last system. The systems are measured alternately; each pair of
   * runs gives one ratio, and this is their median.
   */
  readonly ratio: number;
}

export async function measureInTurns(systems: readonly System[], load: Load, runs: number): Promise<Comparison> {
  // A single connection takes other paths through the code, so it needs its own warm-up.
  if (load.connections === 1)
    for (const system of systems) await warmUntilSteady(async () => (await measure(system, load, LONE_WARMING_MS)).cpu);
  const measured = systems.map((): Measured[] => []);
  for (let run = 0; run < runs; run++)
    for (const [at, system] of systems.entries()) measured[at]!.push(await measure(system, load, MEASURED_MS, run));
  const medians = measured.map((all) => {
    const of = (figure: keyof Measured): number => medianOf(all.map((one) => one[figure]));
    return { count: of("count"), perSecond: of("perSecond"), median: of("median"), p99: of("p99"), cpu: of("cpu") };
  });
  return {
    medians,
    ratio: medianOf(measured[0]!.map(({ perSecond }, run) => perSecond / measured.at(-1)![run]!.perSecond)),
  };
}

/**
 * Runs a load against a system for `ms`, and returns its rate, latency and CPU time. `run` rotates the members, so that a single
 * connection uses another member in each run. This matters because etcd's followers forward their writes to the leader.
 */
export async function measure({ members, name, network }: System, load: Load, ms: number, run = 0): Promise<Measured> {
  const addresses = network.members.map(({ http, redis }) => (name === "redis" ? redis : http));
  const targets = addresses.map((_, at) => addresses[(at + run) % addresses.length]!);
  const options: LoadOptions = { ...load, protocol: name, targets, warmUpMs: WARM_UP_MS, ms };
  const before = cpuMicros(members, targets.length);
  const result = await runLoad(options);
  return { ...result, cpu: (cpuMicros(members, targets.length) - before) / result.count };
}

export async function runLoad(options: LoadOptions): Promise<LoadResult> {
  const loader = pathToFileURL(`${ROOT}/scripts/loader.mjs`).href;
  const program = join(import.meta.dirname, "load.ts");
  const flags = ["--conditions=@quorate/source", "--import", loader];
  const child = spawn(process.execPath, [...flags, program, JSON.stringify(options)], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  let output = "";
  child.stdout.on("data", (text) => (output += text));
  const [code] = await once(child, "close");
  if (code !== 0) throw new Error(`the load generator ended with ${code}`);
  return JSON.parse(output) as LoadResult;
}

/**
 * Returns the total CPU time of the first `count` members in microseconds. It reads Linux's counters in /proc, which have a
 * resolution of 10 ms.
 */
export function cpuMicros(members: Pick<Members, "pidOf">, count: number): number {
  let ticks = 0;
  for (let index = 0; index < count; index++) {
    const fields = readFileSync(`/proc/${members.pidOf(index)}/stat`, "latin1")
      .split(") ")[1]!
      .split(" ");
    ticks += Number(fields[11]) + Number(fields[12]);
  }
  return ticks * 10_000;
}
