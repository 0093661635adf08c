// gRPC over one stream of HTTP/2.
import { utf8 } from "@quorate/machine";
import { encodeHeaders } from "../http2/hpack.ts";
import type { Http2Stream } from "../http2/stream.ts";
import { decodeRequest, type RequestLimits } from "../wire/decode.ts";
import { FrameSplitter, frameHead } from "../wire/frames.ts";
import type { Method } from "../wire/schema.ts";
import type { Status } from "../wire/status.ts";
import type { ListFrame, ListSize, Protocol } from "./call.ts";

/**
 * The amount by which a gRPC message may exceed the request size limit. As in etcd, such a message is still read, and then gets
 * the "request is too large" error that clients know.
 */
const EXCESS_BYTES = 512 * 1024;

const HEADERS = { ":status": "200", "content-type": "application/grpc" };
const ENCODED_HEADERS = encodeHeaders(HEADERS);
const ENCODED_OK = encodeHeaders({ "grpc-status": "0" });

/** The bytes that gRPC escapes in a message, and the spaces with which no header may begin or end. */
const ESCAPED = /[^ -$&-~]|^ | $/g;

const trailersOf = ({ code, message }: Status) => ({
  "grpc-status": String(code),
  "grpc-message": utf8(message).replace(ESCAPED, (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, "0")}`),
});

/** Sends an error status on a stream that has no response yet, and closes the stream. */
export function refuseStream(stream: Http2Stream, error: Status): void {
  stream.endWithTrailers(encodeHeaders({ ...HEADERS, ...trailersOf(error) }));
}

export class Grpc implements Protocol {
  readonly format = "grpc";
  readonly stream: Http2Stream;
  readonly splitter: FrameSplitter;
  readonly limits: RequestLimits;
  readonly #method: Method;
  #hasBegun = false;

  constructor(stream: Http2Stream, method: Method, limits: RequestLimits) {
    this.stream = stream;
    this.splitter = new FrameSplitter(limits.bytesMax + EXCESS_BYTES);
    this.limits = limits;
    this.#method = method;
  }

  decode(bytes: Buffer): readonly [unknown, number] {
    return [decodeRequest(this.#method.request, bytes, this.limits), bytes.length];
  }

  /**
   * Encodes some items of the repeated field `field` as a response message that has only this field. The results can be
   * concatenated to build a long response, because protobuf decodes two concatenated messages as one message with the items of
   * both.
   */
  encodeList(field: string, items: readonly object[]): Uint8Array {
    return this.#method.response.encode({ [field]: items }).finish();
  }

  encode(message: object, list?: ListSize): ListFrame {
    this.#begin();
    const start = this.#method.response.encode(message).finish();
    return [Buffer.concat([frameHead(start.length + (list?.bytes ?? 0)), start])];
  }

  finish(error: Status | undefined): void {
    if (!this.#hasBegun && error !== undefined) {
      refuseStream(this.stream, error);
      return;
    }
    this.#begin();
    this.stream.endWithTrailers(error === undefined ? ENCODED_OK : encodeHeaders(trailersOf(error)));
  }

  #begin(): void {
    if (!this.#hasBegun) this.stream.respond(ENCODED_HEADERS);
    this.#hasBegun = true;
  }
}
