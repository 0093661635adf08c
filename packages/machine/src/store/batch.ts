// Writes that are not in the store yet. Reads see the writes. Savepoints allow the machine to undo a single command.
//
// Clients choose parts of keys. All commands read and write through a batch, and it passes no key to the store that is too
// long: such a key is missing, and to write it is an error of the command.

import type { ByteString } from "../base/byte-string.ts";
import { type ByteTree, byteTree, type Range, treeRange } from "../base/byte-tree.ts";
import { errors } from "../base/errors.ts";
import { type Entry, isFullPage, STORE_KEY_BYTES_MAX, type StoreReader, type Write } from "./store.ts";
import { UndoLog } from "./undo-log.ts";
import { UndoableMap } from "./undoable-map.ts";

type Pending = ByteString | undefined;
/** As `Pending`, for maps and trees, in which undefined is a key without a write: null is a deleted key. */
type Written = ByteString | null;

/** A range that skipped more deleted keys than this remembers its first key. */
const WALKED_MIN = 8;
/** Number of ranges with a remembered first key. */
const REMEMBERED_MAX = 16;

/** Number of writes that a savepoint refers to. */
export type BatchSavepoint = number;

export class Batch implements StoreReader {
  readonly #base: StoreReader;
  readonly #pending = new UndoableMap<ByteString, Written>();
  /** The keys written since the mark, and their previous values in `#pending`. */
  readonly undo: UndoLog<ByteString, Written | undefined> = new UndoLog((key, value) =>
    this.tryDrop(key, value ?? undefined),
  );
  /**
   * The writes in key order, by the first character of their keys, which is the kind of record. A tree is created by the
   * first read of a range of its kind, because keeping it costs more than the write itself.
   */
  readonly #ordered = new Map<string, ByteTree<Written>>();
  /**
   * The first existing key of a range, by the start of the range. Lists such as the deadlines lose their first entries
   * one by one, but the store below still contains the deleted keys. Without this map, every read from the start of the
   * list would skip all of them.
   */
  readonly #begins = new Map<ByteString, ByteString>();

  /** By how much `put` and `delete` have grown the written values, and the size of the large values that they replaced. */
  bytes = 0;

  constructor(base: StoreReader) {
    this.#base = base;
  }

  /** Number of keys written. */
  get size(): number {
    return this.#pending.size;
  }

  get(key: ByteString): ByteString | undefined {
    return this.peek(key);
  }

  /** As `get`. Subclasses do not change it. */
  peek(key: ByteString): ByteString | undefined {
    if (key.length > STORE_KEY_BYTES_MAX) return undefined;
    const value = this.#pending.get(key);
    return value === undefined ? this.#base.get(key) : (value ?? undefined);
  }

  put(key: ByteString, value: ByteString): void {
    if (key.length > STORE_KEY_BYTES_MAX) throw errors.nameTooLong();
    this.#write(key, value);
  }

  delete(key: ByteString): void {
    if (key.length <= STORE_KEY_BYTES_MAX) this.#write(key, undefined);
  }

