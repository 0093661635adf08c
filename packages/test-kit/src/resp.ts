// A Redis client for tests, written independently of the server under test. It reads RESP2 and RESP3 strictly: a reply that
// breaks the protocol throws.
import { connect, type Socket } from "node:net";
import { atEnd } from "./clean-up.ts";

/** A reply as sent: its type byte, and its text (one character per byte) or its items. Maps are flat lists. */
export type Wire =
  | { readonly type: "+" | "-" | ":" | "$" | "," | "#" | "="; readonly value: string }
  | { readonly type: "$" | "*" | "_"; readonly value: null }
  | { readonly type: "*" | "~" | "%" | ">"; readonly value: readonly Wire[] };

export class RespClient {
  readonly socket: Socket;
  /** The bytes that were received but not read yet, one character per byte. */
  #text = "";
  #ended = false;
  #wake: () => void = () => {};

  private constructor(socket: Socket) {
    this.socket = socket;
    socket.setEncoding("latin1");
    socket.on("data", (text: string) => {
      this.#text += text;
      this.#wake();
    });
    const end = (): void => {
      this.#ended = true;
      this.#wake();
    };
    socket.on("end", end);
    socket.on("close", end);
    socket.on("error", () => {});
  }

  /**
   * Opens a connection to a Redis server. By default, the connection closes after the test. If `onEnd` is given, it is called
   * with a function that closes the connection, and the caller decides when to use that function.
   */
  static connect(port: number, host = "127.0.0.1", onEnd: (close: () => void) => void = atEnd): Promise<RespClient> {
    return new Promise((resolve, reject) => {
      const socket = connect({ port, host, noDelay: true });
      socket.once("error", reject);
      socket.once("connect", () => resolve(new RespClient(socket)));
      onEnd(() => socket.destroy());
    });
  }

  /** Sends raw bytes. Each character of the string is one byte. */
  write(bytes: string): void {
    this.socket.write(bytes, "latin1");
  }

  send(...commands: readonly (readonly string[])[]): void {
    this.write(commands.map(encode).join(""));
  }

  /** Waits for the next reply, and returns it in decoded form. */
  async wire(): Promise<Wire> {
    for (;;) {
      const decoded = decode(this.#text);
      if (decoded !== undefined) {
        this.#text = this.#text.slice(decoded.end);
        return decoded.wire;
      }
      if (this.#ended) throw new Error(`the server closed the connection; unread: ${JSON.stringify(this.#text)}`);
      await this.#more();
    }
  }

  /** Waits for the next reply, and returns it as text in the format of `printReply`. */
  async reply(): Promise<string> {
    return printReply(await this.wire());
  }

  async replies(count: number): Promise<string[]> {
    const replies: string[] = [];
    while (replies.length < count) replies.push(await this.reply());
    return replies;
  }

  /** Sends one command and reads its reply. */
  run(...words: readonly string[]): Promise<string> {
    this.send(words);
    return this.reply();
  }

  /** Waits until the server has closed the connection, and returns the bytes that were not read. */
  async end(): Promise<string> {
    while (!this.#ended) await this.#more();
    return this.#text;
  }

  close(): void {
    this.socket.destroy();
  }

  #more(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }
}

export function encode(words: readonly string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`;
}

/**
 * Formats a reply as short text: `OK`, `-ERR …`, `:1`, `"text"`, `nil`, `[…]` for an array, `{…}` for a map, and `>[…]` for a
 * RESP3 push message.
 */
export function printReply({ type, value }: Wire): string {
  if (value === null) return "nil";
  if (typeof value !== "string") {
    const items = value.map(printReply).join(" ");
    return type === "%" ? `{${items}}` : type === "*" ? `[${items}]` : `${type}[${items}]`;
  }
  if (type === "+") return value;
  return type === "$" ? JSON.stringify(value) : type + value;
}

interface Decoded {
  readonly wire: Wire;
  readonly end: number;
}

/**
 * Decodes the reply that starts at offset `at` of `bytes` (one character per byte). Returns undefined if the reply is incomplete.
 */
export function decode(bytes: string, at = 0): Decoded | undefined {
  const lineEnd = bytes.indexOf("\r\n", at);
  if (lineEnd < 0) return undefined;
  const type = bytes[at]!;
  const line = bytes.slice(at + 1, lineEnd);
  const start = lineEnd + 2;
  if (/[\r\n]/.test(line)) throw new Error(`a line contains a single CR or LF: ${JSON.stringify(line)}`);
  switch (type) {
    case "+":
    case "-":
      return { wire: { type, value: line }, end: start };
    case ":":
      return { wire: { type, value: matching(line, /^-?\d+$/) }, end: start };
    case ",":
      return { wire: { type, value: matching(line, /^(nan|-?inf|-?\d+(\.\d+)?(e[+-]?\d+)?)$/) }, end: start };
    case "#":
      return { wire: { type, value: matching(line, /^[tf]$/) }, end: start };
    case "_":
      matching(line, /^$/);
      return { wire: { type, value: null }, end: start };
    case "$":
    case "=": {
      if (type === "$" && line === "-1") return { wire: { type, value: null }, end: start };
      const end = start + Number(matching(line, /^\d+$/));
      if (bytes.length < end + 2) return undefined;
      if (bytes.slice(end, end + 2) !== "\r\n") throw new Error("a bulk string has another length than declared");
      return { wire: { type, value: bytes.slice(start, end) }, end: end + 2 };
    }
    case "*":
    case "~":
    case "%":
    case ">":
      if (type === "*" && line === "-1") return { wire: { type, value: null }, end: start };
      return decodeItems(bytes, start, type, Number(matching(line, /^\d+$/)) * (type === "%" ? 2 : 1));
    default:
      throw new Error(`no RESP type starts with ${JSON.stringify(type)}`);
  }
}

function decodeItems(bytes: string, start: number, type: "*" | "~" | "%" | ">", count: number): Decoded | undefined {
  const items: Wire[] = [];
  let end = start;
  while (items.length < count) {
    const item = decode(bytes, end);
    if (item === undefined) return undefined;
    items.push(item.wire);
    end = item.end;
  }
  return { wire: { type, value: items }, end };
}

function matching(text: string, pattern: RegExp): string {
  if (!pattern.test(text)) throw new Error(`${JSON.stringify(text)} does not match ${pattern}`);
  return text;
}
