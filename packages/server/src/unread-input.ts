// Bounds the input that Node.js keeps before a server reads it. Node.js limits the bytes, but not the number of objects, and a
// chunk of one byte or a short request takes about a hundred times its size on the heap.
import { type IncomingMessage, ServerResponse } from "node:http";
import type { Readable } from "node:stream";

const NO_BYTES = Buffer.alloc(0);

/**
 * Joins the chunks that arrive while a stream of bytes has unread input. The order and the backpressure stay the same.
 *
 * Invariant: joined bytes wait only while the stream's own buffer is not empty, because each read first moves them there.
 */
export function joinUnreadChunks(stream: Readable): void {
  const { push, read } = stream;
  let joined = NO_BYTES;
  let length = 0;
  const flush = (): void => {
    if (length === 0) return;
    const bytes = joined.subarray(0, length);
    [joined, length] = [NO_BYTES, 0];
    push.call(stream, bytes);
  };
  stream.push = (chunk: Buffer | null) => {
    if (chunk === null) flush();
    if (chunk === null || stream.readableLength === 0) return push.call(stream, chunk);
    if (length + chunk.length > joined.length)
      joined = Buffer.concat([joined], Math.max(length + chunk.length, 2 * length));
    length += chunk.copy(joined, length);
    return stream.readableLength + length < stream.readableHighWaterMark;
  };
  stream.read = (size) => {
    if (size !== 0) flush();
    return read.call(stream, size);
  };
}

/** The memory limit for the refused requests of one connection whose responses wait for earlier ones. */
const REFUSED_BYTES_MAX = 128 * 1024;
/** The memory of a request with its response, and of each name or value of a header, in addition to their text. */
const [REQUEST_BYTES, HEADER_BYTES] = [4096, 64];

const memoryOf = ({ rawHeaders, url = "" }: IncomingMessage): number =>
  rawHeaders.reduce((sum, text) => sum + HEADER_BYTES + text.length, REQUEST_BYTES + url.length);

/** The newest response of each connection while it waits for earlier ones, and the memory of the refused requests before it. */
const queued = new WeakMap<object, { readonly response: ServerResponse; readonly refusedBytes: number }>();

/**
 * The option `ServerResponse` for servers of HTTP/1.1. Unlike a listener, it also sees the requests that Node.js refuses itself.
 *
 * One read can contain thousands of pipelined requests. Node.js keeps each of them until its response is sent, even if the server
 * has refused it or has destroyed the socket. So beyond `REFUSED_BYTES_MAX`, a connection takes no more requests, and closes.
 */
export class BoundedResponse<Request extends IncomingMessage = IncomingMessage> extends ServerResponse<Request> {
  constructor(...parameters: [Request]) {
    super(...parameters);
    const { socket } = this.req;
    joinUnreadChunks(this.req);
    const last = queued.get(socket);
    const refusedBytes = (last?.refusedBytes ?? 0) + (last?.response.writableEnded ? memoryOf(last.response.req) : 0);
    if (socket.destroyed || refusedBytes > REFUSED_BYTES_MAX) {
      this.setHeader("Connection", "close");
      // Node.js has no public way to stop the parser within a read.
      const { parser } = socket as { parser?: { onIncoming: typeof discard } | null };
      if (parser) parser.onIncoming = discard;
    }
    queued.set(socket, { response: this, refusedBytes });
    this.once("socket", () => {
      if (queued.get(socket)?.response === this) queued.delete(socket);
    });
  }
}

/** Discards a parsed request with its body. The result tells the parser to continue as usual. */
function discard(request: IncomingMessage): 0 {
  Object.assign(request, { upgrade: false, push: () => true });
  return 0;
}
