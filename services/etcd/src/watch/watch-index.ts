// Finds the watches that some changes may concern, without examining the other watches.
import { ByteMap, type ByteString } from "@quorate/machine";
import { type KeyRange, prefixOf } from "../module/key-range.ts";

/**
 * A summary of the changes of the keys with one prefix: the revisions of the first and the last change, and the lowest and the
 * highest changed key.
 */
interface Touch {
  readonly first: number;
  last: number;
  lowest: ByteString;
  highest: ByteString;
}

/**
 * The maximum length of the key prefix under which a watch is indexed. To find the watches of a changed key, the index does one
 * lookup for each distinct prefix length, so this limit bounds the number of lookups.
 */
const PREFIX_BYTES_MAX = 128;

const indexedPrefix = (range: KeyRange): ByteString => prefixOf(range).slice(0, PREFIX_BYTES_MAX);

export class WatchIndex<Watch extends { readonly range: KeyRange }> {
  readonly #byPrefix = new ByteMap<Set<Watch>>();
  /** For each prefix length, the number of distinct key prefixes of that length under which watches are indexed. */
  readonly #lengths = new Map<number, number>();

  get isEmpty(): boolean {
    return this.#lengths.size === 0;
  }

  add(watch: Watch): void {
    const prefix = indexedPrefix(watch.range);
    const watches = this.#byPrefix.get(prefix);
    if (watches !== undefined) watches.add(watch);
    else {
      this.#byPrefix.set(prefix, new Set([watch]));
      this.#lengths.set(prefix.length, (this.#lengths.get(prefix.length) ?? 0) + 1);
    }
  }

  delete(watch: Watch): void {
    const prefix = indexedPrefix(watch.range);
    const watches = this.#byPrefix.get(prefix);
    if (watches?.delete(watch) !== true || watches.size > 0) return;
    this.#byPrefix.delete(prefix);
    const count = this.#lengths.get(prefix.length)!;
    if (count > 1) this.#lengths.set(prefix.length, count - 1);
    else this.#lengths.delete(prefix.length);
  }

  *all(): Generator<Watch> {
    for (const [, watches] of this.#byPrefix) yield* watches;
  }

  /**
   * Calls `found` once for each watch whose key range contains a changed key. It passes a range of revisions that includes those
   * changes. False positives are possible: it may also call `found` for a watch whose key range lies between two changed keys.
   * `changes` must be in the order of their revisions.
   */
  match(
    changes: Iterable<readonly [key: ByteString, revision: number]>,
    found: (watch: Watch, first: number, last: number) => void,
  ): void {
    const touches = new Map<Set<Watch>, Touch>();
    for (const [key, revision] of changes) {
      for (const length of this.#lengths.keys()) {
        const watches = length <= key.length ? this.#byPrefix.get(key.slice(0, length)) : undefined;
        if (watches === undefined) continue;
        const touch = touches.get(watches) ?? { first: revision, last: revision, lowest: key, highest: key };
        touch.last = revision;
        if (key < touch.lowest) touch.lowest = key;
        if (key > touch.highest) touch.highest = key;
        touches.set(watches, touch);
      }
    }
    for (const [watches, { first, highest, last, lowest }] of touches) {
      for (const watch of watches) {
        const { from, to } = watch.range;
        if (from <= highest && (to === undefined || lowest < to)) found(watch, first, last);
      }
    }
  }
}
