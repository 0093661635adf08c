import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { randomOutageScenario, runScenario } from "./in-one-piece.ts";

const SEEDS = scaled({ small: 12, all: 12, long: 300 });

it.each(Array.from({ length: SEEDS }, (_, seed) => seed))("a quorum recovers from the outage of seed %i", (seed) => {
  expect(runScenario(randomOutageScenario(seed), { seed })).toMatchObject({ verdict: "held", reasons: [] });
});
