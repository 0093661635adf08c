// The slices of a campaign: which there are, which are finished, and their sums. Only slices of the current plan count: results
// of a run that cut its seeds differently overlap with them.
import type { SliceResult } from "./campaigns.ts";

/** Seeds from `from` to before `to`. */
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

/** The results of the plan's slices, in its order. */
export function finishedOf(plan: readonly Slice[], known: readonly Finished[]): readonly Finished[] {
  const byName = new Map(known.map((slice) => [nameOf(slice), slice]));
  return plan.flatMap((slice) => byName.get(nameOf(slice)) ?? []);
}

/** The plan's slices without a result. */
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

/** The value of `--from` or `--to`; undefined if it is not a whole number. */
export function readSeed(text: string): number | undefined {
  const seed = /^\d+$/.test(text) ? Number(text) : Number.NaN;
  return Number.isSafeInteger(seed) ? seed : undefined;
}

function nameOf({ from, to }: Slice): string {
  return `${from}-${to}`;
}
