// The state digest, and the digester for crash mode.
//
// A replica keeps two hashes of its state. The content hash covers the set of all entries and verifies snapshots. The
// running digest chains the replies and writes of each commit and detects a divergence at the commit where it occurs.
//
// The fast digester detects accidental differences only; it does not prevent forgery. A digest has 8 bytes. The content
// hash adds 16 bytes per entry, component by component.
import { mixWords, toHex } from "@quorate/core";
import { type ByteString, bytesOf, writeBytes } from "../base/byte-string.ts";

/**
 * The hash of one entry of the store, that is, of its key and value. Its representation depends on the `ContentHash` that has
 * computed it.
 */
export type EntryHash = object | string;

/** A hash of a multiset of entries. The order of additions and removals has no effect. */
export interface ContentHash {
  hash(key: ByteString, value: ByteString): EntryHash;
  add(entry: EntryHash): void;
  remove(entry: EntryHash): void;
  /** The current hash. Equal contents have equal values. */
  value(): ByteString;
}

/** The hash functions of the state digest: fast ones in crash mode, cryptographic ones in Byzantine mode. */
export interface Digester {
  digest(bytes: ByteString): ByteString;
  /**
   * Returns an incremental hash of a set of store entries. It starts from `value`, the result of an earlier such hash, or from
   * the empty set if `value` is undefined.
   */
  content(value?: ByteString): ContentHash;
}

const LANES = 4;

/** The hash of one store entry under the fast, non-cryptographic hash function: two numbers of 32 bits. */
interface FastEntry {
  readonly left: number;
  readonly right: number;
}

class FastContent implements ContentHash {
  readonly #lanes: Int32Array = new Int32Array(LANES);

  constructor(value: ByteString | undefined) {
    if (value !== undefined) for (let lane = 0; lane < LANES; lane++) this.#lanes[lane] = readWord(value, 4 * lane);
  }

  hash(key: ByteString, value: ByteString): FastEntry {
    // Joining a long value with its key would copy it.
    const isLong = value.length > CHUNK_BYTES;
    mix(isLong ? key : key + value, 0x243f6a88 ^ key.length, 0x85a308d3 ^ value.length);
    if (isLong) mixLong(value);
    return { left: mixed[0]!, right: mixed[1]! };
  }

  add(entry: EntryHash): void {
    this.#sum(entry as FastEntry, 1);
  }

  remove(entry: EntryHash): void {
    this.#sum(entry as FastEntry, -1);
  }

  value(): ByteString {
    let text = "";
    for (const lane of this.#lanes) text += word(lane);
    return text;
  }

  #sum({ left, right }: FastEntry, sign: 1 | -1): void {
    const lanes = this.#lanes;
    lanes[0]! += sign * left;
    lanes[1]! += sign * right;
    lanes[2]! += sign * finish(left + Math.imul(right, 0x9e3779b1));
    lanes[3]! += sign * finish(right ^ Math.imul(left, 0x85ebca77));
  }
}

export const fastDigester: Digester = {
  digest(bytes: ByteString): ByteString {
    mix(bytes, 0x13198a2e ^ bytes.length, 0x03707344);
    return word(mixed[0]!) + word(mixed[1]!);
  },
  content: (value?: ByteString): ContentHash => new FastContent(value),
};

/** The buffer to which the hash function `mix` writes its result: two numbers of 32 bits. */
const mixed = new Int32Array(2);

/**
 * The size of the buffer into which the hash function `mix` copies its input, part by part. It copies because reading the
 * characters of a concatenated string one by one takes several times as long.
 */
const CHUNK_BYTES = 8192;
const chunk = new Uint8Array(CHUNK_BYTES + 8);
const chunkView = new DataView(chunk.buffer);

/**
 * Computes a fast, non-cryptographic hash of a text, and writes it to `mixed`. The 32-bit words of the text go alternately into
 * two accumulators, which start from the seeds `left` and `right`, and are combined at the end. The caller must mix the text's
 * length into the seeds.
 */
function mix(text: ByteString, left: number, right: number): void {
  for (let start = 0; start < text.length; start += CHUNK_BYTES) {
    const part = text.length <= CHUNK_BYTES ? text : text.slice(start, start + CHUNK_BYTES);
    const { length } = part;
    writeBytes(part, chunk);
    chunkView.setFloat64(length, 0);
    for (let at = 0; at < length; at += 8) {
      left = Math.imul(left ^ chunkView.getInt32(at, true), 0xcc9e2d51);
      left ^= left >>> 15;
      right = Math.imul(right ^ chunkView.getInt32(at + 4, true) ^ Math.imul(left, 0x27d4eb2f), 0x1b873593);
      right ^= right >>> 13;
      left = (left + right) | 0;
    }
  }
  mixed[0] = finish(left ^ (right >>> 1));
  mixed[1] = finish(right + Math.imul(left, 0x27d4eb2f));
}

/** Continues the hash that the last call of `mix` has computed with a long text, and updates the result in `mixed`. */
function mixLong(text: ByteString): void {
  for (let start = 0; start < text.length; start += CHUNK_BYTES) {
    const part = text.slice(start, start + CHUNK_BYTES);
    writeBytes(part, chunk);
    mixWords(chunkView, part.length, mixed);
  }
}

function finish(value: number): number {
  value = Math.imul(value ^ (value >>> 16), 0x7feb352d);
  value = Math.imul(value ^ (value >>> 15), 0x846ca68b);
  return value ^ (value >>> 16);
}

function word(value: number): ByteString {
  return String.fromCharCode(value >>> 24, (value >>> 16) & 0xff, (value >>> 8) & 0xff, value & 0xff);
}

function readWord(text: ByteString, offset: number): number {
  const at = (position: number): number => text.charCodeAt(offset + position);
  return (at(0) << 24) | (at(1) << 16) | (at(2) << 8) | at(3);
}

export function hexDigest(digest: ByteString): string {
  return toHex(bytesOf(digest));
}
