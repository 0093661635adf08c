// An ordered map of byte strings, based on sorted-btree. Clones share nodes until one of them is written.
import sortedBtree from "sorted-btree";
import { type ByteString, compareByteStrings } from "./byte-string.ts";

/**
 * A range of keys from `from` (inclusive) to `to` (exclusive; undefined means no end). It is read in ascending order, or
 * descending if `reverse`.
 */
export interface Range {
  readonly from: ByteString;
  readonly to?: ByteString | undefined;
  readonly reverse?: boolean;
  /** Maximum number of entries, at least 1. */
  readonly limit: number;
  /** A limit for the total size of the values. The entry that reaches the limit is the last one returned. */
  readonly bytesMax?: number | undefined;
}

/**
 * A value of a `ByteTree`. It must not be undefined, because in sorted-btree 2.1.0 a leaf whose values are all undefined has no
 * list of values, and merging it with another leaf loses values.
 */
export type TreeValue = ByteString | null;

export type ByteTree<Value extends TreeValue | object> = sortedBtree.default<ByteString, Value>;

// The package is CommonJS. Node imports its exports; bundlers and test runners import its default export.
const loaded = sortedBtree as typeof sortedBtree | typeof sortedBtree.default;
const BTree: typeof sortedBtree.default = "default" in loaded ? loaded.default : loaded;

export function byteTree<Value extends TreeValue | object>(): ByteTree<Value> {
  return new BTree<ByteString, Value>(undefined, compareByteStrings);
}

export function treeRange<Value extends TreeValue>(
  tree: ByteTree<Value>,
  { from, to, reverse, limit, bytesMax = Number.POSITIVE_INFINITY }: Range,
): [ByteString, Value][] {
  const found: [ByteString, Value][] = [];
  // A limit of 1 is frequent, and is faster without an iterator.
  if (reverse !== true) {
    let pair = tree.getPairOrNextHigher(from);
    if (limit === 1) return pair !== undefined && (to === undefined || pair[0] < to) ? [pair] : found;
    const entries = pair === undefined ? undefined : tree.entries(from);
    for (let next = entries?.next(); next !== undefined && !next.done && found.length < limit; next = entries?.next()) {
      pair = next.value;
      if (to !== undefined && pair[0] >= to) break;
      found.push(pair);
      if ((bytesMax -= pair[1]?.length ?? 0) <= 0) break;
    }
    return found;
  }
  if (limit === 1) {
    const pair = tree.nextLowerPair(to);
    return pair !== undefined && pair[0] >= from ? [pair] : found;
  }
  const entries = tree.entriesReversed(to, undefined, true);
  for (let next = entries.next(); !next.done && found.length < limit; next = entries.next()) {
    if (next.value[0] < from) break;
    found.push(next.value);
    if ((bytesMax -= next.value[1]?.length ?? 0) <= 0) break;
  }
  return found;
}
