// A client of a Redis server, for copying: words and replies are bytes (one character each), and commands do not wait for the
// replies of earlier ones.
import { connect, isIP, type Socket } from "node:net";
import { connect as connectTls, createSecureContext, type SecureContext } from "node:tls";
import { type ByteString, bytesOf, utf8 } from "@quorate/machine";
import { type Address, printAddress } from "@quorate/server";
import { encodeCommand } from "../module/resp.ts";

export class RespError extends Error {
  override readonly name: string = "RespError";
}

export type RespReply = ByteString | number | null | RespError | readonly RespReply[];

/** The error for a connection that could not be opened or has closed. */
export class ConnectionLost extends Error {
  override readonly name: string = "ConnectionLost";
  readonly code: "unavailable" = "unavailable";
}

export interface RespAddress {
  readonly host: string;
  readonly port: number;
  readonly tls: boolean;
  readonly user: string;
  readonly password: string;
}

export interface Servers extends Omit<RespAddress, "host" | "port"> {
  /** The addresses of the servers. One is used at a time, and the next one after a failure. */
  readonly addresses: readonly Address[];
}

const CONNECT_MS = 10_000;

const RETRY_MS = 500;
const UNANSWERED = /^(TRYAGAIN|LOADING|INDETERMINATE) /;

/** The TLS settings of all connections. A proxy opens thousands of them at once, and each would otherwise build its own. */
let secureContext: SecureContext | undefined;

/** Connects to a server. If `ip` is given, the host's name is not looked up, and serves only to check the certificate. */
export function dial({ host, port, tls }: Pick<RespAddress, "host" | "port" | "tls">, ip: string = host): Socket {
  const servername = isIP(host) === 0 ? host : "";
  const target = { host: servername === "" ? host : ip, port };
  if (!tls) return connect(target);
  secureContext ??= createSecureContext();
  return connectTls({ ...target, secureContext, servername });
}

export class RespClient {
  /** How often a command is sent again if a cluster cannot answer it now. Set it only on a connection that changes no data. */
  retries = 0;
  /** The IP address of the server. */
  readonly ip: string | undefined;
  readonly #socket: Socket;
  readonly #name: string;
  readonly #waiting: { resolve(reply: RespReply): void; reject(error: Error): void }[] = [];
  readonly #reader: Generator<undefined, never>;
  #text: ByteString = "";
  #at = 0;
  #end: Error | undefined;

  private constructor(socket: Socket, name: string) {
    this.#socket = socket;
    this.#name = name;
    this.ip = socket.remoteAddress;
    this.#reader = this.#read();
    this.#reader.next();
    socket.setEncoding("latin1").setNoDelay();
    socket.on("data", (chunk: string) => {
      this.#text = this.#text.slice(this.#at) + chunk;
      this.#at = 0;
      this.#reader.next();
    });
    socket.on("error", (error) => this.#fail(error.message));
    socket.on("close", () => this.#fail("the server closed the connection"));
  }

  /** Connects and signs in. `signal` closes the connection at any time. */
  static async connect({ host, port, tls, user, password }: RespAddress, signal?: AbortSignal): Promise<RespClient> {
    const name = printAddress({ host, port });
    const socket = dial({ host, port, tls });
    signal?.addEventListener("abort", () => socket.destroy(new Error("no answer in time")));
    const ready = new Promise<void>((resolve, reject) => {
      socket.once(tls ? "secureConnect" : "connect", resolve);
      socket.once("error", (error) => reject(new ConnectionLost(`cannot connect to ${name}: ${error.message}`)));
      setTimeout(() => reject(new ConnectionLost(`cannot connect to ${name} within 10 s`)), CONNECT_MS).unref();
    });
    try {
      await ready;
    } catch (error) {
      socket.destroy();
      throw error;
    }
    const client = new RespClient(socket, name);
    if (password === "") return client;
    const reply = await client.send(["AUTH", ...(user === "" ? [] : [utf8(user)]), utf8(password)]);
    if (!(reply instanceof RespError)) return client;
    client.close();
    throw new ConnectionLost(`${name} refused the password: ${reply.message}`);
  }

  /** Connects to the first of several servers that accepts the connection. */
  static async connectAny({ addresses: [first, ...others], ...credentials }: Servers): Promise<RespClient> {
    try {
      return await RespClient.connect({ ...credentials, ...first! });
    } catch (error) {
      if (others.length === 0) throw error;
      return await RespClient.connectAny({ ...credentials, addresses: others });
    }
  }

  /** Sends a command and returns its reply. An error reply of the server is returned, not thrown. */
  send(words: readonly ByteString[], retries: number = this.retries): Promise<RespReply> {
    if (retries > 0)
      return this.send(words, 0).then(async (reply) => {
        if (!(reply instanceof RespError && UNANSWERED.test(reply.message))) return reply;
        await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
        return await this.send(words, retries - 1);
      });
    if (this.#end !== undefined) return Promise.reject(this.#end);
    this.#socket.write(bytesOf(encodeCommand(words)));
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }

  /** Sends a command and returns its reply. An error reply of the server is thrown. */
  async run(...words: readonly ByteString[]): Promise<Exclude<RespReply, RespError>> {
    const reply = await this.send(words);
    if (reply instanceof RespError) throw reply;
    return reply;
  }

  /** Stops reading replies, and returns the paused socket. Its encoding is latin1. No command may be waiting. */
  detach(): Socket {
    return this.#socket.pause().removeAllListeners("data");
  }

  close(): void {
    this.#end ??= new ConnectionLost("the connection was closed");
    this.#socket.destroy();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #fail(reason: string): void {
    this.#end ??= new ConnectionLost(`the connection to ${this.#name} was lost: ${reason}`);
    for (const { reject } of this.#waiting.splice(0)) reject(this.#end);
  }

  /** Parses replies and resolves the waiting commands in order. The generator is resumed for each chunk of received data. */
  *#read(): Generator<undefined, never> {
    for (;;) {
      const reply = yield* this.#reply();
      this.#waiting.shift()?.resolve(reply);
    }
  }

  *#reply(): Generator<undefined, RespReply> {
    const line = yield* this.#line();
    const rest = line.slice(1);
    switch (line[0]) {
      case "+":
        return rest;
      case "-":
        return new RespError(rest);
      case ":":
        return Number(rest);
      case "$": {
        const length = Number(rest);
        if (length < 0) return null;
        while (this.#text.length < this.#at + length + 2) yield;
        const start = this.#at;
        this.#at += length + 2;
        return this.#text.slice(start, start + length);
      }
      case "*": {
        const length = Number(rest);
        if (length < 0) return null;
        const items: RespReply[] = [];
        while (items.length < length) items.push(yield* this.#reply());
        return items;
      }
      default:
        this.#socket.destroy(new Error("the server does not speak the Redis protocol"));
        for (;;) yield;
    }
  }

  *#line(): Generator<undefined, ByteString> {
    for (;;) {
      const end = this.#text.indexOf("\r\n", this.#at);
      if (end >= 0) {
        const start = this.#at;
        this.#at = end + 2;
        return this.#text.slice(start, end);
      }
      yield;
    }
  }
}
