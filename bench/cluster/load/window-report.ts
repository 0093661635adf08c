// Computes what the clients of healthy replicas observed in each window.
//
// A pause counts in every window that it touches, with its whole length, but only from when the replica became healthy until
// its next fault. A write counts in the window in which it was due. It counts as a write to a healthy replica if that replica
// had no fault between the write and its answer.
import type { Window, WindowReport } from "./messages.ts";
import type { ClientError, Stall, Writer } from "./writer.ts";

export interface Seen {
  readonly writers: readonly Pick<Writer, "replica" | "dueAt" | "doneAt">[];
  readonly errors: readonly ClientError[];
  readonly stalls: readonly Stall[];
  /** The time at which the load generator stopped sending writes. */
  readonly endedAt: number;
  /** All periods of the run for which measurements are reported, such as the duration of a fault, in the order of time. */
  readonly windows: readonly Window[];
}

const COURSE = { fromMs: -1_000, stepMs: 100, steps: 40 };

export function reportWindow(window: Window, seen: Seen): WindowReport {
  const { errors, stalls, writers } = seen;
  const { from, name, to, unhealthy } = window;
  const healthyWriters = writers.filter(({ replica }) => !unhealthy.includes(replica));
  const longest = longestPause(window, seen, healthyWriters);
  const replicas = [...new Set(healthyWriters.map(({ replica }) => replica))].map((replica) => {
    const doneAt = healthyWriters.filter((writer) => writer.replica === replica).flatMap((writer) => writer.doneAt);
    return { replica, doneAt: doneAt.sort((left, right) => left - right) };
  });
  const latencies: number[] = [];
  for (const { doneAt, dueAt, replica } of healthyWriters) {
    const healthy = healthyPeriod(window, replica, seen);
    for (const [at, due] of dueAt.entries()) {
      if (due >= from && due < to) latencies.push(Math.min(doneAt[at]!, healthy.to) - due);
    }
  }
  latencies.sort((left, right) => left - right);
  const acknowledged = replicas.flatMap(({ doneAt }) => doneAt).filter((at) => at >= from && at < to).length;
  const inWindow = errors.filter(({ at }) => at >= from && at < to);
  return {
    name,
    writes: latencies.length,
    pauseMs: longest.ms,
    pauseAt: longest.at,
    pauseAfterMs: longest.after,
    replicaPauseMs: longestPause(window, seen, replicas).ms,
    slowestMs: latencies.at(-1) ?? 0,
    p99Ms: latencies[Math.floor(0.99 * latencies.length)] ?? 0,
    perConnection: (1_000 * acknowledged) / (to - from) / healthyWriters.length,
    backMs: firstAnswerAfterFault(window, seen),
    course: courseAround(from, healthyWriters),
    stallMs: Math.max(0, ...stalls.filter(({ at, ms }) => at + ms > from && at < to).map(({ ms }) => ms)),
    errors: countByKind(inWindow.filter((error) => !hadFault(error, seen))),
    errorsElsewhere: countByKind(inWindow.filter((error) => hadFault(error, seen))),
  };
}

function courseAround(start: number, writers: Seen["writers"]): WindowReport["course"] {
  const { fromMs, stepMs, steps } = COURSE;
  const count = (times: readonly number[], afterMs: number, ms: number): number =>
    times.filter((at) => at >= start + afterMs && at < start + afterMs + ms).length;
  const dueAt = writers.flatMap((writer) => writer.dueAt);
  const doneAt = writers.flatMap((writer) => writer.doneAt);
  // Failed writes are not recorded, so the time before the window gives the scheduled rate.
  const duePerStep = (count(dueAt, fromMs, -fromMs) * stepMs) / -fromMs;
  return Array.from({ length: steps }, (_, step) => {
    const afterMs = fromMs + step * stepMs;
    return { afterMs, share: count(doneAt, afterMs, stepMs) / duePerStep };
  });
}

/**
 * Returns the time from the start of the given period until a replica that had a fault in this period first answered a write.
 * Only writes that were scheduled to be sent in the period count. Returns -1 if no such write was answered before the period
 * ended.
 */
function firstAnswerAfterFault({ from, to, unhealthy }: Window, { writers }: Seen): number {
  const answers = writers.flatMap(({ doneAt, dueAt, replica }) => {
    const done = unhealthy.includes(replica) ? doneAt.find((_, at) => dueAt[at]! >= from) : undefined;
    return done === undefined || done >= to ? [] : [done - from];
  });
  return answers.length === 0 ? -1 : Math.min(...answers);
}

function longestPause(
  window: Window,
  seen: Seen,
  lines: readonly { readonly replica: number; readonly doneAt: readonly number[] }[],
): { readonly ms: number; readonly at: number; readonly after: number } {
  let longest = { ms: 0, at: -1, after: 0 };
  for (const { doneAt, replica } of lines) {
    const healthy = healthyPeriod(window, replica, seen);
    let before = healthy.from;
    // The last pause ends with the load.
    for (const at of [...doneAt, healthy.to]) {
      const end = Math.min(at, healthy.to);
      if (end > window.from && before < window.to && end - before > longest.ms)
        longest = { ms: end - before, at: replica, after: before - window.from };
      before = Math.max(before, at);
    }
  }
  return longest;
}

/**
 * Returns the time span around the given period in which `replica` had no fault: from the end of its previous fault to the start
 * of its next fault, within the limits of the run.
 */
function healthyPeriod(
  { from, to }: Window,
  replica: number,
  { endedAt, windows }: Seen,
): { from: number; to: number } {
  const faults = windows.filter(({ unhealthy }) => unhealthy.includes(replica));
  return {
    from: Math.max(windows[0]?.from ?? from, ...faults.filter((fault) => fault.to <= from).map((fault) => fault.to)),
    to: Math.min(endedAt, ...faults.filter((fault) => fault.from >= to).map((fault) => fault.from)),
  };
}

/**
 * Whether the replica that returned an error had an injected fault at any time between the scheduled start of the write and the
 * arrival of the error.
 */
function hadFault({ at, heardAt, replica }: ClientError, { windows }: Seen): boolean {
  return windows.some(({ from, to, unhealthy }) => unhealthy.includes(replica) && from <= heardAt && to > at);
}

function countByKind(errors: readonly ClientError[]): Readonly<Record<string, number>> {
  const counts: Record<string, number> = {};
  for (const { kind } of errors) counts[kind] = (counts[kind] ?? 0) + 1;
  return counts;
}
