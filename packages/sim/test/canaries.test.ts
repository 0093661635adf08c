import { scaled } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { runScenario } from "../src/run/run-scenario.ts";
import { type Canary, detect } from "./canary.ts";
import { ENGINE_CANARIES } from "./engine-canaries.ts";
import { EPOCH_CANARIES } from "./epoch-canaries.ts";
import { LEVEL_CANARIES } from "./level-canaries.ts";
import { MACHINE_CANARIES } from "./machine-canaries.ts";
import { RARE_PATH_CANARIES } from "./rare-path-canaries.ts";

const SAMPLE = ["commit-threshold", "forgotten-loss", "fence-ignored", "expires-early"];
const SEEDS_MAX = 100;
/** Seeds before the one that detects the broken rule, which must also hold with the rule intact. */
const EARLIER_SEEDS = scaled({ small: 0, all: 2, long: SEEDS_MAX });

const all: readonly Canary[] = [
  ...ENGINE_CANARIES,
  ...RARE_PATH_CANARIES,
  ...EPOCH_CANARIES,
  ...LEVEL_CANARIES,
  ...MACHINE_CANARIES,
];
const sample = all.filter(({ name }) => SAMPLE.includes(name));

/** Canaries that share a scenario need each intact run only once. */
const heldSeeds = new Map(all.map(({ scenario }) => [scenario, new Set<number>()]));

describe("a canary", () => {
  it.each(scaled({ small: sample, all }))("$name is detected: $about", (canary) => {
    const seed = detect(canary, SEEDS_MAX);
    expect(seed, "no seed detects the broken rule").toBeDefined();
    const held = heldSeeds.get(canary.scenario)!;
    for (let intact = Math.max(0, seed! - EARLIER_SEEDS); intact <= seed!; intact++) {
      if (held.has(intact)) continue;
      const { reasons, verdict } = runScenario(canary.scenario(intact), { seed: intact });
      expect({ seed: intact, verdict, reasons }).toEqual({ seed: intact, verdict: "held", reasons: [] });
      held.add(intact);
    }
  });
});
