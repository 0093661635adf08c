// The campaign `slow`: members apply commits too slowly, and further faults strike during their backlogs.
import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { runScenario } from "../src/run/run-scenario.ts";
import { findScenario } from "../src/scenario/registry.ts";

it.each([...Array(scaled({ small: 1, all: 10, long: 300 })).keys()])("seed %i of the campaign `slow` holds", (seed) => {
  const { reasons, verdict } = runScenario(findScenario("slow", seed)!, { seed });
  expect({ verdict, reasons }).toEqual({ verdict: "held", reasons: [] });
});
