// The SETTINGS of both sides (RFC 9113, section 6.5).
import { ConnectionError, type ErrorCode } from "./errors.ts";
import { PAYLOAD_BYTES_MAX, SETTING_BYTES, WINDOW_MAX } from "./frames.ts";

/** One connection of Go's client can carry thousands of watches. The memory limit for all clients bounds them. */
export const STREAMS_MAX = 32_768;
/** The maximum size of the decoded headers of a request. Each field counts with 32 bytes more than its text. */
export const HEADERS_BYTES_MAX: number = 16 * 1024;

const IDS = {
  HEADER_TABLE_SIZE: 1,
  ENABLE_PUSH: 2,
  MAX_CONCURRENT_STREAMS: 3,
  INITIAL_WINDOW_SIZE: 4,
  MAX_FRAME_SIZE: 5,
  MAX_HEADER_LIST_SIZE: 6,
} as const;

const RANGES = new Map<number, { readonly min: number; readonly max: number; readonly code: ErrorCode }>([
  [IDS.ENABLE_PUSH, { min: 0, max: 1, code: "PROTOCOL_ERROR" }],
  [IDS.INITIAL_WINDOW_SIZE, { min: 0, max: WINDOW_MAX, code: "FLOW_CONTROL_ERROR" }],
  [IDS.MAX_FRAME_SIZE, { min: PAYLOAD_BYTES_MAX, max: 2 ** 24 - 1, code: "PROTOCOL_ERROR" }],
]);

function encodeSetting(id: number, value: number): Buffer {
  const bytes = Buffer.alloc(SETTING_BYTES);
  bytes.writeUInt16BE(id);
  bytes.writeUInt32BE(value, 2);
  return bytes;
}

/** Both limits apply from the start, so nothing depends on the client's acknowledgement. */
export const SERVER_SETTINGS: Buffer = Buffer.concat([
  encodeSetting(IDS.MAX_CONCURRENT_STREAMS, STREAMS_MAX),
  encodeSetting(IDS.MAX_HEADER_LIST_SIZE, HEADERS_BYTES_MAX),
]);

/** The settings in one frame that have an effect on the server. */
export interface ClientSettings {
  initialWindow?: number;
  tableBytes?: number;
}

export function readSettings(payload: Buffer): ClientSettings {
  const settings: ClientSettings = {};
  for (let at = 0; at < payload.length; at += SETTING_BYTES) {
    const id = payload.readUInt16BE(at);
    const value = payload.readUInt32BE(at + 2);
    const range = RANGES.get(id);
    if (range !== undefined && (value < range.min || value > range.max))
      throw new ConnectionError(range.code, `setting ${id} is ${value}; use ${range.min} to ${range.max}`);
    if (id === IDS.INITIAL_WINDOW_SIZE) settings.initialWindow = value;
    if (id === IDS.HEADER_TABLE_SIZE) settings.tableBytes = value;
  }
  return settings;
}
