// The campaign `links`: single links fail for good, beside the faults of the other campaigns.
import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { runScenario } from "../src/run/run-scenario.ts";
import { findScenario } from "../src/scenario/registry.ts";

it.each([...Array(scaled({ small: 1, all: 8, long: 300 })).keys()])("seed %i of the campaign `links` holds", (seed) => {
  const { reasons, verdict } = runScenario(findScenario("links", seed, { rounds: 100 })!, { seed });
  expect({ verdict, reasons }).toEqual({ verdict: "held", reasons: [] });
});
