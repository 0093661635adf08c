import { describe, expect, it } from "vitest";
import { type Finished, finishedOf, leftOf, planSlices, readSeed, type Slice, sumCounts } from "./slices.ts";

const finish = (slice: Slice): Finished => ({
  ...slice,
  counts: { seeds: slice.to - slice.from },
  problems: [],
  seconds: 1,
});

/**
 * Simulates a campaign that continues after earlier runs, whose results are in `earlier`. It covers the seeds up to `to`, in
 * slices of `size` seeds. Returns the slices that still had to run, and the total number of seeds that the campaign then reports.
 */
function resume(to: number, size: number, earlier: readonly Finished[]) {
  const plan = planSlices(to, size);
  const left = leftOf(plan, earlier);
  const known = [...earlier, ...left.map(finish)];
  return { left, known, seeds: sumCounts(finishedOf(plan, known))["seeds"] };
}

describe("the slices of a campaign", () => {
  it("cover every seed once; the last slice may be shorter", () => {
    expect(planSlices(1_000, 400)).toEqual([
      { from: 0, to: 400 },
      { from: 400, to: 800 },
      { from: 800, to: 1_000 },
    ]);
    expect(planSlices(800, 400)).toHaveLength(2);
  });

  it("begin at the first seed of the run", () => {
    expect(planSlices(7_500, 400, 7_000)).toEqual([
      { from: 7_000, to: 7_400 },
      { from: 7_400, to: 7_500 },
    ]);
  });

  it("do not run again when they are finished", () => {
    const { known } = resume(2_000, 400, []);
    expect(resume(2_000, 400, known.slice(0, 3)).left).toEqual(planSlices(2_000, 400).slice(3));
    expect(resume(2_000, 400, known)).toMatchObject({ left: [], seeds: 2_000 });
  });

  it.each([
    ["a shorter run", 500, 400, 2_000, 400],
    ["a longer run", 2_000, 400, 500, 400],
    ["slices of another size", 1_000, 250, 1_000, 400],
    ["slices of another size with the same start", 1_000, 200, 1_000, 400],
  ])("report every seed once after %s", (_, earlierTo, earlierSize, to, size) => {
    const { known } = resume(earlierTo, earlierSize, []);
    expect(resume(to, size, known).seeds).toBe(to);
  });

  it("count once when two runs finished the same slice", () => {
    const [slice] = planSlices(400, 400).map(finish);
    expect(resume(400, 400, [slice!, slice!]).seeds).toBe(400);
  });

  it("add up by name", () => {
    const slices = [{ seeds: 1, crashes: 2 }, { seeds: 3 }].map((counts) => ({ counts, problems: [] }));
    expect(sumCounts(slices)).toEqual({ seeds: 4, crashes: 2 });
  });
});

it("--from and --to take a whole number", () => {
  expect(readSeed("20000")).toBe(20_000);
  for (const text of ["20,000", "20_000", "-1", "1.5", "1e3", "", " 5", "many", "9".repeat(20)])
    expect(readSeed(text), text).toBeUndefined();
});
