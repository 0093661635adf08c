// Conversions between bytes, 256-bit words and hexadecimal text.
import { keccak_256 } from "@noble/hashes/sha3.js";
import { bytesToHex, hexToBytes } from "@noble/hashes/utils.js";

/**
 * A hexadecimal string: `0x` and lower-case digits. Maps use such strings as keys instead of bigints, because V8 hashes only the
 * lowest 64 bits of a bigint, so many bigint keys could collide.
 */
export type Hex = `0x${string}`;
/** An Ethereum address: 20 bytes in hexadecimal. */
export type Address = Hex;

export const NO_BYTES: Uint8Array = new Uint8Array(0);
export const WORD_MAX: bigint = 2n ** 256n - 1n;
const ADDRESS_MAX = 2n ** 160n - 1n;
const UINT64_MAX = 2n ** 64n - 1n;

/**
 * The native hex encoder of Node.js, or undefined in browsers. It returns one contiguous string, instead of a chain of
 * concatenated pieces.
 */
const hexSlice = (globalThis as { Buffer?: { prototype: { hexSlice?(this: Uint8Array): string } } }).Buffer?.prototype
  .hexSlice;

export const keccak = (bytes: Uint8Array): Uint8Array => keccak_256(bytes);
export const toHex = (bytes: Uint8Array): Hex => `0x${hexSlice?.call(bytes) ?? bytesToHex(bytes)}`;
export const fromHex = (hex: string): Uint8Array => hexToBytes(hex.slice(2));
export const toAddress = (word: bigint): Address => `0x${(word & ADDRESS_MAX).toString(16).padStart(40, "0")}`;
export const wordsIn = (bytes: number): number => Math.ceil(bytes / 32);
export const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
export const bitLength = (value: bigint): number => (value === 0n ? 0 : value.toString(2).length);

/** Decodes big-endian bytes as an unsigned integer. */
export function toBigInt(bytes: Uint8Array): bigint {
  if (bytes.length > 6) return BigInt(toHex(bytes));
  let value = 0;
  for (let at = 0; at < bytes.length; at++) value = 256 * value + bytes[at]!;
  return BigInt(value);
}

/** Encodes an unsigned integer as `length` big-endian bytes. The value must fit. */
export function fromBigInt(value: bigint, length = 32): Uint8Array {
  return length === 0 ? NO_BYTES : hexToBytes(value.toString(16).padStart(2 * length, "0"));
}

/**
 * Returns `length` bytes from `start`, padded with zeros beyond the end of `bytes`. The result may share its memory with `bytes`.
 */
export function padded(bytes: Uint8Array, start: number, length: number): Uint8Array {
  if (start + length <= bytes.length) return bytes.subarray(start, start + length);
  const result = new Uint8Array(length);
  if (start < bytes.length) result.set(bytes.subarray(start));
  return result;
}

export function readWord(view: DataView, at: number): bigint {
  const low = view.getBigUint64(at + 24);
  const isHighZero = (view.getInt32(at) | view.getInt32(at + 4) | view.getInt32(at + 8) | view.getInt32(at + 12)) === 0;
  if (isHighZero && (view.getInt32(at + 16) | view.getInt32(at + 20)) === 0) return low;
  const half = (view.getBigUint64(at + 16) << 64n) | low;
  return isHighZero ? half : (((view.getBigUint64(at) << 64n) | view.getBigUint64(at + 8)) << 128n) | half;
}

export function writeWord(view: DataView, at: number, word: bigint): void {
  const isShort = word <= UINT64_MAX;
  view.setBigUint64(at, isShort ? 0n : word >> 192n);
  view.setBigUint64(at + 8, isShort ? 0n : word >> 128n);
  view.setBigUint64(at + 16, isShort ? 0n : word >> 64n);
  view.setBigUint64(at + 24, word);
}
