// gRPC calls over HTTP/2, written and read as frames. The client of `node:http2` takes several times the CPU time of a Redis client,
// and the benchmarks would charge that time to etcd, because clients and servers share the cores.
//
// It supports only what the loads need: requests of less than 16 KiB, and so few open calls that the server's window suffices.
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import type { Address } from "@quorate/server";
import { FLAGS, FRAME_HEAD_BYTES, readUint31, TYPES } from "../../../services/etcd/src/http2/frames.ts";
import { HpackDecoder } from "../../../services/etcd/src/http2/hpack.ts";
import type { LineListener } from "./protocol.ts";

const PREFACE = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const NO_BYTES = Buffer.alloc(0);
/** The size of the prefix of a gRPC message: one byte for the compression flag, and four bytes for the length. */
const PREFIX_BYTES = 5;
const STATUS_OK = "0";
/** The number of received bytes after which the client gives the server a new window for them. */
const WINDOW_BYTES = 32_768;
/** The content of a frame SETTINGS that makes the window of each stream 1 GiB. */
const LARGE_STREAM_WINDOW = Buffer.of(0, 4, 0x40, 0, 0, 0);
/** The receive buffer that all sockets share. A stream of Node.js would allocate a new buffer for each answer. */
const INPUT = Buffer.alloc(64 * 1024);

export class GrpcError {
  readonly reason: string;

  constructor(reason: string) {
    this.reason = reason;
  }
}

/** Returns the header block for calls of a method. A zero byte begins a literal header, and all lengths are below 127. */
export function grpcMethod(path: string, token?: string): Buffer {
  const headers = {
    ":method": "POST",
    ":scheme": "http",
    ":path": path,
    ":authority": "localhost",
    "content-type": "application/grpc",
    te: "trailers",
    ...(token && { token }),
  };
  const sized = (text: string): string => String.fromCharCode(text.length) + text;
  return Buffer.from(
    Object.entries(headers).reduce((all, [name, value]) => `${all}\0${sized(name)}${sized(value)}`, ""),
  );
}

export function grpcMessage(...fields: readonly Buffer[]): Buffer {
  const message = Buffer.concat([Buffer.alloc(PREFIX_BYTES), ...fields]);
  message.writeUInt32BE(message.length - PREFIX_BYTES, 1);
  return message;
}

type Answered = (answer: Buffer | GrpcError) => void;

export class GrpcConnection {
  readonly #socket: Socket;
  readonly #listener: Pick<LineListener, "opened" | "ended">;
  readonly #headers = new HpackDecoder(() => undefined);
  /** The open calls by the id of their stream. */
  readonly #calls = new Map<number, { readonly answered: Answered; body: Buffer }>();
  #nextStream = 1;
  #rest: Buffer = NO_BYTES;
  #consumed = 0;
  #isOpen = false;

  constructor({ host, port }: Address, listener: Pick<LineListener, "opened" | "ended">, hasTls = false) {
    this.#listener = listener;
    const callback = (length: number): boolean => {
      this.#read(INPUT.subarray(0, length));
      return true;
    };
    const options = { host, port, onread: { buffer: INPUT, callback } };
    // The benchmark has just started the server, with a certificate that the server has signed itself.
    this.#socket = hasTls
      ? connectTls({ ...options, ALPNProtocols: ["h2"], rejectUnauthorized: false })
      : connect(options);
    this.#socket.setNoDelay(true);
    this.#socket.on("error", () => undefined).on("close", this.#ended);
    this.#socket.write(Buffer.concat([Buffer.from(PREFACE), frame(TYPES.SETTINGS, 0, 0, LARGE_STREAM_WINDOW)]));
  }

