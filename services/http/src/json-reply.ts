// Converts replies to JSON, and words from JSON to bytes. Values that JSON cannot represent exactly become objects with
// one field; numbers and texts that JSON may have changed are refused.
import { isUtf8 } from "node:buffer";
import type { JsonReply, JsonWord } from "@quorate/client/api";
import { type ByteString, byteString, type Reply } from "@quorate/machine";

/** Converts a reply to its JSON form. An error becomes `{ error }`, which says whether its command has left an effect. */
export function toJsonReply(reply: Reply): JsonReply {
  switch (reply.kind) {
    case "simple":
      return reply.text;
    case "error":
      return reply.effect === "kept"
        ? { error: readable(reply.text), committed: true }
        : { error: readable(reply.text) };
    case "integer":
      return typeof reply.value === "number" ? reply.value : { integer: String(reply.value) };
    case "bulk":
      return toJsonBytes(reply.value);
    case "verbatim":
      return toJsonBytes(reply.text);
    case "null":
    case "null-array":
      return null;
    case "array":
    case "set":
      return reply.items.map(toJsonReply);
    case "map":
    case "named":
      return { map: reply.entries.map(([key, value]) => [toJsonReply(key), toJsonReply(value)] as const) };
    case "pairs":
      return reply.entries.map(([left, right]) => [toJsonReply(left), toJsonReply(right)]);
    case "double":
      return isExact(reply.value) ? reply.value : { double: formatSpecial(reply.value) };
    case "decimal":
      return Number(reply.text);
    case "dual":
      return toJsonReply(reply.resp3);
    case "boolean":
      return reply.value;
    default:
      return reply satisfies never;
  }
}

export const itemsOf = (reply: Reply | undefined): readonly Reply[] => (reply?.kind === "array" ? reply.items : []);

/** Converts bytes to their JSON form: a string if they are valid UTF-8, and otherwise `{ base64 }`. */
export function toJsonBytes(value: ByteString): string | { readonly base64: string } {
  if (isAscii(value)) return value;
  const bytes = Buffer.from(value, "latin1");
  return isUtf8(bytes) ? bytes.toString("utf8") : { base64: bytes.toString("base64") };
}

/** Decodes bytes as text for an error message. Invalid UTF-8 becomes replacement characters. */
export function readable(value: ByteString): string {
  return isAscii(value) ? value : Buffer.from(value, "latin1").toString("utf8");
}

/**
 * Converts one word of a command (its name or an argument) from its JSON form to bytes. Returns an error text if the word is
 * invalid.
 */
export function toBytes(word: JsonWord): Uint8Array | string {
  if (typeof word === "string")
    return isWellFormed(word)
      ? Buffer.from(word, "utf8")
      : "the text contains half a surrogate pair; send the bytes as base64";
  if (typeof word === "number") {
    if (Number.isInteger(word) && !Number.isSafeInteger(word))
      return `${word} is too large for an exact JSON number; send it as text`;
    return Number.isFinite(word) ? Buffer.from(String(word), "latin1") : "the number is not finite";
  }
  const bytes = Buffer.from(word.base64, "base64");
  return bytes.toString("base64") === word.base64 ? bytes : "invalid base64; use the standard alphabet, with padding";
}

/** The bytes of a percent-encoded part of a URL; undefined if the encoding is invalid. */
export function percentDecoded(text: string): Uint8Array | undefined {
  if (/%(?![0-9a-fA-F]{2})/.test(text)) return undefined;
  const utf8 = byteString(Buffer.from(text, "utf8"));
  return Buffer.from(
    utf8.replace(/%(..)/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16))),
    "latin1",
  );
}

/** Whether JSON can represent a number exactly. JSON has no infinities or NaN, and `JSON.stringify` turns -0 into 0. */
function isExact(value: number): boolean {
  return Number.isFinite(value) && !Object.is(value, -0);
}

function formatSpecial(value: number): string {
  if (Number.isNaN(value)) return "nan";
  if (value === 0) return "-0";
  return value > 0 ? "inf" : "-inf";
}

function isAscii(value: string): boolean {
  for (let at = 0; at < value.length; at++) if (value.charCodeAt(at) > 0x7f) return false;
  return true;
}

function isWellFormed(text: string): boolean {
  return !/\p{Surrogate}/u.test(text);
}
