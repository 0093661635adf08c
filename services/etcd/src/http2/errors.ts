// The errors of HTTP/2 (RFC 9113, sections 5.4 and 7).

export const ERROR_CODES = {
  NO_ERROR: 0,
  PROTOCOL_ERROR: 1,
  FLOW_CONTROL_ERROR: 3,
  STREAM_CLOSED: 5,
  FRAME_SIZE_ERROR: 6,
  REFUSED_STREAM: 7,
  COMPRESSION_ERROR: 9,
  ENHANCE_YOUR_CALM: 11,
} as const;

export type ErrorCode = keyof typeof ERROR_CODES;

/** Input that ends its connection. The client gets the code and the message in a GOAWAY frame. The error never leaves this folder. */
export class ConnectionError extends Error {
  override readonly name: string = "ConnectionError";
  readonly code: ErrorCode;

  constructor(code: ErrorCode, message: string) {
    super(message);
    this.code = code;
  }
}
