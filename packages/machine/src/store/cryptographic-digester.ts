// The digester for Byzantine mode. It is infeasible to find another state with the same digest.
//
// The content hash is a lattice hash (LtHash, after Bellare and Micciancio): each entry expands to 1,024 numbers of 16
// bits, which are added component by component. A plain sum of 32-byte hashes would be open to a generalised birthday
// attack. The numbers are the ChaCha20 key stream of the entry's hash, so an entry costs one cryptographic hash, not
// 64.
import { allocateBytes } from "@quorate/core";
import { type ByteString, byteString, writeBytes } from "../base/byte-string.ts";
import { sized } from "../base/packing.ts";
import type { ContentHash, Digester, EntryHash } from "./digester.ts";

/**
 * The size of the lattice hash (LtHash) that covers all entries of the store. It consists of 1,024 numbers of 16 bits,
 * little-endian.
 */
const SUM_BYTES = 2048;
const BLOCK_BYTES = 64;
/** The number of entries that are added to the hash of the store's content together, in one loop over the bytes of that hash. */
const GROUP = 4;

/** Fills `stream` with the ChaCha20 key stream of a key, with nonce 0. */
type KeyStream = (key: Uint8Array, stream: Uint8Array) => void;

const entryKey = new Uint8Array(32);
const expanded = new Uint8Array(GROUP * SUM_BYTES);
const streams = Array.from({ length: GROUP }, (_, nth) => expanded.subarray(nth * SUM_BYTES, (nth + 1) * SUM_BYTES));
const expandedView = new DataView(expanded.buffer);

/**
 * Returns the cryptographic hash functions for the digests of the state, which Byzantine mode uses. `hash` is a
 * collision-resistant hash of 32 bytes, such as `Crypto.hash` of the core. `keyStream` is an implementation of ChaCha20; a native
 * one gives the same digests as the default, in less time.
 */
export function cryptographicDigester(
  hash: (bytes: Uint8Array) => Uint8Array,
  keyStream: KeyStream = chacha20,
): Digester {
  const digest = (text: ByteString): ByteString => {
    const bytes = allocateBytes(text.length);
    writeBytes(text, bytes);
    return byteString(hash(bytes));
  };
  return { digest, content: (value) => new LatticeContent(digest, keyStream, value) };
}

class LatticeContent implements ContentHash {
  readonly #digest: (bytes: ByteString) => ByteString;
  readonly #keyStream: KeyStream;
  readonly #sum = new Uint8Array(SUM_BYTES);
  readonly #view = new DataView(this.#sum.buffer);
  /**
   * The hashes of added entries that are not yet included in the total hash (`#sum`), because entries are processed in groups.
   * `#removed` has those of removed entries.
   */
  readonly #added: ByteString[] = [];
  readonly #removed: ByteString[] = [];

