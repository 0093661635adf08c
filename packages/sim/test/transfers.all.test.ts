import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { distantLearner, distantMember, randomTransferScenario, runScenario } from "./in-one-piece.ts";

const HELD = { verdict: "held", reasons: [] };
const SEEDS = scaled({ small: 10, all: 10, long: 300 });

it.each(Array.from({ length: SEEDS }, (_, seed) => seed))("a replica catches up with seed %i", (seed) => {
  expect(runScenario(randomTransferScenario(seed), { seed })).toMatchObject(HELD);
});

const SHORT = {
  load: { stateMb: 4, writtenMbPerSecond: 0.5, withinMs: 8_000 },
  awayMs: 5_000,
  rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 },
};
const FULL = { load: { stateMb: 200, writtenMbPerSecond: 3, withinMs: 60_000 }, awayMs: 60_000, rules: {} };
const { awayMs, load, rules } = scaled<typeof FULL>({ small: SHORT, all: SHORT, long: FULL });

it.each([distantLearner(load), { ...distantMember(load, awayMs, 1), rules }])(
  "$name copies the state while the others write",
  (scenario) => {
    expect(runScenario(scenario, { seed: 1 })).toMatchObject(HELD);
  },
);
