// `run --live`: a simulated cluster in real time. Prints one line a second, the faults, and the checkers' verdict.

import type { TimedFault } from "../fault/fault.ts";
import { checkRun } from "../run/run-scenario.ts";
import { ScenarioRun } from "../run/scenario-run.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario/scenario.ts";
import { type ExitCode, exitCodeOf } from "./exit-code.ts";
import type { Io } from "./text.ts";

const SECOND = 1_000;

export interface LiveOptions {
  readonly seed: number;
  readonly members: number;
  readonly fault: { readonly crash: number; readonly byzantine: number };
  readonly seconds: number;
}

interface Episode {
  readonly from: number;
  readonly to: number;
  readonly text: string;
  readonly begin: TimedFault["fault"];
  readonly end?: TimedFault["fault"];
}

/** Returns the fixed schedule of faults for a real-time run. It includes only those that end before the run does. */
function episodes({ members, seconds }: LiveOptions): readonly Episode[] {
  const last = members - 1;
  const others = Array.from({ length: last }, (_, at) => at + 1);
  const all: readonly Episode[] = [
    {
      from: 2,
      to: 5,
      text: `member ${last} loses power`,
      begin: { verb: "crash", member: last, power: true },
      end: { verb: "restart", member: last },
    },
    {
      from: 6,
      to: 8,
      text: "member 0 is partitioned from all others",
      begin: { verb: "partition", groups: [[0], others] },
      end: { verb: "heal" },
    },
    {
      from: 9,
      to: 11,
      text: "one frame in a hundred is lost, and breaks its link",
      begin: { verb: "lose", share: 0.01, forMs: 2 * SECOND },
    },
    { from: 12, to: 14, text: "member 1 loses its disk", begin: { verb: "wipe", member: 1, restartMs: SECOND } },
  ];
  return all.filter(({ to }) => to < seconds);
}

function liveScenario(options: LiveOptions): Scenario {
  const chaosMs = options.seconds * SECOND;
  return defineScenario({
    name: "live",
    about: "a cluster in real time",
    stakes: equalStakes(options.members),
    fault: options.fault,
    delays: { kind: "tail", base: 4, mean: 4 },
    faults: episodes(options).flatMap(({ begin, end, from, to }) => [
      { at: from * SECOND, fault: begin },
      ...(end === undefined ? [] : [{ at: to * SECOND, fault: end }]),
    ]),
    chaosMs: [chaosMs, chaosMs],
  });
}

/**
 * Runs a simulated cluster in real time, prints its progress and its verdict, and returns the exit code. `wait` must block until
 * the given time has passed since the start.
 */
export function runLive(options: LiveOptions, io: Io, wait: (elapsedMs: number) => void): ExitCode {
  const { fault, members, seconds, seed } = options;
  const run = new ScenarioRun(liveScenario(options), { seed });
  const bounds =
    fault.byzantine === 0
      ? `${fault.crash} may crash`
      : `${fault.byzantine} may be Byzantine, ${fault.crash} more may crash`;
  io.stdout(`A simulated cluster of ${members} replicas (${bounds}), seed ${seed}, in real time. Stop with Ctrl-C.\n`);
  for (const { from, text } of episodes(options)) io.stdout(`  second ${from}: ${text}\n`);
  io.stdout(`\n second  round  commits  replies  median ms   commits applied by each replica\n`);
  let replies = 0;
  let measured = 0;
  const report = (second: number): void => {
    wait(second * SECOND);
    const latencies = run.latencies.slice(measured).toSorted((left, right) => left - right);
    measured = run.latencies.length;
    const cells = [
      String(second).padStart(7),
      String(run.round).padStart(6),
      String(run.recorder.highest).padStart(8),
      `+${run.operations - replies}`.padStart(8),
      (latencies[latencies.length >> 1]?.toFixed(0) ?? "-").padStart(10),
    ];
    replies = run.operations;
    const applied = run.replicas.map(({ index, isUp }) => (isUp ? String(index) : "down").padStart(6));
    io.stdout(`${cells.join(" ")}   ${applied.join("")}\n`);
    if (second < seconds) run.after(SECOND, () => report(second + 1));
  };
  run.after(SECOND, () => report(1));
  run.run();
  const { undecided, violations } = checkRun(run);
  if (violations.length === 0 && undecided.length === 0) {
    io.stdout(
      `\n✓ all ${members} logs agree (${run.recorder.highest} commits), no acknowledged write is lost, ${run.operations} operations are linearizable\n`,
    );
  } else {
    for (const { text } of violations) io.stdout(`✗ ${text}\n`);
    for (const text of undecided) io.stdout(`? ${text}\n`);
    io.stdout(`replay: ${replayLive(options)}\n`);
  }
  return exitCodeOf({
    safetyViolated: violations.some(({ kind }) => kind === "safety"),
    noProgress: violations.some(({ kind }) => kind === "no-progress"),
    incomplete: undecided.length > 0,
  });
}

/** The command that repeats the run. */
export function replayLive({ fault: { byzantine, crash }, members, seconds, seed }: LiveOptions): string {
  return `npm run sim -- --live --seed ${seed} --replicas ${members} --crash ${crash} --byzantine ${byzantine} --for ${seconds}`;
}

/** Returns a function that blocks the thread until the given time has passed since this call. */
export function sleepUntil(): (elapsedMs: number) => void {
  const start = performance.now();
  const cell = new Int32Array(new SharedArrayBuffer(4));
  return (elapsedMs) => {
    const left = start + elapsedMs - performance.now();
    if (left > 0) Atomics.wait(cell, 0, 0, left);
  };
}
