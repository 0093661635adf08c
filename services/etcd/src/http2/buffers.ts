// The containers in which a connection keeps bytes. They report the memory that they really keep. None keeps a small view
// of a large buffer, such as the pool of Node.js, because a client could then keep kilobytes with each byte.

/** Adds to the memory that a connection keeps, or subtracts from it. It must not call the connection. */
export type Hold = (bytes: number) => void;

export const NO_BYTES: Buffer = Buffer.alloc(0);

const CAPACITY_MIN = 512;
/** The memory of a queued chunk, in addition to its bytes. */
const CHUNK_BYTES = 256;
/** Short parts share a chunk up to this length. Otherwise a few kilobytes of short responses would already congest their call. */
const JOINED_BYTES_MAX = 4096;
/** The length from which a backlog begins a new piece. */
const PIECE_BYTES = 16 * 1024;

/** Copies pieces into one buffer. While it is empty, it keeps no memory. */
export class GrowingBuffer {
  length = 0;
  readonly #hold: Hold;
  #buffer = NO_BYTES;

  constructor(hold: Hold) {
    this.#hold = hold;
  }

  get bytes(): Buffer {
    return this.#buffer.subarray(0, this.length);
  }

  add(piece: Uint8Array): void {
    const length = this.length + piece.length;
    if (length > this.#buffer.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(CAPACITY_MIN, length, 2 * this.length));
      this.#buffer.copy(larger, 0, 0, this.length);
      this.#hold(larger.length - this.#buffer.length);
      this.#buffer = larger;
    }
    this.#buffer.set(piece, this.length);
    this.length = length;
  }

  /** Removes and returns all bytes. They no longer count. */
  take(): Buffer {
    if (this.length === 0) return NO_BYTES;
    const { bytes } = this;
    this.#hold(-this.#buffer.length);
    this.#buffer = NO_BYTES;
    this.length = 0;
    return bytes;
  }
}

interface Chunk {
  rest: Uint8Array;
  heldBytes: number;
  next: Chunk | undefined;
}

/**
 * A queue of bytes, such as the unsent parts of a response. It may keep a part without a copy, so the caller must not change the
 * part afterwards. A chunk counts as memory until its last byte is taken.
 */
export class ChunkList {
  heldBytes = 0;
  readonly #hold: Hold;
  #head: Chunk | undefined;
  #tail: Chunk | undefined;

  constructor(hold: Hold) {
    this.#hold = hold;
  }

  get isEmpty(): boolean {
    return this.#head === undefined;
  }

  add(bytes: Uint8Array): void {
    if (this.#tail !== undefined && this.#tail.rest.length + bytes.length <= JOINED_BYTES_MAX) {
      this.#join(this.#tail, bytes);
      return;
    }
    const { byteLength } = bytes.buffer;
    const rest = byteLength > 2 * bytes.length ? new Uint8Array(bytes) : bytes;
    const chunk = { rest, heldBytes: CHUNK_BYTES + (rest === bytes ? byteLength : rest.length), next: undefined };
    if (this.#tail === undefined) this.#head = chunk;
    else this.#tail.next = chunk;
    this.#tail = chunk;
    this.#count(chunk.heldBytes);
  }

  /** Removes and returns at most `length` bytes of the first chunk. The list must not be empty. */
  take(length: number): Uint8Array {
    const head = this.#head!;
    const { rest } = head;
    if (rest.length > length) {
      head.rest = rest.subarray(length);
      return rest.subarray(0, length);
    }
    this.#head = head.next;
    if (head.next === undefined) this.#tail = undefined;
    this.#count(-head.heldBytes);
    return rest;
  }

  clear(): void {
    if (this.isEmpty) return;
    this.#head = this.#tail = undefined;
    this.#count(-this.heldBytes);
  }

  #join(chunk: Chunk, bytes: Uint8Array): void {
    const { heldBytes, rest } = chunk;
    chunk.rest = new Uint8Array(rest.length + bytes.length);
    chunk.rest.set(rest);
    chunk.rest.set(bytes, rest.length);
    chunk.heldBytes = CHUNK_BYTES + chunk.rest.length;
    this.#count(chunk.heldBytes - heldBytes);
  }

  #count(bytes: number): void {
    this.heldBytes += bytes;
    this.#hold(bytes);
  }
}

/** Copies of the unread parts of a request. It returns them in pieces, so that a reader can pause again after each piece. */
export class Backlog {
  readonly #full: ChunkList;
  readonly #last: GrowingBuffer;

  constructor(hold: Hold) {
    this.#full = new ChunkList(hold);
    this.#last = new GrowingBuffer(hold);
  }

  get isEmpty(): boolean {
    return this.#full.isEmpty && this.#last.length === 0;
  }

  add(bytes: Uint8Array): void {
    this.#last.add(bytes);
    if (this.#last.length >= PIECE_BYTES) this.#full.add(this.#last.take());
  }

  /** Removes and returns the oldest piece. */
  take(): Buffer {
    if (this.#full.isEmpty) return this.#last.take();
    const { buffer, byteOffset, length } = this.#full.take(Infinity);
    return Buffer.from(buffer, byteOffset, length);
  }

  clear(): void {
    this.#full.clear();
    this.#last.take();
  }
}
