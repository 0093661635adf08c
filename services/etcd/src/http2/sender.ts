// The output of a connection: it encodes frames, keeps the connection's send window, and lets waiting streams take turns.
//
// DATA enters the output only while the output is short. So responses wait in their streams for a slow socket, and other frames
// never wait behind much data.
import { GrowingBuffer, type Hold } from "./buffers.ts";
import { ConnectionError, ERROR_CODES, type ErrorCode } from "./errors.ts";
import { DEFAULT_WINDOW, FLAGS, FRAME_HEAD_BYTES, PAYLOAD_BYTES_MAX, TYPES, WINDOW_MAX } from "./frames.ts";
import { NO_TABLE } from "./hpack.ts";

/** The length of the output from which DATA waits. */
const BATCH_BYTES = 112 * 1024;

const head = Buffer.alloc(FRAME_HEAD_BYTES);

function uint32(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

export interface WaitingStream {
  /** Sends at most one DATA frame, and calls `Sender.wait` again if the stream can send more. */
  takeTurn(): void;
}

export class Sender {
  /** The highest ID of a stream that the server has reset. */
  highestResetId = 0;
  /** Whether the client has set the size of its header table since the last header block. The next block must confirm a size. */
  owesTableSize = false;
  readonly #output: GrowingBuffer;
  readonly #onOutput: () => void;
  /** The streams that have data, and wait only for the connection's window or for the socket, in the order of their turns. */
  readonly #waiting = new Set<WaitingStream>();
  #window = DEFAULT_WINDOW;

  constructor(hold: Hold, onOutput: () => void) {
    this.#output = new GrowingBuffer(hold);
    this.#onOutput = onOutput;
  }

  get outputBytes(): number {
    return this.#output.length;
  }

  get hasWaitingStreams(): boolean {
    return this.#waiting.size > 0;
  }

  /** The most bytes that the next DATA frame may have. */
  get room(): number {
    return this.#output.length < BATCH_BYTES ? Math.min(this.#window, PAYLOAD_BYTES_MAX) : 0;
  }

  frame(type: number, flags: number, streamId: number, payload: Uint8Array): void {
    head.writeUIntBE(payload.length, 0, 3);
    head[3] = type;
    head[4] = flags;
    head.writeUInt32BE(streamId, 5);
    this.#output.add(head);
    this.#output.add(payload);
    this.#onOutput();
  }

  data(streamId: number, bytes: Uint8Array, flags: number): void {
    this.#window -= bytes.length;
    this.frame(TYPES.DATA, flags, streamId, bytes);
  }

  headers(streamId: number, block: Uint8Array, flags: number): void {
    let rest = this.owesTableSize ? Buffer.concat([NO_TABLE, block]) : block;
    this.owesTableSize = false;
    let type: number = TYPES.HEADERS;
    for (; rest.length > PAYLOAD_BYTES_MAX; rest = rest.subarray(PAYLOAD_BYTES_MAX)) {
      this.frame(type, flags, streamId, rest.subarray(0, PAYLOAD_BYTES_MAX));
      [type, flags] = [TYPES.CONTINUATION, 0];
    }
    this.frame(type, flags | FLAGS.END_HEADERS, streamId, rest);
  }

  windowUpdate(streamId: number, bytes: number): void {
    this.frame(TYPES.WINDOW_UPDATE, 0, streamId, uint32(bytes));
  }

  reset(streamId: number, code: ErrorCode): void {
    this.highestResetId = Math.max(this.highestResetId, streamId);
    this.frame(TYPES.RST_STREAM, 0, streamId, uint32(ERROR_CODES[code]));
  }

  goAway(lastStreamId: number, code: ErrorCode, message: string): void {
    const parts = [uint32(lastStreamId), uint32(ERROR_CODES[code]), Buffer.from(message)];
    this.frame(TYPES.GOAWAY, 0, 0, Buffer.concat(parts));
  }

  receiveWindowUpdate(bytes: number): void {
    if (bytes === 0) throw new ConnectionError("PROTOCOL_ERROR", "a window increment must not be 0");
    this.#window += bytes;
    if (this.#window > WINDOW_MAX)
      throw new ConnectionError("FLOW_CONTROL_ERROR", `the window of the connection exceeds ${WINDOW_MAX}`);
    if (this.hasWaitingStreams) this.#onOutput();
  }

  wait(stream: WaitingStream): void {
    this.#waiting.add(stream);
    this.#onOutput();
  }

  forget(stream: WaitingStream): void {
    if (this.hasWaitingStreams) this.#waiting.delete(stream);
  }

  take(): Buffer {
    // The loop also visits the streams that wait again.
    for (const stream of this.#waiting) {
      if (this.room === 0) break;
      this.#waiting.delete(stream);
      stream.takeTurn();
    }
    return this.#output.take();
  }
}
