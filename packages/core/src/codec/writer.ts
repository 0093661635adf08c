// Writes the canonical encoding of values. Its input is trusted: a value that cannot be encoded is a failed invariant.
import { allocateBytes, concatBytes } from "../bytes.ts";
import { invariant } from "../invariant.ts";

const NO_DIGIT = 16;
/** The value of each lower-case hexadecimal digit, indexed by its character code. */
const DIGITS: Uint8Array = Uint8Array.from({ length: 128 }, (_, code) => {
  const value = "0123456789abcdef".indexOf(String.fromCharCode(code));
  return value < 0 ? NO_DIGIT : value;
});

export class Writer {
  #bytes: Uint8Array;
  length: number = 0;

  /**
   * Creates a writer with a buffer of `capacity` bytes, which grows as needed. If `capacity` is the exact final size, `finish`
   * needs no copy.
   */
  constructor(capacity: number = 64) {
    this.#bytes = allocateBytes(capacity);
  }

  /** Empties the writer and reuses its memory, which invalidates earlier results of `written`. */
  clear(): void {
    this.length = 0;
  }

  byte(value: number): void {
    this.#reserve(1);
    this.#bytes[this.length++] = value;
  }

  flag(value: boolean): void {
    this.byte(value ? 1 : 0);
  }

  varint(value: number): void {
    invariant(Number.isSafeInteger(value) && value >= 0, () => `${value} cannot be written as a varint`);
    this.#reserve(8);
    const bytes = this.#bytes;
    while (value >= 0x80) {
      bytes[this.length++] = (value % 0x80) | 0x80;
      value = Math.floor(value / 0x80);
    }
    bytes[this.length++] = value;
  }

  raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.#bytes.set(bytes, this.length);
    this.length += bytes.length;
  }

  /** Writes bytes with a length prefix. */
  sized(bytes: Uint8Array): void {
    this.varint(bytes.length);
    this.raw(bytes);
  }

  /** Decodes lower-case hex and writes the bytes. */
  hex(text: string): void {
    const count = text.length >> 1;
    invariant(2 * count === text.length, () => `${text} is not whole bytes of hex`);
    this.#reserve(count);
    const bytes = this.#bytes;
    let seen = 0;
    for (let index = 0; index < count; index++) {
      const high = DIGITS[text.charCodeAt(2 * index)] ?? NO_DIGIT;
      const low = DIGITS[text.charCodeAt(2 * index + 1)] ?? NO_DIGIT;
      seen |= high | low;
      bytes[this.length++] = (high << 4) | low;
    }
    invariant(seen < NO_DIGIT, () => `${text} is not lower-case hexadecimal`);
  }

  /** Decodes lower-case hex and writes the bytes with a length prefix. */
  sizedHex(text: string): void {
    this.varint(text.length >> 1);
    this.hex(text);
  }

  /** Returns a view of the bytes written so far. The view is valid until the next write. */
  written(): Uint8Array {
    return this.#bytes.subarray(0, this.length);
  }

  /** Returns the written bytes in an array of exactly their size. */
  finish(): Uint8Array {
    return this.#bytes.length === this.length ? this.#bytes : concatBytes([this.#bytes.subarray(0, this.length)]);
  }

  #reserve(count: number): void {
    const needed = this.length + count;
    if (needed <= this.#bytes.length) return;
    const grown = allocateBytes(Math.max(needed, 2 * this.#bytes.length));
    grown.set(this.#bytes);
    this.#bytes = grown;
  }
}

/** The encoded size of a varint. */
export function varintBytes(value: number): number {
  let count = 1;
  for (; value >= 0x80; value = Math.floor(value / 0x80)) count += 1;
  return count;
}
