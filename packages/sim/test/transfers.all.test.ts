import { atScale, scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { distantLearner, distantMember, randomTransferScenario, runScenario } from "./in-one-piece.ts";

const HELD = { verdict: "held", reasons: [] };
const SEEDS = scaled({ small: 10, all: 10, long: 300 });

it.each(Array.from({ length: SEEDS }, (_, seed) => seed))("a replica catches up with seed %i", (seed) => {
  expect(runScenario(randomTransferScenario(seed), { seed })).toMatchObject(HELD);
});

it("a distant learner and a distant member copy a large state while the others write", () => {
  const isLong = atScale("long");
  const load = { stateMb: isLong ? 200 : 4, writtenMbPerSecond: isLong ? 3 : 0.5, withinMs: isLong ? 45_000 : 8_000 };
  const member = distantMember(load, isLong ? 60_000 : 5_000, 1);
  const rules = isLong ? {} : { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 };
  for (const scenario of [distantLearner(load), { ...member, rules }])
    expect(runScenario(scenario, { seed: 1 })).toMatchObject(HELD);
});
