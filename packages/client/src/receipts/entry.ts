// Reads an entry of the hash chain. docs/reference/specification.md specifies the bytes.
import { decodeUtf8, Reader } from "@quorate/core";
import type { JsonReply } from "../base/api.ts";
import { toBase64 } from "../base/command.ts";
import { QuorateError } from "../base/errors.ts";

/** The command and its reply that a receipt proves. Bytes that are not UTF-8 are a `Uint8Array`. */
export interface Entry {
  /** The position of the entry in the hash chain of receipts, from 1. */
  readonly number: number;
  /** The epoch whose members signed the receipt. */
  readonly epoch: number;
  /** The index of the commit in which the command has run. `time` is the log time of that commit. */
  readonly index: number;
  readonly time: number;
  /** The user that ran the command. Empty if the cluster has no users. */
  readonly user: string;
  readonly database: number;
  readonly tag: string | Uint8Array;
  readonly words: readonly (string | Uint8Array)[];
  /**
   * The command's reply, in the form of the HTTP API. An error reply does not contain the usual message, but the error's code,
   * its identifier and the values that the message would show. It has `committed` if the command has failed after an effect.
   */
  readonly reply: JsonReply;
}

const KINDS =
  "simple error integer bulk null null-array array set map pairs double boolean verbatim named decimal dual".split(" ");

const EFFECT_KEPT = 2;

export function readEntry(bytes: Uint8Array, epoch: number): Entry {
  const reader = new Reader(bytes);
  const entry = {
    number: reader.varint(),
    epoch,
    user: textOf(reader),
    index: reader.varint(),
    time: reader.varint(),
    database: reader.varint(),
    tag: wordOf(reader),
    words: listOf(reader, wordOf),
    reply: replyOf(reader),
  };
  reader.end();
  if (reader.failure === undefined) return entry;
  throw new QuorateError("UNPROVEN", "the entry has an unknown format; use a newer @quorate/client");
}

function wordOf(reader: Reader): string | Uint8Array {
  const bytes = reader.sized(reader.remaining);
  return decodeUtf8(bytes) ?? bytes;
}

const textOf = (reader: Reader): string => new TextDecoder().decode(reader.sized(reader.remaining));

const listOf = <Item>(reader: Reader, read: (reader: Reader) => Item): Item[] =>
  Array.from({ length: reader.count(reader.remaining, 1) }, () => read(reader));

const pairOf = (reader: Reader): readonly [JsonReply, JsonReply] => [replyOf(reader), replyOf(reader)];

function bulkOf(reader: Reader): JsonReply {
  const word = wordOf(reader);
  return typeof word === "string" ? word : { base64: toBase64(word) };
}

function replyOf(reader: Reader): JsonReply {
  switch (KINDS[reader.byte()]) {
    case "simple":
      return textOf(reader);
    case "error": {
      const hasEffect = reader.byte() === EFFECT_KEPT;
      const error = errorText(textOf(reader), listOf(reader, replyOf));
      return hasEffect ? { error, committed: true } : { error };
    }
    case "integer": {
      const integer = textOf(reader);
      return Number.isSafeInteger(Number(integer)) ? Number(integer) : { integer };
    }
    case "bulk":
      return bulkOf(reader);
    case "null":
    case "null-array":
      return null;
    case "array":
    case "set":
      return listOf(reader, replyOf);
    case "map":
    case "named":
      return { map: listOf(reader, pairOf) };
    case "pairs":
      return listOf(reader, pairOf);
    case "double":
      return doubleOf(textOf(reader));
    case "decimal":
      return Number(textOf(reader));
    case "dual":
      replyOf(reader);
      return replyOf(reader);
    case "boolean":
      return reader.flag();
    case "verbatim":
      reader.take(3);
      return bulkOf(reader);
    default:
      return reader.fail("bad-tag");
  }
}

function doubleOf(text: string): JsonReply {
  const isExact = Number.isFinite(Number(text)) && text !== "-0";
  return isExact ? Number(text) : { double: text.toLowerCase().replace("infinity", "inf") };
}

/**
 * Builds the text of an error from its id and arguments. The id `verbatim` stands for an error whose whole text is its argument,
 * such as the error of a script.
 */
function errorText(id: string, args: readonly JsonReply[]): string {
  const texts = args.map((arg) => (typeof arg === "string" ? arg : JSON.stringify(arg)));
  return [...(id === "verbatim" ? [] : [id]), ...texts].join(" ");
}
