// A node of the encrypted tree: its height, then entries in the order of their keys.
//
//   entry = length of the key (2 bytes), length of the value (2 bytes), key, value
//
// The length `LINK` stands for the id of a child, or in a leaf for the id of a large value.
import type { ByteString } from "@quorate/machine";
import { CIPHER_BYTES } from "../../crypto/cipher.ts";

/** The maximum size of a tree node before encryption. An encrypted node of this size fills one page of LMDB. */
export const NODE_BYTES: number = 4096 - 32 - CIPHER_BYTES;
export const ID_BYTES = 6;
const LENGTHS_BYTES = 4;
const LINK = 0xffff;

export class TreeNode {
  readonly bytes: Buffer;
  /** The start offset of each entry, followed by the end offset of the last entry. */
  readonly offsets: number[] = [];

  constructor(bytes: Buffer) {
    this.bytes = bytes;
    for (let at = 1; at < bytes.length; at = entryEnd(bytes, at)) this.offsets.push(at);
    this.offsets.push(bytes.length);
  }

  /** The height of the node in the tree; 0 for a leaf. */
  get height(): number {
    return this.bytes[0]!;
  }

  get count(): number {
    return this.offsets.length - 1;
  }

  key(entry: number): ByteString {
    return keyAt(this.bytes, this.offsets[entry]!);
  }

  /** Returns the id of the child or the large value to which an entry links. Returns undefined if the entry contains its value. */
  link(entry: number): number | undefined {
    const isLink = u16(this.bytes, this.offsets[entry]! + 2) === LINK;
    return isLink ? this.bytes.readUIntBE(this.offsets[entry + 1]! - ID_BYTES, ID_BYTES) : undefined;
  }

  value(entry: number): ByteString {
    const at = this.offsets[entry]!;
    return this.bytes.toString("latin1", at + LENGTHS_BYTES + u16(this.bytes, at), this.offsets[entry + 1]);
  }

  /** Returns the index of the first entry whose key is at least `key`, or `count` if there is none. */
  search(key: ByteString, from = 0): number {
    let low = from;
    let high = this.count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#compare(middle, key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  has(entry: number, key: ByteString): boolean {
    return entry < this.count && this.#compare(entry, key) === 0;
  }

  /** Returns the index of the entry whose child covers the key. The first child also covers all lower keys. */
  childFor(key: ByteString): number {
    const entry = this.search(key);
    return this.has(entry, key) ? entry : Math.max(0, entry - 1);
  }

  #compare(entry: number, key: ByteString): number {
    const { bytes } = this;
    const start = this.offsets[entry]! + LENGTHS_BYTES;
    const length = u16(bytes, start - LENGTHS_BYTES);
    for (let at = 0, end = Math.min(length, key.length); at < end; at++) {
      const difference = bytes[start + at]! - key.charCodeAt(at);
      if (difference !== 0) return difference;
    }
    return length - key.length;
  }
}

/** Collects the entries for one level of the B+ tree in key order, and divides them into nodes. */
export class NodeBuilder {
  readonly #height: number;
  #bytes = Buffer.allocUnsafeSlow(4 * NODE_BYTES);
  /** The end of the collected entries in `#bytes`. It starts at 1, because the first byte is reserved for the height. */
  #end = 1;

  constructor(height: number) {
    this.#height = height;
  }

  get size(): number {
    return this.#end - 1;
  }

  /** Copies the entries of a node from index `from` up to, but not including, `to`. */
  copy({ bytes, offsets }: TreeNode, from: number, to: number): void {
    if (from === to) return;
    const at = this.#extend(offsets[to]! - offsets[from]!);
    bytes.copy(this.#bytes, at, offsets[from], offsets[to]);
  }

  add(key: ByteString, value: ByteString): void {
    const at = this.#addKey(key, value.length, value.length);
    this.#bytes.write(value, at, "latin1");
  }

  addLink(key: ByteString, id: number): void {
    const at = this.#addKey(key, LINK, ID_BYTES);
    this.#bytes.writeUIntBE(id, at, ID_BYTES);
  }

  /** The id of the only child, if the inner node that is being built has exactly one entry. Undefined if it has more entries. */
  get onlyLink(): number | undefined {
    const isAlone = entryEnd(this.#bytes, 1) === this.#end;
    return isAlone ? this.#bytes.readUIntBE(this.#end - ID_BYTES, ID_BYTES) : undefined;
  }

  /**
   * Splits the collected entries into nodes of about equal size, passes each node to `write`, and empties the builder. The bytes
   * of a node are valid only during its call.
   */
  drain(write: (firstKey: ByteString, node: Buffer) => void): void {
    const bytes = this.#bytes;
    for (let start = 1; start < this.#end;) {
      const left = this.#end - start;
      let end = this.#end;
      if (left >= NODE_BYTES) {
        const wanted = start + left / Math.ceil(left / (NODE_BYTES - 1));
        // Any two entries of an inner node fit, so each level is shorter than the one below.
        end = entryEnd(bytes, start);
        while (end < wanted && entryEnd(bytes, end) - start < NODE_BYTES) end = entryEnd(bytes, end);
      }
      bytes[start - 1] = this.#height;
      write(keyAt(bytes, start), bytes.subarray(start - 1, end));
      start = end;
    }
    this.#end = 1;
  }

  /**
   * Appends a new entry to the node, except for its value: it writes the length of the key, `statedLength`, and the key. It
   * reserves `valueBytes` for the value, and returns the offset at which the caller must write it. `statedLength` is the length
   * of the value, or the marker `LINK` if the entry holds an id instead of a value.
   */
  #addKey(key: ByteString, statedLength: number, valueBytes: number): number {
    const at = this.#extend(LENGTHS_BYTES + key.length + valueBytes);
    const bytes = this.#bytes;
    bytes.writeUInt16LE(key.length, at);
    bytes.writeUInt16LE(statedLength, at + 2);
    for (let index = 0; index < key.length; index++) bytes[at + LENGTHS_BYTES + index] = key.charCodeAt(index);
    return at + LENGTHS_BYTES + key.length;
  }

  /** Reserves `length` bytes at the end, and returns their offset. It may replace `#bytes` with a larger buffer. */
  #extend(length: number): number {
    const at = this.#end;
    this.#end += length;
    if (this.#end > this.#bytes.length) {
      const larger = Buffer.allocUnsafeSlow(2 * this.#end);
      this.#bytes.copy(larger, 0, 0, at);
      this.#bytes = larger;
    }
    return at;
  }
}

const u16 = (bytes: Buffer, at: number): number => bytes[at]! | (bytes[at + 1]! << 8);

function keyAt(bytes: Buffer, at: number): ByteString {
  return bytes.toString("latin1", at + LENGTHS_BYTES, at + LENGTHS_BYTES + u16(bytes, at));
}

function entryEnd(bytes: Buffer, at: number): number {
  const length = u16(bytes, at + 2);
  return at + LENGTHS_BYTES + u16(bytes, at) + (length === LINK ? ID_BYTES : length);
}
