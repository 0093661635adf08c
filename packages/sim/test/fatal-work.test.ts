import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { randomFatalScenario, randomIncidentScenario, runScenario } from "./in-one-piece.ts";

const scenarioOf = (seed: number) => randomFatalScenario(seed, { rounds: scaled({ small: 20, all: 40 }) });
const seeds = Array.from({ length: scaled({ small: 1, all: 4, long: 200 }) }, (_, seed) => seed);

it.each(seeds)("seed %i holds with work that ends replicas", (seed) => {
  const { reasons, undecided, verdict } = runScenario(scenarioOf(seed), { seed });
  expect({ verdict, reasons, undecided }).toEqual({ verdict: "held", reasons: [], undecided: [] });
});

it.each(seeds)("seed %i holds with work that ends replicas, and with two builds", (seed) => {
  const { reasons, undecided, verdict } = runScenario(randomIncidentScenario(seed), { seed });
  expect({ verdict, reasons, undecided }).toEqual({ verdict: "held", reasons: [], undecided: [] });
});
