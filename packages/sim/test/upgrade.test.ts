import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { randomUpgradeScenario, runScenario } from "./in-one-piece.ts";

const scenarioOf = (seed: number) => randomUpgradeScenario(seed, { rounds: scaled({ small: 20, all: 60 }) });
const seeds = Array.from({ length: scaled({ small: 1, all: 2, long: 200 }) }, (_, seed) => seed);

it.each(seeds.filter((seed) => scenarioOf(seed).stakes.length < 10))("seed %i holds with two builds", (seed) => {
  const { reasons, undecided, verdict } = runScenario(scenarioOf(seed), { seed });
  expect({ verdict, reasons, undecided }).toEqual({ verdict: "held", reasons: [], undecided: [] });
});
