// Reads the records of one LMDB database, and throws a `StorageError` if the file is corrupt.
//
// A checksum protects only a record that a search finds. A search that a corrupt key misleads ends beside that key, or between
// keys that do not enclose the wanted one. So the reader checks the neighbours of each missing key and of each range.
import type { ByteString, Entry, Range, StoreReader } from "@quorate/machine";
import type { Database, RangeOptions, Transaction } from "lmdb";
import { stateError } from "../../base/storage-error.ts";
import { corruptRecord, unseal } from "./stored-record.ts";

export type Content = Database<Buffer, ByteString>;

/**
 * The number of neighbouring keys that are checked for corruption on each side of a missing key or of a range. A corrupt key can
 * mislead a search, so that an existing key seems to be missing. The second neighbour is checked to detect a record that is
 * intact but out of order.
 */
const NEIGHBOURS = 2;
/**
 * The size up to which a record is checked for corruption each time that a lookup of a missing key ends next to it. These checks
 * are needed because a corrupt neighbour can make a lookup miss an existing key. A larger record is checked only once, because no
 * command is charged for the check.
 */
const NEIGHBOUR_BYTES_MAX = 8 * 1024;
const LARGE_NEIGHBOURS_MAX = 4096;

/**
 * A place in the store at which the reader checks the neighbouring keys for corruption. Examples are the place of a key that was
 * not found, and the end of a range.
 */
interface Position {
  /** The key at which the check of the neighbouring keys starts; undefined to start at the first or last key of the database. */
  readonly start: ByteString | undefined;
  /**
   * Whether `start` is the key of a record that the caller has already read. If so, the check must find that key first, or else
   * reports corruption. Only the keys after it then count as its neighbours.
   */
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

  /**
   * Checks that the records just above `position` are intact, and that their keys are at least `bound`. This shows that
   * corruption of the file has not made a search skip a key below `bound`. Without a bound, it checks that no key follows. Throws
   * if a check fails.
   */
  #checkAbove(position: Position, bound: ByteString | undefined): void {
    const next = this.#nextKey(position, false);
    if (next !== undefined && (bound === undefined || next < bound)) throw corruptRecord(next);
  }

  /**
   * Checks that the records just below `position` are intact, and that their keys are below `bound`. This shows that corruption
   * of the file has not made a search skip a key at or above `bound`. Throws otherwise.
   */
  #checkBelow(position: Position, bound: ByteString): void {
    const next = this.#nextKey(position, true);
    if (next !== undefined && next >= bound) throw corruptRecord(next);
  }

  /**
   * Returns the nearest key of the store after the given position, or before it if `reverse` is true. First checks the order and
   * the checksums of the next few records, and throws if they are corrupt.
   */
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

/**
 * Runs a read of LMDB, and converts its errors to a `StorageError`. Such errors come from corrupt pages or from the operating
 * system, not from the command that reads.
 */
export function reading<Result>(read: () => Result): Result {
  try {
    return read();
  } catch (cause) {
    throw stateError("read the state", cause);
  }
}
