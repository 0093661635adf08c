// Reads a range of a store together with the writes of a batch. Commands pay only for the entries that they get, so the entries and
// bytes that this file reads from the store are bounded by those that it returns, plus a constant for each write of the batch.
//
// Two things would break that bound. Records that the batch hides are skipped only once (hidden-ranges.ts). Records behind the end of
// the result are read ahead only while that has wasted few bytes.
import type { ByteString } from "../base/byte-string.ts";
import type { Range } from "../base/byte-tree.ts";
import { SMALL_RECORD_BYTES } from "../base/layout.ts";
import { HiddenRanges } from "./hidden-ranges.ts";
import { type Entry, isFullPage, type StoreReader } from "./store.ts";

/**
 * The work, counted in small records, from which a skipped range is remembered. Shorter ranges are skipped again by each read,
 * because jumping over a range takes another call of the store.
 */
const SKIPPED_MIN = 8;
const BYTES_PER_SKIPPED = 512;
const PAGE_BYTES = 1024 * 1024;
/** A bound above all keys, which have only characters below 256. */
const END = "\u0100";

/** The direction of a read. A *position* lies between two keys, as the bounds of a range do. */
interface Direction {
  readonly reverse: boolean;
  precedes(one: ByteString, other: ByteString): boolean;
  /** Returns the position at which a read reaches this key. */
  before(key: ByteString): ByteString;
  after(key: ByteString): ByteString;
  /** Converts a start and an end to a low and a high bound, and back. */
  order(one: ByteString, other: ByteString): readonly [ByteString, ByteString];
}

const ASCENDING: Direction = {
  reverse: false,
  precedes: (one, other) => one < other,
  before: (key) => key,
  after: (key) => `${key}\0`,
  order: (one, other) => [one, other],
};

const DESCENDING: Direction = {
  reverse: true,
  precedes: (one, other) => one > other,
  before: (key) => `${key}\0`,
  after: (key) => key,
  order: (one, other) => [other, one],
};

/** The entries that a read has found, and its remaining limits. */
class Found {
  readonly entries: Entry[] = [];
  left: number;
  bytesLeft: number;

  constructor(limit: number, bytesMax: number) {
    this.left = limit;
    this.bytesLeft = bytesMax;
  }

  get isFull(): boolean {
    return this.left <= 0 || this.bytesLeft <= 0;
  }

  add(entry: Entry): void {
    this.entries.push(entry);
    this.left--;
    this.bytesLeft -= entry[1].length;
  }
}

export class RangeReader {
  readonly hidden: HiddenRanges = new HiddenRanges();
  readonly #store: StoreReader;
  readonly #isHidden: (key: ByteString) => boolean;
  /**
   * The bytes that were read from the store but not returned, minus the size of a small record for each entry that was returned or
   * skipped since. While it is 0, the reader reads ahead, which saves calls of the store.
   */
  #wastedBytes = 0;

  constructor(store: StoreReader, isHidden: (key: ByteString) => boolean) {
    this.#store = store;
    this.#isHidden = isHidden;
  }

  /** Returns the entries of a range. `written` are the batch's own entries in that range, up to its limits. */
  read({ from, to = END, reverse, limit, bytesMax = Infinity }: Range, written: readonly Entry[]): Entry[] {
    const direction = reverse === true ? DESCENDING : ASCENDING;
    const found = new Found(limit, bytesMax);
    const [start, end] = direction.order(from, to);
    for (let position = start, at = 0; ;) {
      // If few enough written entries precede them, all stored entries belong to the result. Half of the rest is certain in that way.
      const isExact = this.#wastedBytes > 0;
      const count = isExact ? Math.ceil(found.left / 2) : found.left;
      const last = written[at + found.left - (isExact ? count : 1)]?.[0];
      const stored = new Found(count, Math.min(found.bytesLeft, PAGE_BYTES));
      this.#readStored(stored, direction, position, last === undefined ? end : direction.before(last));
      for (const entry of stored.entries) {
        while (!found.isFull && at < written.length && direction.precedes(written[at]![0], entry[0]))
          found.add(written[at++]!);
        if (found.isFull) this.#waste(entry);
        else found.add(entry);
      }
      if (!stored.isFull)
        while (!found.isFull && at < written.length && (last === undefined || written[at - 1]?.[0] !== last))
          found.add(written[at++]!);
      if (found.isFull || (!stored.isFull && last === undefined)) break;
      position = direction.after(found.entries.at(-1)![0]);
    }
    this.#earn(found.entries.length);
    return found.entries;
  }

  /** Fills `found` with the records of the store between two positions that the batch does not hide. */
  #readStored(found: Found, direction: Direction, start: ByteString, end: ByteString): void {
    const { precedes, reverse } = direction;
    let skippedFrom = start;
    let skipped = 0;
    const endSkipping = (position: ByteString): void => {
      if (skipped >= SKIPPED_MIN) this.hidden.add(direction.order(skippedFrom, position));
      skipped = 0;
    };
    for (let position = start; precedes(position, end) && !found.isFull;) {
      const span = this.hidden.next(position, reverse);
      const [hiddenStart, hiddenEnd] = span === undefined ? [end, end] : direction.order(...span);
      if (!precedes(position, hiddenStart)) {
        position = hiddenEnd;
        continue;
      }
      const stop = precedes(hiddenStart, end) ? hiddenStart : end;
      const [from, to] = direction.order(position, stop);
      const limit = found.left + (this.#wastedBytes > 0 ? 0 : skipped);
      const range = { from, to: to === END ? undefined : to, reverse, limit, bytesMax: found.bytesLeft };
      const page = this.#store.range(range);
      const { left } = found;
      for (const entry of page) {
        if (found.isFull) this.#waste(entry);
        else if (this.#isHidden(entry[0])) {
          skipped += 1 + Math.floor(entry[1].length / BYTES_PER_SKIPPED);
          this.#earn(1);
        } else {
          if (skipped > 0) endSkipping(direction.before(entry[0]));
          skippedFrom = direction.after(entry[0]);
          found.add(entry);
        }
      }
      position = isFullPage(page, range) ? direction.after(page.at(-1)![0]) : stop;
      // A call of the store that has found nothing is worth saving too.
      if (found.left === left && position !== end) skipped = Math.max(skipped, SKIPPED_MIN);
    }
    if (!found.isFull) endSkipping(end);
  }

  #waste([, value]: Entry): void {
    if (value.length > SMALL_RECORD_BYTES) this.#wastedBytes += value.length;
  }

  #earn(entries: number): void {
    if (this.#wastedBytes > 0) this.#wastedBytes = Math.max(0, this.#wastedBytes - entries * SMALL_RECORD_BYTES);
  }
}
