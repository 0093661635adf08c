// Runs a scenario with a seed, and checks the result.
import type { FaultBounds, Millis } from "@quorate/core";
import { DEFAULT_RULES, DEFAULT_TUNING, rulesOfEpoch } from "@quorate/engine";
import { checkAgreement, checkLiveness, checkMemory } from "../checkers/log-checkers.ts";
import type { Verdict } from "../checkers/types.ts";
import type { HistoryEvent } from "../history/event.ts";
import type { Scenario, Violation } from "../scenario/scenario.ts";
import { typicalDelay } from "../world/delays.ts";
import { type RunOptions, ScenarioRun } from "./scenario-run.ts";

export interface Outcome {
  readonly scenario: string;
  readonly seed: string;
  readonly verdict: "held" | "safety" | "no-progress";
  /** The messages of the violations that the checkers found. */
  readonly reasons: readonly string[];
  /** The reports of the checkers that reached the step limit of their search, or the end of the run, before they had a verdict. */
  readonly undecided: readonly string[];
  /** One message for each minimum of the scenario, in rounds or in operations, that the run did not reach before its time limit. */
  readonly short: readonly string[];
  readonly stats: RunStats;
  readonly traceHash: string;
  readonly history: readonly HistoryEvent[];
}

/** The maximum time by which a Byzantine member can set the timestamp of a block into the future. */
const STAMP_AHEAD_MS_MAX: Millis = 1000;

export interface RunStats {
  readonly members: number;
  readonly fault: FaultBounds;
  readonly rounds: number;
  readonly commits: number;
  /** The number of epochs that have ended. */
  readonly epochs: number;
  readonly operations: number;
  readonly virtualMs: Millis;
  /** The time from the end of the faults until every operation was answered and applied. Undefined if that never happened. */
  readonly settledMs: Millis | undefined;
  /** The median and the 99th percentile of the latency of all operations, as multiples of the typical one-way network delay. */
  readonly latency: { readonly p50: number; readonly p99: number } | undefined;
  readonly frames: number;
  readonly bytes: number;
  readonly events: number;
  readonly crashes: number;
  readonly restarts: number;
  readonly lostDisks: number;
  readonly snapshots: number;
  readonly faults: Readonly<Record<string, number>>;
  readonly adversaries: Readonly<Record<string, number>>;
  /** How often honest replicas reached each trace event, by event name. */
  readonly traceEvents: Readonly<Record<string, number>>;
  /** The number of times that each notable event occurred in the workload, by event name. */
  readonly counts: Readonly<Record<string, number>>;
}

export function runScenario(scenario: Scenario, options: RunOptions): Outcome {
  const run = new ScenarioRun(scenario, options);
  run.run();
  const { undecided, violations } = checkRun(run);
  const isUnsafe = violations.some(({ kind }) => kind === "safety");
  return {
    scenario: scenario.name,
    seed: String(options.seed),
    verdict: isUnsafe ? "safety" : violations.length > 0 ? "no-progress" : "held",
    reasons: violations.map(({ text }) => text),
    undecided,
    short: run.short,
    stats: statsOf(run),
    traceHash: run.world.trace.hash,
    history: run.history.events,
  };
}

function statsOf(run: ScenarioRun): RunStats {
  const { recorder, scenario, world } = run;
  const delta = typicalDelay(scenario.delays);
  const sorted = run.latencies.toSorted((left, right) => left - right);
  const percentile = (share: number): number =>
    Math.round(((sorted[Math.floor(share * (sorted.length - 1))] ?? 0) / delta) * 100) / 100;
  return {
    members: scenario.stakes.length,
    fault: scenario.fault,
    rounds: run.round,
    commits: recorder.highest,
    epochs: run.nemesis.operator.roster.epoch,
    operations: run.operations,
    virtualMs: Math.round(world.now),
    settledMs: run.quietAt === undefined ? undefined : Math.round(run.quietAt - run.healedAt),
    latency: sorted.length === 0 ? undefined : { p50: percentile(0.5), p99: percentile(0.99) },
    frames: world.network.frames,
    bytes: world.network.bytes,
    events: world.events.count,
    crashes: recorder.crashes,
    restarts: recorder.starts.restart,
    lostDisks: recorder.starts["lost-disk"],
    snapshots: recorder.restores,
    faults: sortedCounts(run.nemesis.applied),
    adversaries: sortedCounts(world.coalition.acts),
    traceEvents: sortedCounts(recorder.traceEvents.counts),
    counts: {
      ...run.clients.counts,
      ...Object.fromEntries([...run.interventions].map((what) => [`needed the operator: ${what}`, 1])),
      ...(run.abandoned !== undefined && { [`ended early: ${run.abandoned}`]: 1 }),
    },
  };
}

function sortedCounts(counts: ReadonlyMap<string, number>): Readonly<Record<string, number>> {
  return Object.fromEntries([...counts].sort(([left], [right]) => (left < right ? -1 : left > right ? 1 : 0)));
}

