// Decodes a value in any form that Redis 5.0 to 8.8 or Valkey writes. RESTORE and the import of RDB files both use it.
//
// A value is decoded in parts, so the caller needs memory only for one part. The decoder needs no state machine.
import type { Millis } from "@quorate/core";
import { type ByteString, parseDouble } from "@quorate/machine";
import { FIELD_EXPIRE_AT_MAX } from "../commands/hash-expiry.ts";
import type { ScoredMember } from "../commands/sorted-set.ts";
import { errors } from "../errors.ts";
import { readIntegerSet, readListpack, readZiplist } from "./compact.ts";
import { DOCUMENT_ID, MODULE_ITEM, TYPE, VERSION } from "./format.ts";
import type { DumpReader } from "./reader.ts";
import { decodeStream, type StreamPart } from "./streams.ts";

export interface Field {
  readonly name: ByteString;
  readonly value: ByteString;
  /** The expiry of the field as Unix time, or 0 if the field never expires. */
  readonly at: Millis;
}

export type Part =
  | { readonly kind: "string" | "document"; readonly value: ByteString }
  | { readonly kind: "list" | "set"; readonly elements: readonly ByteString[] }
  | { readonly kind: "hash"; readonly fields: readonly Field[] }
  | { readonly kind: "zset"; readonly members: readonly ScoredMember[] }
  /** A value of a module's type that the cluster lacks. The decoder has skipped the value. */
  | { readonly kind: "foreign"; readonly type: string }
  | StreamPart;

/** The number of elements, and their size, at which a part ends if the encoding has no nodes of its own. */
const PART = { length: 500, bytes: 256 * 1024 };
const PLAIN = 1;
const PACKED = 2;

/** Decodes the value that follows the code `type`. Throws for an unknown code, because the length of such a value is unknown too. */
export function* decodeValue(reader: DumpReader, type: number, version: number): Generator<Part> {
  const isValkey = version >= VERSION.valkey9;
  if (type >= TYPE.valkeyHash2 && isValkey !== (type === TYPE.valkeyHash2)) throw errors.dumpType(type);
  switch (type) {
    case TYPE.string:
      return yield { kind: "string", value: reader.string() };
    case TYPE.module2:
      return yield moduleValue(reader);
    case TYPE.list:
    case TYPE.set:
      for (const elements of inParts(reader, () => reader.string(), lengthOf))
        yield { kind: type === TYPE.list ? "list" : "set", elements };
      return;
    case TYPE.listZiplist:
      return yield { kind: "list", elements: readZiplist(reader) };
    case TYPE.listQuicklist:
    case TYPE.listQuicklist2:
      for (let left = reader.length(); left > 0; left--)
        yield { kind: "list", elements: type === TYPE.listQuicklist ? readZiplist(reader) : quicklistNode(reader) };
      return;
    case TYPE.setIntset:
      return yield { kind: "set", elements: readIntegerSet(reader) };
    case TYPE.setListpack:
      return yield { kind: "set", elements: readListpack(reader) };
    case TYPE.hash:
    case TYPE.hashMetadata:
    case TYPE.valkeyHash2:
      for (const fields of inParts(reader, fieldReader(reader, type), ({ name, value }) => name.length + value.length))
        yield { kind: "hash", fields };
      return;
    case TYPE.hashZiplist:
      return yield { kind: "hash", fields: packedFields(readZiplist(reader), 2) };
    case TYPE.hashListpack:
      return yield { kind: "hash", fields: packedFields(readListpack(reader), 2) };
    case TYPE.hashListpackEx:
      // The earliest expiry follows from the fields.
      reader.take(8);
      return yield { kind: "hash", fields: packedFields(readListpack(reader), 3) };
    case TYPE.zset2:
      for (const members of inParts(
        reader,
        () => binaryScore(reader),
        ({ member }) => member.length,
      ))
        yield { kind: "zset", members };
      return;
    case TYPE.zsetZiplist:
      return yield { kind: "zset", members: textScores(readZiplist(reader)) };
    case TYPE.zsetListpack:
      return yield { kind: "zset", members: textScores(readListpack(reader)) };
    default:
      if (!STREAM_FORMS.includes(type)) throw errors.dumpType(type === TYPE.array ? "array" : type);
      yield* decodeStream(reader, 1 + STREAM_FORMS.indexOf(type));
  }
}

const STREAM_FORMS: readonly number[] = [
  TYPE.streamListpacks,
  TYPE.streamListpacks2,
  TYPE.streamListpacks3,
  TYPE.streamListpacks4,
  TYPE.streamListpacks5,
];

