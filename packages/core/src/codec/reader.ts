// Reads untrusted bytes. A reader never throws. After the first failure, reads return zeros and empty bytes; the decoder
// checks `failure` once, at the end.
//
// Every length and count is compared with a limit and with the remaining bytes before anything is allocated for it. A frame
// therefore costs at most a small multiple of its own size in memory.
import { toHex } from "../bytes.ts";
import { ROUND_MAX, type Round } from "../ids.ts";
import { type Rejection, type RejectionCode, reject } from "../rejection.ts";

const EMPTY = new Uint8Array(0);

export class Reader {
  readonly bytes: Uint8Array;
  offset: number = 0;
  /** The first error that the reader has found in the bytes; undefined if it has found none. */
  failure: Rejection | undefined = undefined;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }

  get remaining(): number {
    return this.bytes.length - this.offset;
  }

  /**
   * Records a decoding failure, unless an earlier one is recorded, and skips to the end of the input so that every later read
   * fails. Returns 0.
   */
  fail(code: RejectionCode, facts: Rejection["facts"] = {}): 0 {
    if (this.failure === undefined) this.failure = reject(code, { ...facts, at: this.offset });
    this.offset = this.bytes.length;
    return 0;
  }

  byte(): number {
    const byte = this.bytes[this.offset];
    if (byte === undefined) return this.fail("truncated");
    this.offset += 1;
    return byte;
  }

  /** Reads a boolean from a byte that must be 0 or 1. */
  flag(): boolean {
    const byte = this.byte();
    if (byte > 1) this.fail("non-canonical", { flag: byte });
    return byte === 1;
  }

  /** Reads a variable-length integer below 2^53: seven bits per byte, low bits first. Only the shortest form is accepted. */
  varint(): number {
    const { bytes } = this;
    let offset = this.offset;
    let byte = bytes[offset];
    if (byte === undefined) return this.fail("truncated");
    if (byte < 0x80) {
      this.offset = offset + 1;
      return byte;
    }
    let value = byte & 0x7f;
    // Multiply, because a shift would truncate to 32 bits.
    for (let scale = 0x80; scale <= 2 ** 49; scale *= 0x80) {
      offset += 1;
      byte = bytes[offset];
      if (byte === undefined) return this.fail("truncated");
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (byte === 0) return this.fail("non-canonical");
        if (value > Number.MAX_SAFE_INTEGER) return this.fail("bad-number");
        this.offset = offset + 1;
        return value;
      }
    }
    return this.fail("bad-number");
  }

  /** Reads a varint of at most `max`. A larger value fails with `code`. */
  varintUpTo(max: number, code: RejectionCode): number {
    const value = this.varint();
    return value <= max ? value : this.fail(code, { value, max });
  }

  round(): Round {
    return this.varintUpTo(ROUND_MAX, "bad-number");
  }

  /**
   * Reads the number of entries of a list. Fails if the number exceeds `max`, or if the remaining bytes cannot hold that many
   * entries of `entryBytesMin` bytes each.
   */
  count(max: number, entryBytesMin: number): number {
    const count = this.varint();
    if (count > max) return this.fail("too-large", { count, max });
    if (count * entryBytesMin > this.remaining) return this.fail("truncated", { count, remaining: this.remaining });
    return count;
  }

  /** Reads the next `length` bytes. The result is a view, so it keeps the whole frame in memory. */
  take(length: number): Uint8Array {
    const { offset } = this;
    if (length > this.bytes.length - offset) {
      this.fail("truncated", { length, remaining: this.remaining });
      return EMPTY;
    }
    this.offset = offset + length;
    return this.bytes.subarray(offset, offset + length);
  }

  /** Reads a length-prefixed byte string of at most `max` bytes, and returns a view of it. */
  sized(max: number): Uint8Array {
    const length = this.varint();
    if (length > max) {
      this.fail("too-large", { length, max });
      return EMPTY;
    }
    return this.take(length);
  }

  /** Reads the next `length` bytes as lower-case hex. */
  hex(length: number): string {
    return toHex(this.take(length));
  }

  /** Reads a length-prefixed byte string of at most `max` bytes as lower-case hex. */
  sizedHex(max: number): string {
    const length = this.varint();
    if (length <= max) return this.hex(length);
    this.fail("too-large", { length, max });
    return "";
  }

  /** Checks that all input has been read, and records a failure if bytes remain. */
  end(): void {
    if (this.failure === undefined && this.remaining > 0) this.fail("trailing-bytes", { count: this.remaining });
  }
}
