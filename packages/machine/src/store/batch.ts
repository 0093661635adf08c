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
/**
 * The value of a pending write, as the batch's maps store it. A deletion is null and not undefined, because a map returns
 * undefined for a key that has no write.
 */
type Written = ByteString | null;

/**
 * The number of deleted keys that a range read may skip before the batch caches its starting point. If a read skips more, the
 * batch remembers the first existing key of that range, so that the next read can start there.
 */
const WALKED_MIN = 8;
/**
 * The maximum number of key ranges in the cache `#begins`, which stores the first existing key of each range, so that reads need
 * not skip the deleted keys before it.
 */
const REMEMBERED_MAX = 16;

/** A position in the undo log of a batch: the number of writes before the savepoint. */
export type BatchSavepoint = number;

export class Batch implements StoreReader {
  readonly #base: StoreReader;
  readonly #pending = new UndoableMap<ByteString, Written>();
  /** The undo log: the keys written since the last call of `mark`, each with the pending value that it had before. */
  readonly undo: UndoLog<ByteString, Written | undefined> = new UndoLog((key, value) =>
    this.tryDrop(key, value ?? undefined),
  );
  /**
   * The pending writes in key order, for range reads. There is one sorted tree for each first character of a key, which stands
   * for the kind of record. A tree is created only by the first range read of its kind, because keeping it up to date costs more
   * than the write itself.
   */
  readonly #ordered = new Map<string, ByteTree<Written>>();
  /**
   * A cache that maps the start of a range to the first key in it that is not deleted. Queues such as the deadlines lose their
   * first entries one by one, but the store contains the deleted keys until the next flush. Without this cache, every read from
   * the start of such a queue would have to skip all of them.
   */
  readonly #begins = new Map<ByteString, ByteString>();

  /**
   * An estimate of the bytes that the next flush must process: the growth of the pending values through `put` and `delete`, plus
   * the size of the large stored values that they replace.
   */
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

  /** Reads a value like `get`, but never charges steps for it. Subclasses that charge for reads override only `get`. */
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

  /** Makes all changes so far final, so that `rollback` can no longer undo them. It does not write them to the store. */
  mark(): void {
    this.undo.clear();
  }

  /** Returns a savepoint, to which `rollback` can undo later writes. It is valid until `mark` makes the writes so far permanent. */
  save(): BatchSavepoint {
    return this.undo.save();
  }

  /** Undoes all writes after a savepoint. By default, it undoes all writes since `mark` last made the writes permanent. */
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

  /** Writes a key without recording its old value, so `rollback` does not undo this write. */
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

  /**
   * Decides whether the undo log may discard a value that the current command has written and then overwritten. This class always
   * allows it, and a subclass can override that.
   */
  protected tryDrop(_key: ByteString, _value: Pending): boolean {
    return true;
  }

  /**
   * Returns the size of the record with this key in the underlying store, which a write to this batch replaces, if that record is
   * known to be large. Otherwise returns 0. The size is added to the batch's `bytes`. This default knows no sizes; `LimitedBatch`
   * overrides it.
   */
  protected replacedBytes(_key: ByteString): number {
    return 0;
  }

  /**
   * Keeps the cache `#begins` correct after a write or an undo that may have created `key`. For the start of a range, that cache
   * holds the first key that exists from there on. If `key` lies between the two, it becomes the new first key.
   */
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

  /**
   * Returns the kinds of records that the pending writes may have in a range of keys, in ascending order. A kind is the first
   * character of a key. `first` is the kind at which the range begins, and `to` is the exclusive end of the range.
   */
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

/**
 * Returns a range that contains the same keys, but whose bounds are short enough for the store. A bound that is too long is cut
 * to the maximum length of a key, and a zero byte is appended. No valid key lies between the old bound and the new one.
 */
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
  /**
   * The number of deleted keys that the merge of the store's entries with the pending writes had to skip before it found the
   * first entry of `entries`.
   */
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
