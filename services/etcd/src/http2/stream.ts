// One request with its response: the states of a stream, and its flow control in both directions (RFC 9113, sections 5.1 and 5.2).
import { Backlog, ChunkList, type Hold, NO_BYTES } from "./buffers.ts";
import type { ErrorCode } from "./errors.ts";
import { DEFAULT_WINDOW, FLAGS, WINDOW_MAX } from "./frames.ts";
import type { RequestHead } from "./request-head.ts";
import type { Sender, WaitingStream } from "./sender.ts";

/** The memory of an open stream, in addition to its headers and its data. */
const STREAM_BYTES = 3 * 1024;

/** The callbacks may use the stream, and may run during a method of the stream. */
export interface StreamListener {
  /** Gets a part of the request's body. The bytes are valid only during the call. */
  onData(bytes: Buffer): void;
  onEnd(): void;
  /** Called when waiting bytes of the response have been sent. */
  onSent(): void;
  /** Called once and last: when both sides have ended the stream, after a reset, or with the end of the connection. */
  onClose(): void;
}

/** A stream as the server sees it. After `end`, or after the stream has closed, further output is discarded. */
export interface Http2Stream {
  /** The memory of the request's decoded headers. */
  readonly headersBytes: number;
  /** The memory of the written bytes that still wait. */
  readonly unsentBytes: number;
  /** Sets the listener. Call it during `onRequest`, before the response ends. Without a listener, the body is discarded. */
  listen(listener: StreamListener): void;
  /** Holds back the body and its end. The client can send at most one further window, unless `readAhead` was called. */
  pause(): void;
  resume(): void;
  /**
   * Gives the client the largest window, and keeps it open during pauses. Only the limit on memory then stops the client. Call it
   * before the response begins, if requests and responses overlap: HAProxy keeps window updates behind data in both directions.
   */
  readAhead(): void;
  /** Sends the headers of the response, as encoded by `encodeHeaders`. */
  respond(headers: Uint8Array): void;
  /** Sends a part of the response. The caller must not change the bytes afterwards. */
  write(bytes: Uint8Array): void;
  /** Ends the response. The stream stays open until the request has ended too. */
  end(): void;
  /** Ends the response with a header block, which may be its only one, and then stops an unfinished request. */
  endWithTrailers(trailers: Uint8Array): void;
}

/** The parts of a connection that its streams use. */
export interface StreamParts {
  readonly sender: Sender;
  readonly hold: Hold;
  /** The send window of a new stream. */
  initialWindow: number;
  onClosed(id: number): void;
}

/** An idle stream has no object. `half-closed-remote` has the whole request, and `half-closed-local` has sent the whole response. */
type State = "open" | "half-closed-remote" | "half-closed-local" | "closed";

const DISCARD: StreamListener = { onData() {}, onEnd() {}, onSent() {}, onClose() {} };

export class Stream implements Http2Stream, WaitingStream {
  readonly headersBytes: number;
  readonly #id: number;
  readonly #parts: StreamParts;
  readonly #unsent: ChunkList;
  readonly #sendsBody: boolean;
  #state: State;
  #listener = DISCARD;
  /** The body that has arrived during pauses. Most streams never pause. */
  #unread: Backlog | undefined;
  #heldBytes = 0;
  #sendWindow: number;
  #receiveWindow = DEFAULT_WINDOW;
  /** The part of `content-length` that has not arrived. Undefined without that header. */
  #missingBytes: number | undefined;
  #isPaused = false;
  #readsAhead = false;
  #isEndUnread: boolean;
  /** The trailers that follow the unsent bytes; empty if there are none. Undefined until the server ends the response. */
  #trailers: Uint8Array | undefined;

  constructor(id: number, head: RequestHead, parts: StreamParts) {
    // Short fields take up to three times their size.
    this.headersBytes = 3 * head.bytes;
    this.#id = id;
    this.#parts = parts;
    this.#unsent = new ChunkList(parts.hold);
    this.#state = head.hasBody ? "open" : "half-closed-remote";
    this.#isEndUnread = !head.hasBody;
    this.#sendsBody = head.method !== "HEAD";
    this.#sendWindow = parts.initialWindow;
    this.#missingBytes = head.contentLength;
    this.#hold(STREAM_BYTES + this.headersBytes);
  }

  get unsentBytes(): number {
    return this.#unsent.heldBytes;
  }

  listen(listener: StreamListener): void {
    this.#listener = listener;
    this.#advanceInput();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#advanceInput();
  }

  readAhead(): void {
    this.#readsAhead = true;
    this.#reopenWindow();
  }

