// Minimal clients for both systems, so that the load generator takes little CPU time away from the servers. Requests are prepared
// bytes. Of the answers, only their number and their success are read.
import { randomBytes, randomInt } from "node:crypto";
import { connect, type Socket } from "node:net";
import type { Address } from "@quorate/server";
import { bytesField } from "../cluster/load/etcd.ts";
import { INSERT_BYTES, KEYS, type LoadOptions, VALUE_BYTES } from "./messages.ts";

export interface Client {
  /** Sends `count` commands together, and calls `done` after the last answer. */
  send(count: number, done: () => void): void;
  /** Processes received bytes. The buffer is valid only during the call. */
  read(bytes: Buffer): void;
  close(): void;
}

/**
 * The receive buffer that all sockets share. Reading the sockets as Node.js streams would instead allocate a new buffer for each
 * answer.
 */
const INPUT = Buffer.alloc(64 * 1024);

const VALUE = Buffer.alloc(VALUE_BYTES, "v");
const LETTERS = randomBytes(2 ** 20).toString("base64");
const keyOf = (number: number): string => `key:${String(number).padStart(8, "0")}`;

export async function openClient(
  protocol: LoadOptions["protocol"],
  operation: LoadOptions["operation"],
  { host, port }: Address,
): Promise<Client> {
  const callback = (length: number): boolean => {
    client.read(INPUT.subarray(0, length));
    return true;
  };
  const socket = connect({ host, port, noDelay: true, onread: { buffer: INPUT, callback } });
  const client: Client = protocol === "redis" ? new RedisClient(socket, operation) : new EtcdClient(socket, operation);
  await new Promise<void>((resolve, reject) => socket.once("connect", resolve).once("error", reject));
  return client;
}

/** Returns the next encoded request of a load. */
type NextRequest = () => Buffer;

class RedisClient implements Client {
  readonly #socket: Socket;
  readonly #next: NextRequest;
  readonly #answerBytes: number;
  readonly #firstByte: number;
  #missingBytes = 0;
  #done: () => void = () => undefined;

  constructor(socket: Socket, operation: LoadOptions["operation"]) {
    this.#socket = socket;
    this.#next = redisRequests[operation]();
    this.#answerBytes = operation !== "read" ? "+OK\r\n".length : `$${VALUE_BYTES}\r\n\r\n`.length + VALUE_BYTES;
    this.#firstByte = (operation !== "read" ? "+" : "$").charCodeAt(0);
  }

