// No read, flush, cache or restart changes a commit. `npm run test:long -- histories churn` runs many seeds.
import { Budget } from "@quorate/machine/internals";
import { runScenario } from "@quorate/sim";
import { SEED, scaled } from "@quorate/test-kit";
import { expect, it, onTestFinished } from "vitest";
import { compareCarelessHistories, compareHistories, randomChurnScenario } from "./histories.ts";

const seeds = (count: number): readonly number[] => Array.from({ length: count }, (_, at) => (SEED - 1) * count + at);

it.each(seeds(scaled({ small: 1, all: 2, long: 50 })))("machines with different histories agree in seed %i", (seed) => {
  const { counts, problems } = compareHistories(seed, scaled({ small: 50, all: 150 }));
  expect(problems).toEqual([]);
  expect(counts["commands that succeeded"]).toBeGreaterThan(counts["commands"]! / 3);
});

it.each(seeds(scaled({ small: 1, all: 2, long: 50 })))(
  "simulated replicas with reads of their own agree in seed %i",
  (seed) => {
    expect(runScenario(randomChurnScenario(seed, scaled({ small: 15, all: 30 })), { seed }).reasons).toEqual([]);
  },
);

it.each(seeds(scaled({ small: 2, all: 4, long: 200 })))("machines with a careless module agree in seed %i", (seed) => {
  expect(compareCarelessHistories(seed)).toEqual([]);
});

/** Adds the large records that queries read to the total of the commits, as a budget that both share would. */
function shareTotal(): void {
  const { beginCommit, beginQuery, chargeDiskRead } = Budget.prototype;
  onTestFinished(() => void Object.assign(Budget.prototype, { beginCommit, beginQuery, chargeDiskRead }));
  const ofQueries = new WeakSet<Budget>();
  let ofCommit: Budget | undefined;
  Object.assign(Budget.prototype, {
    beginQuery(this: Budget, heldBytes: number) {
      ofQueries.add(this);
      beginQuery.call(this, heldBytes);
    },
    beginCommit(this: Budget, countersDecide: boolean) {
      if (!ofQueries.has(this)) ofCommit = this;
      beginCommit.call(this, countersDecide);
    },
    chargeDiskRead(this: Budget, key: string, bytes: number) {
      if (ofQueries.has(this) && ofCommit !== undefined) ofCommit.recordBytes += bytes;
      chargeDiskRead.call(this, key, bytes);
    },
  });
}

it("the comparison finds a total of the commits that queries increase", () => {
  shareTotal();
  const finds = (_: unknown, seed: number): boolean => /differ/.test(compareHistories(seed).problems.join());
  expect(Array.from({ length: 20 }).some(finds)).toBe(true);
});
