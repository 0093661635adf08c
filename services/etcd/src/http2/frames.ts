// Splits the input of a connection into frames, and checks the rules that need no state (RFC 9113, sections 3.4, 4 and 6).
import { GrowingBuffer, type Hold } from "./buffers.ts";
import { ConnectionError } from "./errors.ts";

export const TYPES = {
  DATA: 0,
  HEADERS: 1,
  PRIORITY: 2,
  RST_STREAM: 3,
  SETTINGS: 4,
  PUSH_PROMISE: 5,
  PING: 6,
  GOAWAY: 7,
  WINDOW_UPDATE: 8,
  CONTINUATION: 9,
} as const;

export const FLAGS = { END_STREAM: 1, ACK: 1, END_HEADERS: 4, PADDED: 8, PRIORITY: 32 } as const;

export const FRAME_HEAD_BYTES = 9;
/** The default, which the server keeps in both directions. */
export const PAYLOAD_BYTES_MAX = 16_384;
export const DEFAULT_WINDOW = 65_535;
export const WINDOW_MAX: number = 2 ** 31 - 1;
export const SETTING_BYTES = 6;

const PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
const PRIORITY_BYTES = 5;

export interface Frame {
  readonly type: number;
  readonly flags: number;
  /** 0 if the frame concerns the connection. */
  readonly streamId: number;
  /** A view of the input, which must not be kept. */
  readonly payload: Buffer;
}

interface Shape {
  readonly scope?: "stream" | "connection";
  readonly fits?: (length: number, flags: number) => boolean;
}

const SHAPES: Readonly<Record<number, Shape>> = {
  [TYPES.DATA]: { scope: "stream" },
  [TYPES.HEADERS]: { scope: "stream" },
  [TYPES.PRIORITY]: { scope: "stream", fits: (length) => length === PRIORITY_BYTES },
  [TYPES.RST_STREAM]: { scope: "stream", fits: (length) => length === 4 },
  [TYPES.SETTINGS]: {
    scope: "connection",
    fits: (length, flags) => (flags & FLAGS.ACK ? length === 0 : length % SETTING_BYTES === 0),
  },
  [TYPES.PING]: { scope: "connection", fits: (length) => length === 8 },
  [TYPES.GOAWAY]: { scope: "connection", fits: (length) => length >= 8 },
  [TYPES.WINDOW_UPDATE]: { fits: (length) => length === 4 },
  [TYPES.CONTINUATION]: { scope: "stream" },
};

/** Reads a stream ID or a window increment, without its reserved bit. */
export const readUint31 = (bytes: Buffer, at: number): number => bytes.readInt32BE(at) & 0x7fff_ffff;

export class FrameReader {
  readonly #onFrame: (frame: Frame) => void;
  /** The start of a frame whose end has not arrived. */
  readonly #partial: GrowingBuffer;
  #prefaceBytes = 0;

  constructor(hold: Hold, onFrame: (frame: Frame) => void) {
    this.#partial = new GrowingBuffer(hold);
    this.#onFrame = onFrame;
  }

  read(input: Buffer): void {
    const partial = this.#partial;
    for (let at = this.#readPreface(input); at < input.length;) {
      const end = at + (partial.length === 0 ? neededBytes(input, at) : neededBytes(partial.bytes, 0) - partial.length);
      if (partial.length === 0 && end <= input.length) this.#onFrame(frameIn(input, at, end));
      else {
        partial.add(input.subarray(at, end));
        const { length } = partial;
        if (length === neededBytes(partial.bytes, 0)) this.#onFrame(frameIn(partial.take(), 0, length));
      }
      at = end;
    }
  }

  clear(): void {
    this.#partial.take();
  }

  /** Returns the number of bytes of `input` that belong to the preface. */
  #readPreface(input: Buffer): number {
    const length = Math.min(input.length, PREFACE.length - this.#prefaceBytes);
    for (let at = 0; at < length; at++)
      if (input[at] !== PREFACE[this.#prefaceBytes++])
        throw new ConnectionError("PROTOCOL_ERROR", "the connection must begin with the preface of HTTP/2");
    return length;
  }
}

/** Returns the size of the frame that begins at `at`, or the size of a head if its head is incomplete. */
function neededBytes(bytes: Buffer, at: number): number {
  if (bytes.length - at < FRAME_HEAD_BYTES) return FRAME_HEAD_BYTES;
  const length = bytes.readUIntBE(at, 3);
  if (length > PAYLOAD_BYTES_MAX)
    throw new ConnectionError("FRAME_SIZE_ERROR", `a frame has ${length} bytes; send at most ${PAYLOAD_BYTES_MAX}`);
  return FRAME_HEAD_BYTES + length;
}

function frameIn(bytes: Buffer, at: number, end: number): Frame {
  const type = bytes[at + 3]!;
  const flags = bytes[at + 4]!;
  const streamId = readUint31(bytes, at + 5);
  const payload = bytes.subarray(at + FRAME_HEAD_BYTES, end);
  const shape = SHAPES[type];
  if (shape?.scope === (streamId === 0 ? "stream" : "connection"))
    throw new ConnectionError("PROTOCOL_ERROR", `a frame of type ${type} cannot have the stream ID ${streamId}`);
  if (shape?.fits?.(payload.length, flags) === false)
    throw new ConnectionError("FRAME_SIZE_ERROR", `this frame of type ${type} cannot have ${payload.length} bytes`);
  return { type, flags, streamId, payload };
}

/** Returns the payload of a DATA or HEADERS frame without its padding and its priority. */
export function contentOf(frame: Frame): Buffer {
  const { flags, payload, type } = frame;
  const isPadded = (flags & FLAGS.PADDED) !== 0;
  const hasPriority = type === TYPES.HEADERS && (flags & FLAGS.PRIORITY) !== 0;
  const start = (isPadded ? 1 : 0) + (hasPriority ? PRIORITY_BYTES : 0);
  if (start === 0) return payload;
  if (start > payload.length) throw new ConnectionError("FRAME_SIZE_ERROR", "a frame is too short for its flags");
  const end = payload.length - (isPadded ? payload[0]! : 0);
  if (end < start) throw new ConnectionError("PROTOCOL_ERROR", "the padding is longer than its frame");
  if (hasPriority) checkPriority(frame, start - PRIORITY_BYTES);
  return payload.subarray(start, end);
}

/** Checks the priority that begins at `at`. A valid priority has no effect. */
export function checkPriority({ payload, streamId }: Frame, at: number): void {
  if (readUint31(payload, at) === streamId)
    throw new ConnectionError("PROTOCOL_ERROR", `stream ${streamId} cannot depend on itself`);
}
