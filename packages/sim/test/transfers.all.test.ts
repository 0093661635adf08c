import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { distantLearner, distantMember, randomTransferScenario, runScenario } from "./in-one-piece.ts";

const HELD = { verdict: "held", reasons: [] };
const SEEDS = scaled({ small: 10, all: 10, long: 300 });

it.each(Array.from({ length: SEEDS }, (_, seed) => seed))("a replica catches up with seed %i", (seed) => {
  expect(runScenario(randomTransferScenario(seed), { seed })).toMatchObject(HELD);
});

it("a distant learner and a distant member copy the state while the others write", () => {
  const load = { stateMb: 4, writtenMbPerSecond: 0.5, withinMs: 8_000 };
  const member = distantMember(load, 5_000, 1);
  const rules = { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 };
  for (const scenario of [distantLearner(load), { ...member, rules }])
    expect(runScenario(scenario, { seed: 1 })).toMatchObject(HELD);
});
