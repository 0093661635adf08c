// gRPC over one stream of HTTP/2.
import { constants, type ServerHttp2Stream } from "node:http2";
import { utf8 } from "@quorate/machine";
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

const HEADERS = { ":status": 200, "content-type": "application/grpc" };
const WITH_TRAILERS = { waitForTrailers: true, sendDate: false };
const OK = { "grpc-status": "0" };

const trailersOf = ({ code, message }: Status) => ({
  "grpc-status": String(code),
  "grpc-message": utf8(message).replace(/[^ -$&-~]/g, (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, "0")}`),
});

const isGone = ({ closed, destroyed }: ServerHttp2Stream): boolean => closed || destroyed;

/** Sends an error status on a stream that has no response yet, and closes the stream. */
export function refuseStream(stream: ServerHttp2Stream, error: Status): void {
  if (isGone(stream)) return;
  stream.respond({ ...HEADERS, ...trailersOf(error) }, { endStream: true });
  stream.close(constants.NGHTTP2_NO_ERROR);
}

export class Grpc implements Protocol {
  readonly format = "grpc";
  readonly input: ServerHttp2Stream;
  readonly output: ServerHttp2Stream;
  readonly splitter: FrameSplitter;
  readonly limits: RequestLimits;
  readonly #method: Method;

  constructor(stream: ServerHttp2Stream, method: Method, limits: RequestLimits) {
    this.input = this.output = stream;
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

  encode(message: object, list?: ListSize): ListFrame | undefined {
    const stream = this.output;
    if (isGone(stream)) return undefined;
    if (!stream.headersSent) stream.respond(HEADERS, WITH_TRAILERS);
    const start = this.#method.response.encode(message).finish();
    return [Buffer.concat([frameHead(start.length + (list?.bytes ?? 0)), start])];
  }

  finish(last: Uint8Array | undefined, error: Status | undefined): void {
    const stream = this.output;
    if (isGone(stream)) return;
    if (!stream.headersSent && error !== undefined) {
      refuseStream(stream, error);
      return;
    }
    if (!stream.headersSent) stream.respond(HEADERS, WITH_TRAILERS);
    stream.once("wantTrailers", () => {
      if (isGone(stream)) return;
      stream.sendTrailers(error === undefined ? OK : trailersOf(error));
      // Otherwise the stream stays open until the client ends its requests.
      if (!stream.readableEnded) setImmediate(() => stream.close(constants.NGHTTP2_NO_ERROR));
    });
    stream.end(last);
  }
}
