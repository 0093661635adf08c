// The server's side of one connection of HTTP/2 (RFC 9113, docs/decisions/0049). It takes bytes and returns bytes. It has no
// socket and no clock, never pushes, and ignores priorities.
//
// Guarantees:
// - No input causes an exception. Invalid input resets its stream, or ends the connection with GOAWAY.
// - All memory that grows with the input or the output is reported to `hold`. After `close`, the reports add up to 0.
// - The average work for a frame does not grow with the number of streams.
import { GrowingBuffer, type Hold, NO_BYTES } from "./buffers.ts";
import { ConnectionError } from "./errors.ts";
import {
  checkPriority,
  contentOf,
  DEFAULT_WINDOW,
  FLAGS,
  FRAME_HEAD_BYTES,
  type Frame,
  FrameReader,
  readUint31,
  TYPES,
  WINDOW_MAX,
} from "./frames.ts";
import { HpackDecoder, sizeOf } from "./hpack.ts";
import type { Field } from "./hpack-tables.ts";
import { isRegular, type RequestHead, readRequestHead } from "./request-head.ts";
import { Sender } from "./sender.ts";
import { HEADERS_BYTES_MAX, readSettings, SERVER_SETTINGS, STREAMS_MAX } from "./settings.ts";
import { type Http2Stream, Stream, type StreamParts } from "./stream.ts";

/** The receive window of the connection. It never stops a client, even if a proxy holds the updates back. */
const RECEIVE_WINDOW = WINDOW_MAX;
/** The maximum size of all frames of a header block. Up to this size, headers that are too large end only their stream. */
const BLOCK_BYTES_MAX = 2 * HEADERS_BYTES_MAX;
/** The most output that a client may leave unread, apart from DATA. It has room for an error on every stream. */
const OUTPUT_BYTES_MAX = 512 * STREAMS_MAX;
/** A change of the initial window visits every stream. Each received frame earns this many visits, up to the maximum. */
const VISITS_PER_FRAME = 16;
const VISITS_MAX = 16 * STREAMS_MAX;

/**
 * V8 hashes integers without a secret, so a client could choose stream IDs that all share one bucket of a map. A secret factor
 * prevents that. The factor is odd, so different IDs have different keys.
 */
const KEY_FACTOR = crypto.getRandomValues(new Int32Array(1))[0]! | 1;
const keyOf = (streamId: number): number => Math.imul(streamId, KEY_FACTOR);

export interface ConnectionHost {
  readonly hold: Hold;
  /** Gets a new request. It may use the stream, but not the connection. */
  onRequest(head: RequestHead, stream: Http2Stream): void;
  /** Called when `takeOutput` or `isOver` may have a new result. It must not call the connection before it returns. */
  onOutput(): void;
}

interface UnfinishedBlock {
  readonly kind: "continuation";
  readonly streamId: number;
  readonly endsStream: boolean;
  framesBytes: number;
}

/** The frame that the connection expects next. */
type Expected = { readonly kind: "settings" | "any" | "none" } | UnfinishedBlock;

const violation = (message: string): ConnectionError => new ConnectionError("PROTOCOL_ERROR", message);
const excess = (message: string): ConnectionError => new ConnectionError("ENHANCE_YOUR_CALM", message);

export class Http2Connection {
  readonly #host: ConnectionHost;
  readonly #reader: FrameReader;
  readonly #decoder: HpackDecoder;
  readonly #sender: Sender;
  readonly #block: GrowingBuffer;
  readonly #parts: StreamParts;
  readonly #streams = new Map<number, Stream>();
  #expected: Expected = { kind: "settings" };
  /** The highest stream ID that the client has used. A stream up to this ID is closed unless it is in `#streams`. */
  #highestId = 0;
  /** The last stream ID that GOAWAY has named. Undefined while the connection accepts requests. */
  #finalId: number | undefined;
  #receiveWindow = DEFAULT_WINDOW;
  #visitsLeft = VISITS_MAX;

