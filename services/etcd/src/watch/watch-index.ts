// Finds the watches that some changes may concern, without a look at the others.
import { ByteMap, type ByteString } from "@quorate/machine";
import { type KeyRange, prefixOf } from "../module/key-range.ts";

/** The changes below one prefix. */
interface Touch {
  readonly first: number;
  last: number;
  lowest: ByteString;
  highest: ByteString;
}

/** Each changed key is looked up once for each length of a prefix. */
const PREFIX_BYTES_MAX = 128;

const indexedPrefix = (range: KeyRange): ByteString => prefixOf(range).slice(0, PREFIX_BYTES_MAX);

export class WatchIndex<Watch extends { readonly range: KeyRange }> {
  readonly #byPrefix = new ByteMap<Set<Watch>>();
  /** The number of prefixes of each length. */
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
   * Calls `found` once for each watch whose range has a changed key, with revisions that include those changes. It may also call
   * it for a range between two changed keys. The changes are in the order of their revisions.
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
