// No input of another member trips an assertion: invalid input is rejected before.
import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { fuzzFrames, randomForgeryScenario, randomMemberScenario, runScenario } from "./in-one-piece.ts";

const seeds = (count: number): number[] => Array.from({ length: count }, (_, seed) => seed);

it.each(seeds(scaled({ small: 1, all: 8, long: 300 })))("a cluster with forging members holds with seed %i", (seed) => {
  expect(runScenario(randomForgeryScenario(seed), { seed })).toMatchObject({ verdict: "held", reasons: [] });
});

// Crash mode trusts its members, so a changed frame can break agreement or progress. It must still not end a process.
it.each(seeds(scaled({ small: 1, all: 8, long: 300 })))(
  "fuzzed frames end no replica in crash mode with seed %i",
  (seed) => {
    const scenario = randomMemberScenario(seed, { replicas: 3, byzantine: 0, rounds: 40 });
    const script: typeof scenario.script = (run) => fuzzFrames(run, [0], 0.05);
    const limits = { boundMs: 1_000, checkHistories: false, ending: { fates: [] } };
    const { reasons } = runScenario({ ...scenario, ...limits, script }, { seed });
    expect(reasons.filter((reason) => /^replica \d+ stopped/.test(reason))).toEqual([]);
  },
);