  read(bytes: Buffer): void {
    const isFirst = this.#missingBytes % this.#answerBytes === 0;
    this.#missingBytes -= bytes.length;
    if ((isFirst && bytes[0] !== this.#firstByte) || this.#missingBytes < 0)
      throw new Error(`redis: unexpected answer ${bytes.toString("latin1", 0, 200)}`);
    if (this.#missingBytes === 0) this.#done();
  }

  send(count: number, done: () => void): void {
    this.#done = done;
    this.#missingBytes = count * this.#answerBytes;
    this.#socket.write(count === 1 ? this.#next() : Buffer.concat(Array.from({ length: count }, this.#next)));
  }

  close(): void {
    this.#socket.destroy();
  }
}

/** Returns a function that encodes the requests for the fixed set of keys, once for all connections. */
function prepared(of: (key: string) => Buffer): () => NextRequest {
  let requests: readonly Buffer[] | undefined;
  let key = 0;
  return () => {
    const all = (requests ??= Array.from({ length: KEYS }, (_, number) => of(keyOf(number))));
    return () => all[(key = (key + 7919) % KEYS)]!;
  };
}

/** Returns requests with random keys and values. */
function random(of: (key: string, value: string) => Buffer): NextRequest {
  return () => {
    const from = randomInt(LETTERS.length - INSERT_BYTES);
    return of(keyOf(randomInt(1e12)), LETTERS.slice(from, from + INSERT_BYTES));
  };
}

const redisRequests = {
  write: prepared((key) => respOf(["SET", key, VALUE.toString()])),
  read: prepared((key) => respOf(["GET", key])),
  insert: () => random((key, value) => respOf(["SET", key, value])),
};

function respOf(words: readonly string[]): Buffer {
  return Buffer.from(`*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`);
}

// HTTP/2, as far as gRPC calls need it: all requests have the same headers, which are sent as literals.
const PREFACE = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const NO_BYTES = Buffer.alloc(0);
const FRAME_BYTES = 9;
const DATA = 0;
const HEADERS = 1;
const RESET = 3;
const SETTINGS = 4;
const PING = 6;
const WINDOW_UPDATE = 8;
const END_STREAM = 1;
const ACK = 1;
const END_HEADERS = 4;
const WINDOW_BYTES = 32_768;

class EtcdClient implements Client {
  readonly #socket: Socket;
  readonly #next: NextRequest;
  readonly #headers: Buffer;
  #rest: Buffer = NO_BYTES;
  #stream = 1;
  #missing = 0;
  #consumed = 0;
  #done: () => void = () => undefined;

  constructor(socket: Socket, operation: LoadOptions["operation"]) {
    this.#socket = socket;
    this.#next = etcdRequests[operation]();
    this.#headers = headerBlock(operation !== "read" ? "/etcdserverpb.KV/Put" : "/etcdserverpb.KV/Range");
    socket.write(Buffer.concat([Buffer.from(PREFACE), frame(SETTINGS, 0, 0, Buffer.alloc(0))]));
  }

  send(count: number, done: () => void): void {
    this.#done = done;
    this.#missing = count;
    const frames: Buffer[] = [];
    for (let sent = 0; sent < count; sent++, this.#stream += 2) {
      frames.push(frame(HEADERS, END_HEADERS, this.#stream, this.#headers));
      frames.push(frame(DATA, END_STREAM, this.#stream, this.#next()));
    }
    this.#socket.write(Buffer.concat(frames));
  }

  close(): void {
    this.#socket.destroy();
  }

  read(bytes: Buffer): void {
    const input = this.#rest.length === 0 ? bytes : Buffer.concat([this.#rest, bytes]);
    let at = 0;
    while (at + FRAME_BYTES <= input.length) {
      const length = input.readUIntBE(at, 3);
      const end = at + FRAME_BYTES + length;
      if (end > input.length) break;
      this.#frame(input[at + 3]!, input[at + 4]!, input.subarray(at + FRAME_BYTES, end));
      at = end;
    }
    this.#rest = at === input.length ? NO_BYTES : Buffer.from(input.subarray(at));
  }

  #frame(type: number, flags: number, content: Buffer): void {
    if (type === SETTINGS && (flags & ACK) === 0) this.#socket.write(frame(SETTINGS, ACK, 0, Buffer.alloc(0)));
    else if (type === PING && (flags & ACK) === 0) this.#socket.write(frame(PING, ACK, 0, content));
    else if (type === DATA) this.#consume(content.length);
    else if (type === RESET) throw new Error("etcd reset a call");
    else if (type === HEADERS && (flags & END_STREAM) !== 0) {
      this.#missing -= 1;
      if (this.#missing === 0) this.#done();
    }
  }

  #consume(bytes: number): void {
    this.#consumed += bytes;
    if (this.#consumed < WINDOW_BYTES) return;
    const size = Buffer.alloc(4);
    size.writeUInt32BE(this.#consumed);
    this.#socket.write(frame(WINDOW_UPDATE, 0, 0, size));
    this.#consumed = 0;
  }
}

const etcdRequests = {
  write: prepared((key) => grpcMessage(Buffer.concat([bytesField(1, key), bytesField(2, VALUE)]))),
  read: prepared((key) => grpcMessage(bytesField(1, key))),
  insert: () => random((key, value) => grpcMessage(Buffer.concat([bytesField(1, key), bytesField(2, value)]))),
};

function grpcMessage(message: Buffer): Buffer {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

function frame(type: number, flags: number, stream: number, content: Buffer): Buffer {
  const bytes = Buffer.allocUnsafe(FRAME_BYTES + content.length);
  bytes.writeUIntBE(content.length, 0, 3);
  bytes[3] = type;
  bytes[4] = flags;
  bytes.writeUInt32BE(stream, 5);
  bytes.set(content, FRAME_BYTES);
  return bytes;
}

function headerBlock(path: string): Buffer {
  const headers = {
    ":method": "POST",
    ":scheme": "http",
    ":path": path,
    ":authority": "localhost",
    "content-type": "application/grpc",
    te: "trailers",
  };
  // A zero byte begins a literal header that is not indexed. All lengths are below 127.
  const parts = Object.entries(headers).map(([name, value]) =>
    Buffer.concat([Buffer.of(0, name.length), Buffer.from(name), Buffer.of(value.length), Buffer.from(value)]),
  );
  return Buffer.concat(parts);
}
