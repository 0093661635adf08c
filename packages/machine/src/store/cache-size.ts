// The size of a cache, which grows only if that saves reads of the store.
//
// Each new record passes through the cache, even if no command ever reads it. So a cache begins with a part of its limit, and grows
// by the records that it had to read again. No result and no cost of a command depends on the size.

/** The share of its limit with which a cache begins. */
const FIRST_SHARE = 1 / 8;
/** The growth for each byte that was read again. A cache has two generations, and one of them should hold all records in use. */
const GROWTH = 2;

export interface CacheStats {
  /** The size to which the cache has grown. */
  readonly bytes: number;
  readonly bytesMax: number;
  /** The number of lookups that the cache has answered. */
  readonly hits: number;
  /** The number of records that were read from the store. A key without a record does not count, because no cache would help. */
  readonly misses: number;
}

export class CacheSize implements CacheStats {
  bytes: number;
  readonly bytesMax: number;
  hits = 0;
  misses = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
    this.bytes = Math.ceil(FIRST_SHARE * bytesMax);
  }

  /** Counts a record that was read from the store, and that takes `bytes` in the cache. */
  missed(bytes: number): void {
    this.misses += 1;
    this.bytes = Math.min(this.bytesMax, this.bytes + GROWTH * bytes);
  }
}
