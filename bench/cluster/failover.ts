// Availability: what the clients of healthy replicas observe while another replica is killed, frozen, disconnected or slow. etcd
// gets the same data, rate and faults, once at its leader and once at a follower.
// The runs of both systems alternate, because the load of the machine changes.

import { rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Findings } from "../../packages/sim/src/cli/experiment.ts";
import { main as runSimCommand } from "../../packages/sim/src/cli/main.ts";
import { ETCD_VERSION, etcd } from "../../services/etcd/test/programs/tools.ts";
import { type Bundle, copyBundle } from "./bundle.ts";
import { startEtcd } from "./etcd.ts";
import { commonNotes, comparisonTable, failoverTable, printRun } from "./failover-table.ts";
import { type Fault, type FaultRunOptions, type FaultRunReport, runWithFaults, type Target } from "./fault-run.ts";
import { now } from "./load/clock.ts";
import { startReplicas } from "./members.ts";
import type { Network } from "./network.ts";

export interface FailoverOptions extends Omit<FaultRunOptions, "injections" | "history"> {
  readonly faults: readonly Fault[];
}

export const WHOLE: Omit<FailoverOptions, "first"> = {
  faults: ["none", "kill", "freeze", "both ways", "sending", "receiving", "dead link", "half the CPU"],
  size: 3,
  warmUpWrites: 100_000,
  // About half of the highest rate of the slower system on two cores.
  rate: 2_000,
  calmMs: 3_000,
  deadMs: 3_000,
  frozenMs: 6_000,
  cutMs: 6_000,
  returnMs: 4_000,
};

export async function benchFailover(runs: number): Promise<Findings> {
  const program = etcd();
  const bundle = await copyBundle();
  process.once("exit", bundle.remove);
  const reports: FaultRunReport[] = [];
  const etcdReports: FaultRunReport[] = [];
  const furtherReports: FaultRunReport[] = [];
  for (let run = 0; run < runs; run++) {
    reports.push(await runQuorate({ ...WHOLE, first: run }, bundle, undefined));
    console.error(`run ${run + 1}: ${printRun(reports.at(-1)!)}`);
    etcdReports.push(await runEtcd(program, WHOLE.faults, "leader"));
    console.error(`run ${run + 1} of etcd: ${printRun(etcdReports.at(-1)!)}`);
    furtherReports.push(
      await runEtcd(program, WHOLE.faults, "follower"),
      await runQuorate({ ...WHOLE, faults: ["slow disk"], first: 0 }, bundle, undefined),
      await runEtcd(program, ["slow disk"], "leader"),
      await runEtcd(program, ["slow disk"], "follower"),
    );
  }
  // The checking clients are further load, so their run is not among the compared ones.
  const checked = await runFailover({ ...WHOLE, first: runs }, bundle);
  console.error(`checked run: ${printRun(checked)}\n  history: ${checked.verdict}`);
  return {
    tables: {
      faults: comparisonTable([...reports, ...etcdReports, ...furtherReports]),
      Quorate: failoverTable(reports),
      etcd: failoverTable(etcdReports),
      kill: killCourse(reports, etcdReports),
    },
    notes: [
      "faults: the longest pause / the share of the scheduled rate / the p99, for the clients of healthy members",
      ...commonNotes(reports),
      ...checkNotes(checked),
      ...etcdNotes(etcdReports),
    ],
  };
}

export interface RunReport extends FaultRunReport {
  /** The output of the linearizability checker. */
  readonly verdict: string;
  readonly isRight: boolean;
}

/**
 * Starts a new Quorate cluster, puts it under load, and injects the given faults one after another. Then checks that the
 * operations which the clients have recorded are linearizable.
 */
export async function runFailover(options: FailoverOptions, bundle: Bundle): Promise<RunReport> {
  const history = join(tmpdir(), `quorate-history-${process.pid}-${Math.round(now())}.jsonl`);
  const report = await runQuorate(options, bundle, history);
  const verdict = await checkHistory(history);
  // A history that is not linearizable is kept for analysis.
  if (verdict.isRight) rmSync(history);
  return { ...report, ...verdict };
}

async function checkHistory(history: string): Promise<Pick<RunReport, "verdict" | "isRight">> {
  let output = "";
  const write = (text: string): void => void (output += text);
  const code = await runSimCommand(["check", history], { stdout: write, stderr: write });
  return { verdict: output.trim().replace(`${history}: `, ""), isRight: code === 0 };
}

function runQuorate(options: FailoverOptions, bundle: Bundle, history: string | undefined): Promise<FaultRunReport> {
  const injections = options.faults.map((fault) => ({ fault, target: "one replica" }) as const);
  const system = { protocol: "redis", start: (network: Network) => startReplicas(network, bundle) } as const;
  return runWithFaults(system, { ...options, injections, history });
}

function runEtcd(program: string, faults: readonly Fault[], target: Target): Promise<FaultRunReport> {
  const injections = faults.map((fault) => ({ fault, target }));
  // The first member has the slow disk. The member with the default election timeout becomes the leader.
  const leader = target === "leader" ? 0 : 1;
  const election = (index: number): readonly string[] =>
    faults.includes("slow disk") && index !== leader
      ? ["--initial-election-tick-advance=false", "--election-timeout=15000"]
      : [];
  const system = { protocol: "etcd", start: (network: Network) => startEtcd(network, program, election) } as const;
  return runWithFaults(system, { ...WHOLE, first: 0, injections, history: undefined });
}

/**
 * Returns table rows that show the write throughput over time, shortly before and after a Quorate replica or etcd's leader is
 * killed. For each system, the rows come from the run in which the kill paused the writes for the median time.
 */
function killCourse(own: readonly FaultRunReport[], peer: readonly FaultRunReport[]): readonly object[] {
  const [ours = [], theirs] = [own, peer].map((reports) => {
    const kills = reports.flatMap(({ faults }) =>
      faults.filter(({ fault }) => /kill.* (one replica|leader)$/.test(fault)),
    );
    const windows = kills.map(({ during }) => during).sort((a, b) => a.replicaPauseMs - b.replicaPauseMs);
    return windows[windows.length >> 1]?.course;
  });
  return ours.map(({ afterMs, share }, at) => ({
    s: afterMs / 1_000,
    "Quorate, %": Math.round(100 * share),
    "etcd, %": theirs && Math.round(100 * theirs[at]!.share),
  }));
}

function checkNotes({ isRight, load: { lost, recorded, session } }: RunReport): readonly string[] {
  return [
    `writes through sessions: ${session.acknowledged}, sent again to another replica: ${session.sentAgain}, lost: ${session.lost}, applied twice: ${session.doubled}`,
    `other lost writes: ${lost}`,
    `the history of ${recorded} operations is ${isRight ? "linearizable" : "**NOT LINEARIZABLE**"}`,
  ].map((note) => `a further run with checking clients: ${note}`);
}

function etcdNotes(reports: readonly FaultRunReport[]): readonly string[] {
  const notes = [
    `version ${ETCD_VERSION}, default settings (heartbeat 100 ms, election after 1000 ms, fsync), TLS between members`,
    ...commonNotes(reports),
    "The open writes of a failed leader are rejected only after seven seconds. These errors count for the fault during " +
      "which the write was due.",
  ];
  return notes.map((note) => `etcd: ${note}`);
}
