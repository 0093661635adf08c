// A Bloom filter of the keys of a store. It proves that a key is missing without a read of the file, which saves the check of the
// key's neighbours. A collision only costs that check.
import type { ByteString } from "@quorate/machine";
import { hashKey } from "./stored-record.ts";

const BYTES_MIN = 4 * 1024 * 1024;
const BYTES_MAX = 256 * 1024 * 1024;
/** The filter is full at one key for each byte. It then fails to exclude about one missing key in twenty. */
const BYTES_PER_RECORD = 3;

export class KeyFilter {
  readonly #words: Int32Array;
  #keys = 0;
  /** Keys from this one on may be in the store and not in the filter; undefined if the filter has all keys. */
  incompleteFrom: ByteString | undefined;

  /** `records`: the number of records that the store has already. The caller adds their keys. */
  constructor(records: number) {
    const bytes = Math.min(BYTES_MAX, Math.max(BYTES_MIN, BYTES_PER_RECORD * records));
    this.#words = new Int32Array(Math.floor(bytes / 4));
    this.incompleteFrom = records === 0 ? undefined : "";
  }

  /** Deleted keys stay in the filter, so every filter becomes full. */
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

/** Three bits of one word, so that a key costs one access to memory. */
function bitsOf(hash: number): number {
  const mixed = Math.imul(hash ^ (hash >>> 15), 0x9e3779b1);
  return (1 << (mixed >>> 27)) | (1 << (mixed >>> 22)) | (1 << (mixed >>> 17));
}