const lengthOf = ({ length }: ByteString): number => length;

/** Reads a count, and then that many elements. */
function* inParts<T>(reader: DumpReader, read: () => T, bytesOf: (element: T) => number): Generator<readonly T[]> {
  let part: T[] = [];
  let bytes = 0;
  for (let left = reader.length(); left > 0; left--) {
    const element = read();
    part.push(element);
    bytes += bytesOf(element);
    if (left > 1 && part.length < PART.length && bytes < PART.bytes) continue;
    yield part;
    [part, bytes] = [[], 0];
  }
}

/** Reads a node of a list. A large element has its own node, and the other elements are in listpacks. */
function quicklistNode(reader: DumpReader): readonly ByteString[] {
  const container = reader.length();
  if (container !== PLAIN && container !== PACKED) throw errors.badFormat();
  return container === PLAIN ? [reader.string()] : readListpack(reader);
}

function field(name: ByteString, value: ByteString, at: Millis): Field {
  if (at > FIELD_EXPIRE_AT_MAX) throw errors.badFormat();
  return { name, value, at };
}

/** Reads the head of a hash that is not packed, and returns the function that reads one field. */
function fieldReader(reader: DumpReader, type: number): () => Field {
  if (type === TYPE.hash) return () => field(reader.string(), reader.string(), 0);
  if (type === TYPE.valkeyHash2)
    return () => {
      const name = reader.string();
      const value = reader.string();
      const at = Number(reader.signed(8));
      return field(name, value, at === -1 ? 0 : Math.max(1, at));
    };
  const first = reader.unsigned(8);
  return () => {
    const distance = reader.length();
    return field(reader.string(), reader.string(), distance === 0 ? 0 : first + distance - 1);
  };
}

/** Converts the elements of a packed hash to fields. With a `width` of 3, the expiry follows the name and the value. */
function packedFields(words: readonly ByteString[], width: 2 | 3): readonly Field[] {
  if (words.length % width !== 0) throw errors.badFormat();
  const fields: Field[] = [];
  for (let next = 0; next < words.length; next += width) {
    const at = width === 3 ? words[next + 2]! : "0";
    if (width === 3 && !/^[0-9]{1,15}$/.test(at)) throw errors.badFormat();
    fields.push(field(words[next]!, words[next + 1]!, Number(at)));
  }
  return fields;
}

function scored(member: ByteString, score: number | undefined): ScoredMember {
  if (score === undefined || Number.isNaN(score)) throw errors.badFormat();
  return { member, score };
}

const view = new DataView(new ArrayBuffer(8));

function binaryScore(reader: DumpReader): ScoredMember {
  const member = reader.string();
  const bytes = reader.take(8);
  for (let at = 0; at < 8; at++) view.setUint8(at, bytes.charCodeAt(at));
  return scored(member, view.getFloat64(0, true));
}

function textScores(words: readonly ByteString[]): readonly ScoredMember[] {
  const members: ScoredMember[] = [];
  for (let at = 0; at < words.length; at += 2) members.push(scored(words[at]!, parseDouble(words[at + 1] ?? "")));
  return members;
}

function moduleValue(reader: DumpReader): Part {
  const id = reader.u64();
  if (id !== DOCUMENT_ID) {
    skipModuleItems(reader);
    return { kind: "foreign", type: moduleTypeName(id) };
  }
  if (reader.length() !== MODULE_ITEM.string) throw errors.badFormat();
  const value = reader.string();
  if (reader.length() !== MODULE_ITEM.end) throw errors.badFormat();
  return { kind: "document", value };
}

export function skipModuleItems(reader: DumpReader): void {
  for (let item = reader.length(); item !== MODULE_ITEM.end; item = reader.length()) {
    reader.count();
    if (item === MODULE_ITEM.signed || item === MODULE_ITEM.unsigned) reader.u64();
    else if (item === MODULE_ITEM.float) reader.take(4);
    else if (item === MODULE_ITEM.double) reader.take(8);
    else if (item === MODULE_ITEM.string) reader.string();
    else throw errors.badFormat();
  }
}

const NAME_CHARACTERS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/** Returns the name of a module's type, as TYPE shows it. The id begins with its nine characters, in six bits each. */
function moduleTypeName(id: ByteString): string {
  let name = "";
  for (let bit = 0; bit < 54; bit += 6) {
    const pair = 256 * id.charCodeAt(bit >>> 3) + id.charCodeAt((bit >>> 3) + 1);
    name += NAME_CHARACTERS[(pair >>> (10 - (bit & 7))) & 63];
  }
  return name;
}
