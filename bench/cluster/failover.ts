// Availability: what the clients of healthy replicas observe while other replicas are killed, frozen and disconnected. If etcd
// is installed, it gets the same load and faults. The runs of both systems alternate, because the load of the machine changes.

import { rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Findings } from "../../packages/sim/src/cli/experiment.ts";
import { main as runSimCommand } from "../../packages/sim/src/cli/main.ts";
import { type Bundle, copyBundle } from "./bundle.ts";
import { etcdVersion, startEtcd } from "./etcd.ts";
import { commonNotes, failoverTable, printRun, sum } from "./failover-table.ts";
import { type Durations, type Fault, type FaultRunReport, type Injection, runWithFaults } from "./fault-run.ts";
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
  faults: ["none", "kill two", "freeze", "both ways", "sending", "receiving"],
  size: 5,
  floodMs: 24_000,
  share: 0.5,
  calmMs: 3_000,
  deadMs: 3_000,
  frozenMs: 30_000,
  cutMs: 6_000,
  returnMs: 4_000,
};

const ETCD_INJECTIONS: readonly Injection[] = [
  { fault: "none", target: "leader" },
  { fault: "kill", target: "follower" },
  { fault: "kill", target: "leader" },
  { fault: "freeze", target: "leader" },
  { fault: "both ways", target: "leader" },
  { fault: "sending", target: "leader" },
  { fault: "receiving", target: "leader" },
];

/** The time limit for all runs of one system. A run does not start if it would probably end after this limit. */
const TOTAL_MS_MAX = 800_000;
const NOT_INSTALLED: Findings = { tables: {}, notes: ["etcd is not installed"] };

export async function benchFailover(runs: number): Promise<Findings> {
  const bundle = await copyBundle();
  process.once("exit", bundle.remove);
  const version = etcdVersion();
  const reports: RunReport[] = [];
  const etcdReports: FaultRunReport[] = [];
  await repeat(runs, version === undefined ? TOTAL_MS_MAX : 2 * TOTAL_MS_MAX, async (run) => {
    const report = await runFailover({ ...WHOLE, first: run % 5 }, bundle);
    reports.push(report);
    console.error(`run ${run + 1}: ${printRun(report)}`);
    console.error(`  sessions ${JSON.stringify(report.load.session)}`);
    console.error(`  history ${report.isRight ? "linearizable" : "NOT LINEARIZABLE"}: ${report.verdict}`);
    if (version !== undefined) etcdReports.push(await runEtcd(run));
  });
  const peer = version === undefined ? NOT_INSTALLED : etcdFindings(etcdReports, runs, version);
  return {
    tables: { Quorate: failoverTable(reports), ...peer.tables, kill: killCourse(reports, etcdReports) },
    notes: [...commonNotes(reports, runs), ...quorateNotes(reports), ...peer.notes],
  };
}

/**
 * Measures for how long writes pause in a cluster of three replicas while one replica is faulty. In such a cluster, every write
 * needs both healthy replicas.
 */
export async function benchPauses(runs: number): Promise<Findings> {
  const bundle = await copyBundle();
  process.once("exit", bundle.remove);
  const faults = ["none", "kill", "freeze", "both ways"] as const;
  const reports: RunReport[] = [];
  await repeat(runs, TOTAL_MS_MAX, async (run) => {
    const report = await runFailover({ ...WHOLE, size: 3, faults, frozenMs: WHOLE.cutMs, first: run }, bundle);
    reports.push(report);
    console.error(`run ${run + 1}: ${printRun(report)}`);
  });
  return { tables: { "": failoverTable(reports) }, notes: [...commonNotes(reports, runs), ...quorateNotes(reports)] };
}

export async function benchPeer(runs: number): Promise<Findings> {
  const version = etcdVersion();
  if (version === undefined) return NOT_INSTALLED;
  const reports: FaultRunReport[] = [];
  await repeat(runs, TOTAL_MS_MAX, async (run) => void reports.push(await runEtcd(run)));
  return etcdFindings(reports, runs, version);
}

async function repeat(runs: number, totalMs: number, once: (run: number) => Promise<void>): Promise<void> {
  // The handlers of `exit` remove processes and namespaces.
  const exit = (): never => process.exit(130);
  process.once("SIGINT", exit).once("SIGTERM", exit);
  const from = now();
  for (let run = 0; run < runs; run++) {
    const elapsedMs = now() - from;
    if (elapsedMs + elapsedMs / Math.max(1, run) > totalMs) break;
    await once(run);
  }
  process.off("SIGINT", exit).off("SIGTERM", exit);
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

async function runEtcd(run: number): Promise<FaultRunReport> {
  const options = { ...WHOLE, first: run % 5, injections: ETCD_INJECTIONS, history: undefined };
  const report = await runWithFaults({ protocol: "etcd", start: startEtcd }, options);
  console.error(`run ${run + 1} of etcd: ${printRun(report)}`);
  return report;
}

/**
 * Returns table rows that show the write throughput over time, shortly before and after a Quorate replica or etcd's leader is
 * killed. For each system, the rows come from the run in which the kill paused the writes for the median time.
 */
function killCourse(own: readonly FaultRunReport[], etcd: readonly FaultRunReport[]): readonly object[] {
  const [ours = [], theirs] = [own, etcd].map((reports) => {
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

function etcdFindings(reports: readonly FaultRunReport[], runs: number, version: string): Findings {
  const notes = [
    `version ${version}, five members, default settings (heartbeat 100 ms, election after 1000 ms, fsync), TLS between members`,
    ...commonNotes(reports, runs),
    "Each system gets half of its own maximum. Do not compare these rates: a gRPC client in Node.js takes more CPU time " +
      "than a Redis client, and the session clients and recorded clients run only with Quorate.",
    "A connection may have 256 open writes (Quorate: 64), because etcd rejects the open writes of a failed leader only " +
      "after seven seconds. These errors count for the fault during which the write was due.",
  ];
  return { tables: { etcd: failoverTable(reports) }, notes: notes.map((note) => `etcd: ${note}`) };
}
