// One TLS connection, as frames in both directions.
//
// Frames are queued until `flush`, which writes one buffer; the next one follows when the socket has taken it. So a
// iteration costs one write, and the data that waits for a slow peer is counted here.

import type { Socket } from "node:net";
import { performance } from "node:perf_hooks";
import type { TLSSocket } from "node:tls";
import { isLoopback, onInput } from "@quorate/server";
import type { LinkEnd } from "./facts.ts";
import { FrameReader, LENGTH_BYTES, Oversize } from "./frame-reader.ts";

export type WireEnd = Extract<LinkEnd, "closed" | "failed" | "oversize">;

export interface WireOwner {
  frame(bytes: Uint8Array): void;
  /** Called once, unless the owner ended the connection. */
  ended(end: WireEnd, detail: string): void;
  /** The socket has taken everything. */
  drained(): void;
}

/** Size limit of a write, unless a single frame is larger. Encryption blocks the event loop. */
const WRITE_BYTES = 256 * 1024;
const REUSED_BYTES_MIN = 16 * 1024;
/** A full block with its header fits. */
const REUSED_BYTES = WRITE_BYTES + 16 * 1024;

/** An empty frame, which the receiver drops. */
const KEEP_ALIVE = Buffer.alloc(LENGTH_BYTES);
/** A frame with this one byte: the sender is inside a long command, until its next frame. No message has this kind. */
const PAUSE_KIND = 0xff;
const PAUSE = Buffer.from([0, 0, 0, 1, PAUSE_KIND]);

export class Wire {
  owner: WireOwner;
  /** Time of the last received and sent data, monotonic. */
  receivedAt: number = performance.now();
  sentAt: number = performance.now();
  /** When the peer announced a pause, if that was its last frame. */
  peerPausedAt: number | undefined;
  readonly #raw: Socket;
  readonly #socket: TLSSocket;
  readonly #reader: FrameReader;
  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  #writingBytes = 0;
  #reused: Buffer | undefined;
  #paused = false;
  #ended = false;

