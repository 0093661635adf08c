import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { interruptTransfer, runScenario, SCENARIOS } from "./in-one-piece.ts";

const LOSSES = ["process", "power", "disk"] as const;

/**
 * The scenarios with a state transfer that the test interrupts. The simulator numbers the actions of a replica, such as sending a
 * frame or writing to the disk. Each scenario runs once for each of the first `actions` actions of the replica `member` after
 * `fromMs`, and the replica fails at that action. At the smaller test scales, only the multiples of `every` are tried.
 */
const SWEEPS = [
  { name: "false-state-before-end", member: 3, fromMs: 2_000, actions: 30, every: 2 },
  { name: "false-state-after-end", member: 3, fromMs: 2_000, actions: 30, every: 4 },
  { name: "false-state-offered-again", member: 3, fromMs: 2_000, actions: 30, every: 10 },
  { name: "old-snapshots-in-sequence", member: 3, fromMs: 1, actions: 40, every: 20 },
  { name: "stale-learner", member: 3, fromMs: 3_700, actions: 130, every: 20 },
  { name: "initial-member-loses-power", member: 2, fromMs: 0, actions: 6, every: 1 },
];

function lossesAt(run: number): readonly (typeof LOSSES)[number][] {
  const one = [LOSSES[run % LOSSES.length]!];
  return scaled<ReturnType<typeof lossesAt>>({ small: one, all: one, long: LOSSES });
}

it.each(SWEEPS)("$name holds when the replica fails at one of its steps", ({ actions, every, name, ...aim }) => {
  const scenario = SCENARIOS.find((each) => each.name === name)!;
  const step = scaled({ small: every, all: every, long: 1 });
  for (let action = step; action <= actions; action += step)
    for (const loses of lossesAt(action / step)) {
      const { reasons, verdict } = runScenario(interruptTransfer(scenario, { ...aim, action, loses }), { seed: 1 });
      expect({ action, loses, verdict, reasons }).toEqual({ action, loses, verdict: "held", reasons: [] });
    }
});