/** Runs all checkers on a finished run. */
export function checkRun(run: ScenarioRun): {
  readonly violations: readonly Violation[];
  readonly undecided: readonly string[];
} {
  const violations: Violation[] = [];
  const undecided: string[] = [];
  const addVerdict = (kind: Violation["kind"], checker: string, verdict: Verdict<unknown>): void => {
    if (verdict.kind === "violated") violations.push({ kind, text: `${checker}: ${verdict.report}` });
    if (verdict.kind === "unknown") undecided.push(`${checker}: ${verdict.report}`);
  };
  const { recorder, scenario } = run;
  for (const { at, error, replica } of recorder.failures)
    violations.push({ kind: "safety", text: `replica ${replica} stopped at ${at.toFixed(3)} ms: ${error}` });
  for (const text of recorder.violations) violations.push({ kind: "safety", text });
  addVerdict("safety", "agreement", checkAgreement(recorder.logs));
  run.clients.check({
    recorder,
    replicas: run.replicas,
    results: run.results,
    clocksRight: scenario.faults.every(({ fault: { verb } }) => verb !== "skew" && verb !== "jump"),
    expiryLateMs: expiryLateMs(run),
    checkHistories: scenario.checkHistories,
    isViolated: violations.length > 0,
    add: (violation) => violations.push(violation),
    addVerdict,
  });
  addVerdict("safety", "memory", checkMemory({ samples: recorder.samples, bounds: memoryBounds(run) }));
  // Without agreement, progress means nothing.
  if (violations.length === 0 && run.abandoned === undefined) {
    addVerdict("no-progress", "liveness", liveness(run));
    for (const text of run.probes?.violations ?? [])
      violations.push({ kind: "no-progress", text: `progress: ${text}` });
    if (run.pauses?.violation !== undefined)
      violations.push({ kind: "no-progress", text: `pause: ${run.pauses.violation}` });
    if (run.quietAt === undefined) violations.push({ kind: "no-progress", text: describeUnrest(run) });
  }
  for (const text of recorder.causes.violations) violations.push({ kind: "safety", text });
  violations.push(...(scenario.check?.(run) ?? []));
  return { violations, undecided };
}

/**
 * Returns how long a key may still be readable after its time to live has passed. This is the largest difference between two
 * replicas' clocks: a key's expiry time may come from the fastest clock, and the replica with the slowest clock returns the key
 * until that clock shows the expiry time. If there are Byzantine members, the result also includes the time by which they can
 * post-date a block.
 */
function expiryLateMs({ replicas, scenario }: ScenarioRun): Millis {
  const errors = replicas.map(({ clock }) => clock.wallErrors);
  const apart = Math.max(...errors.map(({ most }) => most)) - Math.min(...errors.map(({ least }) => least));
  return apart + (scenario.adversaries.members.length > 0 ? STAMP_AHEAD_MS_MAX : 0);
}

/** Returns the size limits for the data structures of one replica. */
function memoryBounds({ recorder, round, scenario }: ScenarioRun): Readonly<Record<string, number>> {
  const { adversaries, disk, rules, spares, stakes, tuning } = scenario;
  const members = stakes.length + spares;
  const windows = scenario.faults.map(({ fault }) => (fault.verb === "window" ? fault.rounds : 1));
  const widest = { window: Math.max(scenario.window ?? 1, ...windows) };
  const { checkpointCommits, gcDepth, payloadBytesMax } = rulesOfEpoch({ ...DEFAULT_RULES, ...rules }, widest);
  const { waitingBytesMax } = { ...DEFAULT_TUNING, ...tuning };
  // Of the records that are older than the last durable state, the log keeps those after the preceding checkpoint, plus one
  // horizon. For half a minute, it also keeps the records after a snapshot that another member requested.
  const isServing = recorder.restores > 0 || adversaries.members.length > 0;
  // The log also needs the blocks of the commits that the state does not include, because they wait for the other members.
  const rounds = 2 * gcDepth + 4 * (checkpointCommits + recorder.heldCommits) + (isServing ? round : 0);
  // A record for each block, and in Byzantine mode one for each proposal and signature.
  const logRecords = 4 * members * rounds + (disk.segmentRecords ?? 1) - 1;
  return { waitingBytes: waitingBytesMax + payloadBytesMax, logRecords, logReads: members };
}

function liveness({ healedAt, nemesis, now, recorder, replicas, scenario, submitted }: ScenarioRun) {
  return checkLiveness({
    healedAt,
    bound: scenario.boundMs,
    endedAt: now,
    submitted: [...submitted].map(([command, at]) => ({ command, at })),
    replicas: replicas
      .filter(({ isUp, self }) => isUp && !nemesis.isGone(self))
      .map(({ self }) => ({ replica: self, applied: recorder.appliedAt(self) })),
  });
}

function describeUnrest({ clients, healedAt, replicas, scenario }: ScenarioRun): string {
  const positions = replicas.map(({ index, runtime, self }) => {
    const status = runtime?.status();
    const position =
      status === undefined ? "down" : `${status.availability}, epoch ${runtime!.epoch.epoch}, round ${status.round}`;
    return `${self}: commit ${index} (${position})`;
  });
  return `not quiet ${scenario.boundMs} ms after ${healedAt.toFixed(0)} ms: ${clients.waiting} operations without a reply; ${positions.join("; ")}`;
}
