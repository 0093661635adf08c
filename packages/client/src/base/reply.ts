// Decodes replies. A reply that does not have the expected type is an error, never a converted value.
import type { JsonReply, Rejection } from "./api.ts";
import { fromBase64 } from "./command.ts";
import { CommittedError, ReplyError } from "./errors.ts";

/** Any reply, as `command()` returns it. */
export type Value = string | number | bigint | boolean | null | Uint8Array | Value[] | Map<Value, Value> | Error;

/** A function that converts a reply of the HTTP API to a result. It throws a `ReplyError` if the reply has another form. */
export type Decode<R> = (reply: JsonReply) => R;

export const nothing: Decode<void> = () => undefined;

/** Decodes a reply as text. Throws if the reply is not valid UTF-8. */
export const text: Decode<string> = (reply) => {
  if (typeof reply === "string") return reply;
  if (typeof reply === "number") return String(reply);
  if (isObject(reply) && "integer" in reply) return reply.integer;
  if (isObject(reply) && "double" in reply) return reply.double;
  if (isObject(reply) && "base64" in reply)
    throw new ReplyError("the reply is not valid UTF-8; read it as bytes, with client.bytes", reply);
  throw unexpected("text", reply);
};

export const bytes: Decode<Uint8Array> = (reply) => {
  if (isObject(reply) && "base64" in reply) return fromBase64(reply.base64);
  return new TextEncoder().encode(text(reply));
};

export const integer: Decode<number> = (reply) => {
  if (typeof reply === "number") return reply;
  if (isObject(reply) && "integer" in reply)
    throw new ReplyError(`${reply.integer} is outside the safe integer range; command() returns it as a bigint`, reply);
  throw unexpected("an integer", reply);
};

export const float: Decode<number> = (reply) => {
  const value = isObject(reply) && "double" in reply ? reply.double : reply;
  if (typeof value === "number") return value;
  if (value === "inf") return Number.POSITIVE_INFINITY;
  if (value === "-inf") return Number.NEGATIVE_INFINITY;
  if (value === "nan") return Number.NaN;
  const number = typeof value === "string" && value !== "" ? Number(value) : Number.NaN;
  if (Number.isNaN(number)) throw unexpected("a number", reply);
  return number;
};

/** Decodes a boolean reply: the integer 1 or 0, or a RESP3 boolean. */
export const flag: Decode<boolean> = (reply) => (typeof reply === "boolean" ? reply : integer(reply) !== 0);

/**
 * Decodes the reply of a conditional command: true for `OK`, and false for null, which means that a condition prevented the
 * command.
 */
export const done: Decode<boolean> = (reply) => reply !== null;

export function orNull<R>(decode: Decode<R>): Decode<R | null> {
  return (reply) => (reply === null ? null : decode(reply));
}

export function list<R>(decode: Decode<R>): Decode<R[]> {
  return (reply) => {
    if (!isList(reply)) throw unexpected("a list", reply);
    return reply.map(decode);
  };
}

/** Returns a decoder for pairs, which a reply can have as a map, as an array of pairs, or as a flat array. */
export function pairs<A, B>(left: Decode<A>, right: Decode<B>): Decode<[A, B][]> {
  return (reply) => {
    if (isObject(reply) && "map" in reply) return reply.map.map(([a, b]) => [left(a), right(b)]);
    if (!isList(reply)) throw unexpected("pairs", reply);
    if (reply.every((item) => isList(item) && item.length === 2))
      return (reply as readonly (readonly JsonReply[])[]).map(([a, b]) => [left(a!), right(b!)]);
    if (reply.length % 2 !== 0) throw unexpected("pairs", reply);
    return Array.from({ length: reply.length / 2 }, (_, at) => [left(reply[2 * at]!), right(reply[2 * at + 1]!)]);
  };
}

export function record<R>(decode: Decode<R>): Decode<Record<string, R>> {
  const read = pairs(text, decode);
  return (reply) => Object.fromEntries(read(reply));
}

export function tuple(reply: JsonReply, length: number): readonly JsonReply[] {
  if (!isList(reply) || reply.length !== length) throw unexpected(`${length} values`, reply);
  return reply;
}

/**
 * Decodes a reply of any type. Bytes that are not UTF-8 become a `Uint8Array`, and integers outside the safe range become a
 * bigint.
 */
export const anything: Decode<Value> = (reply) => {
  if (isList(reply)) return reply.map(anything);
  if (!isObject(reply)) return reply;
  if ("base64" in reply) return fromBase64(reply.base64);
  if ("integer" in reply) return BigInt(reply.integer);
  if ("double" in reply) return float(reply);
  if ("map" in reply) return new Map(reply.map.map(([key, value]) => [anything(key), anything(value)]));
  return reply.committed ? new CommittedError(splitError(reply.error).code, reply.error) : new Error(reply.error);
};

/** Decodes a reply of any type like `anything`, but returns text as bytes. */
export const anythingInBytes: Decode<Value> = (reply) => {
  if (typeof reply === "string") return bytes(reply);
  if (isList(reply)) return reply.map(anythingInBytes);
  if (isObject(reply) && "map" in reply)
    return new Map(reply.map.map(([key, value]) => [anythingInBytes(key), anythingInBytes(value)]));
  return anything(reply);
};

export type CommandError = Rejection;

/** The error that a reply contains, such as `WRONGTYPE Operation …`. */
export function errorIn(reply: JsonReply): CommandError | undefined {
  return isObject(reply) && "error" in reply ? splitError(reply.error) : undefined;
}

/** Whether a reply is the error of a command that has left an effect. */
export const isCommittedError = (reply: JsonReply): boolean =>
  isObject(reply) && "error" in reply && reply.committed === true;

/** Splits an error into its code, the first word, and the rest. If that word is not in capitals, the code is `ERR`. */
export function splitError(text: string): CommandError {
  const [code = ""] = text.split(" ", 1);
  if (code !== code.toUpperCase()) return { code: "ERR", message: text };
  return { code, message: text.slice(code.length + 1) };
}

type JsonObject = Exclude<JsonReply, string | number | boolean | null | readonly JsonReply[]>;

function isObject(reply: JsonReply): reply is JsonObject {
  return typeof reply === "object" && reply !== null && !Array.isArray(reply);
}

function isList(reply: JsonReply): reply is readonly JsonReply[] {
  return Array.isArray(reply);
}

function unexpected(type: string, reply: JsonReply): ReplyError {
  return new ReplyError(`the reply should be ${type}, but it is ${JSON.stringify(reply).slice(0, 200)}`, reply);
}