  constructor(host: ConnectionHost) {
    const { hold, onOutput } = (this.#host = host);
    this.#reader = new FrameReader(hold, (frame) => this.#receiveFrame(frame));
    this.#decoder = new HpackDecoder(hold);
    this.#sender = new Sender(hold, onOutput);
    this.#block = new GrowingBuffer(hold);
    const onClosed = (id: number): void => {
      this.#streams.delete(keyOf(id));
      if (this.isOver) onOutput();
    };
    this.#parts = { sender: this.#sender, hold, initialWindow: DEFAULT_WINDOW, onClosed };
    this.#sender.frame(TYPES.SETTINGS, 0, 0, SERVER_SETTINGS);
    this.#reopenWindow();
  }

  /** Whether the connection has no streams, and accepts none. The host then sends the remaining output, and closes the socket. */
  get isOver(): boolean {
    return this.#finalId !== undefined && this.#streams.size === 0;
  }

  /** Takes the next bytes from the client, and keeps no reference to them. */
  receive(bytes: Buffer): void {
    if (this.#expected.kind === "none") return;
    try {
      this.#reader.read(bytes);
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error;
      this.#stop();
      this.#sender.goAway(this.#finalId!, error.code, error.message);
    }
  }

  /** Returns the next bytes for the client, which no longer count. Call it again when they are sent, until the result is empty. */
  takeOutput(): Buffer {
    return this.#sender.take();
  }

  /** Lets the open streams finish, and tells the client to send further requests on another connection. */
  goAway(): void {
    if (this.#finalId !== undefined) return;
    this.#finalId = this.#highestId;
    this.#sender.goAway(this.#finalId, "NO_ERROR", "");
  }

  /** Closes all streams, and discards the output. May be called twice. */
  close(): void {
    this.#stop();
    this.#sender.take();
  }

  #stop(): void {
    this.#expected = { kind: "none" };
    this.#finalId ??= this.#highestId;
    for (const stream of this.#streams.values()) stream.close();
    this.#reader.clear();
    this.#decoder.clear();
    this.#block.take();
  }

  #receiveFrame(frame: Frame): void {
    if (this.#sender.outputBytes > OUTPUT_BYTES_MAX) throw excess("too many frames are unread; read the connection");
    this.#visitsLeft = Math.min(VISITS_MAX, this.#visitsLeft + VISITS_PER_FRAME);
    const expected = this.#expected;
    if (expected.kind === "settings") {
      if (frame.type !== TYPES.SETTINGS || frame.flags & FLAGS.ACK) throw violation("the first frame must be SETTINGS");
      this.#expected = { kind: "any" };
    }
    if (expected.kind === "continuation") this.#continueBlock(expected, frame);
    else this.#dispatch(frame);
  }

  /** Ignores unknown types, as the RFC demands, and GOAWAY, which concerns only pushed streams. */
  #dispatch(frame: Frame): void {
    switch (frame.type) {
      case TYPES.DATA:
        this.#receiveData(frame);
        break;
      case TYPES.HEADERS:
        this.#beginBlock(frame);
        break;
      case TYPES.PRIORITY:
        checkPriority(frame, 0);
        break;
      case TYPES.RST_STREAM:
        this.#find(frame.streamId)?.close();
        break;
      case TYPES.SETTINGS:
        if (!(frame.flags & FLAGS.ACK)) this.#receiveSettings(frame);
        break;
      case TYPES.PING:
        if (!(frame.flags & FLAGS.ACK)) this.#sender.frame(TYPES.PING, FLAGS.ACK, 0, frame.payload);
        break;
      case TYPES.WINDOW_UPDATE:
        this.#receiveWindowUpdate(frame);
        break;
      case TYPES.PUSH_PROMISE:
        throw violation("a client cannot push");
      case TYPES.CONTINUATION:
        throw violation("CONTINUATION must follow an unfinished header block");
    }
  }

  /** Returns undefined if the stream is closed. */
  #find(id: number): Stream | undefined {
    if (id % 2 === 0) throw violation(`the stream ID ${id} is even; a client must use odd IDs`);
    if (id > this.#highestId) throw violation(`stream ${id} is idle; send HEADERS first`);
    return this.#streams.get(keyOf(id));
  }

  /**
   * Whether the client may have sent a frame on this closed stream before it got a reset. Such a frame must be ignored. The answer
   * is also true for older streams, so that closed streams need no memory.
   */
  #mayBeLate(id: number): boolean {
    return id <= this.#sender.highestResetId;
  }

  #receiveData(frame: Frame): void {
    const { flags, payload, streamId } = frame;
    const stream = this.#find(streamId);
    const content = contentOf(frame);
    this.#receiveWindow -= payload.length;
    this.#reopenWindow();
    if (stream !== undefined) stream.receive(content, payload.length, (flags & FLAGS.END_STREAM) !== 0);
    else if (!this.#mayBeLate(streamId)) this.#sender.reset(streamId, "STREAM_CLOSED");
  }

  #reopenWindow(): void {
    if (this.#receiveWindow > RECEIVE_WINDOW / 2) return;
    this.#sender.windowUpdate(0, RECEIVE_WINDOW - this.#receiveWindow);
    this.#receiveWindow = RECEIVE_WINDOW;
  }

  #beginBlock(frame: Frame): void {
    const { flags, payload, streamId } = frame;
    const endsStream = (flags & FLAGS.END_STREAM) !== 0;
    if (flags & FLAGS.END_HEADERS) this.#receiveBlock(streamId, contentOf(frame), endsStream);
    else {
      this.#block.add(contentOf(frame));
      this.#expected = { kind: "continuation", streamId, endsStream, framesBytes: FRAME_HEAD_BYTES + payload.length };
    }
  }

