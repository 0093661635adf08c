// Availability: what the clients of healthy replicas observe while another replica is killed, frozen or disconnected. etcd gets
// the same load and faults. The runs of both systems alternate, because the load of the machine changes.

import { rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Findings } from "../../packages/sim/src/cli/experiment.ts";
import { main as runSimCommand } from "../../packages/sim/src/cli/main.ts";
import { ETCD_VERSION, etcd } from "../../services/etcd/test/programs/tools.ts";
import { type Bundle, copyBundle } from "./bundle.ts";
import { startEtcd } from "./etcd.ts";
import { commonNotes, failoverTable, printRun, sum } from "./failover-table.ts";
import { type Durations, type Fault, type FaultRunReport, runWithFaults } from "./fault-run.ts";
import { now } from "./load/clock.ts";
import { startReplicas } from "./members.ts";
import type { Network } from "./network.ts";

export interface FailoverOptions extends Durations {
  readonly faults: readonly Fault[];
  readonly size: number;
  readonly share: number;
  readonly first: number;
}

export const WHOLE: Omit<FailoverOptions, "first"> = {
  faults: ["none", "kill", "freeze", "both ways", "sending", "receiving"],
  size: 3,
  floodMs: 15_000,
  share: 0.5,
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
  const reports: RunReport[] = [];
  const etcdReports: FaultRunReport[] = [];
  for (let run = 0; run < runs; run++) {
    const report = await runFailover({ ...WHOLE, first: run }, bundle);
    reports.push(report);
    console.error(`run ${run + 1}: ${printRun(report)}`);
    console.error(`  sessions ${JSON.stringify(report.load.session)}`);
    console.error(`  history ${report.isRight ? "linearizable" : "NOT LINEARIZABLE"}: ${report.verdict}`);
    etcdReports.push(await runEtcd(program));
    console.error(`run ${run + 1} of etcd: ${printRun(etcdReports.at(-1)!)}`);
  }
  return {
    tables: {
      Quorate: failoverTable(reports),
      etcd: failoverTable(etcdReports),
      kill: killCourse(reports, etcdReports),
    },
    notes: [...commonNotes(reports), ...quorateNotes(reports), ...etcdNotes(etcdReports)],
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
export async function runFailover({ faults, ...options }: FailoverOptions, bundle: Bundle): Promise<RunReport> {
  const history = join(tmpdir(), `quorate-history-${process.pid}-${Math.round(now())}.jsonl`);
  const injections = faults.map((fault) => ({ fault, target: "one replica" }) as const);
  const system = { protocol: "redis", start: (network: Network) => startReplicas(network, bundle) } as const;
  const report = await runWithFaults(system, { ...options, injections, history });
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

function runEtcd(program: string): Promise<FaultRunReport> {
  const injections = WHOLE.faults.map((fault) => ({ fault, target: "leader" }) as const);
  const system = { protocol: "etcd", start: (network: Network) => startEtcd(network, program) } as const;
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

function quorateNotes(reports: readonly RunReport[]): readonly string[] {
  const linearizable = reports.filter(({ isRight }) => isRight).length;
  const sessions = reports.map(({ load }) => load.session);
  return [
    `writes through sessions: ${sum(sessions, (one) => one.acknowledged)}, sent again to another replica: ${sum(sessions, (one) => one.sentAgain)}, lost: ${sum(sessions, (one) => one.lost)}, applied twice: ${sum(sessions, (one) => one.doubled)}`,
    `linearizable histories: ${linearizable} of ${reports.length} (${sum(reports, ({ load }) => load.recorded)} operations)`,
  ];
}

function etcdNotes(reports: readonly FaultRunReport[]): readonly string[] {
  const notes = [
    `version ${ETCD_VERSION}, default settings (heartbeat 100 ms, election after 1000 ms, fsync), TLS between members`,
    ...commonNotes(reports),
    "Each system gets half of its own maximum. Do not compare these rates: a gRPC client in Node.js takes more CPU time " +
      "than a Redis client, and the session clients and recorded clients run only with Quorate.",
    "A connection may have 256 open writes (Quorate: 64), because etcd rejects the open writes of a failed leader only " +
      "after seven seconds. These errors count for the fault during which the write was due.",
  ];
  return notes.map((note) => `etcd: ${note}`);
}
