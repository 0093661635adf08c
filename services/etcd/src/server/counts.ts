// Remembers how many keys the rest of a range has. Each page of a list needs that number, and would otherwise read the whole rest.
import type { ByteString } from "@quorate/machine";

export interface KnownCount {
  /** The key at which the counted part of the range begins. `count` is the number of keys from there to the end of the range. */
  readonly from: ByteString;
  readonly count: number;
}

const RANGES_MAX = 256;

/**
 * A cache of how many keys a range has from a given key to its end. Each page of a paginated list reports that number, and would
 * otherwise have to read the whole rest of the range. The cache key includes the revision of the read, so an entry never becomes
 * stale.
 */
export class Counts {
  /**
   * The cached numbers of keys in ranges, keyed by a string that identifies the key range and the revision. The least recently
   * written entry is first.
   */
  readonly #known = new Map<string, KnownCount>();

  get(range: string): KnownCount | undefined {
    return this.#known.get(range);
  }

  set(range: string, count: KnownCount): void {
    this.#known.delete(range);
    const [oldest] = this.#known.keys();
    if (this.#known.size >= RANGES_MAX) this.#known.delete(oldest!);
    this.#known.set(range, count);
  }
}
