// A change record while it waits for the end of its commit. It keeps no more memory than its command was charged for.
//
// The small words are copied into one string. A copy of each word would take about 60 bytes more than its length. A word that is
// not copied would keep the whole record from which it was read, although a command gets the memory of a small record back when it
// overwrites that record. All feeds share the large words with the state.
import type { ByteString } from "../base/byte-string.ts";
import { SMALL_RECORD_BYTES } from "../base/layout.ts";
import { Unpacker, varint } from "../base/packing.ts";

export class ChangeRecord {
  /** A number that is equal for all change records of one transaction. It is unique only within a commit. */
  readonly transaction: number;
  /** The size that the change records of the same feed in this commit, up to this one, will have at most in a stream. */
  readonly total: number;
  readonly wordCount: number;
  /** Each word after its length. A large word is empty here, and is in `#large` under its position. */
  readonly #packed: ByteString;
  readonly #large: ReadonlyMap<number, ByteString> | undefined;

  constructor(words: readonly ByteString[], transaction: number, total: number) {
    this.transaction = transaction;
    this.total = total;
    this.wordCount = words.length;
    const parts: ByteString[] = [];
    let large: Map<number, ByteString> | undefined;
    for (const [at, word] of words.entries()) {
      const isLarge = word.length > SMALL_RECORD_BYTES;
      if (isLarge) (large ??= new Map()).set(at, word);
      const small = isLarge ? "" : word;
      parts.push(varint(small.length), small);
    }
    this.#packed = parts.join("");
    this.#large = large;
  }

  /** Decodes all words. The command that emitted the record has paid for doing that once. */
  get words(): readonly ByteString[] {
    return this.#decode(Infinity);
  }

  get firstWord(): ByteString | undefined {
    return this.#decode(1)[0];
  }

  #decode(countMax: number): readonly ByteString[] {
    const words: ByteString[] = [];
    for (const from = new Unpacker(this.#packed); !from.done && words.length < countMax;) {
      const small = from.sized();
      words.push(this.#large?.get(words.length) ?? small);
    }
    return words;
  }
}
