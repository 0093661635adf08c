// The record of a node of a counted index. A leaf is a list of entries: key and value, each with its length. An inner
// node is a list of children: id, number of entries, and low. The number of the last child may be out of date: it follows from
// the total of the node. So changes at the end of a tree, as in streams and queues, write no inner node.
//
// Records are searched and changed in place, without unpacking, so that a search allocates nothing. Only splitting and
// merging unpack a node.
import { invariant } from "@quorate/core";
import type { ByteString } from "../base/byte-string.ts";
import { sized, Unpacker, varint } from "../base/packing.ts";

/**
 * The maximum number of entries of a B+ tree node, and (`BYTES_MAX`) its maximum size. Each change rewrites and hashes the whole
 * node, so small nodes make changes cheap. A node of this size also fits into a page of the store.
 *
 * A node exceeds the size only if a single entry does, or if an inner node would otherwise have fewer than `CHILDREN_MIN`
 * children.
 */
export const ENTRIES_MAX = 32;
export const BYTES_MAX = 1900;

/**
 * The minimum number of children in each part when an inner node of a B+ tree is split. Without it, very long separator keys
 * could leave one child per node. The tree would then gain a level every few entries, and its height would not be logarithmic.
 */
export const CHILDREN_MIN = 2;

export interface Leaf {
  readonly keys: ByteString[];
  readonly values: ByteString[];
}

/**
 * A decoded inner node of a B+ tree. For each child, in order, it has the id, the number of entries below it, and a lower bound:
 * `lows[i]` is at most every key under child i, and above every key under child i - 1.
 */
export interface Inner {
  readonly ids: number[];
  readonly counts: number[];
  readonly lows: ByteString[];
}

/** The position of an entry in a leaf of the tree. `offset` is in bytes from the start of the encoded leaf. */
interface LeafSpot {
  /** The number of entries before this one in the leaf. */
  readonly index: number;
  readonly offset: number;
  /** Whether the entry has the requested key. If not, this is the position where it would be inserted. */
  readonly found: boolean;
}

export interface InnerSpot {
  readonly slot: number;
  /**
   * The offset, in the encoded inner node, of the entry for this child. The entry has the child's id, its number of tree entries,
   * and the lower bound of its keys.
   */
  readonly offset: number;
  readonly id: number;
  readonly count: number;
  /** The number of tree entries under the children that come before this one. */
  readonly before: number;
  readonly isLast: boolean;
}

/** Searches an encoded leaf, and returns the position of the first entry whose key is at least `key`, or the end of the leaf. */
export function seekInLeaf(record: ByteString, key: ByteString): LeafSpot {
  let offset = 0;
  for (let index = 0; ; index++) {
    if (offset >= record.length) return { index, offset, found: false };
    const length = varintAt(record, offset);
    const start = offset + varintBytes(length);
    const order = compareAt(record, start, length, key);
    if (order >= 0) return { index, offset, found: order === 0 };
    offset = sizedEnd(record, start + length);
  }
}

/** Finds a key like `seekInLeaf`, in a leaf whose entries are unsorted. For a missing key, it returns the end of the leaf. */
export function findInLeaf(record: ByteString, key: ByteString): LeafSpot {
  let offset = 0;
  for (let index = 0; ; index++) {
    if (offset >= record.length) return { index, offset, found: false };
    const length = varintAt(record, offset);
    const start = offset + varintBytes(length);
    if (length === key.length && compareAt(record, start, length, key) === 0) return { index, offset, found: true };
    offset = sizedEnd(record, start + length);
  }
}

/**
 * Returns the position of the entry with this index in an encoded leaf, or the end of the leaf if `index` is the number of its
 * entries.
 */
export function spotInLeaf(record: ByteString, index: number): LeafSpot {
  let offset = 0;
  for (let left = index; left > 0; left--) offset = entryEnd(record, offset);
  return { index, offset, found: offset < record.length };
}

export function entryEnd(record: ByteString, offset: number): number {
  return sizedEnd(record, sizedEnd(record, offset));
}

export function keyAt(record: ByteString, offset: number): ByteString {
  return sizedAt(record, offset);
}

export function valueAt(record: ByteString, offset: number): ByteString {
  return sizedAt(record, sizedEnd(record, offset));
}

/**
 * Searches an encoded leaf of a tree for entries with this value. Returns their indexes in the leaf, and the number of all
 * entries in the leaf.
 */
export function matchesIn(record: ByteString, value: ByteString): { matches: number[]; count: number } {
  const matches: number[] = [];
  let count = 0;
  for (let offset = 0; offset < record.length; count++) {
    const at = sizedEnd(record, offset);
    const length = varintAt(record, at);
    const start = at + varintBytes(length);
    if (length === value.length && record.startsWith(value, start)) matches.push(count);
    offset = start + length;
  }
  return { matches, count };
}

