// Streams in Redis's dumps: listpacks of entries, the state of the stream, and its consumer groups.
import type { Millis } from "@quorate/core";
import { ByteMap, ByteSet, type ByteString } from "@quorate/machine";
import type { Consumer, Entry, Group, Pending, Stream } from "../commands/stream.ts";
import { HIGHEST_ID, idDistance, LOWEST_ID, movedId, type StreamId } from "../commands/stream-id.ts";
import { errors } from "../errors.ts";
import { littleEndian, readListpack, writeListpack } from "./compact.ts";
import type { DumpReader } from "./reader.ts";
import { dumpLength, dumpString, dumpU64 } from "./writer.ts";

const ID_BYTES = 16;
const ENTRIES_PER_NODE = 100;
/** The size at which a node ends even if it has fewer than `ENTRIES_PER_NODE` entries. */
const NODE_BYTES = 64 * 1024;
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

/**
 * Encodes a stream in pieces. The number of nodes precedes the nodes, so a stream with more than `heldBytesMax` bytes is read twice.
 * During the first pass, the pieces are empty.
 */
export function* encodeStream(stream: Stream, heldBytesMax: number): Generator<ByteString> {
  const held: ByteString[] = [];
  let count = 0;
  let bytes = 0;
  for (const node of nodesOf(stream)) {
    count++;
    bytes += node.length;
    if (bytes <= heldBytesMax) held.push(node);
    else yield "";
  }
  yield dumpLength(count);
  yield* held.length === count ? held : nodesOf(stream);
  const { length, lastId, firstId, maxDeletedId, entriesAdded, groups } = stream;
  yield dumpLength(length) + dumpId(lastId) + dumpId(firstId) + dumpId(maxDeletedId) + dumpLength(entriesAdded);
  yield dumpLength(groups.length);
  for (const group of groups) yield* encodeGroup(stream, group);
}

function* nodesOf(stream: Stream): Generator<ByteString> {
  let node: Entry[] = [];
  let bytes = 0;
  let left = stream.length;
  for (const entry of stream.range(LOWEST_ID, HIGHEST_ID)) {
    node.push(entry);
    for (const { length } of entry.words!) bytes += length;
    if (--left > 0 && node.length < ENTRIES_PER_NODE && bytes < NODE_BYTES) continue;
    yield dumpString(node[0]!.id) + dumpString(entriesNode(node));
    [node, bytes] = [[], 0];
  }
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

function* encodeGroup(stream: Stream, group: Group): Generator<ByteString> {
  const read = group.entriesRead === undefined ? dumpU64(UNKNOWN) : dumpLength(group.entriesRead);
  yield dumpString(group.name) + dumpId(group.lastId) + read + dumpLength(stream.pendingCount(group));
  for (const { id, deliveredAt, deliveries } of stream.pendingFrom(group, LOWEST_ID))
    yield id + littleEndian(deliveredAt, 8) + dumpLength(deliveries);
  yield dumpLength(stream.consumerCount(group));
  for (const consumer of stream.consumers(group)) {
    yield dumpString(consumer.name) +
      littleEndian(consumer.seenAt, 8) +
      dumpLength(stream.pendingCount(group, consumer));
    yield* stream.pendingIds(group, consumer);
  }
}

type Delivery = Omit<Pending, "consumer">;

/** A part of a decoded stream. The parts come in this order, and each consumer follows its group. */
export type StreamPart =
  | { readonly kind: "entries"; readonly entries: readonly Entry[] }
  | {
      readonly kind: "stream";
      readonly lastId: StreamId;
      readonly maxDeletedId: StreamId;
      readonly entriesAdded: number;
    }
  /** `entriesRead` is `derived` if the dump is from a version of Redis that does not count the entries that a group has read. */
  | ({ readonly kind: "group"; readonly entriesRead: Group["entriesRead"] | "derived" } & Pick<
      Group,
      "lastId" | "name"
    >)
  | ({ readonly kind: "consumer"; readonly pending: readonly Delivery[] } & Omit<Consumer, "number">);

/**
 * Decodes a stream. `form` is the version of its encoding:
 *
 * - 2 (Redis 7.0) adds the count of all entries ever added.
 * - 3 (7.2) adds when each consumer last received entries.
 * - 4 (8.6) adds the ids with which `XADD IDMP` recognizes duplicates. The cluster lacks that option, so they are skipped.
 * - 5 (8.8) adds the pending entries that `XNACK` has taken from their consumers.
 */
export function* decodeStream(reader: DumpReader, form: number): Generator<StreamPart> {
  let length = 0;
  let lastEntryId = LOWEST_ID;
  for (let left = reader.length(); left > 0; left--) {
    const first = reader.string();
    if (first.length !== ID_BYTES) throw errors.badFormat();
    const entries = nodeEntries(first, readListpack(reader));
    for (const { id } of entries) {
      if (id <= lastEntryId) throw errors.badFormat();
      lastEntryId = id;
    }
    length += entries.length;
    yield { kind: "entries", entries };
  }
  if (reader.length() !== length) throw errors.badFormat();
  const lastId = readId(reader);
  // The ID of the first entry follows from the entries.
  if (form > 1) readId(reader);
  const maxDeletedId = form > 1 ? readId(reader) : LOWEST_ID;
  const entriesAdded = form > 1 ? safeLength(reader) : length;
  if (lastId < lastEntryId || entriesAdded < length) throw errors.badFormat();
  yield { kind: "stream", lastId, maxDeletedId, entriesAdded };
  const names = new ByteSet();
  for (let left = reader.length(); left > 0; left--) yield* decodeGroup(reader, newName(reader, names), form);
  if (form > 3) skipProducers(reader);
}

function newName(reader: DumpReader, names: ByteSet): ByteString {
  const name = reader.string();
  if (names.has(name)) throw errors.badFormat();
  names.add(name);
  return name;
}

function nodeEntries(first: StreamId, words: readonly ByteString[]): readonly Entry[] {
  const entries: Entry[] = [];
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
    if ((flags & DELETED) === 0) entries.push({ id, words: fields });
  }
  return entries;
}

