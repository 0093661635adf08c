// Streams in Redis's dumps: listpacks of entries, the state of the stream, and its consumer groups.
import { ByteMap, type ByteString, type Collection, type CommandContext, wouldExceed } from "@quorate/machine";
import { type Entry, type Group, type Pending, Stream } from "../commands/stream.ts";
import { HIGHEST_ID, idDistance, LOWEST_ID, movedId, type StreamId } from "../commands/stream-id.ts";
import { errors } from "../errors.ts";
import { littleEndian, readListpack, writeListpack } from "./compact.ts";
import type { DumpReader } from "./reader.ts";
import { dumpLength, dumpString, dumpU64 } from "./writer.ts";

const ID_BYTES = 16;
const ENTRIES_PER_NODE = 100;
/** The value that a DUMP payload has for a consumer group's count of read entries if that count is unknown. */
const UNKNOWN = "\xff".repeat(8);

/**
 * The flag of a stream entry in a listpack that marks the entry as deleted. `SAME_FIELDS` marks an entry that has the field names
 * listed at the start of the listpack.
 */
const DELETED = 1;
const SAME_FIELDS = 2;

const dumpId = (id: StreamId): ByteString => dumpU64(id.slice(0, 8)) + dumpU64(id.slice(8));
const readId = (reader: DumpReader): StreamId => reader.u64() + reader.u64();

export function writeStreamDump({ config }: CommandContext, stream: Stream): ByteString {
  const nodes: ByteString[] = [];
  let bytes = 0;
  let node: Entry[] = [];
  const close = (): void => {
    if (node.length === 0) return;
    nodes.push(dumpString(node[0]!.id) + dumpString(entriesNode(node)));
    bytes += nodes.at(-1)!.length;
    if (bytes > config.replyBytesMax) throw wouldExceed(config.replyBytesMax);
    node = [];
  };
  for (const entry of stream.range(LOWEST_ID, HIGHEST_ID)) if (node.push(entry) === ENTRIES_PER_NODE) close();
  close();
  const { length, lastId, firstId, maxDeletedId, entriesAdded, groups } = stream;
  return [
    dumpLength(nodes.length),
    ...nodes,
    dumpLength(length),
    dumpId(lastId),
    dumpId(firstId),
    dumpId(maxDeletedId),
    dumpLength(entriesAdded),
    dumpLength(groups.length),
    ...groups.map((group) => groupDump(stream, group)),
  ].join("");
}

/**
 * Encodes stream entries as one listpack. The listpack starts with the list of fields that its entries share, which is always
 * empty here.
 */
function entriesNode(entries: readonly Entry[]): ByteString {
  const words: (ByteString | bigint)[] = [BigInt(entries.length), 0n, 0n, 0n];
  for (const { id, words: fields = [] } of entries) {
    const distance = idDistance(entries[0]!.id, id);
    words.push(0n, ...distance, BigInt(fields.length / 2));
    // Push the fields one by one, because spreading them would put all of them on the stack.
    for (const field of fields) words.push(field);
    words.push(BigInt(fields.length + 4));
  }
  return writeListpack(words);
}

function groupDump(stream: Stream, group: Group): ByteString {
  const pending = [...stream.pendingFrom(group, LOWEST_ID)];
  const owned = new ByteMap<StreamId[]>();
  for (const { id, consumer } of pending) {
    const own = owned.get(String(consumer));
    if (own === undefined) owned.set(String(consumer), [id]);
    else own.push(id);
  }
  const consumers = stream.consumers(group).map((consumer) => {
    const own = owned.get(String(consumer.number)) ?? [];
    return dumpString(consumer.name) + littleEndian(consumer.seenAt, 8) + dumpLength(own.length) + own.join("");
  });
  return [
    dumpString(group.name),
    dumpId(group.lastId),
    group.entriesRead === undefined ? dumpU64(UNKNOWN) : dumpLength(group.entriesRead),
    dumpLength(pending.length),
    ...pending.map(({ id, deliveredAt, deliveries }) => id + littleEndian(deliveredAt, 8) + dumpLength(deliveries)),
    dumpLength(consumers.length),
    ...consumers,
  ].join("");
}

/**
 * The version of the stream encoding in a dump. Form 2 (Redis 7.0) added the count of all entries ever added. Form 3 (7.2) added
 * when each consumer last received entries.
 */
type Form = 1 | 2 | 3;

