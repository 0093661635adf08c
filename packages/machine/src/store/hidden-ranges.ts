// A batch *hides* a record of the store if it has deleted or replaced that record. A range read must skip hidden records, and no
// command can be charged for that, because replicas flush at different times. So the batch remembers the ranges in which it has
// found only hidden records, and later reads jump over them. Each write thus causes a bounded amount of skipping.
//
// This is a cache. It changes only the speed of a read, never its result.
import type { ByteString } from "../base/byte-string.ts";
import { type ByteTree, byteTree } from "../base/byte-tree.ts";

/** The keys from `from` (inclusive) to `to` (exclusive). */
export type Span = readonly [from: ByteString, to: ByteString];

export class HiddenRanges {
  /** The end of each range, by its start. No two ranges overlap or touch. */
  #ends: ByteTree<ByteString> | undefined;

  get size(): number {
    return this.#ends?.size ?? 0;
  }

  /** Returns the first range that has keys at or above `bound`. With `reverse`, returns the last one that has keys below it. */
  next(bound: ByteString, reverse: boolean): Span | undefined {
    const ends = this.#ends;
    if (ends === undefined) return undefined;
    const below = ends.nextLowerPair(bound);
    return reverse || (below !== undefined && below[1] > bound) ? below : ends.getPairOrNextHigher(bound);
  }

  add([from, to]: Span): void {
    // A read could never jump over an empty range.
    if (from >= to) return;
    const ends = this.#ends ?? byteTree<ByteString>();
    // A query may overflow the stack here, and the replica survives that. It must not keep a half-changed tree.
    this.#ends = undefined;
    const first = ends.getPairOrNextLower(from);
    const last = ends.getPairOrNextLower(to);
    const start = first !== undefined && first[1] >= from ? first[0] : from;
    ends.deleteRange(start, to, true);
    ends.set(start, last !== undefined && last[1] > to ? last[1] : to);
    this.#ends = ends;
  }

  /** Removes one key from the ranges, because the write that has hidden it was undone. */
  expose(key: ByteString): void {
    const ends = this.#ends;
    const span = ends?.getPairOrNextLower(key);
    if (ends === undefined || span === undefined || span[1] <= key) return;
    const [from, to] = span;
    const after = `${key}\0`;
    if (from === key) ends.delete(from);
    else ends.set(from, key);
    if (after < to) ends.set(after, to);
  }

  clear(): void {
    this.#ends = undefined;
  }
}