  range(wanted: Range): Entry[] {
    // A module can pass on the limit of a client.
    if (!(wanted.limit >= 1)) return [];
    const range = withShortBounds(wanted);
    if (this.#pending.size === 0) return this.#base.range(range);
    if (range.reverse === true) return this.#merge(range).entries;
    const from = this.#begins.get(range.from) ?? range.from;
    if (range.to !== undefined && from >= range.to) return [];
    const { entries, walked } = this.#merge({ ...range, from });
    const first = entries[0]?.[0] ?? range.to;
    if (walked > WALKED_MIN && first !== undefined) {
      if (this.#begins.size === REMEMBERED_MAX) this.#begins.clear();
      this.#begins.set(range.from, first);
    }
    return entries;
  }

  #merge(range: Range): Merged {
    const base = new Pages((page) => this.#base.range(page), range);
    const pending = new Pages((page) => this.#rangeOfWrites(page), { ...range, bytesMax: undefined });
    return merge(base, pending, range);
  }

  /** Makes all changes so far permanent. */
  mark(): void {
    this.undo.clear();
  }

  /** The position for `rollback`, valid until the next mark. */
  save(): BatchSavepoint {
    return this.undo.save();
  }

  /** Undoes all writes after a savepoint, or after the last mark. */
  rollback(savepoint: BatchSavepoint = 0): void {
    this.undo.rollback(savepoint, this.#restore);
  }

  readonly #restore = (key: ByteString, previous: Written | undefined): void => {
    this.#beginAt(key);
    if (previous === undefined) {
      this.#pending.delete(key);
      this.#ordered.get(key[0]!)?.delete(key);
    } else this.set(key, previous ?? undefined);
  };

  /** The keys written since a savepoint, with their current values. */
  writesSince(savepoint: BatchSavepoint): Write[] {
    return this.undo.keysSince(savepoint).map((key) => [key, this.#pending.get(key) ?? undefined]);
  }

  /** All writes, one per key, in no fixed order. */
  writes(): Write[] {
    const writes: Write[] = [];
    for (const [key, value] of this.#pending.entries()) writes.push([key, value ?? undefined]);
    return writes;
  }

  /** Forgets all writes, because the store has them now. */
  clear(): void {
    this.mark();
    this.#pending.clear();
    this.bytes = 0;
    this.#ordered.clear();
    this.#begins.clear();
  }

  /** Writes a value that `rollback` does not undo. */
  set(key: ByteString, value: Pending): void {
    this.#pending.set(key, value ?? null);
    this.#ordered.get(key[0]!)?.set(key, value ?? null);
    if (value !== undefined) this.#beginAt(key);
  }

  #write(key: ByteString, value: Pending): void {
    const previous = this.#pending.get(key);
    this.bytes += Math.max(0, (value?.length ?? 0) - (previous?.length ?? 0));
    if (previous === undefined) this.bytes += this.replacedBytes(key);
    this.undo.add(key, previous);
    this.set(key, value);
  }

  /** Whether the undo log may forget a value that the current command has written and replaced. */
  protected tryDrop(_key: ByteString, _value: Pending): boolean {
    return true;
  }

  /** The size of a record of the base, if it is known to be large. */
  protected replacedBytes(_key: ByteString): number {
    return 0;
  }

  /** Corrects the remembered first keys: `key` may exist now. */
  #beginAt(key: ByteString): void {
    if (this.#begins.size === 0) return;
    for (const [from, first] of this.#begins) if (from <= key && key < first) this.#begins.set(from, key);
  }

  #rangeOfWrites(range: Range): [ByteString, Written][] {
    const { from, to, reverse, limit } = range;
    const kinds = this.#kindsBetween(from[0] ?? "", to);
    if (reverse === true) kinds.reverse();
    const found: [ByteString, Written][] = [];
    for (const kind of kinds) {
      // One by one: the arguments of a call are on the stack, and a page behind many deleted keys is long.
      for (const write of treeRange(this.#order(kind), { ...range, limit: limit - found.length })) found.push(write);
      if (found.length === limit) break;
    }
    return found;
  }

  /** The kinds of written records in a range, in order. */
  #kindsBetween(first: string, to: ByteString | undefined): string[] {
    // Nearly all ranges are inside one kind.
    if (first !== "" && to !== undefined && to <= String.fromCharCode(first.charCodeAt(0) + 1)) return [first];
    const kinds = new Set<string>();
    for (const [key] of this.#pending.entries()) kinds.add(key[0]!);
    return [...kinds].filter((kind) => kind >= first && (to === undefined || kind < to)).sort();
  }

  #order(kind: string): ByteTree<Written> {
    let tree = this.#ordered.get(kind);
    if (tree === undefined) {
      tree = byteTree();
      for (const [key, value] of this.#pending.entries()) if (key[0] === kind) tree.set(key, value);
      this.#ordered.set(kind, tree);
    }
    return tree;
  }
}

/** A range with the same keys. No key lies between a long bound and the first possible string after its beginning. */
function withShortBounds(range: Range): Range {
  const { from, to } = range;
  if (from.length <= STORE_KEY_BYTES_MAX && (to === undefined || to.length <= STORE_KEY_BYTES_MAX)) return range;
  const short = (bound: ByteString): ByteString =>
    bound.length > STORE_KEY_BYTES_MAX ? `${bound.slice(0, STORE_KEY_BYTES_MAX)}\0` : bound;
  return { ...range, from: short(from), to: to && short(to) };
}

/**
 * Reads a range in pages. The first page has the size of the requested limit, each further page has twice the size of
 * the previous one.
 */
class Pages<Value extends Written> {
  readonly #read: (range: Range) => (readonly [ByteString, Value])[];
  #rest: Range;
  #page: (readonly [ByteString, Value])[] = [];
  #position = 0;
  #last = false;

  constructor(read: (range: Range) => (readonly [ByteString, Value])[], range: Range) {
    this.#read = read;
    this.#rest = range;
  }

  /** The current entry, or undefined at the end. */
  peek(): readonly [ByteString, Value] | undefined {
    if (this.#position === this.#page.length && !this.#last) this.#turn();
    return this.#page[this.#position];
  }

  next(): void {
    this.#position++;
  }

  #turn(): void {
    const { limit, reverse } = this.#rest;
    this.#page = this.#read(this.#rest);
    this.#position = 0;
    this.#last = !isFullPage(this.#page, this.#rest);
    const end = this.#page.at(-1)?.[0];
    if (end === undefined) return;
    const bound = reverse === true ? { to: end } : { from: `${end}\0` };
    this.#rest = { ...this.#rest, ...bound, limit: limit * 2 };
  }
}

interface Merged {
  readonly entries: Entry[];
  /** Number of deleted keys before the first entry. */
  readonly walked: number;
}

function merge(base: Pages<ByteString>, pending: Pages<Written>, range: Range): Merged {
  const { reverse, limit, bytesMax = Number.POSITIVE_INFINITY } = range;
  const merged: Entry[] = [];
  let bytes = 0;
  let walked = 0;
  while (merged.length < limit && bytes < bytesMax) {
    const old = base.peek();
    const now = pending.peek();
    if (old !== undefined && (now === undefined || (reverse === true ? old[0] > now[0] : old[0] < now[0]))) {
      merged.push(old);
      bytes += old[1].length;
      base.next();
      continue;
    }
    if (now === undefined) break;
    bytes += now[1]?.length ?? 0;
    if (old !== undefined && old[0] === now[0]) base.next();
    if (now[1] !== null) merged.push(now as Entry);
    else if (merged.length === 0) walked += 1;
    pending.next();
  }
  return { entries: merged, walked };
}
