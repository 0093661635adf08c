// Conversions between the values of the EVM, the bytes of records, and JSON-RPC.
import { type Hex, keccak, toHex } from "@quorate/evm";
import { type ByteString, byteString, bytesOf, writeBytes } from "@quorate/machine";

/** A reusable buffer for conversions, because allocating a typed array takes longer than converting a short string. */
const SCRATCH = new Uint8Array(4096);

/**
 * Converts a byte string to a typed array. The result may be a view of a shared buffer, which the next conversion in this file
 * overwrites.
 */
function viewOf(bytes: ByteString): Uint8Array {
  if (bytes.length > SCRATCH.length) return bytesOf(bytes);
  writeBytes(bytes, SCRATCH);
  return SCRATCH.subarray(0, bytes.length);
}

const digitAt = (hex: string, at: number): number => {
  const code = hex.charCodeAt(at);
  return (code & 15) + (code > 57 ? 9 : 0);
};

/** Converts hexadecimal text to bytes. `hex` must have the prefix `0x` and an even number of digits. */
export function packHex(hex: string): ByteString {
  const length = hex.length / 2 - 1;
  const bytes = length > SCRATCH.length ? new Uint8Array(length) : SCRATCH;
  for (let at = 0; at < length; at++) bytes[at] = (digitAt(hex, 2 * at + 2) << 4) | digitAt(hex, 2 * at + 3);
  return byteString(bytes.subarray(0, length));
}

export const hexOf = (bytes: ByteString): Hex => toHex(viewOf(bytes));

/** Encodes a number as big-endian bytes without leading zeros. */
export function packNumber(value: bigint): ByteString {
  if (value === 0n) return "";
  const digits = value.toString(16);
  return packHex(`0x${digits.length % 2 === 0 ? "" : "0"}${digits}`);
}

export function numberOf(bytes: ByteString): bigint {
  if (bytes.length > 6) return BigInt(hexOf(bytes));
  let value = 0;
  for (let at = 0; at < bytes.length; at++) value = 256 * value + bytes.charCodeAt(at);
  return BigInt(value);
}

export const packWord = (word: bigint): ByteString => packNumber(word).padStart(32, "\0");
export const hashOf = (bytes: ByteString): ByteString => byteString(keccak(viewOf(bytes)));
export const quantity = (value: bigint | number): Hex => `0x${value.toString(16)}`;