  /** `socket` is TLS over `raw`, after the handshake. `raw` is needed for resets. */
  constructor(raw: Socket, socket: TLSSocket, frameBytesMax: number, owner: WireOwner) {
    this.#raw = raw;
    this.#socket = socket;
    this.#reader = new FrameReader(frameBytesMax);
    this.owner = owner;
    const receive = (chunk: Buffer): void => {
      if (this.#ended) return;
      this.receivedAt = performance.now();
      this.#reader.feed(chunk);
      this.#read();
      this.#reader.copyUnread();
    };
    onInput(socket, receive, { borrows: true });
    // Half-open connections are not used.
    socket.on("end", () => this.#end("closed", "the peer closed the connection"));
    socket.on("error", (error: NodeJS.ErrnoException) => this.#end("failed", error.code ?? error.message));
    socket.on("close", () => this.#end("closed", "the connection was closed"));
  }

  get isLoopback(): boolean {
    // A listener on `::` reports an IPv4 address with this prefix.
    return isLoopback(this.#raw.remoteAddress?.replace(/^::ffff:/, "") ?? "");
  }

  /** Bytes that the socket has not taken yet. */
  get backlogBytes(): number {
    return this.#queuedBytes + this.#writingBytes;
  }

  set frameBytesMax(max: number) {
    this.#reader.frameBytesMax = max;
  }

  /** `bytes` must not change afterwards. */
  send(bytes: Uint8Array): void {
    if (this.#ended) return;
    this.#queue.push(bytes);
    this.#queuedBytes += LENGTH_BYTES + bytes.length;
  }

  /** Writes queued frames, unless a write is pending. */
  flush(): void {
    if (this.#writingBytes > 0 || this.#queue.length === 0 || this.#ended) return;
    this.#write(this.#take());
  }

  /** Sends a keep-alive if nothing was sent since that time. */
  keepAlive(since: number): void {
    if (this.#ended || this.backlogBytes > 0 || this.sentAt > since) return;
    this.#write(KEEP_ALIVE);
  }

  /** The event loop does not run during the pause, so only a write that starts now arrives in time. */
  announcePause(): void {
    if (!this.#ended && this.#writingBytes === 0) this.#write(PAUSE);
  }

  /** Incoming data waits in the socket until `resume`. */
  pause(): void {
    this.#paused = true;
    this.#socket.pause();
  }

  resume(): void {
    if (!this.#paused || this.#ended) return;
    this.#paused = false;
    this.#read();
    if (!this.#paused && !this.#ended) this.#socket.resume();
  }

  /** Sends the queued frames and closes, within the time limit. Does not call `ended`. */
  finish(withinMs: number): Promise<void> {
    if (this.#ended) return Promise.resolve();
    this.#ended = true;
    if (this.#queue.length > 0) this.#socket.write(this.#take(Number.POSITIVE_INFINITY));
    this.#socket.end();
    // Incoming data must be read, or the end of the connection is not seen.
    this.#socket.resume();
    return new Promise((resolve) => {
      const timer = setTimeout(() => this.#destroy(), withinMs);
      this.#raw.once("close", () => {
        clearTimeout(timer);
        resolve();
      });
    });
  }

  /** Closes with a TCP reset, which does not wait for queued data. */
  reset(): void {
    this.#ended = true;
    this.#queue = [];
    this.#queuedBytes = 0;
    this.#destroy();
  }

  #read(): void {
    while (!this.#paused && !this.#ended) {
      const frame = this.#reader.next();
      if (frame === undefined) return;
      if (frame instanceof Oversize) {
        this.#end("oversize", `a frame has ${frame.length} bytes; the limit is ${this.#reader.frameBytesMax}`);
      } else if (frame.length === 1 && frame[0] === PAUSE_KIND) {
        this.peerPausedAt = this.receivedAt;
      } else {
        this.peerPausedAt = undefined;
        if (frame.length > 0) this.owner.frame(frame);
      }
    }
  }

  /** Joins queued frames: one large write is cheaper than several small ones. */
  #take(bytesMax: number = WRITE_BYTES): Buffer {
    let count = 0;
    let size = 0;
    do size += LENGTH_BYTES + this.#queue[count++]!.length;
    while (count < this.#queue.length && size + LENGTH_BYTES + this.#queue[count]!.length <= bytesMax);
    const buffer = this.#allocate(size);
    let at = 0;
    for (const frame of count === this.#queue.length ? this.#queue : this.#queue.slice(0, count)) {
      at = buffer.writeUInt32BE(frame.length, at);
      buffer.set(frame, at);
      at += frame.length;
    }
    this.#queue = count === this.#queue.length ? [] : this.#queue.slice(count);
    this.#queuedBytes -= size;
    return buffer;
  }

  /** Large buffers are used again: to allocate many of them makes V8 collect the whole heap often. */
  #allocate(size: number): Buffer {
    if (size < REUSED_BYTES_MIN || size > REUSED_BYTES || this.#writingBytes > 0) return Buffer.allocUnsafe(size);
    this.#reused ??= Buffer.allocUnsafeSlow(REUSED_BYTES);
    return this.#reused.subarray(0, size);
  }

  #write(buffer: Buffer): void {
    this.sentAt = performance.now();
    this.#writingBytes = buffer.length;
    this.#socket.write(buffer, (error) => {
      this.#writingBytes = 0;
      // Errors are reported by the events of the socket.
      if (error != null || this.#ended) return;
      if (this.#queue.length > 0) this.flush();
      else this.owner.drained();
    });
  }

  #end(end: WireEnd, detail: string): void {
    if (this.#ended) return;
    this.reset();
    this.owner.ended(end, detail);
  }

  #destroy(): void {
    // First the raw socket: destroying the TLS socket would close it in order. But a reset fails while an orderly close is
    // pending. Node.js then never closes the socket, and cannot exit.
    if (!this.#raw.destroyed && !this.#socket.writableEnded) this.#raw.resetAndDestroy();
    this.#socket.destroy();
  }
}
