// The received bytes of one connection that its parser has not got yet.
import { detached } from "./views.ts";

/** The memory of a chunk, in addition to its bytes. */
const CHUNK_BYTES = 256;

interface Chunk {
  bytes: Buffer;
  next: Chunk | undefined;
}

/**
 * Returns the bytes in a buffer of their own. Short reads of all sockets share the slabs of a pool, so a client whose input
 * accumulates could keep a slab with each byte.
 */
function unshared(chunk: Buffer): Buffer {
  if (chunk.length === chunk.buffer.byteLength) return chunk;
  const own = Buffer.allocUnsafeSlow(chunk.length);
  own.set(chunk);
  return own;
}

export class ChunkQueue {
  /** The memory of the queue; 0 if it is empty. */
  bytes = 0;
  #head: Chunk | undefined;
  #tail: Chunk | undefined;

  /** `accumulates` says that the connection still keeps earlier input. */
  add(bytes: Buffer, accumulates: boolean): void {
    const chunk = { bytes: accumulates ? unshared(bytes) : bytes, next: undefined };
    if (this.#tail === undefined) this.#head = chunk;
    else this.#tail.next = chunk;
    this.#tail = chunk;
    this.bytes += CHUNK_BYTES + bytes.length;
  }

  /** Removes and returns at most `length` bytes of the first chunk. The queue must not be empty. */
  take(length: number): Buffer {
    const head = this.#head!;
    const { bytes } = head;
    if (bytes.length > length) {
      head.bytes = detached(bytes.subarray(length));
      this.bytes -= length;
      return detached(bytes.subarray(0, length));
    }
    this.bytes -= CHUNK_BYTES + bytes.length;
    this.#head = head.next;
    if (head.next === undefined) this.#tail = undefined;
    return bytes;
  }

  clear(): void {
    this.#head = this.#tail = undefined;
    this.bytes = 0;
  }
}
