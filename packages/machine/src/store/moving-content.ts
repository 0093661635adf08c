// The content hash while the digester changes: the present hash of all records, and the next hash of the records below a cursor.
import type { ByteString } from "../base/byte-string.ts";
import { sized, Unpacker } from "../base/packing.ts";
import type { ContentHash, Digester, EntryHash } from "./digester.ts";
import type { Entry } from "./store.ts";

/** The cursor may pass an entry between its addition and its removal, so the entry itself stands for its hash. */
export class MovingContent implements ContentHash {
  readonly present: ContentHash;
  readonly next: ContentHash;
  cursor: ByteString;

  /** The value before the first page. */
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

  /** Takes the records from the cursor on, in order. */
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
