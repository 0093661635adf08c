// The framing of gRPC: each message follows a flag for compression and its length in four bytes.
import { detached } from "@quorate/server";
import { Status } from "./status.ts";

const HEAD_BYTES = 5;

export function frameHead(length: number): Buffer {
  const head = Buffer.allocUnsafe(HEAD_BYTES);
  head[0] = 0;
  head.writeUInt32BE(length, 1);
  return head;
}

/** Splits a stream of bytes into messages. Throws a `Status` for invalid input. */
export interface Splitter {
  /** Adds the next chunk of received bytes, and returns the messages that are now complete. */
  push(chunk: Buffer): Buffer[];
  /** Signals the end of the stream, and returns the messages that are complete only now that it has ended. */
  end(): Buffer[];
}

/**
 * A buffer that accumulates received chunks. It copies them, because many short chunks would take much more memory than their
 * bytes.
 */
export class Collector {
  #buffer: Buffer = Buffer.alloc(0);
  #length = 0;

  get bytes(): Buffer {
    return this.#buffer.subarray(0, this.#length);
  }

  add(chunk: Buffer): void {
    const length = this.#length + chunk.length;
    if (length > this.#buffer.length) {
      const larger = Buffer.allocUnsafe(this.#length === 0 ? length : Math.max(length, 2 * this.#length));
      this.#buffer.copy(larger, 0, 0, this.#length);
      this.#buffer = larger;
    }
    chunk.copy(this.#buffer, this.#length);
    this.#length = length;
  }

  /**
   * Removes the first `length` bytes from the buffer, and returns them. The caller may keep them, because later chunks never
   * overwrite them.
   */
  take(length: number): Buffer {
    const taken = this.#buffer.subarray(0, length);
    const rest = this.#buffer.subarray(length, this.#length);
    this.#length -= length;
    this.#buffer = this.#length === 0 ? EMPTY : detached(rest);
    return detached(taken);
  }
}

const EMPTY = Buffer.alloc(0);

export class FrameSplitter implements Splitter {
  readonly #bytesMax: number;
  readonly #rest = new Collector();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  push(chunk: Buffer): Buffer[] {
    const messages: Buffer[] = [];
    this.#rest.add(chunk);
    for (let { bytes } = this.#rest; bytes.length >= HEAD_BYTES; { bytes } = this.#rest) {
      const length = bytes.readUInt32BE(1);
      if (bytes[0] !== 0)
        throw new Status("UNIMPLEMENTED", "compressed messages are not supported; turn compression off");
      if (length > this.#bytesMax)
        throw new Status("EXHAUSTED", `grpc: received message larger than max (${length} vs. ${this.#bytesMax})`);
      if (bytes.length < HEAD_BYTES + length) break;
      messages.push(this.#rest.take(HEAD_BYTES + length).subarray(HEAD_BYTES));
    }
    return messages;
  }

  end(): Buffer[] {
    if (this.#rest.bytes.length > 0) throw new Status("INVALID", "the stream ends inside a message");
    return [];
  }
}
