// A request with its response, in the same form for HTTP/1.1 and HTTP/2.
import type { IncomingMessage, ServerResponse } from "node:http";
import type { GatedClient } from "@quorate/server";
import { encodeHeaders } from "../http2/hpack.ts";
import type { Http2Stream, StreamListener } from "../http2/stream.ts";

/** The bodies of a request and of its response. The stream counts its unread and unsent bytes as memory of its client. */
export type BodyStream = Omit<Http2Stream, "respond" | "endWithTrailers">;

export interface HttpExchange {
  readonly stream: BodyStream;
  /** Writes the headers of the response. */
  begin(status: number, type: string): void;
}

const ignore = (): void => {};

export const http2Exchange = (stream: Http2Stream): HttpExchange => ({
  stream,
  begin: (status, type) => stream.respond(encodeHeaders({ ":status": String(status), "content-type": type })),
});

export const http1Exchange = (input: IncomingMessage, output: ServerResponse, client: GatedClient): HttpExchange => ({
  stream: new Http1Stream(input, output, client),
  begin: (status, type) => void output.writeHead(status, { "Content-Type": type }),
});

class Http1Stream implements BodyStream {
  readonly headersBytes: number;
  unsentBytes = 0;
  readonly #input: IncomingMessage;
  readonly #output: ServerResponse;
  readonly #client: GatedClient;
  #listener: StreamListener | undefined;

  constructor(input: IncomingMessage, output: ServerResponse, client: GatedClient) {
    this.headersBytes = input.rawHeaders.reduce((sum, text) => sum + text.length, 0);
    this.#input = input.on("error", ignore);
    this.#output = output.on("error", ignore);
    this.#client = client;
  }

  listen(listener: StreamListener): void {
    this.#listener = listener;
    this.#input.on("data", (bytes: Buffer) => listener.onData(bytes)).on("end", () => listener.onEnd());
    this.#output.once("close", () => listener.onClose());
  }

  pause(): void {
    this.#input.pause();
  }

  resume(): void {
    this.#input.resume();
  }

  /** HTTP/1.1 has no window updates that could wait behind a body. */
  readAhead(): void {}

  write(bytes: Uint8Array): void {
    const size = bytes.length;
    this.#output.write(bytes, () => {
      this.#count(-size);
      this.#listener?.onSent();
    });
    this.#count(size);
  }

  end(): void {
    // The next request of the connection follows the rest of this one.
    this.#input.resume();
    this.#output.end();
  }

  #count(bytes: number): void {
    this.unsentBytes += bytes;
    this.#client.hold(bytes);
  }
}
