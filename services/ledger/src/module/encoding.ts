// Conversions between the values of the EVM, the bytes of records, and JSON-RPC.
import { type Hex, keccak, toHex } from "@quorate/evm";
import { type ByteString, byteString, bytesOf } from "@quorate/machine";

const DIGITS = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, "0"));
/** Longer texts are converted through typed arrays. */
const SHORT_BYTES = 64;

const digitAt = (hex: string, at: number): number => {
  const code = hex.charCodeAt(at);
  return (code & 15) + (code > 57 ? 9 : 0);
};

/** `hex` has the prefix `0x` and an even number of digits. */
export function packHex(hex: string): ByteString {
  const bytes = new Uint8Array(hex.length / 2 - 1);
  for (let at = 0; at < bytes.length; at++) bytes[at] = (digitAt(hex, 2 * at + 2) << 4) | digitAt(hex, 2 * at + 3);
  return byteString(bytes);
}

export function hexOf(bytes: ByteString): Hex {
  if (bytes.length > SHORT_BYTES) return toHex(bytesOf(bytes));
  let hex: Hex = "0x";
  for (let at = 0; at < bytes.length; at++) hex = `${hex}${DIGITS[bytes.charCodeAt(at)]}`;
  return hex;
}

/** Big-endian, without leading zeros. */
export function packNumber(value: bigint): ByteString {
  if (value === 0n) return "";
  const digits = value.toString(16);
  return packHex(`0x${digits.length % 2 === 0 ? "" : "0"}${digits}`);
}

export const numberOf = (bytes: ByteString): bigint => (bytes === "" ? 0n : BigInt(hexOf(bytes)));
export const packWord = (word: bigint): ByteString => packNumber(word).padStart(32, "\0");
export const hashOf = (bytes: ByteString): ByteString => byteString(keccak(bytesOf(bytes)));
export const quantity = (value: bigint | number): Hex => `0x${value.toString(16)}`;