  respond(headers: Uint8Array): void {
    if (this.#isWritable) this.#parts.sender.headers(this.#id, headers, 0);
  }

  write(bytes: Uint8Array): void {
    if (!this.#isWritable || !this.#sendsBody || bytes.length === 0) return;
    const isNext = this.#unsent.isEmpty && !this.#parts.sender.hasWaitingStreams;
    if (isNext && bytes.length <= this.#room) this.#sendData(bytes);
    else {
      this.#unsent.add(bytes);
      this.#waitForTurn();
    }
  }

  end(): void {
    this.endWithTrailers(NO_BYTES);
  }

  endWithTrailers(trailers: Uint8Array): void {
    if (!this.#isWritable) return;
    this.#trailers = trailers;
    if (this.#unsent.isEmpty) this.#sendEnd(trailers);
    else this.#hold(trailers.length);
  }

  takeTurn(): void {
    // A setting may have closed the window while the stream waited.
    if (this.#room <= 0) return;
    this.#sendData(this.#unsent.take(this.#room));
    this.#waitForTurn();
    if (this.#unsent.isEmpty && this.#trailers !== undefined) this.#sendEnd(this.#trailers);
    else this.#listener.onSent();
  }

  /** Takes a part of the body. `windowBytes` is its size with the padding. */
  receive(bytes: Buffer, windowBytes: number, isLast: boolean): void {
    this.#receiveWindow -= windowBytes;
    const missing = this.#missingBytes === undefined ? 0 : (this.#missingBytes -= bytes.length);
    if (this.#state === "half-closed-remote") this.reset("STREAM_CLOSED");
    else if (this.#receiveWindow < 0) this.reset("FLOW_CONTROL_ERROR");
    else if (missing < 0 || (isLast && missing > 0)) this.reset("PROTOCOL_ERROR");
    else if (isLast && this.#state === "half-closed-local") this.close();
    else {
      if (isLast) this.#state = "half-closed-remote";
      this.#isEndUnread = isLast;
      if (this.#isPaused) (this.#unread ??= new Backlog(this.#parts.hold)).add(bytes);
      else if (bytes.length > 0) this.#listener.onData(bytes);
      this.#advanceInput();
    }
  }

  receiveTrailers(areValid: boolean): void {
    if (areValid) this.receive(NO_BYTES, 0, true);
    else this.reset(this.#state === "half-closed-remote" ? "STREAM_CLOSED" : "PROTOCOL_ERROR");
  }

  /** Adds to the send window, or subtracts from it. Returns false if the window overflows. */
  changeWindow(bytes: number): boolean {
    this.#sendWindow += bytes;
    this.#waitForTurn();
    return this.#sendWindow <= WINDOW_MAX;
  }

  reset(code: ErrorCode): void {
    this.#parts.sender.reset(this.#id, code);
    this.close();
  }

  close(): void {
    const listener = this.#listener;
    this.#state = "closed";
    this.#listener = DISCARD;
    this.#unread?.clear();
    this.#unsent.clear();
    this.#hold(-this.#heldBytes);
    this.#parts.sender.forget(this);
    this.#parts.onClosed(this.#id);
    listener.onClose();
  }

  get #isWritable(): boolean {
    return this.#state !== "closed" && this.#trailers === undefined;
  }

  get #room(): number {
    return Math.min(this.#sendWindow, this.#parts.sender.room);
  }

  /** Delivers the waiting body and its end until the listener pauses, and lets the client send more. */
  #advanceInput(): void {
    while (!this.#isPaused && this.#unread?.isEmpty === false) this.#listener.onData(this.#unread.take());
    if (this.#isEndUnread && !this.#isPaused) {
      this.#isEndUnread = false;
      this.#listener.onEnd();
    } else this.#reopenWindow();
  }

  #reopenWindow(): void {
    const expectsData = this.#state === "open" || this.#state === "half-closed-local";
    const size = this.#readsAhead ? WINDOW_MAX : DEFAULT_WINDOW;
    if (!expectsData || this.#receiveWindow >= size / 2 || (this.#isPaused && !this.#readsAhead)) return;
    this.#parts.sender.windowUpdate(this.#id, size - this.#receiveWindow);
    this.#receiveWindow = size;
  }

  #waitForTurn(): void {
    if (!this.#unsent.isEmpty && this.#sendWindow > 0) this.#parts.sender.wait(this);
  }

  #sendData(bytes: Uint8Array): void {
    this.#sendWindow -= bytes.length;
    this.#parts.sender.data(this.#id, bytes, 0);
  }

  #sendEnd(trailers: Uint8Array): void {
    const { sender } = this.#parts;
    if (trailers.length > 0) sender.headers(this.#id, trailers, FLAGS.END_STREAM);
    else sender.data(this.#id, NO_BYTES, FLAGS.END_STREAM);
    if (this.#state === "half-closed-remote") this.close();
    else if (trailers.length > 0) this.reset("NO_ERROR");
    else this.#state = "half-closed-local";
  }

  #hold(bytes: number): void {
    this.#heldBytes += bytes;
    this.#parts.hold(bytes);
  }
}
