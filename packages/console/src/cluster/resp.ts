// The protocol of the Redis port. Replies get the form in which the HTTP API returns them.
import type { JsonReply, JsonWord } from "@quorate/client/api";
import { asText, bytesOf, joinBytes } from "../data/text.ts";

export interface RespReply {
  /**
   * The kind of reply. `text` is meant for people, such as a status or the reply of INFO. `push` is a message that answers no
   * command.
   */
  readonly kind: "value" | "text" | "push";
  readonly value: JsonReply;
}

const CARRIAGE_RETURN = 13;

export function encodeRequest(words: readonly JsonWord[]): Uint8Array<ArrayBuffer> {
  const parts = words.map(bytesOf).flatMap((bytes) => [bytesOf(`$${bytes.length}\r\n`), bytes, bytesOf("\r\n")]);
  return parts.reduce(joinBytes, bytesOf(`*${words.length}\r\n`));
}

export class ReplyParser {
  #bytes = new Uint8Array();
  #at = 0;

  /** Adds bytes from the connection to the parser's buffer, and returns all replies that are now complete. */
  push(bytes: Uint8Array): readonly RespReply[] {
    this.#bytes = joinBytes(this.#bytes.subarray(this.#at), bytes);
    const replies: RespReply[] = [];
    for (let start = 0; ; start = this.#at) {
      this.#at = start;
      const value = this.#value();
      if (value === undefined) {
        this.#at = start;
        return replies;
      }
      const type = String.fromCharCode(this.#bytes[start]!);
      replies.push({ kind: type === ">" ? "push" : "+=".includes(type) ? "text" : "value", value });
    }
  }

  /** Parses the next reply. Returns undefined if it has not arrived completely. */
  #value(): JsonReply | undefined {
    const end = this.#bytes.indexOf(CARRIAGE_RETURN, this.#at);
    const head = end < 0 ? undefined : this.#line(end - this.#at);
    if (head === undefined) return undefined;
    const line = new TextDecoder().decode(head);
    const type = line[0];
    const rest = line.slice(1);
    const number = Number(rest);
    switch (type) {
      case "+":
        return rest;
      case "-":
        return { error: rest };
      case ":":
        return Number.isSafeInteger(number) ? number : { integer: rest };
      case ",":
        return Number.isFinite(number) && !Object.is(number, -0) ? number : { double: rest };
      case "#":
        return rest === "t";
      case "_":
        return null;
      case "$":
      case "=": {
        if (number < 0) return null;
        const bytes = this.#line(number)?.subarray(type === "=" ? "txt:".length : 0);
        return bytes && (asText(bytes, true) ?? { base64: btoa(Array.from(bytes, characterOf).join("")) });
      }
      case "%": {
        const items = this.#items(2 * number);
        return (
          items && { map: Array.from({ length: number }, (_, at) => [items[2 * at]!, items[2 * at + 1]!] as const) }
        );
      }
      default:
        return number < 0 ? null : this.#items(number);
    }
  }

  #items(count: number): readonly JsonReply[] | undefined {
    const items: JsonReply[] = [];
    while (items.length < count) {
      const item = this.#value();
      if (item === undefined) return undefined;
      items.push(item);
    }
    return items;
  }

  /**
   * Consumes `length` bytes and the line end after them, and returns those bytes. Returns undefined if they have not all arrived.
   */
  #line(length: number): Uint8Array | undefined {
    const start = this.#at;
    if (start + length + 2 > this.#bytes.length) return undefined;
    this.#at += length + 2;
    return this.#bytes.subarray(start, start + length);
  }
}

const characterOf = (byte: number): string => String.fromCharCode(byte);
