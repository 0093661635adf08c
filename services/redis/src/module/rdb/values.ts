// The values of keys as Redis's dumps contain them. Values are written in Redis's general form of their type, and read in
// all forms of Redis 5.0 to 7.4.

import {
  ByteSet,
  type ByteString,
  type Collection,
  type CommandContext,
  DOCUMENT,
  type KeyEntry,
  memberKey,
  memberOf,
  parseDouble,
  wouldExceed,
  wrongType,
} from "@quorate/machine";
import { compareScored, type ScoredMember, SortedSet } from "../commands/sorted-set.ts";
import { Stream } from "../commands/stream.ts";
import { errors } from "../errors.ts";
import { readIntegerSet, readListpack, readZiplist } from "./compact.ts";
import { expiringFields, readFieldList, readFieldTable } from "./hashes.ts";
import { DumpReader } from "./reader.ts";
import { VERSION_7_4 } from "./seal.ts";
import { readStreamDump, writeStreamDump } from "./streams.ts";
import { dumpLength, dumpString, dumpU64 } from "./writer.ts";

/** The codes of the value types in a dump, named as in Redis. */
const TYPE = {
  string: 0,
  list: 1,
  set: 2,
  hash: 4,
  zset2: 5,
  module2: 7,
  listZiplist: 10,
  setIntset: 11,
  zsetZiplist: 12,
  hashZiplist: 13,
  listQuicklist: 14,
  streamListpacks: 15,
  hashListpack: 16,
  zsetListpack: 17,
  listQuicklist2: 18,
  streamListpacks2: 19,
  setListpack: 20,
  streamListpacks3: 21,
  hashMetadata: 24,
  hashListpackEx: 25,
} as const;

/**
 * The bytes with which the DUMP payload of a JSON document starts. Redis dumps a document as a value of the RedisJSON module, so
 * they are: the type code for module values, the ID of RedisJSON's data type with encoding version 3, and the code that announces
 * a string.
 */
const DOCUMENT_HEAD = String.fromCharCode(TYPE.module2) + dumpU64("\x45\xe2\x52\x38\xdf\x91\x2c\x03") + dumpLength(5);
const MODULE_END = dumpLength(0);

/** Returns the text of the JSON document in a dump, or undefined if the dump has another type. */
export function readDocument(context: CommandContext, dump: ByteString): ByteString | undefined {
  if (!dump.startsWith(DOCUMENT_HEAD)) return undefined;
  const reader = new DumpReader(dump.slice(DOCUMENT_HEAD.length), context);
  const text = reader.string();
  if (reader.take(1) !== MODULE_END || !reader.done) throw errors.badFormat();
  return text;
}

/**
 * Returns the version of the DUMP format that an encoded value needs, or undefined if the format of Redis 7.0 is enough. Only a
 * hash whose fields have expiry times needs a later version.
 */
export const versionOf = (value: ByteString): number | undefined =>
  value.charCodeAt(0) === TYPE.hashMetadata ? VERSION_7_4 : undefined;

export function writeValue(context: CommandContext, entry: KeyEntry): ByteString {
  const { keys, config } = context;
  if (entry.type === "string") return String.fromCharCode(TYPE.string) + dumpString(keys.bodyOf(entry));
  if (entry.type === DOCUMENT) return DOCUMENT_HEAD + dumpString(keys.bodyOf(entry)) + MODULE_END;
  if (entry.trees === undefined) throw wrongType();
  const collection = keys.open(entry);
  const { index } = collection;
  const all = (type: number, parts: Iterable<ByteString>, head = dumpLength(index.size)): ByteString => {
    let text = String.fromCharCode(type) + head;
    for (const part of parts) {
      text += part;
      if (text.length > config.replyBytesMax) throw wouldExceed(config.replyBytesMax);
    }
    return text;
  };
  const mapped = (print: (key: ByteString, value: ByteString) => ByteString): Iterable<ByteString> =>
    (function* () {
      for (const [key, value] of index.walk()) yield print(key, value);
    })();
  switch (entry.type) {
    case "list":
      return all(
        TYPE.list,
        mapped((_, element) => dumpString(element)),
      );
    case "set":
      return all(
        TYPE.set,
        mapped((key) => dumpString(memberOf(key))),
      );
    case "hash":
      if ((collection.expiries?.size ?? 0) > 0) return all(TYPE.hashMetadata, expiringFields(context, collection), "");
      return all(
        TYPE.hash,
        mapped((key, value) => dumpString(memberOf(key)) + dumpString(value)),
      );
    case "zset":
      return all(TYPE.zset2, scoredStrings(new SortedSet(collection)));
    case "stream":
      return (
        String.fromCharCode(TYPE.streamListpacks2) + writeStreamDump(context, new Stream(collection, context.meter))
      );
    default:
      throw wrongType();
  }
}

const view = new DataView(new ArrayBuffer(8));

function* scoredStrings(set: SortedSet): Generator<ByteString> {
  for (const { member, score } of set) {
    view.setFloat64(0, score, true);
    yield dumpString(member) + String.fromCharCode(...new Uint8Array(view.buffer));
  }
}

