// Compares three replicas of Quorate with three members of etcd, under the same load on the same machine. The runs of both
// alternate, because the load of the machine changes.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { fileURLToPath, pathToFileURL } from "node:url";
import { withSlowSyncs } from "@quorate/test-kit";
import type { Findings } from "../../packages/sim/src/cli/experiment.ts";
import { copyBundle, ROOT } from "../cluster/bundle.ts";
import { etcdVersion, startEtcd } from "../cluster/etcd.ts";
import { medianOf } from "../cluster/median.ts";
import { type Members, startReplicas } from "../cluster/members.ts";
import { type Network, onLoopback } from "../cluster/network.ts";
import { warmUntilSteady } from "../cluster/steady.ts";
import type { LoadOptions, LoadResult } from "./messages.ts";

type Load = Pick<LoadOptions, "connections" | "pipeline" | "operation">;

const LOADS: readonly Load[] = [
  { connections: 1, pipeline: 1, operation: "write" },
  { connections: 16, pipeline: 1, operation: "write" },
  { connections: 64, pipeline: 1, operation: "write" },
  { connections: 256, pipeline: 1, operation: "write" },
  { connections: 64, pipeline: 16, operation: "write" },
  { connections: 1, pipeline: 1, operation: "read" },
  { connections: 64, pipeline: 1, operation: "read" },
];
/** The loads of the shorter comparisons, which show the effect of another disk or another Node.js. */
export const WRITES: readonly Load[] = [1, 64].map((connections) => ({ connections, pipeline: 1, operation: "write" }));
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

/**
 * Compares Quorate with etcd under each load. Each figure is the median of `runs` runs. Each sync of both systems takes
 * `syncDelayMs` longer than the disk needs.
 */
export function benchCompare(runs: number, loads: readonly Load[] = LOADS, syncDelayMs = 0): Promise<Findings> {
  const exit = (): never => process.exit(130);
  process.once("SIGINT", exit).once("SIGTERM", exit);
  return withBoth(
    async (systems) => {
      const rows: object[] = [];
      for (const load of loads) {
        rows.push(rowOf(load, await measureInTurns(systems, load, runs)));
        console.error(JSON.stringify(rows.at(-1)));
      }
      if (syncDelayMs > 0) {
        const compared = await measureInTurns(await Promise.all(systems.map(atLeader)), WRITES[0]!, runs);
        rows.unshift({ ...rowOf(WRITES[0]!, compared), load: "writes, 1 connection, to etcd's leader" });
      }
      return { tables: { "": rows }, notes: [`etcd ${etcdVersion() ?? "is not installed"}`] };
    },
    { syncDelayMs },
  );
}

/** Returns the system with the address of etcd's leader for all members. A follower needs one more round trip for each write. */
async function atLeader(system: System): Promise<System> {
  if (system.name !== "etcd") return system;
  const { members } = system.network;
  for (const member of members) {
    const metrics = await (await fetch(`http://${member.http.host}:${member.http.port}/metrics`)).text();
    if (metrics.includes("\netcd_server_is_leader 1"))
      return { ...system, network: { ...system.network, members: members.map(() => member) } };
  }
  throw new Error("etcd has no leader");
}

/** Starts Quorate, and etcd if it is installed, prepares both, and calls `use`. Stops both systems afterwards. */
export async function withBoth<T>(
  use: (systems: readonly System[]) => Promise<T>,
  { syncDelayMs = 0, prepare = warmUp } = {},
): Promise<T> {
  const newNetwork = async (): Promise<Network> => {
    const network = await onLoopback(3);
    return { ...network, atReplica: (index, command) => network.atReplica(index, withSlowSyncs(command, syncDelayMs)) };
  };
  const bundle = await copyBundle();
  process.once("exit", bundle.remove);
  const systems: System[] = [];
  try {
    const network = await newNetwork();
    systems.push({ name: "redis", network, members: await startReplicas(network, bundle) });
    if (etcdVersion() !== undefined) {
      const other = await newNetwork();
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
    return { perSecond: of("perSecond"), median: of("median"), p99: of("p99"), cpu: of("cpu") };
  });
  return {
    medians,
    ratio: medianOf(measured[0]!.map(({ perSecond }, run) => perSecond / measured.at(-1)![run]!.perSecond)),
  };
}

function rowOf({ connections, operation, pipeline }: Load, { medians: [own, peer], ratio }: Comparison): object {
  return {
    load: `${operation}s, ${connections} connection${connections === 1 ? "" : "s"}${pipeline === 1 ? "" : ` × ${pipeline}`}`,
    "commands/s": Math.round(own!.perSecond),
    "etcd: commands/s": peer && Math.round(peer.perSecond),
    ratio: peer && ratio,
    "median ms": own!.median,
    "etcd: median ms": peer?.median,
    "p99 ms": own!.p99,
    "etcd: p99 ms": peer?.p99,
    "CPU µs": Math.round(own!.cpu),
    "etcd: CPU µs": peer && Math.round(peer.cpu),
  };
}

/**
 * Runs a load against a system for `ms`, and returns its rate, latency and CPU time. `run` rotates the members, so that a single
 * connection uses another member in each run. This matters because etcd's followers forward their writes to the leader.
 */
export async function measure(
  { members, name, network }: System,
  load: Load,
  ms: number,
  run = 0,
): Promise<Measured & { readonly commands: number }> {
  const addresses = network.members.map(({ http, redis }) => (name === "redis" ? redis : http));
  const targets = addresses.map((_, at) => addresses[(at + run) % addresses.length]!);
  const options: LoadOptions = { ...load, protocol: name, targets, warmUpMs: WARM_UP_MS, ms };
  const before = cpuMicros(members, targets.length);
  const result = await runLoad(options);
  const commands = (result.perSecond * (ms + WARM_UP_MS)) / 1000;
  return { ...result, commands, cpu: (cpuMicros(members, targets.length) - before) / commands };
}

export async function runLoad(options: LoadOptions): Promise<LoadResult> {
  const loader = pathToFileURL(`${ROOT}/scripts/loader.mjs`).href;
  const program = fileURLToPath(new URL("load.ts", import.meta.url));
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
