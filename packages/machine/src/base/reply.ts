// The replies of commands, independent of the protocol. Servers encode them as RESP2, RESP3 or JSON. The kinds are
// those of RESP3; where RESP2 differs, the kind says how.
import { type ByteString, copyOf, joined } from "./byte-string.ts";

export type Reply =
  /** A status in ASCII, such as OK. */
  | { readonly kind: "simple"; readonly text: string }
  | ErrorReply
  /** A signed 64-bit integer. A bigint only if a number would not be exact. */
  | { readonly kind: "integer"; readonly value: number | bigint }
  | { readonly kind: "bulk"; readonly value: ByteString }
  /** RESP2 has two forms of null, `$-1` and `*-1`. Which one a command returns is part of its contract. */
  | { readonly kind: "null" }
  | { readonly kind: "null-array" }
  | { readonly kind: "array"; readonly items: readonly Reply[] }
  /** RESP2: an array. */
  | { readonly kind: "set"; readonly items: readonly Reply[] }
  /** RESP2: a flat array of keys and values. */
  | { readonly kind: "map"; readonly entries: readonly (readonly [Reply, Reply])[] }
  /** Members with scores, fields with values. RESP3: an array of pairs. RESP2: a flat array. */
  | { readonly kind: "pairs"; readonly entries: readonly (readonly [Reply, Reply])[] }
  /** Values by name. RESP2: an array of pairs. */
  | { readonly kind: "named"; readonly entries: readonly (readonly [Reply, Reply])[] }
  /** RESP2: a bulk string, formatted by `formatDouble`. */
  | { readonly kind: "double"; readonly value: number }
  /** A double with these digits. RESP2: a bulk string. */
  | { readonly kind: "decimal"; readonly text: string }
  /** RESP2: the integer 1 or 0. */
  | { readonly kind: "boolean"; readonly value: boolean }
  /** A reply with another structure in RESP2, and its form in all other protocols. */
  | { readonly kind: "dual"; readonly resp2: Reply; readonly resp3: Reply }
  /** RESP2: a bulk string. */
  | { readonly kind: "verbatim"; readonly format: "txt" | "mkd"; readonly text: ByteString };

/** Errors of the machine have `id` and `args`, and the text follows from them. Errors of servers have only the text. */
export interface ErrorReply {
  readonly kind: "error";
  /** The first word is the code: `ERR syntax error`. */
  readonly text: ByteString;
  /** The code and the name of the declaration: `ERR kernel.syntax`. */
  readonly id?: string;
  /** Bulk strings, and errors that this one quotes. */
  readonly args?: readonly Reply[];
}

export const OK: Reply = { kind: "simple", text: "OK" };
export const NULL: Reply = { kind: "null" };
export const NULL_ARRAY: Reply = { kind: "null-array" };
export const EMPTY_ARRAY: Reply = { kind: "array", items: [] };

export function simple(text: string): Reply {
  return { kind: "simple", text: joined(text) };
}

export function bulk(value: ByteString): Reply {
  return { kind: "bulk", value: joined(value) };
}

export function bulkOrNull(value: ByteString | undefined): Reply {
  return value === undefined ? NULL : bulk(value);
}

/**
 * Uses a number if it is exact, so that equal integers are equal replies. Throws for a fraction or an infinity: the kernel then undoes
 * the command, whereas a kept reply that cannot be read would stop each replica.
 */
export function integer(value: number | bigint): Reply {
  const short = Number(value);
  return { kind: "integer", value: Number.isSafeInteger(short) ? short : BigInt(value) };
}

export function array(items: readonly Reply[]): Reply {
  return { kind: "array", items };
}

export function double(value: number): Reply {
  return { kind: "double", value };
}

export function dual(resp2: Reply, resp3: Reply): Reply {
  return { kind: "dual", resp2, resp3 };
}

/** An error in plain words, for servers. Commands of the machine use `declareErrors`. */
export function errorReply(text: ByteString): Reply {
  return { kind: "error", text: joined(text) };
}

/** Memory of a value besides its content. */
export const VALUE_BYTES = 64;

/** The approximate memory of a reply, for the reply limits. The words of a declared error do not count. Stops counting above `enough`. */
export function replyBytes(reply: Reply, enough: number): number {
  switch (reply.kind) {
    case "bulk":
      return VALUE_BYTES + reply.value.length;
    case "error":
      return reply.args === undefined ? VALUE_BYTES + reply.text.length : sumBytes(reply.args, enough);
    case "simple":
    case "decimal":
    case "verbatim":
      return VALUE_BYTES + reply.text.length;
    case "array":
    case "set":
      return sumBytes(reply.items, enough);
    case "dual":
      return sumBytes([reply.resp2, reply.resp3], enough);
    case "map":
    case "pairs":
    case "named": {
      let bytes = VALUE_BYTES;
      for (const pair of reply.entries) {
        bytes += sumBytes(pair, enough);
        if (bytes > enough) break;
      }
      return bytes;
    }
    default:
      return VALUE_BYTES;
  }
}

function sumBytes(replies: readonly Reply[], enough: number): number {
  let bytes = VALUE_BYTES;
  for (const reply of replies) {
    bytes += replyBytes(reply, enough);
    if (bytes > enough) break;
  }
  return bytes;
}

/**
 * Replaces the strings of a reply by copies, so that it keeps no more memory than `replyBytes` counts. The reply stays equal. Check its
 * size first: it may contain one long string many times.
 */
export function copyStrings(reply: Reply, stringBytesMax: number = Infinity): void {
  if (reply.kind === "bulk") {
    if (reply.value.length <= stringBytesMax) (reply as { value: ByteString }).value = copyOf(reply.value);
  } else if ("text" in reply) {
    if (reply.text.length <= stringBytesMax) (reply as { text: ByteString }).text = copyOf(reply.text);
    if (reply.kind === "error") for (const arg of reply.args ?? []) copyStrings(arg, stringBytesMax);
  } else if ("items" in reply) {
    for (const item of reply.items) copyStrings(item, stringBytesMax);
  } else if ("entries" in reply) {
    for (const pair of reply.entries) for (const item of pair) copyStrings(item, stringBytesMax);
  } else if (reply.kind === "dual") {
    for (const form of [reply.resp2, reply.resp3]) copyStrings(form, stringBytesMax);
  }
}
