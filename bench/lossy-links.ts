// The latency of writes in five regions whose links lose packets: real replicas with and without lanes, and real members of etcd.
// docs/regions.md contains the table.

import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { LOADER } from "@quorate/test-kit";
import type { Findings } from "../packages/sim/src/cli/experiment.ts";
import { ETCD_VERSION, etcd } from "../services/etcd/test/programs/tools.ts";
import { copyBundle } from "./cluster/bundle.ts";
import { startEtcd } from "./cluster/etcd.ts";
import { now, pause } from "./cluster/load/clock.ts";
import type { ProtocolName } from "./cluster/load/messages.ts";
import type { Latencies, RandomWrites } from "./cluster/load/random-writes.ts";
import { type Members, startReplicas } from "./cluster/members.ts";
import type { Network } from "./cluster/network.ts";
import { openWideNetwork, type WideNetwork, wideNetworkProblem } from "./cluster/wide-network.ts";
import { mean } from "./latency.ts";
import { FIVE } from "./regions.ts";

/** The warm-up lets lanes open, and lets the members notice a dead link. */
const LOAD = { perSecond: 125, valueBytes: 100, warmMs: 8_000 };
/** For each case, the share of the packets that are lost between two members. */
const CASES: Readonly<Record<string, (from: number, to: number) => number>> = {
  "no loss": () => 0,
  "0.1 % lost": () => 0.001,
  "1 % lost": () => 0.01,
  "5 % lost": () => 0.05,
  "Virginia–Washington is dead": (from, to) => Number(from + to === 1),
};

interface System {
  readonly protocol: ProtocolName;
  start(network: Network): Promise<Members>;
}

interface Result extends Latencies {
  readonly bytesPerSecond: number;
}

export async function benchLossyLinks(seconds: number): Promise<Findings> {
  const problem = wideNetworkProblem();
  if (problem !== undefined) throw new Error(`the benchmark loss cannot run here: ${problem}`);
  const program = etcd();
  const bundle = await copyBundle();
  process.once("exit", bundle.remove);
  const replicas = (...flags: readonly string[]): System => ({
    protocol: "redis",
    start: (network) => startReplicas({ ...network, flags: [...network.flags, ...flags] }, bundle),
  });
  // The shortest election timeout makes the member in Virginia the leader, which is the best place.
  const election = (index: number) => [
    "--initial-election-tick-advance=false",
    `--election-timeout=${index === 0 ? 1500 : 15_000}`,
  ];
  const systems: Readonly<Record<string, System>> = {
    "with lanes": replicas(),
    // No member has this name, so no link gets lanes.
    "without lanes": replicas("--peers-lanes", "nobody"),
    etcd: { protocol: "etcd", start: (network) => startEtcd(network, program, election) },
  };
  const results: [string, readonly Result[]][] = [];
  for (const [name, system] of Object.entries(systems)) results.push([name, await measure(system, 1000 * seconds)]);
  const table = (print: (result: Result) => unknown) =>
    Object.keys(CASES).map((name, at) => ({
      case: name,
      ...Object.fromEntries(results.map(([system, own]) => [system, print(own[at]!)])),
    }));
  return {
    tables: { latency: table(printLatency), bytes: table(({ bytesPerSecond }) => Math.round(bytesPerSecond / 1000)) },
    notes: [
      `latency: mean / 99th percentile in ms, for ${seconds} s of ${LOAD.perSecond} writes/s; bytes: kB/s that one member sends`,
      `etcd ${ETCD_VERSION}, with its leader in Virginia; CUBIC`,
    ],
  };
}

function printLatency({ failed, ms }: Result): string {
  const figures = `${Math.round(mean(ms))} / ${Math.round(ms[Math.floor(0.99 * ms.length)]!)}`;
  return failed === 0 ? figures : `${figures}, and ${Math.ceil((100 * failed) / (failed + ms.length))} % fail`;
}

async function measure({ protocol, start }: System, forMs: number): Promise<readonly Result[]> {
  const network = openWideNetwork(FIVE);
  let members: Members | undefined;
  try {
    members = await start(network);
    const results: Result[] = [];
    for (const [name, lossOf] of Object.entries(CASES)) {
      network.setLoss(lossOf);
      const result = await write(network, { ...LOAD, protocol, targets: network.members, forMs });
      if ((result.leader ?? 0) !== 0)
        throw new Error(`etcd's leader has left Virginia in the case "${name}"; run it again`);
      console.error(`bench: ${protocol}, ${name}: ${printLatency(result)}`);
      results.push(result);
    }
    return results;
  } finally {
    await members?.close();
    await network.close();
  }
}

async function write(network: WideNetwork, load: RandomWrites): Promise<Result> {
  const script = join(import.meta.dirname, "cluster/load/random-writes.ts");
  const [program = "", ...words] = network.atClients([
    process.execPath,
    "--conditions=@quorate/source",
    "--import",
    LOADER,
    script,
    JSON.stringify(load),
  ]);
  const countBytes = async (): Promise<number> => {
    await pause(load.warmMs + load.forMs / 2);
    const before = network.sentBytes();
    const from = now();
    await pause(load.forMs / 2);
    return (1000 * (network.sentBytes() - before)) / (now() - from) / network.members.length;
  };
  const [{ stdout }, bytesPerSecond] = await Promise.all([
    promisify(execFile)(program, words, { maxBuffer: 2 ** 28 }),
    countBytes(),
  ]);
  return { ...(JSON.parse(stdout) as Latencies), bytesPerSecond };
}
