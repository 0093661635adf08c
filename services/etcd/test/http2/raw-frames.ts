// Builds and reads frames of HTTP/2, also invalid ones. The numbers are those of RFC 9113, and do not come from the server's code.
import { encodeHeaders } from "../../src/http2/hpack.ts";

const TYPES =
  "DATA HEADERS PRIORITY RST_STREAM SETTINGS PUSH_PROMISE PING GOAWAY WINDOW_UPDATE CONTINUATION UNKNOWN".split(" ");
const CODES = `NO_ERROR PROTOCOL_ERROR INTERNAL_ERROR FLOW_CONTROL_ERROR SETTINGS_TIMEOUT STREAM_CLOSED FRAME_SIZE_ERROR
  REFUSED_STREAM CANCEL COMPRESSION_ERROR CONNECT_ERROR ENHANCE_YOUR_CALM`.split(/\s+/);

export const END_STREAM = 1;
export const END_HEADERS = 4;
export const PADDED = 8;
export const WITH_PRIORITY = 32;
export const WINDOW_MAX = 2 ** 31 - 1;

/** A number stands for one byte. */
export type Part = Uint8Array | string | number;

const bytesOf = (part: Part): Uint8Array =>
  typeof part === "string" ? Buffer.from(part, "latin1") : typeof part === "number" ? Buffer.of(part) : part;

export const join = (...parts: readonly Part[]): Buffer => Buffer.concat(parts.map(bytesOf));
export const repeat = (bytes: Buffer, count: number): Buffer => Buffer.alloc(count * bytes.length, bytes);
export const uint32 = (value: number): Buffer => Buffer.of(value >>> 24, value >>> 16, value >>> 8, value);

/** Joins the frames of `count` new streams. */
export const streams = (count: number, framesOf: (id: number) => Buffer, firstId = 1): Buffer =>
  Buffer.concat(Array.from({ length: count }, (_, at) => framesOf(firstId + 2 * at)));

export function frame(type: string, flags: number, id: number, ...parts: readonly Part[]): Buffer {
  const payload = join(...parts);
  return join(uint32(payload.length).subarray(1), TYPES.indexOf(type), flags, uint32(id), payload);
}

export const field = (name: string, value: string): Buffer => encodeHeaders({ [name]: value });
/** A field that enters the dynamic table. Its name must not be in the static table. */
export const tableField = (name: string, value: string): Buffer => join(0x40, field(name, value).subarray(1));
export const NEWEST_ENTRY = Buffer.of(0x80 + 62);
/** `POST http /`, as entries of the static table. */
export const POST = Buffer.of(0x83, 0x86, 0x84);

export const headers = (id: number, ...block: readonly Part[]): Buffer => frame("HEADERS", END_HEADERS, id, ...block);
export const lastHeaders = (id: number, ...block: readonly Part[]): Buffer =>
  frame("HEADERS", END_HEADERS | END_STREAM, id, ...block);
export const data = (id: number, ...parts: readonly Part[]): Buffer => frame("DATA", 0, id, ...parts);
export const lastData = (id: number, ...parts: readonly Part[]): Buffer => frame("DATA", END_STREAM, id, ...parts);
export const reset = (id: number): Buffer => frame("RST_STREAM", 0, id, uint32(CODES.indexOf("CANCEL")));
export const windowUpdate = (id: number, bytes: number): Buffer => frame("WINDOW_UPDATE", 0, id, uint32(bytes));
export const setting = (id: number, value: number): Buffer => frame("SETTINGS", 0, 0, 0, id, uint32(value));
export const initialWindow = (bytes: number): Buffer => setting(4, bytes);

export const PING = frame("PING", 0, 0, "12345678");
export const PREFACE = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
export const HANDSHAKE = join(PREFACE, frame("SETTINGS", 0, 0));
export const OPEN_WINDOWS = join(initialWindow(WINDOW_MAX), windowUpdate(0, WINDOW_MAX - 65_535));

export interface RawFrame {
  readonly type: string | undefined;
  readonly flags: number;
  readonly id: number;
  readonly payload: Buffer;
}

/** Returns the complete frames. */
export function framesIn(bytes: Buffer): RawFrame[] {
  const frames: RawFrame[] = [];
  for (let at = 0; at + 9 <= bytes.length;) {
    const end = at + 9 + bytes.readUIntBE(at, 3);
    if (end > bytes.length) break;
    const payload = bytes.subarray(at + 9, end);
    frames.push({ type: TYPES[bytes[at + 3]!], flags: bytes[at + 4]!, id: bytes.readUInt32BE(at + 5), payload });
    at = end;
  }
  return frames;
}

/** Lists the errors among the frames, such as `GOAWAY PROTOCOL_ERROR`. */
export const errorsIn = (frames: readonly RawFrame[]): string[] =>
  frames
    .filter(({ type }) => type === "RST_STREAM" || type === "GOAWAY")
    .map(({ payload, type }) => `${type} ${CODES[payload.readUInt32BE(type === "GOAWAY" ? 4 : 0)]}`);

export const bodyIn = (frames: readonly RawFrame[]): Buffer =>
  Buffer.concat(frames.filter(({ type }) => type === "DATA").map(({ payload }) => payload));
