import { scaled } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { CANARIES, detect, runScenario } from "./in-one-piece.ts";

const SEEDS_MAX = 100;
/**
 * Once a seed has detected a canary, the test runs that seed again without the defect, and the run must pass. This is the number
 * of seeds before it that must also pass without the defect.
 */
const EARLIER_SEEDS = scaled({ small: 0, all: 0, long: SEEDS_MAX });

/**
 * The seed at which the search for a run that detects a canary begins, keyed by the name of the canary. It is set for canaries
 * whose earlier seeds take long and detect nothing.
 */
const FIRST_SEEDS: Readonly<Record<string, number>> = {
  "chunk-not-checked": 4,
  "copy-without-limit": 52,
  "expires-early": 13,
  "false-previous-digest": 88,
  "false-sync": 11,
  "feed-keeps-undone": 1,
  "flush-without-sync": 34,
  "follower-without-proof": 3,
  "group-forgets": 13,
  "lease-short": 13,
  "link-threshold": 17,
  "lock-queue-order": 13,
  "move-copies": 13,
  "never-expires": 13,
  "not-woken": 56,
  "old-state-taken": 17,
  "one-piece-in-flight": 97,
  "own-blocks-dropped": 31,
  "promotion-without-check": 54,
  "queue-order": 13,
  "rate-unlimited": 13,
  "second-rider": 2,
  "single-offer": 44,
  "skip-and-patch-wait": 23,
  "skip-by-quorum": 4,
  "skip-threshold": 17,
  "tenant-flushes-all": 2,
  "unconfirmed-state": 6,
  "unproven-state-kept": 5,
  "vote-runs-twice": 13,
  "watch-ignored": 13,
};

/**
 * For each scenario, the seeds that have already passed without any canary's defect. Several canaries can share a scenario, and
 * this set avoids repeating the same run for each of them.
 */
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
