// Reads the records of one LMDB database, and throws a `StorageError` if the file is corrupt.
//
// A checksum protects only a record that a search finds. A search that a corrupt key misleads ends beside that key, or between
// keys that do not enclose the wanted one. So the reader checks the neighbours of each missing key and of each range.
import type { ByteString, Entry, Range, StoreReader } from "@quorate/machine";
import type { Database, RangeOptions, Transaction } from "lmdb";
import { stateError } from "../../base/storage-error.ts";
import { corruptRecord, unseal } from "./stored-record.ts";

export type Content = Database<Buffer, ByteString>;

/** Keys that are checked on each side. The second one exposes a valid record at a wrong position. */
const NEIGHBOURS = 2;
/** A larger neighbour is read only once: no budget of a command counts that work. */
const NEIGHBOUR_BYTES_MAX = 8 * 1024;
const LARGE_NEIGHBOURS_MAX = 4096;

/** Where a walk over neighbours begins. */
interface Position {
  /** Undefined: at the edge of the database. */
  readonly start: ByteString | undefined;
  /** `start` is the key of a record that was read. The neighbours follow it. */
  readonly isRecord?: boolean;
}

export class ContentReader implements StoreReader {
  readonly #content: Content;
  readonly #options: { readonly transaction: Transaction } | undefined;
  readonly #largeNeighbours = new Set<ByteString>();

  constructor(content: Content, transaction?: Transaction) {
    this.#content = content;
    this.#options = transaction === undefined ? undefined : { transaction };
  }

  get(key: ByteString): ByteString | undefined {
    // The empty string is a range bound, not a key.
    if (key === "") return undefined;
    return reading(() => {
      const record = this.#content.get(key, this.#options);
      if (record !== undefined) return unseal(key, record);
      this.#checkBelow({ start: key }, key);
      this.#checkAbove({ start: key }, `${key}\0`);
      return undefined;
    });
  }

  range({ from, to, reverse = false, limit, bytesMax = Number.POSITIVE_INFINITY }: Range): Entry[] {
    if (to !== undefined && from >= to) return [];
    const low = from === "" ? {} : { [reverse ? "end" : "start"]: from };
    const high = to === undefined ? {} : { [reverse ? "start" : "end"]: to };
    const options: RangeOptions = { ...this.#options, ...low, ...high };
    if (reverse) Object.assign(options, { reverse, inclusiveEnd: true });
    return reading(() => {
      const found: Entry[] = [];
      let bytes = 0;
      let last: ByteString | undefined;
      for (const { key, value } of this.#content.getRange(options)) {
        // The option `exclusiveStart` would also skip a second record whose corrupt key equals the bound.
        if (reverse && key === to && last === undefined) {
          last = key;
          continue;
        }
        const isInRange = key >= from && (to === undefined || key < to);
        if (!isInRange || !follows(key, last, reverse)) throw corruptRecord(key);
        const record = unseal(key, value);
        found.push([key, record]);
        last = key;
        if ((bytes += record.length) >= bytesMax || found.length === limit) break;
      }
      const isComplete = found.length < limit && bytes < bytesMax;
      const end = last === undefined ? undefined : { start: last, isRecord: true };
      if (reverse) {
        if (to !== undefined) this.#checkAbove({ start: to }, to);
        if (isComplete) this.#checkBelow(end ?? { start: to }, from);
      } else {
        if (from !== "" && found[0]?.[0] !== from) this.#checkBelow({ start: from }, from);
        if (isComplete) this.#checkAbove(end ?? { start: from === "" ? undefined : from }, to);
      }
      return found;
    });
  }

  /** Checks that the next keys above a position are intact and at least `bound`. Without a bound, no key may follow. */
  #checkAbove(position: Position, bound: ByteString | undefined): void {
    const next = this.#nextKey(position, false);
    if (next !== undefined && (bound === undefined || next < bound)) throw corruptRecord(next);
  }

  /** Checks that the next keys below a position are intact and below `bound`. */
  #checkBelow(position: Position, bound: ByteString): void {
    const next = this.#nextKey(position, true);
    if (next !== undefined && next >= bound) throw corruptRecord(next);
  }

  /** Checks the order and the checksums of the next records, and returns the first key. */
  #nextKey({ start, isRecord = false }: Position, reverse: boolean): ByteString | undefined {
    const limit = NEIGHBOURS + Number(isRecord);
    const keys = this.#keys({ reverse, limit, ...(start === undefined ? {} : { start }) });
    if (isRecord && keys.shift() !== start) throw corruptRecord(start!);
    for (const [at, key] of keys.entries()) {
      if (!follows(key, keys[at - 1], reverse)) throw corruptRecord(key);
      this.#checkRecord(key);
    }
    if (keys.length > 0) return keys[0];
    // LMDB also ends a walk at a key whose length is corrupt.
    const [outermost] = this.#keys({ reverse: !reverse, limit: 1 });
    if (outermost !== undefined && follows(outermost, start, reverse)) throw corruptRecord(outermost);
    return undefined;
  }

  #checkRecord(key: ByteString): void {
    if (this.#largeNeighbours.has(key)) return;
    const record = this.#content.get(key, this.#options);
    if (record === undefined) throw corruptRecord(key);
    if (unseal(key, record).length <= NEIGHBOUR_BYTES_MAX) return;
    if (this.#largeNeighbours.size === LARGE_NEIGHBOURS_MAX) this.#largeNeighbours.clear();
    this.#largeNeighbours.add(key);
  }

  #keys(walk: RangeOptions): ByteString[] {
    return [...this.#content.getKeys({ ...this.#options, ...walk, inclusiveEnd: true })];
  }
}

function follows(key: ByteString, previous: ByteString | undefined, reverse: boolean): boolean {
  return previous === undefined || (reverse ? key < previous : key > previous);
}

/** Errors of LMDB come from corrupt pages or from the operating system, not from the command that reads. */
export function reading<Result>(read: () => Result): Result {
  try {
    return read();
  } catch (cause) {
    throw stateError("read the state", cause);
  }
}
