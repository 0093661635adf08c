// Splits a byte stream into frames: a length of four bytes, big-endian, then the frame. A length above the limit is
// refused before memory is allocated. Each frame is a copy, because the core keeps views into it.
import { allocateBytes } from "@quorate/core";

export const LENGTH_BYTES = 4;

/** Allocates the buffer for a frame. The reader overwrites all its bytes, so a long frame is not filled with zeros first. */
const allocateFrame = (length: number): Uint8Array =>
  length < 16 * 1024 ? allocateBytes(length) : new Uint8Array(Buffer.allocUnsafeSlow(length).buffer, 0, length);

/** The result of `FrameReader.next` for a frame that is longer than allowed. */
export class Oversize {
  readonly length: number;

  constructor(length: number) {
    this.length = length;
  }
}

export class FrameReader {
  /** The maximum size of a frame. It may change between frames. */
  frameBytesMax: number;
  /** The current input. The bytes from `#at` on are unread. */
  #chunk: Uint8Array = new Uint8Array(0);
  #at = 0;
  /** The value of the length prefix as far as it has been read. `#lengthBytes` is the number of its bytes that were read. */
  #length = 0;
  #lengthBytes = 0;
  /** The frame that is being received. `#filled` is the number of its bytes that have arrived. */
  #frame: Uint8Array | undefined;
  #filled = 0;

  constructor(frameBytesMax: number) {
    this.frameBytesMax = frameBytesMax;
  }

  feed(chunk: Uint8Array): void {
    if (this.#at === this.#chunk.length) {
      this.#chunk = chunk;
    } else {
      // Happens only if reading was paused within a chunk.
      const rest = this.#chunk.subarray(this.#at);
      this.#chunk = new Uint8Array(rest.length + chunk.length);
      this.#chunk.set(rest);
      this.#chunk.set(chunk, rest.length);
    }
    this.#at = 0;
  }

  /** Copies the unread input, so that the caller may reuse the buffer that it has passed to `feed`. */
  copyUnread(): void {
    if (this.#at === this.#chunk.length) return;
    this.#chunk = new Uint8Array(this.#chunk.subarray(this.#at));
    this.#at = 0;
  }

  /**
   * Returns the next complete frame, or undefined if more input is needed. Do not call it again after it has returned an
   * `Oversize`.
   */
  next(): Uint8Array | Oversize | undefined {
    if (this.#frame === undefined) {
      while (this.#lengthBytes < LENGTH_BYTES) {
        const byte = this.#chunk[this.#at];
        if (byte === undefined) return undefined;
        this.#at += 1;
        this.#length = this.#length * 256 + byte;
        this.#lengthBytes += 1;
      }
      if (this.#length > this.frameBytesMax) return new Oversize(this.#length);
      this.#frame = allocateFrame(this.#length);
      this.#filled = 0;
    }
    const frame = this.#frame;
    const part = Math.min(frame.length - this.#filled, this.#chunk.length - this.#at);
    if (part > 0) frame.set(this.#chunk.subarray(this.#at, this.#at + part), this.#filled);
    this.#at += part;
    this.#filled += part;
    if (this.#filled < frame.length) return undefined;
    this.#frame = undefined;
    this.#length = 0;
    this.#lengthBytes = 0;
    return frame;
  }
}
