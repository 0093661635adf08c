// Reads the encodings of Redis's dumps. A dump comes from a client, so every length is checked.
//
// A compressed dump can stand for millions of elements. Readers count a step for each element before they build it.
import { type ByteString, byteString, type Meter } from "@quorate/machine";
import { errors } from "../errors.ts";

/** Returns the next bytes of an input that is not in memory as a whole: at least `length` bytes, or none if it has fewer. */
type Refill = (length: number) => ByteString;

/** Reads bytes in order. Numbers are little-endian unless stated. */
export class ByteReader {
  readonly #refill: Refill | undefined;
  #bytes: ByteString;
  #offset = 0;

  constructor(bytes: ByteString, refill?: Refill) {
    this.#bytes = bytes;
    this.#refill = refill;
  }

  /** The number of bytes that are in memory and not read yet. */
  get unread(): number {
    return this.#bytes.length - this.#offset;
  }

  get done(): boolean {
    return this.#offset === this.#bytes.length;
  }

  take(length: number): ByteString {
    if (this.#refill !== undefined && length > this.unread) {
      this.#bytes = this.#bytes.slice(this.#offset) + this.#refill(length - this.unread);
      this.#offset = 0;
    }
    const end = this.#offset + length;
    if (!(end <= this.#bytes.length)) throw errors.badFormat();
    const taken = this.#bytes.slice(this.#offset, end);
    this.#offset = end;
    return taken;
  }

  byte(): number {
    return this.take(1).charCodeAt(0);
  }

  unsigned(length: number): number {
    const bytes = this.take(length);
    let value = 0;
    for (let at = length - 1; at >= 0; at--) value = value * 256 + bytes.charCodeAt(at);
    return value;
  }

  /** Reads a signed integer of `length` bytes, and returns it as decimal text. */
  signed(length: number): ByteString {
    if (length === 8) {
      const low = BigInt(this.unsigned(4));
      return String(BigInt.asIntN(64, low + (BigInt(this.unsigned(4)) << 32n)));
    }
    const value = this.unsigned(length);
    return String(value < 2 ** (8 * length - 1) ? value : value - 2 ** (8 * length));
  }

  /** Reads an unsigned big-endian integer. The result is exact for up to six bytes. */
  bigEndian(length: number): number {
    let value = 0;
    for (let left = length; left > 0; left--) value = value * 256 + this.byte();
    return value;
  }
}

const INTEGER_BYTES = [1, 2, 4];
const COMPRESSED = 3;
/** The highest expansion factor of LZF compression: three compressed bytes can stand for 264 bytes. */
const EXPANSION_MAX = 88;

/** The limits of a `DumpReader`. A command passes its context. */
interface DumpLimits {
  readonly config: { readonly valueBytesMax: number; readonly replyBytesMax: number };
  readonly meter: Pick<Meter, "chargeScan" | "step">;
}

/** Reads the lengths and strings of a dump or an RDB file. */
export class DumpReader extends ByteReader {
  readonly #context: DumpLimits;
  #expandedBytes = 0;

  constructor(bytes: ByteString, context: DumpLimits, refill?: Refill) {
    super(bytes, refill);
    this.#context = context;
  }

  /** Charges one step for each element that the caller is about to read. */
  count(elements = 1): void {
    this.#context.meter.step(elements);
  }

  /** Reads a length in the dump's length encoding. The result is exact up to 2^53. */
  length(): number {
    const { length, encoding } = this.#lengthOrEncoding();
    if (encoding !== undefined) throw errors.badFormat();
    return length;
  }

  /** Reads a 64-bit number in the dump's length encoding, and returns it as eight big-endian bytes. */
  u64(): ByteString {
    const first = this.byte();
    if (first === 0x81) return this.take(8);
    if (first === 0x80) return `\0\0\0\0${this.take(4)}`;
    const low = first < 0x40 ? String.fromCharCode(0, first) : String.fromCharCode(first & 63, this.byte());
    if (first >= 0x80) throw errors.badFormat();
    return `\0\0\0\0\0\0${low}`;
  }

  string(): ByteString {
    const { replyBytesMax, valueBytesMax } = this.#context.config;
    this.count();
    const { length, encoding } = this.#lengthOrEncoding();
    if (encoding === undefined) {
      if (length > valueBytesMax) throw errors.badFormat();
      return this.take(length);
    }
    const integer = INTEGER_BYTES[encoding];
    if (integer !== undefined) return this.signed(integer);
    if (encoding !== COMPRESSED) throw errors.badFormat();
    const compressed = this.length();
    const size = this.length();
    if (size > Math.min(valueBytesMax, EXPANSION_MAX * compressed)) throw errors.badFormat();
    this.#context.meter.chargeScan(size);
    // The step limit alone allows more bytes than a small heap has, and the counters are off during an upgrade.
    this.#expandedBytes += size;
    if (this.#expandedBytes > replyBytesMax) throw errors.dumpTooLarge(replyBytesMax);
    return decompress(this.take(compressed), size);
  }

  #lengthOrEncoding(): { readonly length: number; readonly encoding: number | undefined } {
    const first = this.byte();
    if (first < 0x40) return { length: first, encoding: undefined };
    if (first < 0x80) return { length: (first & 63) * 256 + this.byte(), encoding: undefined };
    if (first === 0x80) return { length: this.bigEndian(4), encoding: undefined };
    if (first === 0x81) return { length: this.bigEndian(8), encoding: undefined };
    if (first < 0xc0) throw errors.badFormat();
    return { length: 0, encoding: first & 63 };
  }
}

/** Decompresses LZF data, which consists of runs of literal bytes and copies of earlier output. */
function decompress(bytes: ByteString, size: number): ByteString {
  const output = new Uint8Array(size);
  const reader = new ByteReader(bytes);
  let end = 0;
  while (!reader.done) {
    const control = reader.byte();
    if (control < 32) {
      const run = reader.take(control + 1);
      if (end + run.length > size) throw errors.badFormat();
      for (let at = 0; at < run.length; at++) output[end++] = run.charCodeAt(at);
      continue;
    }
    const length = (control >>> 5 === 7 ? 7 + reader.byte() : control >>> 5) + 2;
    let from = end - ((control & 31) * 256 + reader.byte()) - 1;
    if (from < 0 || end + length > size) throw errors.badFormat();
    // The copy can overlap with its source.
    for (let left = length; left > 0; left--) output[end++] = output[from++]!;
  }
  if (end !== size) throw errors.badFormat();
  return byteString(output);
}
