// Hashes whose fields have an expiry, in the dumps of Redis 7.4. Both forms begin with the earliest expiry. Expiries are Unix times.
import type { Millis } from "@quorate/core";
import { type ByteString, type Collection, type CommandContext, memberKey, memberOf } from "@quorate/machine";
import { FIELD_EXPIRE_AT_MAX } from "../commands/hash-expiry.ts";
import { allFields, fieldCount } from "../commands/hash-fields.ts";
import { errors } from "../errors.ts";
import { littleEndian, readListpack } from "./compact.ts";
import type { DumpReader } from "./reader.ts";
import { dumpLength, dumpString } from "./writer.ts";

interface Field {
  readonly key: ByteString;
  readonly value: ByteString;
  /** The expiry of the field as Unix time, or 0 if the field never expires. */
  readonly at: Millis;
}

/**
 * Yields the parts of the DUMP payload for a hash whose fields have expiries, in the encoding that Redis uses for large hashes.
 * Each field is preceded by a number: 0 if it has no expiry, and otherwise 1 plus the milliseconds by which it expires later than
 * the hash's earliest field.
 */
export function* expiringFields(context: CommandContext, hash: Collection): Generator<ByteString> {
  const first = hash.expiries!.at(0);
  yield littleEndian(Math.max(0, first - context.aheadMs), 8) + dumpLength(fieldCount(context, hash));
  for (const [key, value] of allFields(context, hash)) {
    const at = hash.expiries!.get(key);
    yield dumpLength(at === 0 ? 0 : at - first + 1) + dumpString(memberOf(key)) + dumpString(value);
  }
}

export function readFieldTable(context: CommandContext, reader: DumpReader): Collection {
  const first = reader.unsigned(8);
  const fields: Field[] = [];
  for (let left = reader.length(); left > 0; left--) {
    const distance = reader.length();
    fields.push({
      at: distance === 0 ? 0 : first + distance - 1,
      key: memberKey(reader.string()),
      value: reader.string(),
    });
  }
  return newHash(context, fields);
}

/** Reads a hash with field expiries in Redis's compact form: a listpack with the name, the value and the expiry of each field. */
export function readFieldList(context: CommandContext, reader: DumpReader): Collection {
  reader.take(8);
  const words = readListpack(reader);
  const fields: Field[] = [];
  for (let next = 0; next < words.length; next += 3) {
    const [name, value, at = ""] = words.slice(next, next + 3);
    if (!/^[0-9]{1,15}$/.test(at)) throw errors.badFormat();
    fields.push({ key: memberKey(name!), value: value!, at: Number(at) });
  }
  return newHash(context, fields);
}

function newHash({ keys, aheadMs }: CommandContext, fields: readonly Field[]): Collection {
  const hash = keys.withExpiries(keys.newCollection("hash"));
  const added = hash.index.putAll(fields.map(({ key, value }) => [key, value]));
  if (added === 0 || added < fields.length || fields.some(({ at }) => at > FIELD_EXPIRE_AT_MAX))
    throw errors.badFormat();
  hash.expiries.setAll(fields.filter(({ at }) => at !== 0).map(({ key, at }) => [key, at + aheadMs]));
  return hash;
}
