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
  /** Called once when the connection has closed, unless the owner closed it. */
  ended(end: WireEnd, detail: string): void;
  /** Called when the socket has taken all queued data. */
  drained(): void;
}

/** The maximum size of one write, unless a single frame is larger. It is limited because encryption blocks the event loop. */
const WRITE_BYTES = 256 * 1024;
/**
 * The number of queued frames at which the oldest ones are copied into one buffer. This saves memory, because a small frame in a
 * buffer of its own uses far more memory than its size.
 */
const SEPARATE_FRAMES_MAX = 1024;
/** The size to which the reused buffer for writes may grow. It is large enough for a full block with its header. */
const REUSED_BYTES = WRITE_BYTES + 16 * 1024;

/** The keep-alive: an empty frame, which the receiver drops. */
const KEEP_ALIVE = Buffer.alloc(LENGTH_BYTES);
/**
 * The only byte of the frame that announces a pause. The frame tells the peer that the sender runs a long command, and may be
 * silent until its next frame. No other message starts with this byte.
 */
const PAUSE_KIND = 0xff;
const PAUSE = Buffer.from([0, 0, 0, 1, PAUSE_KIND]);

export class Wire {
  owner: WireOwner;
  /** The monotonic time at which data was last received. `sentAt` is the time at which data was last sent. */
  receivedAt: number = performance.now();
  sentAt: number = performance.now();
  /** The time at which the peer announced a pause, if that was its last frame; otherwise undefined. */
  peerPausedAt: number | undefined;
  /** Called for each decrypted chunk, even after the end. */
  onText: ((bytes: number) => void) | undefined;
  readonly #raw: Socket;
  readonly #socket: TLSSocket;
  readonly #reader: FrameReader;
  /** The oldest queued frames, already joined into buffers with their lengths. They are written before those of `#queue`. */
  #joined: Buffer[] = [];
  #queue: Uint8Array[] = [];
  /** The number of bytes that the frames in `#joined` and `#queue`, which wait to be sent, will take on the connection. */
  #queuedBytes = 0;
  #writingBytes = 0;
  #reused: Buffer | undefined;
  #paused = false;
  #ended = false;

  /** Wraps a TLS socket whose handshake is complete. `raw` is the TCP socket below it, which is needed for resets. */
  constructor(raw: Socket, socket: TLSSocket, frameBytesMax: number, owner: WireOwner) {
    this.#raw = raw;
    this.#socket = socket;
    this.#reader = new FrameReader(frameBytesMax);
    this.owner = owner;
    const receive = (chunk: Buffer): void => {
      this.onText?.(chunk.length);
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

  /** The number of bytes that are queued or being written, and that the socket has not taken yet. */
  get backlogBytes(): number {
    return this.#queuedBytes + this.#writingBytes;
  }

  set frameBytesMax(max: number) {
    this.#reader.frameBytesMax = max;
  }

  /** Queues a frame until the next `flush`. `bytes` must not change afterwards. */
  send(bytes: Uint8Array): void {
    if (this.#ended) return;
    this.#queue.push(bytes);
    this.#queuedBytes += LENGTH_BYTES + bytes.length;
    if (this.#queue.length >= SEPARATE_FRAMES_MAX) this.#joined.push(this.#join(Buffer.allocUnsafeSlow));
  }

  /** Writes queued frames to the socket. Does nothing while an earlier write to the socket has not finished. */
  flush(): void {
    if (this.#writingBytes > 0 || this.#queuedBytes === 0 || this.#ended) return;
    this.#write(this.#take());
  }

  /** Sends a keep-alive if nothing was sent after the time `since`. */
  keepAlive(since: number): void {
    if (this.#ended || this.backlogBytes > 0 || this.sentAt > since) return;
    this.#write(KEEP_ALIVE);
  }

  /**
   * Tells the peer that this process is about to pause, unless a write is pending. The event loop does not run during the pause,
   * so only a write that starts now arrives in time.
   */
  announcePause(): void {
    if (!this.#ended && this.#writingBytes === 0) this.#write(PAUSE);
  }

  /** Stops delivering frames. Incoming data waits in the socket until `resume`. */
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

  /**
   * Sends the queued frames and closes the connection, after `withinMs` at the latest. Does not call the owner's `ended`
   * callback.
   */
  finish(withinMs: number): Promise<void> {
    if (this.#ended) return Promise.resolve();
    this.#ended = true;
    while (this.#queue.length > 0) this.#joined.push(this.#join(Buffer.allocUnsafe));
    while (this.#queuedBytes > 0) this.#socket.write(this.#take());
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
    this.#joined = [];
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

  /** Removes the oldest queued frames, and returns them as the buffer of the next write. */
  #take(): Buffer {
    const buffer = this.#joined.shift() ?? this.#join((size) => this.#allocate(size));
    this.#queuedBytes -= buffer.length;
    return buffer;
  }

  /** Moves the oldest frames of `#queue` into one buffer, because one large write is cheaper than several small ones. */
  #join(allocate: (size: number) => Buffer): Buffer {
    let count = 0;
    let size = 0;
    do size += LENGTH_BYTES + this.#queue[count++]!.length;
    while (count < this.#queue.length && size + LENGTH_BYTES + this.#queue[count]!.length <= WRITE_BYTES);
    const buffer = allocate(size);
    let at = 0;
    for (const frame of count === this.#queue.length ? this.#queue : this.#queue.slice(0, count)) {
      at = buffer.writeUInt32BE(frame.length, at);
      buffer.set(frame, at);
      at += frame.length;
    }
    this.#queue = count === this.#queue.length ? [] : this.#queue.slice(count);
    return buffer;
  }

  /**
   * Returns a buffer for one write. It is reused, because allocating a buffer takes longer than filling it, and many large ones
   * make V8 collect the whole heap often.
   */
  #allocate(size: number): Buffer {
    if (size > REUSED_BYTES || this.#writingBytes > 0) return Buffer.allocUnsafe(size);
    if (this.#reused === undefined || this.#reused.length < size)
      this.#reused = Buffer.allocUnsafeSlow(Math.min(2 * size, REUSED_BYTES));
    return this.#reused.subarray(0, size);
  }

  #write(buffer: Buffer): void {
    this.sentAt = performance.now();
    this.#writingBytes = buffer.length;
    this.#socket.write(buffer, (error) => {
      this.#writingBytes = 0;
      // Errors are reported by the events of the socket.
      if (error != null || this.#ended) return;
      if (this.#queuedBytes > 0) this.flush();
      else this.owner.drained();
    });
  }

  #end(end: WireEnd, detail: string): void {
    if (this.#ended) return;
    this.reset();
    this.owner.ended(end, detail);
  }

  #destroy(): void {
    // Reset the raw socket first, because destroying the TLS socket would close it gracefully. But a reset fails while a graceful
    // close is pending. Node.js then never closes the socket, and cannot exit.
    if (!this.#raw.destroyed && !this.#socket.writableEnded) this.#raw.resetAndDestroy();
    this.#socket.destroy();
  }
}
