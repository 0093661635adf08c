// Remembers the hashes of large records that went to the store. To replace such a record, the machine need not read and hash it again.
import type { ByteString } from "../base/byte-string.ts";
import { SMALL_RECORD_BYTES } from "../base/layout.ts";
import type { EntryHash } from "./digester.ts";

/**
 * The maximum number of large records whose hashes are remembered, so that replacing such a record need not read and hash it
 * again. Each hash takes about 200 bytes.
 */
const HASHES_MAX = 32_768;

export class LargeHashes {
  /** The hashes of large records that the store has, by key. */
  readonly #hashes = new Map<ByteString, EntryHash>();

  /**
   * Removes the cached hash of a record that is being replaced, and returns it. Returns undefined if no hash is cached for this
   * key.
   */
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