  #continueBlock(unfinished: UnfinishedBlock, { flags, payload, streamId, type }: Frame): void {
    if (type !== TYPES.CONTINUATION || streamId !== unfinished.streamId)
      throw violation(`the header block of stream ${unfinished.streamId} is unfinished; send CONTINUATION`);
    unfinished.framesBytes += FRAME_HEAD_BYTES + payload.length;
    if (unfinished.framesBytes > BLOCK_BYTES_MAX)
      throw excess(`the headers are too large; send at most ${HEADERS_BYTES_MAX} bytes`);
    this.#block.add(payload);
    if (!(flags & FLAGS.END_HEADERS)) return;
    this.#expected = { kind: "any" };
    this.#receiveBlock(streamId, this.#block.take(), unfinished.endsStream);
  }

  #receiveBlock(id: number, block: Buffer, endsStream: boolean): void {
    // Each block must be decoded, even on a refused stream, because it can change the table.
    const fields = this.#decoder.decode(block);
    const bytes = fields.reduce((sum, field) => sum + sizeOf(field), 0);
    if (id > this.#highestId && id % 2 === 1) {
      this.#open(id, fields, bytes, endsStream);
      return;
    }
    const stream = this.#find(id);
    if (stream !== undefined)
      stream.receiveTrailers(endsStream && bytes <= HEADERS_BYTES_MAX && fields.every(isRegular));
    else if (!this.#mayBeLate(id)) throw violation(`stream ${id} is closed; use an ID above ${this.#highestId}`);
  }

  #open(id: number, fields: readonly Field[], bytes: number, endsStream: boolean): void {
    this.#highestId = id;
    // The size is checked before any text is read, because a short block can name megabytes.
    const isTooLarge = bytes > HEADERS_BYTES_MAX;
    const head = isTooLarge ? undefined : readRequestHead(fields, bytes, !endsStream);
    if (head === undefined) this.#sender.reset(id, isTooLarge ? "ENHANCE_YOUR_CALM" : "PROTOCOL_ERROR");
    else if (this.#finalId !== undefined || this.#streams.size >= STREAMS_MAX) this.#sender.reset(id, "REFUSED_STREAM");
    else {
      const stream = new Stream(id, head, this.#parts);
      this.#streams.set(keyOf(id), stream);
      this.#host.onRequest(head, stream);
    }
  }

  #receiveSettings({ payload }: Frame): void {
    const { initialWindow, tableBytes } = readSettings(payload);
    if (tableBytes !== undefined) this.#sender.owesTableSize = true;
    if (initialWindow !== undefined) this.#setInitialWindow(initialWindow);
    this.#sender.frame(TYPES.SETTINGS, FLAGS.ACK, 0, NO_BYTES);
  }

  #setInitialWindow(bytes: number): void {
    this.#visitsLeft -= this.#streams.size;
    if (this.#visitsLeft < 0) throw excess("the initial window changes too often for this many streams");
    for (const stream of this.#streams.values())
      if (!stream.changeWindow(bytes - this.#parts.initialWindow))
        throw new ConnectionError("FLOW_CONTROL_ERROR", `the window of a stream exceeds ${WINDOW_MAX}`);
    this.#parts.initialWindow = bytes;
  }

  #receiveWindowUpdate({ payload, streamId }: Frame): void {
    const bytes = readUint31(payload, 0);
    if (streamId === 0) {
      this.#sender.receiveWindowUpdate(bytes);
      return;
    }
    const stream = this.#find(streamId);
    if (bytes === 0) stream?.reset("PROTOCOL_ERROR");
    else if (stream?.changeWindow(bytes) === false) stream.reset("FLOW_CONTROL_ERROR");
  }
}
