// Sets of documents with their scores, in the order of ids.
import type { Ids } from "../indexes/lists.ts";
import { type Steps, stepNumbers, stepSort } from "../steps.ts";

export interface Hits {
  readonly ids: number[];
  readonly scores: number[];
}

export const noHits = (): Hits => ({ ids: [], scores: [] });

export function add({ ids, scores }: Hits, id: number, score: number): void {
  ids.push(id);
  scores.push(score);
}

export const unscored = (ids: Ids): Hits => ({ ids: [...ids], scores: ids.map(() => 0) });

/**
 * Merges two sets of hits, and adds the scores of a document that is in both. `keeps` selects the result: `both` is the
 * intersection, `left` has the documents of the first set, and `all` is the union.
 */
export function merge(left: Hits, right: Hits, keeps: "both" | "left" | "all", steps: Steps): Hits {
  stepNumbers(steps, left.ids.length + right.ids.length);
  const merged = noHits();
  let other = 0;
  for (let at = 0; at < left.ids.length; at++) {
    const id = left.ids[at]!;
    for (; other < right.ids.length && right.ids[other]! < id; other++)
      if (keeps === "all") add(merged, right.ids[other]!, right.scores[other]!);
    if (other < right.ids.length && right.ids[other] === id) add(merged, id, left.scores[at]! + right.scores[other++]!);
    else if (keeps !== "both") add(merged, id, left.scores[at]!);
  }
  if (keeps === "all") for (; other < right.ids.length; other++) add(merged, right.ids[other]!, right.scores[other]!);
  return merged;
}

/**
 * Computes the union of many sets of search hits as they are added. Whenever two sets have a similar size, it merges them, so
 * only a few sets are in memory at a time.
 */
export class Union {
  readonly #sets: Hits[] = [];
  readonly #steps: Steps;

  constructor(steps: Steps) {
    this.#steps = steps;
  }

  add(hits: Hits): void {
    if (hits.ids.length === 0) return;
    let merged = hits;
    while (this.#sets.length > 0 && this.#sets.at(-1)!.ids.length <= 2 * merged.ids.length)
      merged = merge(this.#sets.pop()!, merged, "all", this.#steps);
    this.#sets.push(merged);
  }

  get hits(): Hits {
    return this.#sets.length === 0
      ? noHits()
      : this.#sets.reduceRight((all, hits) => merge(hits, all, "all", this.#steps));
  }
}

export function kept(hits: Hits, keeps: (id: number) => boolean, steps: Steps): Hits {
  stepNumbers(steps, 2 * hits.ids.length);
  const rest = noHits();
  for (let at = 0; at < hits.ids.length; at++) if (keeps(hits.ids[at]!)) add(rest, hits.ids[at]!, hits.scores[at]!);
  return rest;
}

/**
 * A partial sort: orders the indexes from 0 to `count - 1` by `compare`, and returns the first `wanted` of them. If two indexes
 * compare as equal, the lower one comes first.
 */
export function firstOf(
  count: number,
  wanted: number,
  compare: (one: number, other: number) => number,
  steps: Steps,
): number[] {
  stepNumbers(steps, 2 * count);
  const best: number[] = [];
  let worst = -1;
  const trim = (): void => {
    stepSort(steps, best.length);
    best.sort((one, other) => compare(one, other) || one - other);
    if (best.length > wanted) best.length = wanted;
  };
  for (let at = 0; at < count && wanted > 0; at++) {
    if (worst >= 0 && !(compare(at, worst) < 0)) continue;
    if (best.push(at) < 2 * wanted + 16) continue;
    trim();
    worst = best.at(-1)!;
  }
  trim();
  return best;
}