  constructor(digest: (bytes: ByteString) => ByteString, keyStream: KeyStream, value: ByteString | undefined) {
    this.#digest = digest;
    this.#keyStream = keyStream;
    if (value !== undefined) writeBytes(value.slice(0, SUM_BYTES), this.#sum);
  }

  hash(key: ByteString, value: ByteString): EntryHash {
    return this.#digest(sized(key) + value);
  }

  add(entry: EntryHash): void {
    if (this.#added.push(entry as ByteString) === GROUP) this.#combine(this.#added, 1);
  }

  remove(entry: EntryHash): void {
    if (this.#removed.push(entry as ByteString) === GROUP) this.#combine(this.#removed, -1);
  }

  value(): ByteString {
    this.#combine(this.#added, 1);
    this.#combine(this.#removed, -1);
    return byteString(this.#sum);
  }

  /** Adds a list of entry hashes to the total hash of the store's content, or subtracts them if `sign` is -1. Empties the list. */
  #combine(entries: ByteString[], sign: 1 | -1): void {
    for (const stream of streams) {
      const entry = entries.pop();
      if (entry === undefined) stream.fill(0);
      else {
        writeBytes(entry, entryKey);
        this.#keyStream(entryKey, stream);
      }
    }
    addGroup(this.#view, expandedView, sign);
  }
}

/**
 * Adds the four vectors in `group` to the vector `sum`, or subtracts them. Each vector consists of 16-bit numbers. The loop reads
 * 32 bits at a time, and adds the two halves separately, so that no carry passes between them.
 */
function addGroup(sum: DataView, group: DataView, sign: 1 | -1): void {
  const size = SUM_BYTES;
  for (let at = 0; at < size; at += 4) {
    const a = group.getInt32(at, true);
    const b = group.getInt32((at + size) | 0, true);
    const c = group.getInt32((at + size + size) | 0, true);
    const d = group.getInt32((at + size + size + size) | 0, true);
    const before = sum.getInt32(at, true);
    const low = (before + Math.imul(sign, (a + b + c + d) | 0)) & 0xffff;
    const high = (before >> 16) + Math.imul(sign, (a >> 16) + (b >> 16) + (c >> 16) + (d >> 16));
    sum.setInt32(at, (high << 16) | low, true);
  }
}

function chacha20(key: Uint8Array, stream: Uint8Array): void {
  const words = new Int32Array(8);
  for (let at = 0; at < 32; at++) words[at >>> 2]! |= key[at]! << (8 * (at & 3));
  const view = new DataView(stream.buffer, stream.byteOffset, stream.length);
  for (let at = 0; at < stream.length; at += BLOCK_BYTES) {
    chachaBlock(words, at / BLOCK_BYTES);
    for (let word = 0; word < block.length; word++) view.setInt32(at + 4 * word, block[word]!, true);
  }
}

/** The buffer to which `chachaBlock` writes its result, one block of the ChaCha20 key stream. */
const block = new Int32Array(16);

/**
 * The block function of RFC 8439, section 2.3, with nonce 0. Its state is in local variables, which the compiler keeps in
 * registers: this is several times faster than an array.
 */
function chachaBlock(key: Int32Array, counter: number): void {
  let x0 = 0x61707865;
  let x1 = 0x3320646e;
  let x2 = 0x79622d32;
  let x3 = 0x6b206574;
  let x4 = key[0]!;
  let x5 = key[1]!;
  let x6 = key[2]!;
  let x7 = key[3]!;
  let x8 = key[4]!;
  let x9 = key[5]!;
  let x10 = key[6]!;
  let x11 = key[7]!;
  let x12 = counter;
  let x13 = 0;
  let x14 = 0;
  let x15 = 0;
  for (let round = 0; round < 10; round++) {
    x0 = (x0 + x4) | 0;
    x12 = rotate(x12 ^ x0, 16);
    x8 = (x8 + x12) | 0;
    x4 = rotate(x4 ^ x8, 12);
    x0 = (x0 + x4) | 0;
    x12 = rotate(x12 ^ x0, 8);
    x8 = (x8 + x12) | 0;
    x4 = rotate(x4 ^ x8, 7);
    x1 = (x1 + x5) | 0;
    x13 = rotate(x13 ^ x1, 16);
    x9 = (x9 + x13) | 0;
    x5 = rotate(x5 ^ x9, 12);
    x1 = (x1 + x5) | 0;
    x13 = rotate(x13 ^ x1, 8);
    x9 = (x9 + x13) | 0;
    x5 = rotate(x5 ^ x9, 7);
    x2 = (x2 + x6) | 0;
    x14 = rotate(x14 ^ x2, 16);
    x10 = (x10 + x14) | 0;
    x6 = rotate(x6 ^ x10, 12);
    x2 = (x2 + x6) | 0;
    x14 = rotate(x14 ^ x2, 8);
    x10 = (x10 + x14) | 0;
    x6 = rotate(x6 ^ x10, 7);
    x3 = (x3 + x7) | 0;
    x15 = rotate(x15 ^ x3, 16);
    x11 = (x11 + x15) | 0;
    x7 = rotate(x7 ^ x11, 12);
    x3 = (x3 + x7) | 0;
    x15 = rotate(x15 ^ x3, 8);
    x11 = (x11 + x15) | 0;
    x7 = rotate(x7 ^ x11, 7);
    x0 = (x0 + x5) | 0;
    x15 = rotate(x15 ^ x0, 16);
    x10 = (x10 + x15) | 0;
    x5 = rotate(x5 ^ x10, 12);
    x0 = (x0 + x5) | 0;
    x15 = rotate(x15 ^ x0, 8);
    x10 = (x10 + x15) | 0;
    x5 = rotate(x5 ^ x10, 7);
    x1 = (x1 + x6) | 0;
    x12 = rotate(x12 ^ x1, 16);
    x11 = (x11 + x12) | 0;
    x6 = rotate(x6 ^ x11, 12);
    x1 = (x1 + x6) | 0;
    x12 = rotate(x12 ^ x1, 8);
    x11 = (x11 + x12) | 0;
    x6 = rotate(x6 ^ x11, 7);
    x2 = (x2 + x7) | 0;
    x13 = rotate(x13 ^ x2, 16);
    x8 = (x8 + x13) | 0;
    x7 = rotate(x7 ^ x8, 12);
    x2 = (x2 + x7) | 0;
    x13 = rotate(x13 ^ x2, 8);
    x8 = (x8 + x13) | 0;
    x7 = rotate(x7 ^ x8, 7);
    x3 = (x3 + x4) | 0;
    x14 = rotate(x14 ^ x3, 16);
    x9 = (x9 + x14) | 0;
    x4 = rotate(x4 ^ x9, 12);
    x3 = (x3 + x4) | 0;
    x14 = rotate(x14 ^ x3, 8);
    x9 = (x9 + x14) | 0;
    x4 = rotate(x4 ^ x9, 7);
  }
  block[0] = x0 + 0x61707865;
  block[1] = x1 + 0x3320646e;
  block[2] = x2 + 0x79622d32;
  block[3] = x3 + 0x6b206574;
  block[4] = x4 + key[0]!;
  block[5] = x5 + key[1]!;
  block[6] = x6 + key[2]!;
  block[7] = x7 + key[3]!;
  block[8] = x8 + key[4]!;
  block[9] = x9 + key[5]!;
  block[10] = x10 + key[6]!;
  block[11] = x11 + key[7]!;
  block[12] = x12 + counter;
  block[13] = x13;
  block[14] = x14;
  block[15] = x15;
}

function rotate(word: number, by: number): number {
  return (word << by) | (word >>> (32 - by));
}
