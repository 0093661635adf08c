// Conversions between words, hexadecimal text and binary strings, which have one byte per character. They avoid new typed arrays,
// because making one takes longer than the conversion.
//
// Node.js has native conversions, and browsers have none. All replicas must count the same work, so the build does not count this
// file. Each function either has a bounded amount of work, or charges a price that depends only on the length of its input.
import { allocate, spend } from "@quorate/counters";

interface Native {
  latin1Slice?(this: Uint8Array, start: number, end: number): string;
  latin1Write?(this: Uint8Array, text: string, start: number, length: number): number;
  hexSlice?(this: Uint8Array, start: number, end: number): string;
}

/** The native conversions of Node.js. Browsers have none. */
const { hexSlice, latin1Slice, latin1Write }: Native =
  (globalThis as { Buffer?: { prototype: Native } }).Buffer?.prototype ?? {};
const UINT64_MAX = 2n ** 64n - 1n;
const CALL_OPS = 16;
const STRING_BYTES = 32;
const VIEW_BYTES = 128;
/** The length up to which a loop copies a string faster than a native call. */
const LOOP_LENGTH_MAX = 12;
/** `latin1Write` can copy wrong bytes into an array of at most this length. `byte-string.ts` of the machine explains why. */
const HEAP_ARRAY_BYTES_MAX = 64;
const SCRATCH = /* @__PURE__ */ new Uint8Array(new ArrayBuffer(4096));
const VIEW = /* @__PURE__ */ new DataView(SCRATCH.buffer);

/** Charges for a result of this length. */
function pay(length: number): void {
  spend(CALL_OPS + (length >> 2));
  allocate(STRING_BYTES + length);
}

/** Returns a range of bytes as a binary string. */
export function readText(bytes: Uint8Array, start: number, end: number): string {
  pay(end - start);
  if (latin1Slice !== undefined) return latin1Slice.call(bytes, start, end);
  let text = "";
  for (let at = start; at < end; at++) text += String.fromCharCode(bytes[at]!);
  return text;
}

export function writeText(text: string, bytes: Uint8Array, start: number): void {
  const { length } = text;
  spend(length >> 2);
  if (length > LOOP_LENGTH_MAX && bytes.length > HEAP_ARRAY_BYTES_MAX && latin1Write !== undefined)
    latin1Write.call(bytes, text, start, length);
  else for (let at = 0; at < length; at++) bytes[start + at] = text.charCodeAt(at);
}

export function readHex(bytes: Uint8Array, start: number, end: number): `0x${string}` {
  pay(2 * (end - start));
  if (hexSlice !== undefined) return `0x${hexSlice.call(bytes, start, end)}`;
  let digits = "";
  for (let at = start; at < end; at++) digits += bytes[at]!.toString(16).padStart(2, "0");
  return `0x${digits}`;
}

function scratchFor(length: number): Uint8Array {
  if (length <= SCRATCH.length) return SCRATCH;
  pay(length);
  return new Uint8Array(length);
}

export function hexOf(text: string): `0x${string}` {
  const bytes = scratchFor(text.length);
  writeText(text, bytes, 0);
  return readHex(bytes, 0, text.length);
}

const digitOf = (code: number): number => (code & 15) + (code > 57 ? 9 : 0);

/** Converts hexadecimal text to a binary string. `hex` must have the prefix `0x` and an even number of digits. */
export function packHex(hex: string): string {
  const length = Math.max(0, (hex.length >> 1) - 1);
  const bytes = scratchFor(length);
  spend(length);
  for (let at = 0; at < length; at++)
    bytes[at] = (digitOf(hex.charCodeAt(2 * at + 2)) << 4) | digitOf(hex.charCodeAt(2 * at + 3));
  return readText(bytes, 0, length);
}

export function readWord(view: DataView, at: number): bigint {
  const low = view.getBigUint64(at + 24);
  const isHighZero = (view.getInt32(at) | view.getInt32(at + 4) | view.getInt32(at + 8) | view.getInt32(at + 12)) === 0;
  if (isHighZero && (view.getInt32(at + 16) | view.getInt32(at + 20)) === 0) return low;
  const half = (view.getBigUint64(at + 16) << 64n) | low;
  return isHighZero ? half : (((view.getBigUint64(at) << 64n) | view.getBigUint64(at + 8)) << 128n) | half;
}

export function writeWord(view: DataView, at: number, word: bigint): void {
  view.setBigUint64(at + 24, word);
  if (word <= UINT64_MAX) for (let part = 0; part < 24; part += 8) view.setFloat64(at + part, 0);
  else {
    view.setBigUint64(at, word >> 192n);
    view.setBigUint64(at + 8, word >> 128n);
    view.setBigUint64(at + 16, word >> 64n);
  }
}

/** Decodes up to 32 big-endian bytes. Bytes beyond the end of `source` are read as zero. */
export function wordIn(source: Uint8Array, start: number, length: number): bigint {
  pay(32);
  for (let at = 0; at < 32; at += 8) VIEW.setFloat64(at, 0);
  const count = Math.min(length, source.length - start);
  for (let at = 0; at < count; at++) SCRATCH[32 - length + at] = source[start + at]!;
  return readWord(VIEW, 0);
}

/** Decodes a binary string as a big-endian number. */
export function numberOf(text: string): bigint {
  if (text.length === 0) return 0n;
  if (text.length > 32) return BigInt(hexOf(text));
  pay(32);
  for (let at = 0; at < 32; at += 8) VIEW.setFloat64(at, 0);
  writeText(text, SCRATCH, 32 - text.length);
  return readWord(VIEW, 0);
}

/** Encodes a word as a binary string of 32 bytes. */
export function packWord(word: bigint): string {
  writeWord(VIEW, 0, word);
  return readText(SCRATCH, 0, 32);
}

/** Encodes a word as a binary string without leading zeros. */
export function packNumber(word: bigint): string {
  if (word === 0n) return "";
  writeWord(VIEW, 0, word);
  let start = 0;
  while (start < 32 && SCRATCH[start] === 0) start++;
  return readText(SCRATCH, start, 32);
}

export function toAddress(word: bigint): `0x${string}` {
  writeWord(VIEW, 0, word);
  return readHex(SCRATCH, 12, 32);
}

const LONG = /* @__PURE__ */ new BigUint64Array(1);
const HALVES = /* @__PURE__ */ new Uint32Array(LONG.buffer);
/** The index of the low half, which depends on the byte order of the machine. */
const LOW = /* @__PURE__ */ new Uint8Array(Uint16Array.of(1).buffer)[1]!;

/** Returns `Number(word)`. V8 calls its runtime for that function, but not for a typed array. */
export function toNumber(word: bigint): number {
  if (word > 0x3fff_ffffn) return Number(word);
  LONG[0] = word;
  return HALVES[LOW]! | 0;
}

const SLAB_BYTES = 64 * 1024;
const PIECE_BYTES_MAX = 4096;
let slab = /* @__PURE__ */ new ArrayBuffer(0);
let slabUsed = 0;

/**
 * Returns new bytes that are zero. Short ones share a buffer, because each buffer costs a call of `malloc`. No byte is handed out
 * twice. Use it only for bytes that do not outlive their command.
 */
export function newBytes(length: number): Uint8Array {
  spend(CALL_OPS + (length >> 6));
  allocate(VIEW_BYTES + length);
  if (length > PIECE_BYTES_MAX) return new Uint8Array(length);
  if (slabUsed + length > slab.byteLength) {
    slab = new ArrayBuffer(SLAB_BYTES);
    slabUsed = 0;
  }
  return new Uint8Array(slab, (slabUsed += length) - length, length);
}
