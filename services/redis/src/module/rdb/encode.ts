// Encodes a value in the general form that Redis has for its type. DUMP and the export of RDB files both use it.
import {
  type ByteString,
  type Collection,
  type CommandContext,
  DOCUMENT,
  type KeyEntry,
  memberOf,
  wouldExceed,
  wrongType,
} from "@quorate/machine";
import { allFields, fieldCount } from "../commands/hash-fields.ts";
import { SortedSet } from "../commands/sorted-set.ts";
import { Stream } from "../commands/stream.ts";
import { littleEndian } from "./compact.ts";
import { DOCUMENT_ID, MODULE_ITEM, TYPE, VERSION } from "./format.ts";
import { sealed } from "./seal.ts";
import { encodeStream } from "./streams.ts";
import { dumpLength, dumpString, dumpU64 } from "./writer.ts";

const TYPES: ReadonlyMap<string, number> = new Map([
  ["string", TYPE.string],
  [DOCUMENT, TYPE.module2],
  ["list", TYPE.list],
  ["set", TYPE.set],
  ["hash", TYPE.hash],
  ["zset", TYPE.zset2],
  ["stream", TYPE.streamListpacks2],
]);

/** Whether a key needs a later format than that of Redis 7.0. */
export const hasFieldExpiries = ({ trees }: KeyEntry): boolean => (trees?.expiries?.first ?? 0) !== 0;

/** Returns the code of a key's type in the format `version`, or undefined if Redis lacks the type, as it does for a lock. */
export function typeCode(entry: KeyEntry, version: number): number | undefined {
  if (!hasFieldExpiries(entry)) return TYPES.get(entry.type);
  return version >= VERSION.valkey9 ? TYPE.valkeyHash2 : TYPE.hashMetadata;
}

/** Returns the payload of DUMP. */
export function dumpOf(context: CommandContext, entry: KeyEntry): ByteString {
  const { replyBytesMax } = context.config;
  const version = hasFieldExpiries(entry) ? VERSION.redis74 : VERSION.redis7;
  const type = typeCode(entry, version);
  if (type === undefined) throw wrongType();
  let value = String.fromCharCode(type);
  for (const piece of encodeValue(context, entry, type, replyBytesMax)) {
    value += piece;
    if (piece === "" || value.length > replyBytesMax) throw wouldExceed(replyBytesMax);
  }
  context.meter.chargeScan(2 * value.length);
  return sealed(value, version);
}

const view = new DataView(new ArrayBuffer(8));

/**
 * Encodes a value in pieces, without the code `type`. A piece is empty only if the value is a stream that is larger than
 * `heldBytesMax`.
 */
export function* encodeValue(
  context: CommandContext,
  entry: KeyEntry,
  type: number,
  heldBytesMax: number,
): Generator<ByteString> {
  const { keys, meter } = context;
  if (type === TYPE.string) return yield dumpString(keys.bodyOf(entry));
  if (type === TYPE.module2) {
    const text = dumpLength(MODULE_ITEM.string) + dumpString(keys.bodyOf(entry));
    return yield dumpU64(DOCUMENT_ID) + text + dumpLength(MODULE_ITEM.end);
  }
  const collection = keys.open(entry);
  if (entry.type === "stream") return yield* encodeStream(new Stream(collection, meter), heldBytesMax);
  if (entry.type === "hash") return yield* encodeHash(context, collection, type);
  yield dumpLength(collection.index.size);
  if (entry.type === "zset")
    for (const { member, score } of new SortedSet(collection)) {
      view.setFloat64(0, score, true);
      yield dumpString(member) + String.fromCharCode(...new Uint8Array(view.buffer));
    }
  else for (const [key, value] of collection.index.walk()) yield dumpString(type === TYPE.list ? value : memberOf(key));
}

/**
 * Encodes a hash. Valkey has the expiry after each field, or -1. Redis begins with the earliest expiry, and has a number before
 * each field: 0 if the field has no expiry, and otherwise 1 plus the milliseconds after that earliest one.
 */
function* encodeHash(context: CommandContext, hash: Collection, type: number): Generator<ByteString> {
  const first = hash.expiries?.at(0) ?? 0;
  if (type === TYPE.hashMetadata) yield littleEndian(Math.max(0, first - context.aheadMs), 8);
  yield dumpLength(fieldCount(context, hash));
  for (const [key, value] of allFields(context, hash)) {
    const field = dumpString(memberOf(key)) + dumpString(value);
    const at = type === TYPE.hash ? 0 : hash.expiries!.get(key);
    if (type === TYPE.hash) yield field;
    else if (type === TYPE.hashMetadata) yield dumpLength(at === 0 ? 0 : at - first + 1) + field;
    else yield field + littleEndian(at === 0 ? -1 : Math.max(0, at - context.aheadMs), 8);
  }
}