/** Returns the child of an inner node that contains `key`. The first child also contains the keys below its own lower bound. */
export function seekInInner(record: ByteString, total: number, key: ByteString): InnerSpot {
  let chosen = 0;
  let chosenSlot = 0;
  let before = 0;
  let beforeChosen = 0;
  for (let offset = 0, slot = 0; offset < record.length; slot++) {
    const countAt = varintEnd(record, offset);
    const count = varintAt(record, countAt);
    const lowAt = countAt + varintBytes(count);
    const length = varintAt(record, lowAt);
    const start = lowAt + varintBytes(length);
    if (slot > 0 && compareAt(record, start, length, key) > 0) break;
    chosen = offset;
    chosenSlot = slot;
    beforeChosen = before;
    before += count;
    offset = start + length;
  }
  return innerSpot(record, total, chosenSlot, chosen, beforeChosen);
}

/**
 * A small cache that gives the position of the last child in recently searched inner nodes. The length of the encoded node
 * selects the cache slot. The cache speeds up appends, which look for the last child of the same nodes again and again.
 */
const lastChildren = new Array<{ readonly record: ByteString; readonly spot: InnerSpot } | undefined>(64);

/**
 * Clears the cache of recently searched inner nodes. A cached node can be a substring of a large string, and would keep that
 * whole string in memory.
 */
export function forgetSearchedNodes(): void {
  lastChildren.fill(undefined);
}

/**
 * Returns the child of an encoded inner node that contains the entry at the position `rank`, or the last child if `rank` is
 * beyond the end. `total` is the number of entries below the node.
 */
export function selectInInner(record: ByteString, total: number, rank: number): InnerSpot {
  const place = record.length % lastChildren.length;
  const known = lastChildren[place];
  if (known?.record === record && rank >= known.spot.before) {
    const { slot, offset, id, before } = known.spot;
    return { slot, offset, id, count: total - before, before, isLast: true };
  }
  let before = 0;
  for (let offset = 0, slot = 0; ; slot++) {
    const countAt = varintEnd(record, offset);
    const count = varintAt(record, countAt);
    const next = sizedEnd(record, countAt + varintBytes(count));
    if (next < record.length && rank >= before + count) {
      before += count;
      offset = next;
      continue;
    }
    const spot = innerSpot(record, total, slot, offset, before);
    if (spot.isLast && record.length <= BYTES_MAX) lastChildren[place] = { record, spot };
    return spot;
  }
}

/**
 * Returns an encoded inner node in which the entry count of the last child is correct. The stored count of that child may be out
 * of date, so it is derived from `total`, the number of all entries below the node.
 */
export function withAllCounts(record: ByteString, total: number): ByteString {
  return withCount(record, selectInInner(record, total, total), 0);
}

/** The number of children of an inner node, and of the entries below them. */
export function totalsOf(record: ByteString): { readonly slots: number; readonly count: number } {
  let slots = 0;
  let count = 0;
  for (let offset = 0; offset < record.length; offset = childEnd(record, offset), slots++)
    count += varintAt(record, varintEnd(record, offset));
  return { slots, count };
}

export function childAt(record: ByteString, offset: number): number {
  return varintAt(record, offset);
}

/** Returns the offset at which the next child starts in an encoded inner node, given the offset of a child. */
export function childEnd(record: ByteString, offset: number): number {
  return sizedEnd(record, varintEnd(record, varintEnd(record, offset)));
}

export function lowAt(record: ByteString, { offset }: InnerSpot): ByteString {
  return sizedAt(record, varintEnd(record, varintEnd(record, offset)));
}

/** Returns an inner node's record with `change` added to the entry count of one child. */
export function withCount(record: ByteString, { offset, count }: InnerSpot, change: number): ByteString {
  const at = varintEnd(record, offset);
  return record.slice(0, at) + varint(count + change) + record.slice(varintEnd(record, at));
}

export function packEntry(key: ByteString, value: ByteString): ByteString {
  return sized(key) + sized(value);
}

export function packLeaf({ keys, values }: Leaf): ByteString {
  let record = "";
  for (let index = 0; index < keys.length; index++) record += packEntry(keys[index]!, values[index]!);
  return record;
}

export function unpackLeaf(record: ByteString): Leaf {
  const unpacker = new Unpacker(record);
  const keys: ByteString[] = [];
  const values: ByteString[] = [];
  while (!unpacker.done) {
    keys.push(unpacker.sized());
    values.push(unpacker.sized());
  }
  return { keys, values };
}

export function packInner({ ids, counts, lows }: Inner): ByteString {
  let record = "";
  for (let index = 0; index < ids.length; index++) {
    record += varint(ids[index]!) + varint(counts[index]!) + sized(lows[index]!);
  }
  return record;
}

