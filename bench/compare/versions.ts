// Compares this version with another one by the CPU time of a command, as the median of seven alternating pairs.

import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { printAddress } from "@quorate/server";
import { NODE_FLAGS } from "../../scripts/build/bundle.ts";
import { copyBundle } from "../cluster/bundle.ts";
import { medianOf } from "../cluster/median.ts";
import { Members } from "../cluster/members.ts";
import { onLoopback } from "../cluster/network.ts";
import { warmUntilSteady } from "../cluster/steady.ts";
import { measure, type System, warmUp } from "./compare.ts";
import { writeAll } from "./medium-values.ts";
import { fillScattered, writeScattered } from "./scattered.ts";

const PAIRS = 7;
const MEASURED_MS = 3_000;
/**
 * The duration of a measurement that includes several flushes of any version. In a shorter one, a version that flushes every five
 * seconds does that work after its CPU time was read, and during the measurement of the other version.
 */
const WITH_FLUSHES_MS = 10_000;
const MILLION = 1_000_000;

export type Run = (system: System, pair: number) => Promise<{ readonly cpu: number; readonly perSecond: number }>;

export const small =
  (operation: "read" | "write", connections: number, ms: number = MEASURED_MS): Run =>
  (system, pair) =>
    measure(system, { connections, pipeline: 1, operation }, ms, pair);

/**
 * Compares the CPU time per command and the throughput of this version of Quorate with those of another version, under several
 * loads. `otherEntry` is the path of the other version's `quorate` program, bundled as one script.
 */
export async function benchVersions(otherEntry: string | undefined): Promise<object[]> {
  if (otherEntry === undefined) throw new Error("name the other version: CHECKOUT/packages/node/.run/bundle/bin.mjs");
  const bundle = await copyBundle();
  process.once("exit", bundle.remove);
  const systems: System[] = [];
  try {
    for (const entry of [bundle.entry, otherEntry]) {
      systems.push(await start(entry));
      await warmUp(systems.at(-1)!);
    }
    const rows: object[] = [];
    const add = async (load: string, run: Run): Promise<void> => {
      rows.push({ load, ...(await compare(systems, run)) });
      console.error(rows.at(-1));
    };
    await add("writes, 1 connection", small("write", 1));
    await add("writes, 64 connections", small("write", 64, WITH_FLUSHES_MS));
    await add("reads, 64 connections", small("read", 64));
    for (const system of systems) await fillScattered(system, MILLION);
    await add("writes to a million keys, 64 connections", (system) => writeScattered(system, MILLION));
    await add("writes of 100 KiB", writeAll);
    return rows;
  } finally {
    await Promise.all(systems.map(({ members }) => members.close()));
  }
}

/**
 * Creates and starts a cluster of three replicas. `entry` is the path of the bundled `quorate` program to run. The same program
 * also creates the cluster's files, because their formats may differ between versions.
 */
export async function start(entry: string, flags: readonly string[] = []): Promise<System> {
  const network = await onLoopback(3);
  const listening = (index: number): readonly string[] =>
    (["redis", "http"] as const).flatMap((name) => [`--${name}-listen`, printAddress(network.members[index]![name])]);
  const members = new Members(network, {
    name: "quorate",
    command: (index, folder) => [
      process.execPath,
      ...NODE_FLAGS,
      entry,
      "start",
      "--config",
      join(folder, "quorate.yaml"),
      ...listening(index),
      ...flags,
    ],
    ready: "message",
  });
  const peers = network.members.map(({ peer }, index) => `r${index + 1}=${printAddress(peer)}`).join(",");
  const init = ["init", "--members", peers, "--dir", join(members.directory, "cluster")];
  execFileSync(process.execPath, [entry, ...init], { stdio: "ignore" });
  await members.startAll();
  return { name: "redis", network, members };
}

export async function compare(
  [own, other]: readonly System[],
  run: Run,
  otherTitle = "of the other version",
  count: number = PAIRS,
): Promise<object> {
  for (const system of [own!, other!]) await warmUntilSteady(async () => (await run(system, 0)).cpu);
  const pairs = [];
  // The versions take turns to run first, so that the order does not favour either one.
  for (let pair = 0; pair < count; pair++) {
    const early = pair % 2 === 1 ? await run(other!, pair) : undefined;
    pairs.push([await run(own!, pair), early ?? (await run(other!, pair))] as const);
  }
  return {
    "CPU µs/command": Math.round(medianOf(pairs.map(([a]) => a.cpu))),
    [otherTitle]: Math.round(medianOf(pairs.map(([, b]) => b.cpu))),
    "ratio of CPU": medianOf(pairs.map(([a, b]) => a.cpu / b.cpu)).toFixed(2),
    "ratio of rates": medianOf(pairs.map(([a, b]) => a.perSecond / b.perSecond)).toFixed(2),
  };
}
