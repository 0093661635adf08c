// A minimal Redis client. It never repeats a command, so it cannot cause duplicates.
import { connect, type Socket } from "node:net";
import type { Address } from "@quorate/server";
import { decode, encode, type Wire } from "@quorate/test-kit";
import type { Target } from "./messages.ts";
import type { Line, LineListener, Protocol, Reader } from "./protocol.ts";

export const redis: Protocol = { unansweredMax: 64, line, reader };

function line({ redis: address }: Target, listener: LineListener): Line {
  const unanswered: number[] = [];
  const connection = new RespConnection(address, {
    opened: () => listener.opened(),
    replied(reply) {
      const number = unanswered.shift();
      if (number === undefined) throw new Error(`a reply without a command: ${JSON.stringify(reply)}`);
      if (reply === "OK") listener.answered(number, undefined);
      else listener.answered(number, reply instanceof RespError ? reply.code : JSON.stringify(reply));
    },
    ended: (reason) => listener.ended(reason),
  });
  return {
    write(number, key, value) {
      unanswered.push(number);
      connection.send(["SET", key, value]);
    },
    close: () => connection.close(),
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
  /** The first word, or the reason after `TRYAGAIN`. */
  readonly code: string;
  readonly message: string;

  constructor(message: string) {
    this.message = message;
    this.code = message.replace(/^TRYAGAIN /, "").split(" ", 1)[0]!;
  }
}

interface RespListener {
  opened(): void;
  replied(reply: Reply): void;
  /** An error code, or `closed`. */
  ended(reason: string): void;
}

class RespConnection {
  readonly #socket: Socket;
  readonly #listener: RespListener;
  /** Received and not read yet, one character for each byte. */
  #text = "";
  #isEnded = false;

  constructor({ host, port }: Address, listener: RespListener) {
    this.#listener = listener;
    this.#socket = connect({ host, port, noDelay: true });
    this.#socket.on("connect", () => listener.opened());
    this.#socket.setEncoding("latin1").on("data", (text: string) => this.#read(text));
    this.#socket.on("error", (error: NodeJS.ErrnoException) => this.#end(error.code ?? error.message));
    this.#socket.on("close", () => this.#end("closed"));
  }

  send(words: readonly string[]): void {
    this.#socket.write(encode(words.map((word) => Buffer.from(word).toString("latin1"))), "latin1");
  }

  close(): void {
    this.#isEnded = true;
    this.#socket.destroy();
  }

  #end(reason: string): void {
    if (this.#isEnded) return;
    this.close();
    this.#listener.ended(reason);
  }

  #read(text: string): void {
    this.#text += text;
    let at = 0;
    for (let found = decode(this.#text); found !== undefined; found = decode(this.#text, at)) {
      at = found.end;
      this.#listener.replied(replyOf(found.wire));
      if (this.#isEnded) return;
    }
    this.#text = this.#text.slice(at);
  }
}

function replyOf({ type, value }: Wire): Reply {
  if (value === null) return null;
  if (typeof value !== "string") return value.map(replyOf);
  if (type === "-") return new RespError(value);
  return type === ":" ? Number(value) : Buffer.from(value, "latin1").toString();
}

/** The connection ended before the reply arrived. */
export class ConnectionEnded {
  readonly reason: string;

  constructor(reason: string) {
    this.reason = reason;
  }
}

/** Runs one command at a time. Reconnects for the next command if the connection has ended. */
export class RedisClient {
  readonly #address: Address;
  #connection: RespConnection | undefined;
  #resolve: ((reply: Reply | ConnectionEnded) => void) | undefined;

  constructor(address: Address) {
    this.#address = address;
  }

  run(words: readonly string[]): Promise<Reply | ConnectionEnded> {
    this.#connection ??= new RespConnection(this.#address, {
      opened() {},
      replied: (reply) => this.#finish(reply),
      ended: (reason) => {
        this.#connection = undefined;
        this.#finish(new ConnectionEnded(reason));
      },
    });
    return new Promise((resolve) => {
      this.#resolve = resolve;
      this.#connection?.send(words);
    });
  }

  close(): void {
    this.#connection?.close();
    this.#connection = undefined;
  }

  #finish(reply: Reply | ConnectionEnded): void {
    const resolve = this.#resolve;
    this.#resolve = undefined;
    resolve?.(reply);
  }
}
