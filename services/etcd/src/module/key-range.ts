// Ranges of keys, as etcd's requests state them: a key and an end.
import { afterPrefix, type ByteString } from "@quorate/machine";

/** A range of keys from `from` (inclusive) to `to` (exclusive). If `to` is undefined, the range has no end. */
export interface KeyRange {
  readonly from: ByteString;
  readonly to: ByteString | undefined;
}

/** etcd's marker for an open bound. As the key of a range, it is the lowest key. As the end, it means that the range has no end. */
export const UNBOUNDED = "\0";

export const ALL_KEYS: KeyRange = { from: UNBOUNDED, to: undefined };

/** Converts etcd's key and range end to a `KeyRange`. Without an end, the range contains only `key`. */
export const rangeOf = (key: ByteString, end: ByteString = ""): KeyRange => ({
  from: key,
  to: end === "" ? `${key}\0` : end === UNBOUNDED ? undefined : end,
});

export const isOneKey = ({ from, to }: KeyRange): boolean =>
  to?.length === from.length + 1 && to.endsWith("\0") && to.startsWith(from);

export const isEmpty = ({ from, to }: KeyRange): boolean => to !== undefined && to <= from;

export const contains = ({ from, to }: KeyRange, key: ByteString): boolean =>
  key >= from && (to === undefined || key < to);

/** The longest prefix that all keys of the range have. */
export function prefixOf({ from, to }: KeyRange): ByteString {
  let length = 0;
  if (to !== undefined) {
    while (length < from.length && from[length] === to[length]) length++;
    if (length === from.length || afterPrefix(from.slice(0, length + 1)) !== to) return from.slice(0, length);
    length++;
  }
  while (from[length] === "\xff") length++;
  return from.slice(0, length);
}

/** Whether each key of `wanted` is in one of the ranges, which are sorted by their first keys. */
export function isCovered(wanted: KeyRange, sorted: readonly KeyRange[]): boolean {
  let next = wanted.from;
  for (const range of sorted) {
    if (!contains(range, next)) continue;
    if (range.to === undefined || (wanted.to !== undefined && range.to >= wanted.to)) return true;
    next = range.to;
  }
  return false;
}

export const overlaps = (one: KeyRange, other: KeyRange): boolean =>
  contains(one, other.from) || contains(other, one.from);
