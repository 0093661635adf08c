// Minimal clients for both systems, so that the load generator takes little CPU time away from the servers. Requests are prepared
// bytes. Of the answers, only their number and their success are read.
import { randomBytes, randomInt } from "node:crypto";
import { connect, type Socket } from "node:net";
import type { Address } from "@quorate/server";
import { bytesField } from "../cluster/load/etcd.ts";
import { GrpcConnection, GrpcError, grpcMessage, grpcMethod } from "../cluster/load/grpc.ts";
import { INSERT_BYTES, KEYS, type LoadOptions, VALUE_BYTES } from "./messages.ts";

export interface Client {
  /** Sends `count` commands together, and calls `done` after the last answer. */
  send(count: number, done: () => void): void;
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
  { operation, protocol, signIn }: LoadOptions,
  { host, port }: Address,
): Promise<Client> {
  if (protocol === "etcd") return await openEtcd(operation, { host, port }, signIn?.[0]);
  const callback = (length: number): boolean => {
    client.read(INPUT.subarray(0, length));
    return true;
  };
  const socket = connect({ host, port, noDelay: true, onread: { buffer: INPUT, callback } });
  const client: RedisClient = new RedisClient(socket, operation);
  await new Promise<void>((resolve, reject) => socket.once("connect", resolve).once("error", reject));
  if (signIn !== undefined) await client.signIn(signIn);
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

  /** Processes received bytes. The buffer is valid only during the call. */
  read(bytes: Buffer): void {
    const isFirst = this.#missingBytes % this.#answerBytes === 0;
    this.#missingBytes -= bytes.length;
    if ((isFirst && bytes[0] !== this.#firstByte) || this.#missingBytes < 0)
      throw new Error(`redis: unexpected answer ${bytes.toString("latin1", 0, 200)}`);
    if (this.#missingBytes === 0) this.#done();
  }

  /** Only a client that writes can sign in, because it expects `OK` as each answer. */
  signIn(words: readonly string[]): Promise<void> {
    return new Promise((resolve) => {
      this.#done = resolve;
      this.#missingBytes = this.#answerBytes;
      this.#socket.write(respOf(["AUTH", ...words]));
    });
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

function openEtcd(operation: LoadOptions["operation"], address: Address, token: string | undefined): Promise<Client> {
  const method = grpcMethod(`/etcdserverpb.KV/${operation === "read" ? "Range" : "Put"}`, token);
  const next = etcdRequests[operation]();
  return new Promise((resolve) => {
    const send = (count: number, done: () => void): void => {
      let missing = count;
      connection.call(method, Array.from({ length: count }, next), (answer) => {
        if (answer instanceof GrpcError) throw new Error(`etcd: unexpected answer ${answer.reason}`);
        if (--missing === 0) done();
      });
    };
    const connection = new GrpcConnection(
      address,
      {
        opened: () => resolve({ send, close: () => connection.close() }),
        ended(reason) {
          throw new Error(`etcd: the connection has ended: ${reason}`);
        },
      },
      token !== undefined,
    );
  });
}

const etcdRequests = {
  write: prepared((key) => grpcMessage(bytesField(1, key), bytesField(2, VALUE))),
  read: prepared((key) => grpcMessage(bytesField(1, key))),
  insert: () => random((key, value) => grpcMessage(bytesField(1, key), bytesField(2, value))),
};
