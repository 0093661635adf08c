// The received bytes of one connection that its parser has not got yet.

/** The memory of a chunk, in addition to its bytes. */
const CHUNK_BYTES = 256;

interface Chunk {
  bytes: Buffer;
  next: Chunk | undefined;
}

export class ChunkQueue {
  /** The memory of the queue; 0 if it is empty. */
  bytes = 0;
  #head: Chunk | undefined;
  #tail: Chunk | undefined;

  add(bytes: Buffer): void {
    const chunk = { bytes, next: undefined };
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
      head.bytes = bytes.subarray(length);
      this.bytes -= length;
      return bytes.subarray(0, length);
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
