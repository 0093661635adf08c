// Divides the seeds of a campaign into slices, finds the finished slices, and sums their counts. Only slices of the current plan
// count, because the results of a run that divided its seeds differently overlap with them.
import type { SliceResult } from "./campaigns.ts";

/** A range of seeds, from `from` (inclusive) to `to` (exclusive). */
export interface Slice {
  readonly from: number;
  readonly to: number;
}

export interface Finished extends Slice, SliceResult {
  readonly seconds: number;
}

export function planSlices(to: number, size: number, from = 0): readonly Slice[] {
  return Array.from({ length: Math.ceil((to - from) / size) }, (_, index) => ({
    from: from + index * size,
    to: Math.min(to, from + (index + 1) * size),
  }));
}

/**
 * Returns the results of those ranges of seeds in `plan` that have already run, in the order of `plan`. `known` has all saved
 * results; a result counts only if its range equals one in `plan`.
 */
export function finishedOf(plan: readonly Slice[], known: readonly Finished[]): readonly Finished[] {
  const byName = new Map(known.map((slice) => [nameOf(slice), slice]));
  return plan.flatMap((slice) => byName.get(nameOf(slice)) ?? []);
}

/** Returns the ranges of seeds in `plan` that still have to run, because `known` has no result for them. */
export function leftOf(plan: readonly Slice[], known: readonly Finished[]): Slice[] {
  const names = new Set(known.map(nameOf));
  return plan.filter((slice) => !names.has(nameOf(slice)));
}

export function sumCounts(slices: readonly SliceResult[]): Record<string, number> {
  const total: Record<string, number> = {};
  for (const { counts } of slices)
    for (const [name, count] of Object.entries(counts)) total[name] = (total[name] ?? 0) + count;
  return total;
}

/** Parses the value of `--from` or `--to`. Returns undefined if it is not a whole number. */
export function readSeed(text: string): number | undefined {
  const seed = /^\d+$/.test(text) ? Number(text) : Number.NaN;
  return Number.isSafeInteger(seed) ? seed : undefined;
}

function nameOf({ from, to }: Slice): string {
  return `${from}-${to}`;
}
