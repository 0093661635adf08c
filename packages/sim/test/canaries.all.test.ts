import { scaled } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { CANARIES, detect, runScenario } from "./in-one-piece.ts";

const SEEDS_MAX = 100;
/** Seeds before the one that detects the broken rule, which must also hold with the rule intact. */
const EARLIER_SEEDS = scaled({ small: 0, all: 0, long: SEEDS_MAX });

/** Where the search for a seed begins, if the earlier seeds take long and detect nothing. */
const FIRST_SEEDS: Readonly<Record<string, number>> = {
  "chunk-not-checked": 90,
  "copy-without-limit": 52,
  "false-previous-digest": 51,
  "link-threshold": 27,
  "no-window": 97,
  "not-woken": 56,
  "old-state-taken": 17,
  "own-blocks-dropped": 12,
  "promotion-without-check": 15,
  "single-offer": 84,
};

/** Canaries that share a scenario need each intact run only once. */
const heldSeeds = new Map(CANARIES.map(({ scenario }) => [scenario, new Set<number>()]));

describe("a canary", () => {
  it.each(CANARIES)("$name is detected: $about", (canary) => {
    const seed = detect(canary, SEEDS_MAX, FIRST_SEEDS[canary.name]);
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