export function unpackInner(record: ByteString): Inner {
  const unpacker = new Unpacker(record);
  const ids: number[] = [];
  const counts: number[] = [];
  const lows: ByteString[] = [];
  while (!unpacker.done) {
    ids.push(unpacker.varint());
    counts.push(unpacker.varint());
    lows.push(unpacker.sized());
  }
  return { ids, counts, lows };
}

/** Whether a tree node with this many entries and bytes is so small that it should be merged with a neighbour. */
export function isSmall(entries: number, bytes: number): boolean {
  return entries <= ENTRIES_MAX / 4 && bytes <= BYTES_MAX / 4;
}

/**
 * Whether a tree node with this number of entries and bytes is at most three quarters full, so that the next insertion does not
 * split it. Nodes are merged and built only up to this size.
 */
export function fitsWell(entries: number, bytes: number): boolean {
  return entries <= (ENTRIES_MAX * 3) / 4 && bytes <= (BYTES_MAX * 3) / 4;
}

/**
 * Decides how to split a node, given the sizes of its entries. Each part is within the size limits of a node, and has at least
 * `least` entries. Returns the index of the first entry of each part.
 *
 * `inserted` is the index of the entry that was just added. If it is the first or the last one, the node is split at that end:
 * appending or prepending entries one by one then leaves full nodes, not half-full ones.
 */
export function cutsOf(sizes: readonly number[], inserted: number | undefined, least = 1): number[] {
  const total = sizes.reduce(sum, 0);
  const count = sizes.length;
  if (count < 2 * least || (count <= ENTRIES_MAX && total <= BYTES_MAX)) return [0];
  if (inserted === count - 1) return split(sizes, count - least, least);
  if (inserted === 0) return split(sizes, least, least);
  let middle = 0;
  for (let bytes = 0; 2 * bytes < total && 2 * middle < count; middle++) bytes += sizes[middle]!;
  return split(sizes, Math.min(Math.max(middle, least), count - least), least);
}

/** The shortest byte string above `left` and not above `right`. */
export function separator(left: ByteString, right: ByteString): ByteString {
  let shared = 0;
  while (shared < left.length && left.charCodeAt(shared) === right.charCodeAt(shared)) shared++;
  return right.slice(0, shared + 1);
}

/**
 * Divides the entries of a B+ tree node, whose sizes are given, into parts. It first cuts at the index `middle`, and then splits
 * each side again if it is still too large. Returns the index of the first entry of each part.
 */
function split(sizes: readonly number[], middle: number, least: number): number[] {
  const left = cutsOf(sizes.slice(0, middle), undefined, least);
  const right = cutsOf(sizes.slice(middle), undefined, least);
  return [...left, ...right.map((start) => start + middle)];
}

const sum = (total: number, value: number): number => total + value;

function innerSpot(record: ByteString, total: number, slot: number, offset: number, before: number): InnerSpot {
  invariant(before < total, "a node has more entries than its parent counts");
  const id = varintAt(record, offset);
  const isLast = childEnd(record, offset) === record.length;
  const count = isLast ? total - before : varintAt(record, offset + varintBytes(id));
  return { slot, offset, id, count, before, isLast };
}

/** Compares a part of a record with a key. */
function compareAt(record: ByteString, start: number, length: number, key: ByteString): number {
  const shared = length < key.length ? length : key.length;
  for (let index = 0; index < shared; index++) {
    const difference = record.charCodeAt(start + index) - key.charCodeAt(index);
    if (difference !== 0) return difference;
  }
  return length - key.length;
}

function varintAt(record: ByteString, offset: number): number {
  const byte = record.charCodeAt(offset);
  return byte < 0x80 ? byte : longVarintAt(record, offset, byte);
}

function longVarintAt(record: ByteString, offset: number, byte: number): number {
  let value = byte & 0x7f;
  for (let scale = 0x80; byte >= 0x80; scale *= 0x80) {
    byte = record.charCodeAt(++offset);
    value += (byte & 0x7f) * scale;
  }
  return value;
}

function varintEnd(record: ByteString, offset: number): number {
  while (record.charCodeAt(offset) >= 0x80) offset++;
  return offset + 1;
}

function varintBytes(value: number): number {
  if (value < 0x80) return 1;
  if (value < 0x4000) return 2;
  let bytes = 3;
  for (let rest = Math.floor(value / 0x200000); rest > 0; rest = Math.floor(rest / 0x80)) bytes++;
  return bytes;
}

function sizedEnd(record: ByteString, offset: number): number {
  const length = varintAt(record, offset);
  return offset + varintBytes(length) + length;
}

function sizedAt(record: ByteString, offset: number): ByteString {
  const length = varintAt(record, offset);
  const start = offset + varintBytes(length);
  return record.slice(start, start + length);
}
