// Lengths and strings as Redis's dumps contain them. Strings are not compressed.
import type { ByteString } from "@quorate/machine";
import { littleEndian } from "./compact.ts";

export function dumpLength(length: number): ByteString {
  if (length < 64) return String.fromCharCode(length);
  if (length < 16_384) return String.fromCharCode(0x40 | (length >>> 8), length & 0xff);
  return dumpU64(littleEndian(length, 8).split("").reverse().join(""));
}

/** Encodes a 64-bit number, given as eight big-endian bytes, in the dump's length encoding. */
export function dumpU64(bytes: ByteString): ByteString {
  return `\x81${bytes}`;
}

export function dumpString(text: ByteString): ByteString {
  return dumpLength(text.length) + text;
}
