// Reads any range of the bytes of a snapshot.
//
// A range begins at a key and not at an offset. So a source needs no index to find it, and an older state has the same bytes there
// unless an entry of the range has changed.

import { concatBytes, equalBytes, invariant, Reader } from "@quorate/core";
import type { Place } from "../epochs/frames.ts";
import type { StateSnapshot } from "../ports.ts";

const NO_BYTES = new Uint8Array(0);
export const FIRST_PLACE: Place = { key: NO_BYTES, skip: 0 };

export function isBefore(left: Place, right: Place): boolean {
  const at = left.key.findIndex((byte, index) => byte !== right.key[index]);
  if (at >= 0) return left.key[at]! < (right.key[at] ?? -1);
  return left.key.length < right.key.length || left.skip < right.skip;
}

export class SnapshotReader {
  readonly #snapshot: StateSnapshot;
  #pieces: Iterator<Uint8Array> | undefined;
  #piece: Uint8Array = NO_BYTES;
  #entries = new Reader(NO_BYTES);
  /** The key of the current entry; undefined after the last entry. */
  #key: Uint8Array | undefined;
  /**
   * The offset of the current store entry in `#piece`, the batch of entries that is being read. `#at` is the offset of the next
   * byte to read.
   */
  #start = 0;
  #at = 0;

  constructor(snapshot: StateSnapshot) {
    this.#snapshot = snapshot;
  }

  /** The position at which the last read ended; undefined at the end of the snapshot. */
  get place(): Place | undefined {
    return this.#key && { key: this.#key.slice(), skip: this.#at - this.#start };
  }

  /** Reads `size` bytes from the given position. Returns fewer bytes at the end of the snapshot. */
  read({ key, skip }: Place, size: number): Uint8Array {
    if (this.#key === undefined || !equalBytes(key, this.#key)) {
      this.#pieces = this.#snapshot.piecesFrom(key)[Symbol.iterator]();
      this.#nextPiece();
    }
    this.#at = Math.min(this.#start + skip, this.#entries.offset);
    const parts: Uint8Array[] = [];
    for (let left = size; left > 0 && this.#key !== undefined;) {
      const part = this.#piece.subarray(this.#at, this.#at + left);
      parts.push(part);
      left -= part.length;
      this.#at += part.length;
      if (this.#at === this.#piece.length) this.#nextPiece();
      else while (this.#entries.offset <= this.#at) this.#nextEntry();
    }
    return concatBytes(parts);
  }

  #nextPiece(): void {
    const { done, value } = this.#pieces!.next();
    this.#piece = done === true ? NO_BYTES : value;
    this.#entries = new Reader(this.#piece);
    this.#start = this.#at = 0;
    this.#key = undefined;
    if (done !== true) this.#nextEntry();
  }

  #nextEntry(): void {
    const entries = this.#entries;
    this.#start = entries.offset;
    this.#key = entries.sized(entries.remaining);
    entries.sized(entries.remaining);
    invariant(entries.failure === undefined, "a piece of a snapshot ends inside an entry");
  }
}
