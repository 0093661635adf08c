// The 64-bit checksum of Redis's dumps: CRC-64 by Jones, with reflected bits.
import type { ByteString } from "@quorate/machine";

const POLYNOMIAL_HIGH = 0x95ac9329;
const POLYNOMIAL_LOW = 0xac4bc9b5;

const HIGH = new Uint32Array(256);
const LOW = new Uint32Array(256);
for (let byte = 0; byte < 256; byte++) {
  let high = 0;
  let low = byte;
  for (let bit = 0; bit < 8; bit++) {
    const isOdd = (low & 1) === 1;
    low = (low >>> 1) | (high << 31);
    high >>>= 1;
    if (isOdd) {
      high ^= POLYNOMIAL_HIGH;
      low ^= POLYNOMIAL_LOW;
    }
  }
  HIGH[byte] = high;
  LOW[byte] = low;
}

/** The checksum of no bytes. An RDB file that was written without a checksum ends with it. */
export const NO_CHECKSUM: ByteString = "\0".repeat(8);

const wordAt = (bytes: ByteString, at: number): number =>
  bytes.charCodeAt(at) |
  (bytes.charCodeAt(at + 1) << 8) |
  (bytes.charCodeAt(at + 2) << 16) |
  (bytes.charCodeAt(at + 3) << 24);

/** Returns the CRC-64 checksum of `bytes` as eight little-endian bytes. `before` is the checksum of the preceding bytes. */
export function crc64(bytes: ByteString, before: ByteString = NO_CHECKSUM): ByteString {
  let high = wordAt(before, 4);
  let low = wordAt(before, 0);
  for (let at = 0; at < bytes.length; at++) {
    const index = (low ^ bytes.charCodeAt(at)) & 0xff;
    low = ((low >>> 8) | (high << 24)) ^ LOW[index]!;
    high = (high >>> 8) ^ HIGH[index]!;
  }
  return [low, high]
    .map((word) => String.fromCharCode(word & 0xff, (word >>> 8) & 0xff, (word >>> 16) & 0xff, word >>> 24))
    .join("");
}
