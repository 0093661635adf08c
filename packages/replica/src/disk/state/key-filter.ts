// A Bloom filter of the keys of a store. It proves that a key is missing without a read of the file, which saves the check of the
// key's neighbours. A collision only costs that check.
import type { ByteString } from "@quorate/machine";
import { hashKey } from "./stored-record.ts";

const BYTES_MIN = 4 * 1024 * 1024;
const BYTES_MAX = 256 * 1024 * 1024;
/**
 * The size of a new Bloom filter, in bytes for each record that the store has. The filter counts as full when it has one key per
 * byte. It then has a false-positive rate of about 5%.
 */
const BYTES_PER_RECORD = 3;

export class KeyFilter {
  readonly #words: Int32Array;
  #keys = 0;
  /**
   * The first key that the Bloom filter does not cover yet. This key and later ones may be in the store without being in the
   * filter. Undefined if the filter has all keys.
   */
  incompleteFrom: ByteString | undefined;

  /**
   * Creates an empty Bloom filter, sized for a store that already has this many `records`. The caller must add the keys of these
   * records.
   */
  constructor(records: number) {
    const bytes = Math.min(BYTES_MAX, Math.max(BYTES_MIN, BYTES_PER_RECORD * records));
    this.#words = new Int32Array(Math.floor(bytes / 4));
    this.incompleteFrom = records === 0 ? undefined : "";
  }

  /**
   * Whether the filter has too many keys and should be rebuilt. Deleted keys stay in the filter, so every filter becomes full
   * eventually.
   */
  get isFull(): boolean {
    return this.incompleteFrom === undefined && this.#keys > this.#words.byteLength;
  }

  add(key: ByteString): void {
    const hash = hashKey(key);
    const at = hash % this.#words.length;
    const word = this.#words[at]! | bitsOf(hash);
    if (word === this.#words[at]) return;
    this.#words[at] = word;
    this.#keys += 1;
  }

  /** Whether the store certainly has no record with this key. */
  excludes(key: ByteString): boolean {
    if (this.incompleteFrom !== undefined && key >= this.incompleteFrom) return false;
    const hash = hashKey(key);
    return (~this.#words[hash % this.#words.length]! & bitsOf(hash)) !== 0;
  }
}

/** Returns the three filter bits for a hash. They are in one word, so that a key costs one memory access. */
function bitsOf(hash: number): number {
  const mixed = Math.imul(hash ^ (hash >>> 15), 0x9e3779b1);
  return (1 << (mixed >>> 27)) | (1 << (mixed >>> 22)) | (1 << (mixed >>> 17));
}