function safeLength(reader: DumpReader): number {
  const length = reader.length();
  if (!Number.isSafeInteger(length)) throw errors.badFormat();
  return length;
}

/** Reads a time in milliseconds from a DUMP payload. Throws if it does not fit into the 48 bits in which streams store times. */
function readTime(reader: DumpReader): Millis {
  const time = reader.unsigned(8);
  if (time >= 2 ** 48) throw errors.badFormat();
  return time;
}

/** Reads when a consumer last received an entry. Redis writes -1 for never, which becomes 0. */
function readActiveTime(reader: DumpReader): number {
  const time = reader.unsigned(8);
  return time >= 2 ** 48 ? 0 : time;
}

function* decodeGroup(reader: DumpReader, name: ByteString, form: number): Generator<StreamPart> {
  const lastId = readId(reader);
  const read = form === 1 ? undefined : reader.u64();
  const entriesRead = read === undefined ? "derived" : read === UNKNOWN ? undefined : numberOf(read);
  yield { kind: "group", name, lastId, entriesRead };
  const unowned = new ByteMap<Delivery>();
  for (let left = reader.length(); left > 0; left--) {
    reader.count();
    const id = reader.take(ID_BYTES);
    if (unowned.has(id)) throw errors.badFormat();
    unowned.set(id, { id, deliveredAt: readTime(reader), deliveries: safeLength(reader) });
  }
  const takePending = (): readonly Delivery[] => {
    const taken: Delivery[] = [];
    for (let left = reader.length(); left > 0; left--) {
      const pending = unowned.get(reader.take(ID_BYTES));
      if (pending === undefined) throw errors.badFormat();
      unowned.delete(pending.id);
      taken.push(pending);
    }
    return taken;
  };
  const names = new ByteSet();
  for (let left = reader.length(); left > 0; left--) {
    const consumer = { name: newName(reader, names), seenAt: readTime(reader) };
    const activeAt = form > 2 ? readActiveTime(reader) : consumer.seenAt;
    yield { kind: "consumer", ...consumer, activeAt, pending: takePending() };
  }
  // In the cluster, each pending entry has a consumer. XPENDING of Redis also shows the empty name for these entries.
  const released = form > 4 ? takePending() : [];
  if (released.length > 0) yield { kind: "consumer", name: "", seenAt: 0, activeAt: 0, pending: released };
  if (unowned.size > 0) throw errors.badFormat();
}

/** Skips the state of `XADD IDMP`: two settings, the ids of each producer with their entries, and two counters. */
function skipProducers(reader: DumpReader): void {
  reader.u64();
  reader.u64();
  for (let producers = reader.length(); producers > 0; producers--) {
    reader.string();
    for (let left = reader.length(); left > 0; left--) {
      reader.string();
      readId(reader);
    }
  }
  reader.u64();
  reader.u64();
}

function numberOf(u64: ByteString): number {
  let value = 0;
  for (let at = 0; at < u64.length; at++) value = value * 256 + u64.charCodeAt(at);
  if (!Number.isSafeInteger(value)) throw errors.badFormat();
  return value;
}
