// Reads bytes that come in chunks, in portions of any size.
import { closeSync, openSync, readSync } from "node:fs";
import { onDevice } from "../base/storage-error.ts";

const CHUNK_BYTES = 1024 * 1024;

export function* fileChunks(path: string): Generator<Buffer, void> {
  const file = onDevice(`open ${path}`, () => openSync(path, "r"), "try again");
  try {
    for (;;) {
      const chunk = Buffer.allocUnsafe(CHUNK_BYTES);
      const length = readSync(file, chunk);
      if (length === 0) return;
      yield chunk.subarray(0, length);
    }
  } finally {
    closeSync(file);
  }
}

export class ByteReader {
  readonly #chunks: Generator<Buffer, void>;
  #rest: Buffer = Buffer.alloc(0);

  constructor(chunks: Generator<Buffer, void>) {
    this.#chunks = chunks;
  }

  /** Returns the next `length` bytes without consuming them. Returns fewer bytes at the end of the input. */
  peek(length: number): Buffer {
    const parts = [this.#rest];
    for (let bytes = this.#rest.length; bytes < length;) {
      const next = this.#chunks.next();
      if (next.done === true) break;
      parts.push(next.value);
      bytes += next.value.length;
    }
    if (parts.length > 1) this.#rest = Buffer.concat(parts);
    return this.#rest.subarray(0, length);
  }

  take(length: number): Buffer {
    const bytes = this.peek(length);
    this.#rest = this.#rest.subarray(bytes.length);
    return bytes;
  }

  /** Consumes and yields all remaining bytes, except the last `tail` bytes. */
  *takeUntil(tail: number): Generator<Buffer, void> {
    for (;;) {
      const length = this.peek(CHUNK_BYTES + tail).length - tail;
      if (length <= 0) return;
      yield this.take(length);
    }
  }

  /**
   * Consumes and returns the next line, including its line break. Returns no bytes if the next `lengthMax` bytes have no line
   * break.
   */
  takeLine(lengthMax: number): Buffer {
    return this.take(this.peek(lengthMax).indexOf("\n") + 1);
  }

  [Symbol.dispose](): void {
    this.#chunks.return();
  }
}