export function readStreamDump({ meter, keys }: CommandContext, reader: DumpReader, form: Form): Collection {
  const collection = keys.newCollection("stream");
  const stream = new Stream(collection, meter);
  for (let left = reader.length(); left > 0; left--) {
    const first = reader.string();
    if (first.length !== ID_BYTES) throw errors.badFormat();
    for (const { id, words } of nodeEntries(first, readListpack(reader))) {
      if (id <= stream.lastId) throw errors.badFormat();
      stream.append(id, words!);
    }
  }
  if (reader.length() !== stream.length) throw errors.badFormat();
  stream.lastId = readId(reader);
  if (stream.lastId < stream.lastEntryId) throw errors.badFormat();
  if (form > 1) {
    readId(reader);
    stream.maxDeletedId = readId(reader);
    stream.entriesAdded = safeLength(reader);
    if (stream.entriesAdded < stream.length) throw errors.badFormat();
  }
  for (let left = reader.length(); left > 0; left--) readGroup(reader, stream, form);
  stream.pack();
  return collection;
}

function* nodeEntries(first: StreamId, words: readonly ByteString[]): Generator<Entry> {
  let at = 0;
  const word = (): ByteString => {
    const next = words[at++];
    if (next === undefined) throw errors.badFormat();
    return next;
  };
  const integer = (): bigint => {
    const text = word();
    if (!/^-?[0-9]{1,20}$/.test(text)) throw errors.badFormat();
    return BigInt(text);
  };
  const take = (count: bigint): readonly ByteString[] => {
    if (count < 0n || count > BigInt(words.length - at)) throw errors.badFormat();
    at += Number(count);
    return words.slice(at - Number(count), at);
  };
  integer();
  integer();
  const shared = take(integer());
  integer();
  while (at < words.length) {
    const flags = Number(integer());
    const id = movedId(first, integer(), integer());
    const fields = (flags & SAME_FIELDS) === 0 ? take(2n * integer()) : shared.flatMap((field) => [field, word()]);
    integer();
    if ((flags & DELETED) === 0) yield { id, words: fields };
  }
}

function safeLength(reader: DumpReader): number {
  const length = reader.length();
  if (!Number.isSafeInteger(length)) throw errors.badFormat();
  return length;
}

/** Reads a time in milliseconds from a DUMP payload. Throws if it does not fit into the 48 bits in which streams store times. */
function readTime(reader: DumpReader): number {
  const time = reader.unsigned(8);
  if (time >= 2 ** 48) throw errors.badFormat();
  return time;
}

/** Reads when a consumer last received an entry. Redis writes -1 for never, which becomes 0. */
function readActiveTime(reader: DumpReader): number {
  const time = reader.unsigned(8);
  return time >= 2 ** 48 ? 0 : time;
}

function readGroup(reader: DumpReader, stream: Stream, form: Form): void {
  const name = reader.string();
  const lastId = readId(reader);
  const read = form === 1 ? undefined : reader.u64();
  const entriesRead = read === undefined ? stream.entriesUpTo(lastId) : read === UNKNOWN ? undefined : numberOf(read);
  if (stream.group(name) !== undefined) throw errors.badFormat();
  stream.createGroup(name, lastId, entriesRead);
  const group = stream.group(name)!;
  const waiting = new Map<StreamId, Omit<Pending, "consumer">>();
  for (let left = reader.length(); left > 0; left--) {
    reader.count();
    const id = reader.take(ID_BYTES);
    waiting.set(id, { id, deliveredAt: readTime(reader), deliveries: safeLength(reader) });
  }
  for (let left = reader.length(); left > 0; left--) {
    const consumerName = reader.string();
    if (stream.consumer(group, consumerName) !== undefined) throw errors.badFormat();
    const seenAt = readTime(reader);
    const activeAt = form === 3 ? readActiveTime(reader) : seenAt;
    const consumer = stream.createConsumer(group, consumerName, seenAt, activeAt).number;
    for (let owned = reader.length(); owned > 0; owned--) {
      const id = reader.take(ID_BYTES);
      const pending = waiting.get(id);
      if (pending === undefined) throw errors.badFormat();
      waiting.delete(id);
      stream.savePending(group, { ...pending, consumer }, undefined);
    }
  }
  if (waiting.size > 0) throw errors.badFormat();
}

function numberOf(u64: ByteString): number {
  let value = 0;
  for (let at = 0; at < u64.length; at++) value = value * 256 + u64.charCodeAt(at);
  if (!Number.isSafeInteger(value)) throw errors.badFormat();
  return value;
}
