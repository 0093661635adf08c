// A minimal client of etcd's version 3 API: gRPC over HTTP/2, with the few protobuf fields that the benchmark needs. It
// never repeats a call. (The HTTP gateway of etcd would need one connection for each open write.)
import { setTimeout as pause } from "node:timers/promises";
import type { Address } from "@quorate/server";
import { GrpcConnection, GrpcError, grpcMessage, grpcMethod } from "./grpc.ts";
import type { Target } from "./messages.ts";
import type { Line, LineListener, Protocol, Reader } from "./protocol.ts";

const PUT: Buffer = grpcMethod("/etcdserverpb.KV/Put");
const TXN = "/etcdserverpb.KV/Txn";
const STATUS = "/etcdserverpb.Maintenance/Status";
/** The maximum number of keys in one read, which is etcd's limit on the operations in a transaction. */
const KEYS_MAX = 128;
const STATUS_TIMEOUT_MS = 1_000;
const RETRY_MS = 100;

export const etcd: Protocol = {
  line,
  reader,
  leader,
};

function line({ http }: Target, listener: LineListener): Line {
  const connection = new GrpcConnection(http, listener);
  return {
    write(number, key, value) {
      const put = grpcMessage(bytesField(1, key), bytesField(2, value));
      connection.call(PUT, [put], (answer) => {
        listener.answered(number, answer instanceof GrpcError ? answer.reason : undefined);
      });
    },
    close: () => connection.close(),
  };
}

function reader({ http }: Target): Reader {
  const client = new GrpcClient(http);
  return {
    async read(keys) {
      const values: (string | null)[] = [];
      for (let from = 0; from < keys.length; from += KEYS_MAX) {
        const part = keys.slice(from, from + KEYS_MAX);
        // A transaction that consists of ranges, each with one key.
        const ranges = part.map((key) => bytesField(2, bytesField(1, bytesField(1, key))));
        const responses = bytesOf(await client.call(TXN, Buffer.concat(ranges)), 3);
        if (responses.length !== part.length)
          throw new Error(`etcd returned ${responses.length} ranges instead of ${part.length}`);
        for (const response of responses) {
          const [pair] = bytesOf(firstField(response, 1), 2);
          values.push(pair === undefined ? null : firstField(pair, 5).toString());
        }
      }
      return values;
    },
    close: () => client.close(),
  };
}

interface Status {
  readonly member: bigint;
  readonly leader: bigint;
  readonly term: bigint;
}

/** Returns the index of etcd's leader in the newest term that any member reports. Retries until there is a leader. */
async function leader(targets: readonly Target[]): Promise<number> {
  for (;;) {
    const all = await Promise.all(targets.map(readStatus));
    const newest = all.reduce(
      (best, status) => (status !== undefined && status.term > (best?.term ?? -1n) ? status : best),
      undefined,
    );
    const index = all.findIndex((status) => status !== undefined && status.member === newest?.leader);
    if (index >= 0) return index;
    await pause(RETRY_MS);
  }
}

async function readStatus({ http }: Target): Promise<Status | undefined> {
  const client = new GrpcClient(http);
  try {
    const answer = await Promise.race([client.call(STATUS, Buffer.alloc(0)), pause(STATUS_TIMEOUT_MS)]);
    if (answer === undefined) return undefined;
    return { member: numberOf(firstField(answer, 1), 2), leader: numberOf(answer, 4), term: numberOf(answer, 6) };
  } catch {
    return undefined;
  } finally {
    client.close();
  }
}

/** A gRPC client whose calls return promises. It connects once, and does not reconnect. */
class GrpcClient {
  readonly #connection: GrpcConnection;
  readonly #ended: Promise<never>;

  constructor(address: Address) {
    let reject: (error: Error) => void = () => {};
    this.#ended = new Promise<never>((_, fail) => {
      reject = fail;
    });
    // The connection may close while no call is open.
    this.#ended.catch(() => {});
    this.#connection = new GrpcConnection(address, {
      opened() {},
      ended: (reason) => reject(new Error(`the connection to ${address.host}:${address.port} ended: ${reason}`)),
    });
  }

  call(path: string, message: Buffer): Promise<Buffer> {
    const answer = new Promise<Buffer>((resolve, reject) => {
      this.#connection.call(grpcMethod(path), [grpcMessage(message)], (result) => {
        if (result instanceof GrpcError) reject(new Error(`${path} failed: ${result.reason}`));
        else resolve(result);
      });
    });
    return Promise.race([answer, this.#ended]);
  }

  close(): void {
    this.#connection.close();
  }
}

// A minimal protobuf codec. It supports only fields with bytes (strings, nested messages) and integers.

const VARINT = 0;
const BYTES = 2;

export function bytesField(number: number, content: Buffer | string): Buffer {
  const bytes = typeof content === "string" ? Buffer.from(content) : content;
  return Buffer.concat([varint((number << 3) | BYTES), varint(bytes.length), bytes]);
}

/** Returns the contents of all length-delimited fields with this field number in a protobuf message. */
export function bytesOf(message: Buffer, number: number): readonly Buffer[] {
  return [...fieldsOf(message)].flatMap((field) =>
    field.number === number && typeof field.content !== "bigint" ? [field.content] : [],
  );
}

/**
 * Returns the integer field with this field number in a protobuf message. A missing field counts as 0, because protobuf omits
 * zeros.
 */
export function numberOf(message: Buffer, number: number): bigint {
  for (const field of fieldsOf(message))
    if (field.number === number && typeof field.content === "bigint") return field.content;
  return 0n;
}

function firstField(message: Buffer, number: number): Buffer {
  return bytesOf(message, number)[0] ?? Buffer.alloc(0);
}

function varint(value: number): Buffer {
  const bytes: number[] = [];
  let rest = value;
  for (; rest > 0x7f; rest >>>= 7) bytes.push((rest & 0x7f) | 0x80);
  return Buffer.from([...bytes, rest]);
}

function* fieldsOf(message: Buffer): Generator<{ readonly number: number; readonly content: Buffer | bigint }> {
  let at = 0;
  const readVarint = (): bigint => {
    let value = 0n;
    for (let shift = 0n; ; shift += 7n) {
      const byte = message[at++];
      if (byte === undefined) throw new Error(`a message ends amid a number: ${message.toString("hex")}`);
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
  };
  while (at < message.length) {
    const tag = Number(readVarint());
    const number = tag >>> 3;
    const type = tag & 7;
    if (type === VARINT) yield { number, content: readVarint() };
    else if (type === BYTES) {
      const length = Number(readVarint());
      if (at + length > message.length) throw new Error(`a message ends amid a field: ${message.toString("hex")}`);
      yield { number, content: message.subarray(at, at + length) };
      at += length;
    } else throw new Error(`field ${number} has the unsupported type ${type}`);
  }
}
