// Counts the memory in which the WebSocket library collects a message. The library does not report it.
import type { Socket } from "node:net";
import { gatedClient } from "@quorate/server";

/** The maximum number of fragments of one message, and of the received chunks of one fragment. */
export const MESSAGE_PARTS_MAX = 1024;
/** The memory of such a part, even if it has only one byte. */
const PART_BYTES = 200;
/** The bits of a frame's first byte (RFC 6455). */
const FINAL = 0x80;
const CONTROL = 0x08;
const CLOSE_FRAME = 0x88;
/** The header of a short frame from a client, including its mask. */
const HEADER_BYTES = 6;

/** Follows the boundaries of the frames that a client sends. The library validates them. */
export class UnfinishedMessage {
  readonly #header: number[] = [];
  #payloadLeft = 0;
  #lacksFragments = false;
  #bytes = 0;

  /** Takes the next chunk of input, and returns the memory of the unfinished message after it. */
  add(chunk: Buffer): number {
    // One fragment keeps its whole chunk in memory.
    const chunkBytes = PART_BYTES + chunk.length;
    this.#bytes += chunkBytes;
    for (let at = 0; at < chunk.length;) {
      if (this.#payloadLeft === 0 && !this.#addToHeader(chunk[at++]!)) continue;
      const skipped = Math.min(this.#payloadLeft, chunk.length - at);
      at += skipped;
      this.#payloadLeft -= skipped;
      if (this.#payloadLeft === 0 && !this.#lacksFragments) this.#bytes = at < chunk.length ? chunkBytes : 0;
    }
    return this.#bytes;
  }

  /** Returns whether the byte completes a header. */
  #addToHeader(byte: number): boolean {
    const header = this.#header;
    if (header.push(byte) < HEADER_BYTES) return false;
    const code = header[1]! & 0x7f;
    const lengthBytes = code < 126 ? 0 : code === 126 ? 2 : 8;
    if (header.length < HEADER_BYTES + lengthBytes) return false;
    this.#payloadLeft =
      lengthBytes === 0 ? code : header.slice(2, 2 + lengthBytes).reduce((sum, each) => 256 * sum + each);
    if ((header[0]! & CONTROL) === 0) {
      this.#lacksFragments = (header[0]! & FINAL) === 0;
      this.#bytes += PART_BYTES;
    }
    // After this frame, the library parses nothing more, and keeps its fragments.
    if (header[0] === CLOSE_FRAME) this.#payloadLeft = Infinity;
    header.length = 0;
    return true;
  }
}

export function countUnfinishedMessages(carrier: Socket): void {
  const reserve = gatedClient(carrier).reservation();
  const message = new UnfinishedMessage();
  // This runs before the library, so that a finished message does not count twice.
  carrier.prependListener("data", (chunk: Buffer) => reserve(message.add(chunk)));
}
