// The content hash while the digester changes: the current hash of all records, and the next hash of the records below a cursor.
import type { ByteString } from "../base/byte-string.ts";
import { sized, Unpacker } from "../base/packing.ts";
import type { ContentHash, Digester, EntryHash } from "./digester.ts";
import type { Entry } from "./store.ts";

/**
 * The hash of the store's content during a gradual switch from one hash function to another. It consists of two hashes. `present`
 * uses the old function, and covers all records. `next` uses the new function, and so far covers only the records whose keys are
 * below `cursor`.
 *
 * Unlike in other implementations, the method `hash` returns the entry unhashed, and `add` and `remove` do the hashing. Only they
 * can tell whether `next` covers the entry, because `cursor` may move past the entry's key after `hash` was called.
 */
export class MovingContent implements ContentHash {
  readonly present: ContentHash;
  readonly next: ContentHash;
  cursor: ByteString;

  /**
   * Returns the encoded initial state of a `MovingContent`, which hashes the store with two hash functions while the cluster
   * switches from one to the other. It consists of `present`, the old function's hash of all records, and the hash of the empty
   * set under the new function, `next`.
   */
  static begin(present: ContentHash, next: Digester): ByteString {
    return sized(present.value()) + next.content().value();
  }

  constructor(present: Digester, next: Digester, cursor: ByteString, value: ByteString | undefined) {
    const from = value === undefined ? undefined : new Unpacker(value);
    this.present = present.content(from?.sized());
    this.next = next.content(from?.rest());
    this.cursor = cursor;
  }

  hash(key: ByteString, value: ByteString): Entry {
    return [key, value];
  }

  add(entry: EntryHash): void {
    for (const content of this.#covering(entry as Entry)) content.add(content.hash(...(entry as Entry)));
  }

  remove(entry: EntryHash): void {
    for (const content of this.#covering(entry as Entry)) content.remove(content.hash(...(entry as Entry)));
  }

  value(): ByteString {
    return sized(this.present.value()) + this.next.value();
  }

  /**
   * Hashes one more page of records while the store's content is rehashed with a new hash function. It adds the records to the
   * new hash, and moves `cursor` past them. The page must start at `cursor`, and be sorted by key.
   */
  pass(page: readonly Entry[]): void {
    for (const [key, value] of page) {
      this.next.add(this.next.hash(key, value));
      this.cursor = `${key}\0`;
    }
  }

  #covering([key]: Entry): readonly ContentHash[] {
    return key < this.cursor ? [this.present, this.next] : [this.present];
  }
}