  /**
   * Sends one call for each of the messages, which `grpcMessage` has made. Calls `answered` with each response or error, but not
   * after the connection has closed.
   */
  call(method: Buffer, messages: readonly Buffer[], answered: Answered): void {
    const frames: Buffer[] = [];
    for (const message of messages) {
      const stream = this.#nextStream;
      this.#nextStream += 2;
      this.#calls.set(stream, { answered, body: NO_BYTES });
      frames.push(
        frame(TYPES.HEADERS, FLAGS.END_HEADERS, stream, method),
        frame(TYPES.DATA, FLAGS.END_STREAM, stream, message),
      );
    }
    this.#socket.write(Buffer.concat(frames));
  }

  /** Closes the connection without calling the listener. */
  close(): void {
    this.#socket.off("close", this.#ended).destroy();
  }

  readonly #ended = (): void => {
    const cause = this.#socket.errored as NodeJS.ErrnoException | null;
    this.#listener.ended(cause?.code ?? cause?.message ?? "closed");
  };

  #read(bytes: Buffer): void {
    const input = this.#rest.length === 0 ? bytes : Buffer.concat([this.#rest, bytes]);
    let at = 0;
    while (at + FRAME_HEAD_BYTES <= input.length && !this.#socket.destroyed) {
      const end = at + FRAME_HEAD_BYTES + input.readUIntBE(at, 3);
      if (end > input.length) break;
      this.#receive(
        input[at + 3]!,
        input[at + 4]!,
        readUint31(input, at + 5),
        input.subarray(at + FRAME_HEAD_BYTES, end),
      );
      at = end;
    }
    this.#rest = at === input.length ? NO_BYTES : Buffer.from(input.subarray(at));
  }

  #receive(type: number, flags: number, stream: number, content: Buffer): void {
    const call = this.#calls.get(stream);
    if (type === TYPES.HEADERS) {
      // The status is in the trailers, or in the headers if there is no body.
      const fields = this.#headers.decode(content);
      if (call === undefined || (flags & FLAGS.END_STREAM) === 0) return;
      const [status, message] = ["grpc-status", "grpc-message"].map(
        (wanted) => fields.find(([name]) => name === wanted)?.[1],
      );
      if (status === STATUS_OK) this.#finish(stream, call.body.subarray(PREFIX_BYTES));
      else this.#finish(stream, new GrpcError(message ? decodeURIComponent(message) : `status ${status}`));
    } else if (type === TYPES.DATA) {
      if (call !== undefined) call.body = Buffer.concat([call.body, content]);
      this.#consume(content.length);
      if ((flags & FLAGS.END_STREAM) !== 0) this.#finish(stream, new GrpcError("status undefined"));
    } else if (type === TYPES.RST_STREAM) this.#finish(stream, new GrpcError(`reset ${content.readUInt32BE()}`));
    else if (type === TYPES.GOAWAY) this.#socket.destroy();
    else if ((type === TYPES.PING || type === TYPES.SETTINGS) && (flags & FLAGS.ACK) === 0) {
      this.#socket.write(frame(type, FLAGS.ACK, 0, type === TYPES.PING ? content : NO_BYTES));
      if (this.#isOpen) return;
      this.#isOpen = true;
      this.#listener.opened();
    }
  }

  #finish(stream: number, answer: Buffer | GrpcError): void {
    const call = this.#calls.get(stream);
    this.#calls.delete(stream);
    call?.answered(answer);
  }

  #consume(bytes: number): void {
    this.#consumed += bytes;
    if (this.#consumed < WINDOW_BYTES) return;
    const size = Buffer.alloc(4);
    size.writeUInt32BE(this.#consumed);
    this.#socket.write(frame(TYPES.WINDOW_UPDATE, 0, 0, size));
    this.#consumed = 0;
  }
}

function frame(type: number, flags: number, stream: number, content: Buffer): Buffer {
  const bytes = Buffer.allocUnsafe(FRAME_HEAD_BYTES + content.length);
  bytes.writeUIntBE(content.length, 0, 3);
  bytes[3] = type;
  bytes[4] = flags;
  bytes.writeUInt32BE(stream, 5);
  bytes.set(content, FRAME_HEAD_BYTES);
  return bytes;
}
