import { scaled } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { crashDuringHandover, randomMemberScenario, runScenario } from "./in-one-piece.ts";

const everyUpTo = (step: number, last: number): number[] =>
  Array.from({ length: last / step }, (_, at) => step * at + 1);

const HELD = { verdict: "held", reasons: [], undecided: [] };
/**
 * The points at which the test crashes a member during a change of epoch. The simulator numbers the actions of a replica, such as
 * sending a frame or writing to the disk, and each value is the number of the action at which it crashes. After about 30 actions,
 * a member has sent its first block of the next epoch.
 */
const ACTIONS = scaled({ small: [4], all: everyUpTo(10, 40), long: everyUpTo(1, 40) });
const SEEDS = scaled({ small: 1, all: 3, long: 200 });

describe("a hand-over", () => {
  it.each([
    ["a member that stays", [0]],
    ["the member that leaves", [1]],
    ["the learner", [3]],
    ["all replicas", [0, 1, 2, 3]],
  ])("survives a crash of %s at each action", (_, members) => {
    for (const action of ACTIONS) {
      const { reasons, undecided, verdict } = runScenario(crashDuringHandover(action, members), { seed: action });
      expect({ action, verdict, reasons, undecided }).toEqual({ action, ...HELD });
    }
  });
});

describe("random scenarios in which the members change", () => {
  const scenarioOf = (seed: number) => randomMemberScenario(seed, { rounds: scaled({ small: 20, all: 60 }) });
  const seeds = Array.from({ length: SEEDS }, (_, seed) => seed).filter((seed) => scenarioOf(seed).stakes.length < 10);

  it.each(seeds)("seed %i holds", (seed) => {
    const { reasons, undecided, verdict } = runScenario(scenarioOf(seed), { seed });
    expect({ verdict, reasons, undecided }).toEqual(HELD);
  });
});
