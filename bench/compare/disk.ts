// Compares the work of the disk for a write with that of etcd. Each write stores a random value under a new random key. Both
// systems get the same number of keys and the same rate, because a higher rate lets more writes share a page and a sync.
import { execFileSync } from "node:child_process";
import type { Findings } from "../../packages/sim/src/cli/experiment.ts";
import { countDiskWork } from "../cluster/disk-work.ts";
import { etcdVersion } from "../cluster/etcd.ts";
import { pause } from "../cluster/load/clock.ts";
import { type Load, measure, type System, withBoth } from "./compare.ts";
import { INSERT_BYTES } from "./messages.ts";

const CONNECTIONS = 64;
const INSERTS = { connections: CONNECTIONS, operation: "insert" } as const;
const MEASURED: Load = { ...INSERTS, pipeline: 1, perSecond: 2_000, countMax: 40_000 };
const LOAD_MS_MAX = 3_600_000;
/** The longest time for which a replica delays a flush of its state. */
const FLUSH_MS_MAX = 7_000;

/** Fills both systems with `keys` keys, and measures further writes. */
export function benchDisk(keys: number): Promise<Findings> {
  const fill = async (system: System): Promise<void> => {
    await measure(system, { ...INSERTS, pipeline: 16, countMax: keys }, LOAD_MS_MAX);
    console.error(`${nameOf(system)} is filled`);
  };
  return withBoth(async (systems) => {
    const rows: object[] = [];
    for (const system of systems) rows.push(await rowOf(system));
    const data = `${keys} keys with values of ${INSERT_BYTES} bytes`;
    return { tables: { "": rows }, notes: [`etcd ${etcdVersion() ?? "is not installed"}`, data] };
  }, fill);
}

async function rowOf(system: System): Promise<object> {
  const { members, network } = system;
  await untilWritten();
  const pids = network.members.map((_, index) => members.pidOf(index));
  const workFor = countDiskWork(members.directory, pids);
  const { count, perSecond } = await measure(system, MEASURED, LOAD_MS_MAX);
  await untilWritten();
  return { system: nameOf(system), "writes/s": Math.round(perSecond), ...workFor(count) };
}

/** Waits until the disk has all earlier writes. */
async function untilWritten(): Promise<void> {
  await pause(FLUSH_MS_MAX);
  execFileSync("sync");
}

const nameOf = ({ name }: System): string => (name === "redis" ? "Quorate" : "etcd");
