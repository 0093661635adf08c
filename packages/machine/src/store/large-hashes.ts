// Remembers the hashes of large records that went to the store. To replace such a record, the machine need not read and hash it again.
import type { ByteString } from "../base/byte-string.ts";
import { SMALL_RECORD_BYTES } from "../base/layout.ts";
import type { EntryHash } from "./digester.ts";

/** About 200 bytes each. */
const HASHES_MAX = 32_768;

export class LargeHashes {
  /** Of the records that the store has, by key. */
  readonly #hashes = new Map<ByteString, EntryHash>();

  /** Removes and returns the hash of a record that is being replaced. */
  take(key: ByteString): EntryHash | undefined {
    const hash = this.#hashes.size === 0 ? undefined : this.#hashes.get(key);
    if (hash !== undefined) this.#hashes.delete(key);
    return hash;
  }

  keep(key: ByteString, record: ByteString | undefined, hash: EntryHash | undefined): void {
    if (record === undefined || record.length <= SMALL_RECORD_BYTES) return;
    if (this.#hashes.size === HASHES_MAX) this.#hashes.clear();
    this.#hashes.set(key, hash!);
  }
}
