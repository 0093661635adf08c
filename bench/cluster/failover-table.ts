// Prints the reports of fault runs: a few lines for each run, and a table for all.
import {
  CONNECTIONS,
  type Fault,
  type FaultReport,
  type FaultRunReport,
  SLOW_SYNC_MS,
  type Target,
} from "./fault-run.ts";
import type { WindowReport } from "./load/messages.ts";

export function printRun({ faults, load, machineLoad, rate }: FaultRunReport): string {
  const line = (name: string, window: WindowReport): string => {
    const ms = (value: number): string => `${value.toFixed(0)} ms`;
    return [
      `  ${name}: pause ${ms(window.pauseMs)} at r${window.pauseAt + 1}, from ${ms(window.pauseAfterMs)} on`,
      `of a replica ${ms(window.replicaPauseMs)}`,
      `slowest ${ms(window.slowestMs)}`,
      `served again after ${ms(window.backMs)}`,
      `generator delayed by ${ms(window.stallMs)}`,
      `errors ${JSON.stringify(window.errors)}, at the affected replica ${JSON.stringify(window.errorsElsewhere)}`,
    ].join("; ");
  };
  return [
    `${rate} writes/s, load average ${machineLoad.toFixed(1)}`,
    ...faults.flatMap(({ after, during, fault }) => [
      line(fault, during),
      ...(after === undefined ? [] : [line(`${fault}, return`, after)]),
    ]),
    `  ${load.acknowledged} acknowledged, lost ${load.lost} ${load.lostNames.join(" ")}; rejected reads at the end ${load.refusedReads}`,
  ].join("\n");
}

export function failoverTable(reports: readonly FaultRunReport[]): readonly object[] {
  return (reports[0]?.faults ?? []).map(({ fault }) => {
    const all = reports.flatMap(({ faults }) => faults.filter((other) => other.fault === fault));
    const during = all.map((one) => one.during);
    const after = all.flatMap((one) => (one.after === undefined ? [] : [one.after]));
    const replicaPauses = during.map(({ replicaPauseMs }) => replicaPauseMs);
    const pauses = during.map(({ pauseMs }) => pauseMs);
    const pausesAfter = after.map(({ pauseMs }) => pauseMs);
    const errors = countErrors(all);
    return {
      fault,
      "longest pause, ms": print(median(replicaPauses)),
      "in the worst run": print(max(replicaPauses)),
      "of a connection": print(median(pauses)),
      "of a connection, in the worst run": print(max(pauses)),
      "slowest write, ms": print(median(during.map(({ slowestMs }) => slowestMs))),
      "pause when it returns, ms": print(median(after.map(({ replicaPauseMs }) => replicaPauseMs))),
      "of a connection when it returns": print(median(pausesAfter)),
      "of a connection when it returns, in the worst run": print(max(pausesAfter)),
      "it serves again after, ms": print(
        median(after.map(({ backMs }) => (backMs < 0 ? Number.POSITIVE_INFINITY : backMs))),
      ),
      "errors at healthy members": [...errors.values()].reduce((total, count) => total + count, 0),
      "kinds of errors": [...errors.keys()].join("; "),
    };
  });
}

const FAULT_NAMES: Readonly<Record<Fault, string>> = {
  none: "none",
  kill: "`kill -9`",
  freeze: "frozen",
  "both ways": "disconnected",
  sending: "cannot send",
  receiving: "cannot receive",
  "dead link": "one link is dead",
  "half the CPU": "half the CPU time",
  "slow disk": `each sync takes ${SLOW_SYNC_MS} ms longer`,
};
const COLUMNS: Readonly<Record<Target, string>> = {
  "one replica": "Quorate",
  leader: "etcd, at its leader",
  follower: "etcd, at a follower",
};

/** Returns one row for each fault. Each cell has the medians of the pause, the share of the scheduled rate, and the p99. */
export function comparisonTable(reports: readonly FaultRunReport[]): readonly object[] {
  const all = reports.flatMap(({ faults, rate }) => faults.map((report) => ({ ...report, rate })));
  const cellOf = (fault: string, target: string): string => {
    const own = all.filter(({ injection }) => injection.fault === fault && injection.target === target);
    const pause = median(own.map(({ during }) => during.replicaPauseMs));
    const percent = median(own.map(({ during, rate }) => (100 * during.perConnection * CONNECTIONS) / rate));
    const p99 = median(own.map(({ during }) => during.p99Ms));
    return own.length === 0 ? "" : `${print(pause)} ms / ${print(percent)} % / ${print(p99)} ms`;
  };
  return Object.entries(FAULT_NAMES).map(([fault, name]) => ({
    fault: name,
    ...Object.fromEntries(Object.entries(COLUMNS).map(([target, column]) => [column, cellOf(fault, target)])),
  }));
}

function print(ms: number | undefined): string {
  return ms === Number.POSITIVE_INFINITY ? "not in time" : (ms?.toFixed(0) ?? "");
}

/** Returns the number of errors of each kind that clients got from healthy members, in all runs together. */
function countErrors(reports: readonly FaultReport[]): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  for (const { after, during } of reports)
    for (const [kind, count] of [...Object.entries(during.errors), ...Object.entries(after?.errors ?? {})])
      counts.set(kind, (counts.get(kind) ?? 0) + count);
  return counts;
}

export function commonNotes(reports: readonly FaultRunReport[]): readonly string[] {
  const list = (of: (report: FaultRunReport) => string): string => reports.map(of).join(", ");
  const controlStalls = reports.flatMap(({ faults }) => faults.slice(0, 1).map(({ during }) => during.stallMs));
  const skipped = reports[0]?.skipped;
  return [
    `${reports.length} runs`,
    `scheduled writes per second, over ${CONNECTIONS} connections: ${list(({ rate }) => String(rate))}`,
    `time between two writes of a connection, which is the shortest possible pause: ${list(({ rate }) => ((1_000 * CONNECTIONS) / rate).toFixed(0))} ms`,
    `acknowledged writes: ${sum(reports, ({ load }) => load.acknowledged)}, lost: ${sum(reports, ({ load }) => load.lost)}; rejected reads at the end, which were repeated: ${sum(reports, ({ load }) => load.refusedReads)}`,
    `without a fault, the load generator itself was delayed by up to ${Math.max(0, ...controlStalls).toFixed(0)} ms; load average at the start: ${list(({ machineLoad }) => machineLoad.toFixed(1))}`,
    ...(skipped === undefined ? [] : [`**${skipped}**`]),
  ];
}

function sum<T>(items: readonly T[], of: (item: T) => number): number {
  return items.reduce((total, item) => total + of(item), 0);
}

function median(values: readonly number[]): number | undefined {
  return [...values].sort((left, right) => left - right)[Math.floor(values.length / 2)];
}

function max(values: readonly number[]): number | undefined {
  return values.length === 0 ? undefined : Math.max(...values);
}
