import { machineWorkload, randomMemberScenario, randomScenario, runScenario } from "@quorate/sim";
import { scaled } from "@quorate/test-kit";
import { FEW_STEPS } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { searchModule } from "../../src/module/index.ts";
import { searches } from "./exercise.ts";

const SEEDS = scaled({ small: 2, all: 2, long: 500 });
const SLICE = Math.min(SEEDS, 25);
const FIRST_SEEDS = Array.from({ length: SEEDS / SLICE }, (_, at) => 1 + at * SLICE);

/**
 * Limits under which each commit does very little work, so that background work lags behind. Searches then meet keys and fields
 * that have expired but are not removed yet, documents that are removed but still indexed, and incomplete indexes.
 */
const SMALL_COMMITS = { backgroundStepsPerCommit: 50, backgroundStepsPerStep: 1, stepsPerCommit: 4000 };

/** Returns the simulator's scenario for a seed. The members change in every third seed. */
const scenarioOf = (seed: number) =>
  (seed % 3 === 0 ? randomMemberScenario : randomScenario)(seed, {
    rounds: 30,
    replicas: 4,
    ...(seed % 4 === 1 && { byzantine: 1 }),
  });

it.each(FIRST_SEEDS)(
  `each search of replicas with faults equals a full scan, in ${SLICE} seeds from %i`,
  { timeout: 3_600_000 },
  (first) => {
    const sums: Record<string, number> = {};
    for (let seed = first; seed < first + SLICE; seed++) {
      const config = { ...FEW_STEPS, ...(seed % 2 === 0 && SMALL_COMMITS) };
      const uses = machineWorkload({ modules: [searchModule], exercises: [{ of: searches, weight: 1 }], config });
      const { reasons, stats, verdict } = runScenario({ ...scenarioOf(seed), uses }, { seed });
      expect(verdict, `seed ${seed}: ${reasons.join("; ")}`).toBe("held");
      for (const [name, count] of Object.entries(stats.counts))
        if (/search|own writes/.test(name)) sums[name] = (sums[name] ?? 0) + count;
    }
    console.info(`seeds from ${first}: ${JSON.stringify(sums)}`);
    expect(sums["searches with results"]).toBeGreaterThan(3 * SLICE);
  },
);
