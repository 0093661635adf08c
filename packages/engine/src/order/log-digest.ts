// A running 64-bit digest of all commits. It detects divergence, but does not protect against an attacker. In Byzantine
// mode, certificates protect the blocks, and the digest of the state protects snapshots.
import type { Digest } from "@quorate/core";

export class LogDigest {
  high: number = 0x9e3779b9 | 0;
  low: number = 0x85ebca6b | 0;

  add(word: number): void {
    const high = Math.imul(this.high ^ word, 0xcc9e2d51);
    const low = Math.imul((this.low + word) | 0, 0x1b873593);
    this.high = ((high << 13) | (high >>> 19)) ^ low;
    this.low = (Math.imul((low << 17) | (low >>> 15), 5) + high) | 0;
  }

  addBytes(bytes: Uint8Array): void {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    const whole = bytes.length & ~3;
    for (let at = 0; at < whole; at += 4) this.add(view.getInt32(at, true));
    for (let at = whole; at < bytes.length; at++) this.add(bytes[at]!);
    this.add(bytes.length);
  }

  toText(): Digest {
    return digestText(this.high, this.low);
  }
}

export function digestText(high: number, low: number): Digest {
  return hexOf(high) + hexOf(low);
}

const BYTES_IN_HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, "0"));

const hexOf = (word: number): string =>
  BYTES_IN_HEX[word >>> 24]! +
  BYTES_IN_HEX[(word >>> 16) & 0xff]! +
  BYTES_IN_HEX[(word >>> 8) & 0xff]! +
  BYTES_IN_HEX[word & 0xff]!;