/** Decodes a DUMP payload, without its version and checksum, into a string or a new collection. */
export function readValue(context: CommandContext, dump: ByteString): ByteString | Collection {
  const reader = new DumpReader(dump, context);
  const type = reader.byte();
  const value = readTyped(context, reader, type);
  if (!reader.done) throw errors.badFormat();
  return value;
}

function readTyped(context: CommandContext, reader: DumpReader, type: number): ByteString | Collection {
  const strings = (perElement: number): readonly ByteString[] => {
    const found: ByteString[] = [];
    for (let left = perElement * reader.length(); left > 0; left--) found.push(reader.string());
    return found;
  };
  switch (type) {
    case TYPE.string:
      return reader.string();
    case TYPE.list:
      return newList(context, strings(1));
    case TYPE.listZiplist:
      return newList(context, readZiplist(reader));
    case TYPE.listQuicklist:
      return newList(context, ziplistElements(reader));
    case TYPE.listQuicklist2:
      return newList(context, quicklistElements(reader));
    case TYPE.set:
      return newSet(context, strings(1));
    case TYPE.setIntset:
      return newSet(context, readIntegerSet(reader));
    case TYPE.setListpack:
      return newSet(context, readListpack(reader));
    case TYPE.hashMetadata:
      return readFieldTable(context, reader);
    case TYPE.hashListpackEx:
      return readFieldList(context, reader);
    case TYPE.hash:
      return newHash(context, strings(2));
    case TYPE.hashZiplist:
      return newHash(context, readZiplist(reader));
    case TYPE.hashListpack:
      return newHash(context, readListpack(reader));
    case TYPE.zset2:
      return newSortedSet(context, binaryScores(reader));
    case TYPE.zsetZiplist:
      return newSortedSet(context, textScores(readZiplist(reader)));
    case TYPE.zsetListpack:
      return newSortedSet(context, textScores(readListpack(reader)));
    case TYPE.streamListpacks:
      return readStreamDump(context, reader, 1);
    case TYPE.streamListpacks2:
      return readStreamDump(context, reader, 2);
    case TYPE.streamListpacks3:
      return readStreamDump(context, reader, 3);
    default:
      throw errors.badFormat();
  }
}

function ziplistElements(reader: DumpReader): readonly ByteString[] {
  const nodes: (readonly ByteString[])[] = [];
  for (let left = reader.length(); left > 0; left--) nodes.push(readZiplist(reader));
  return nodes.flat();
}

const PLAIN = 1;
const PACKED = 2;

/**
 * Reads the elements of a list in the quicklist encoding. A large element has its own node, and the other elements are in
 * listpacks.
 */
function quicklistElements(reader: DumpReader): readonly ByteString[] {
  const elements: ByteString[] = [];
  for (let left = reader.length(); left > 0; left--) {
    const container = reader.length();
    if (container !== PLAIN && container !== PACKED) throw errors.badFormat();
    for (const element of container === PLAIN ? [reader.string()] : readListpack(reader)) elements.push(element);
  }
  return elements;
}

function binaryScores(reader: DumpReader): readonly ScoredMember[] {
  const members: ScoredMember[] = [];
  for (let left = reader.length(); left > 0; left--) {
    const member = reader.string();
    const bytes = reader.take(8);
    for (let at = 0; at < 8; at++) view.setUint8(at, bytes.charCodeAt(at));
    members.push({ member, score: view.getFloat64(0, true) });
  }
  return members;
}

function textScores(words: readonly ByteString[]): readonly ScoredMember[] {
  const members: ScoredMember[] = [];
  for (let at = 0; at < words.length; at += 2)
    members.push({ member: words[at]!, score: parseDouble(words[at + 1] ?? "") ?? Number.NaN });
  return members;
}

function newList({ keys }: CommandContext, elements: readonly ByteString[]): Collection {
  const list = keys.newCollection("list");
  list.index.replaceAll(elements.map((element) => ["", element] as const));
  return checked(list, elements.length);
}

function newSet({ keys }: CommandContext, members: readonly ByteString[]): Collection {
  const set = keys.newCollection("set");
  set.index.putAll(members.map((member) => [memberKey(member), ""]));
  return checked(set, members.length);
}

function newHash({ keys }: CommandContext, words: readonly ByteString[]): Collection {
  const hash = keys.newCollection("hash");
  const length = Math.ceil(words.length / 2);
  hash.index.putAll(Array.from({ length }, (_, at) => [memberKey(words[2 * at]!), words[2 * at + 1] ?? ""]));
  return checked(hash, words.length / 2);
}

function newSortedSet({ keys }: CommandContext, members: readonly ScoredMember[]): Collection {
  if (
    members.some(({ score }) => Number.isNaN(score)) ||
    new ByteSet(members.map(({ member }) => member)).size < members.length
  )
    throw errors.badFormat();
  const set = new SortedSet(keys.newCollection("zset"));
  set.replaceAll(members.toSorted(compareScored));
  return checked(set.collection, members.length);
}

/**
 * Returns a restored collection after checking that it has `size` elements. Throws if the dump was empty or had duplicate
 * members.
 */
function checked(collection: Collection, size: number): Collection {
  if (size === 0 || collection.index.size !== size) throw errors.badFormat();
  return collection;
}
