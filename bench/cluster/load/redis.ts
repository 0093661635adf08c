// Adapts the Redis client of the test kit to the benchmarks. It never repeats a command, so it cannot cause duplicates.
import type { Address } from "@quorate/server";
import { RespClient, type Wire } from "@quorate/test-kit";
import type { Target } from "./messages.ts";
import type { Line, LineListener, Protocol, Reader } from "./protocol.ts";

export const redis: Protocol = { line, reader };

function line({ redis: { host, port } }: Target, listener: LineListener): Line {
  const unanswered: number[] = [];
  let client: RespClient | undefined;
  let disconnect = (): void => {};
  let isClosed = false;
  async function readReplies(): Promise<void> {
    client = await RespClient.connect(port, host, (close) => (disconnect = close));
    listener.opened();
    for (let wire = await client.wire(); !isClosed; wire = await client.wire()) {
      const number = unanswered.shift();
      const reply = replyOf(wire);
      if (number === undefined) throw new Error(`a reply without a command: ${JSON.stringify(reply)}`);
      if (reply === "OK") listener.answered(number, undefined);
      else listener.answered(number, reply instanceof RespError ? reply.code : JSON.stringify(reply));
    }
  }
  // Any failure other than the end of the connection is an unhandled rejection, which stops the benchmark.
  void readReplies().catch((error: unknown) => {
    if (!isClosed) listener.ended(reasonOf(error, client));
  });
  return {
    write(number, key, value) {
      unanswered.push(number);
      client!.send(bytesOf(["SET", key, value]));
    },
    close() {
      isClosed = true;
      disconnect();
    },
  };
}

function reader({ redis: address }: Target): Reader {
  const client = new RedisClient(address);
  return {
    async read(keys) {
      const values = await client.run(["MGET", ...keys]);
      if (!Array.isArray(values)) throw new Error(`MGET failed: ${JSON.stringify(values)}`);
      return values as readonly (string | null)[];
    },
    close: () => client.close(),
  };
}

export type Reply = string | number | null | RespError | readonly Reply[];

export class RespError {
  /** The error code: the first word of the message, or the word after `TRYAGAIN`. */
  readonly code: string;
  readonly message: string;

  constructor(message: string) {
    this.message = message;
    this.code = message.replace(/^TRYAGAIN /, "").split(" ", 1)[0]!;
  }
}

/** The result of a command whose connection closed before the reply arrived. */
export class ConnectionEnded {
  readonly reason: string;

  constructor(reason: string) {
    this.reason = reason;
  }
}

/** A Redis client that runs one command at a time. If the connection has closed, it reconnects for the next command. */
export class RedisClient {
  readonly #address: Address;
  #client: RespClient | undefined;
  #disconnect = (): void => {};

  constructor(address: Address) {
    this.#address = address;
  }

  async run(words: readonly string[]): Promise<Reply | ConnectionEnded> {
    const { host, port } = this.#address;
    let client = isOpen(this.#client) ? this.#client : undefined;
    try {
      this.#client = client ??= await RespClient.connect(port, host, (close) => (this.#disconnect = close));
      client.send(bytesOf(words));
      return replyOf(await client.wire());
    } catch (error) {
      return new ConnectionEnded(reasonOf(error, client));
    }
  }

  close(): void {
    this.#disconnect();
  }
}

const isOpen = (client: RespClient | undefined): boolean => client?.socket.readyState === "open";

/**
 * Returns why a connection has ended: an error code, or `closed`. `client` is undefined if the connection could not be opened.
 * If the connection is still open, `error` has another cause, such as an invalid reply, and is thrown again.
 */
function reasonOf(error: unknown, client: RespClient | undefined): string {
  if (isOpen(client)) throw error;
  const cause = (client === undefined ? error : client.socket.errored) as NodeJS.ErrnoException | null;
  return cause?.code ?? cause?.message ?? "closed";
}

/** Encodes each word of a command as UTF-8, and returns it as a string in which each character stands for one byte. */
const bytesOf = (words: readonly string[]): string[] => words.map((word) => Buffer.from(word).toString("latin1"));

function replyOf({ type, value }: Wire): Reply {
  if (value === null) return null;
  if (typeof value !== "string") return value.map(replyOf);
  if (type === "-") return new RespError(value);
  return type === ":" ? Number(value) : Buffer.from(value, "latin1").toString();
}
