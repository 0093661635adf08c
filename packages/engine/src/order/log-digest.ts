// A running 64-bit digest of all commits. It detects divergence, but does not protect against an attacker. In Byzantine
// mode, certificates protect the blocks, and the digest of the state protects snapshots.
import { type Digest, mixWords } from "@quorate/core";

const mixed = new Int32Array(2);

export class LogDigest {
  high: number = 0x9e3779b9 | 0;
  low: number = 0x85ebca6b | 0;

  /** Adds an integer, modulo 2^32. */
  add(word: number): void {
    const high = Math.imul(this.high ^ word, 0xcc9e2d51);
    const low = Math.imul((this.low + word) | 0, 0x1b873593);
    this.high = ((high << 13) | (high >>> 19)) ^ low;
    this.low = (Math.imul((low << 17) | (low >>> 15), 5) + high) | 0;
  }

  addBytes(bytes: Uint8Array): void {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    mixed[0] = this.high;
    mixed[1] = this.low;
    mixWords(view, bytes.length, mixed);
    this.add(mixed[0]);
    this.add(mixed[1]);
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
