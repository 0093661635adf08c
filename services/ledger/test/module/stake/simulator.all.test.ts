import { checkRun, ScenarioRun } from "@quorate/sim";
import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { type Canary, stakeScenario } from "./scenario.ts";

const SEEDS = scaled({ small: 1, all: 1, long: 500 });
const SLICE = Math.min(SEEDS, 25);

function simulate(seed: number, canary?: Canary) {
  const run = new ScenarioRun(stakeScenario(seed, canary), { seed });
  run.run();
  return { reasons: checkRun(run).violations.map(({ text }) => text), notes: run.notes };
}

it.each(Array.from({ length: SEEDS / SLICE }, (_, at) => 2 + at * SLICE))(
  `no honest member is slashed and no selection stalls the cluster, in ${SLICE} seeds from %i`,
  { timeout: 3_600_000 },
  (first) => {
    const sums = { terms: 0, deaths: 0, slashed: 0 };
    for (let seed = first; seed < first + SLICE; seed++) {
      const { notes, reasons } = simulate(seed);
      expect(reasons, `seed ${seed}`).toEqual([]);
      for (const name of ["terms", "deaths", "slashed"] as const) sums[name] += notes.get(name) ?? 0;
    }
    expect(sums.terms).toBeGreaterThan(2 * SLICE);
    expect(sums.deaths).toBeGreaterThan(SLICE / 2);
    expect(sums.slashed).toBeGreaterThan(SLICE / 4);
  },
);

it.each([
  ["attests-early", /the honest m\d is slashed/],
  ["dead-answer", /no selection has dropped the dead replicas/],
] as const)("the scenario finds the canary %s", (canary, reason) => {
  const found = [1, 2, 4].find((seed) => reason.test(simulate(seed, canary).reasons.join("\n")));
  expect(found, "no seed finds the canary").toBeDefined();
});
