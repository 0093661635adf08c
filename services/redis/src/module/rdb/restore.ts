// Builds the value of a key from the payload of RESTORE.
import { ByteSet, type ByteString, type Collection, type CommandContext, memberKey } from "@quorate/machine";
import { compareScored, type ScoredMember, SortedSet } from "../commands/sorted-set.ts";
import { type Group, Stream } from "../commands/stream.ts";
import { errors } from "../errors.ts";
import { decodeValue, type Field, type Part } from "./decode.ts";
import { DumpReader } from "./reader.ts";
import { unsealed, versionOfDump } from "./seal.ts";

type Restored =
  Extract<Part, { readonly value: ByteString }> | { readonly kind: "collection"; readonly value: Collection };

/** Decodes a dump into a string, the text of a JSON document, or a new collection. */
export function restoreValue(context: CommandContext, dump: ByteString): Restored {
  const reader = new DumpReader(unsealed(dump), context);
  const parts = [...decodeValue(reader, reader.byte(), versionOfDump(dump))];
  const [first] = parts;
  if (first === undefined || !reader.done) throw errors.badFormat();
  if ("value" in first) return first;
  if (first.kind === "foreign") throw errors.dumpType(first.type);
  return { kind: "collection", value: newCollection(context, first.kind, parts) };
}

function newCollection(context: CommandContext, kind: Part["kind"], parts: readonly Part[]): Collection {
  if (kind === "hash")
    return newHash(
      context,
      parts.flatMap((part) => (part.kind === kind ? part.fields : [])),
    );
  if (kind === "zset")
    return newSortedSet(
      context,
      parts.flatMap((part) => (part.kind === kind ? part.members : [])),
    );
  if (kind !== "list" && kind !== "set") return newStream(context, parts);
  const elements = parts.flatMap((part) => (part.kind === kind ? part.elements : []));
  const collection = context.keys.newCollection(kind);
  if (kind === "list") collection.index.replaceAll(elements.map((element) => ["", element] as const));
  else collection.index.putAll(elements.map((member) => [memberKey(member), ""]));
  return checked(collection, elements.length);
}

function newHash({ keys, aheadMs }: CommandContext, fields: readonly Field[]): Collection {
  const expiring = fields.filter(({ at }) => at !== 0);
  const plain = keys.newCollection("hash");
  const hash: Collection = expiring.length === 0 ? plain : keys.withExpiries(plain);
  hash.index.putAll(fields.map(({ name, value }) => [memberKey(name), value]));
  checked(hash, fields.length).expiries?.setAll(expiring.map(({ name, at }) => [memberKey(name), at + aheadMs]));
  return hash;
}

function newSortedSet({ keys }: CommandContext, members: readonly ScoredMember[]): Collection {
  if (new ByteSet(members.map(({ member }) => member)).size < members.length) throw errors.badFormat();
  const set = new SortedSet(keys.newCollection("zset"));
  set.replaceAll(members.toSorted(compareScored));
  return checked(set.collection, members.length);
}

/** Returns a restored collection after checking that it has `size` elements. Throws if the dump was empty or had duplicates. */
function checked(collection: Collection, size: number): Collection {
  if (size === 0 || collection.index.size !== size) throw errors.badFormat();
  return collection;
}

/** The words of XADD before the fields of its entry: the name, the key and the ID. */
const XADD_WORDS = 3;

function newStream({ config, keys, meter }: CommandContext, parts: readonly Part[]): Collection {
  const collection = keys.newCollection("stream");
  const stream = new Stream(collection, meter);
  let group: Group | undefined;
  for (const part of parts) {
    if (part.kind === "entries")
      for (const { id, words } of part.entries) {
        // A feed records each entry as one XADD.
        if (XADD_WORDS + words!.length > config.argumentsMax)
          throw errors.entryTooWide(config.argumentsMax - XADD_WORDS);
        stream.append(id, words!);
      }
    else if (part.kind === "stream") {
      stream.lastId = part.lastId;
      stream.maxDeletedId = part.maxDeletedId;
      stream.entriesAdded = part.entriesAdded;
    } else if (part.kind === "group") {
      const { name, lastId, entriesRead } = part;
      stream.createGroup(name, lastId, entriesRead === "derived" ? stream.entriesUpTo(lastId) : entriesRead);
      group = stream.group(name);
    } else if (part.kind === "consumer") {
      const { name, seenAt, activeAt } = part;
      const { number } = stream.consumer(group!, name) ?? stream.createConsumer(group!, name, seenAt, activeAt);
      for (const pending of part.pending) stream.savePending(group!, { ...pending, consumer: number }, undefined);
    }
  }
  stream.pack();
  return collection;
}
