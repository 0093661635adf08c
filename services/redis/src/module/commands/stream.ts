// A stream as two counted indexes: the entries by ID, and the stream's state with its consumer groups.
//
// Keys of the second index:
//
//   s                        last ID, highest deleted ID, number of entries ever added, next group or consumer number
//   g name                   consumer group
//   m group c name           consumer: its number
//   m group n consumer       consumer: name, and when it was last seen
//   m group p id             entry that was delivered and not acknowledged
//   m group q consumer id    the same entries by consumer
//
// The first record always exists, so an empty stream keeps its key.
import type { Millis } from "@quorate/core";
import {
  afterPrefix,
  array,
  type ByteString,
  bulk,
  type Collection,
  type CommandContext,
  type CountedIndex,
  integerArgument,
  joined,
  type Meter,
  NULL_ARRAY,
  type Reply,
  sized,
  Unpacker,
  u48,
  VALUE_BYTES,
  varint,
  wouldExceed,
} from "@quorate/machine";
import { formatId, HIGHEST_ID, LOWEST_ID, nextId, type StreamId } from "./stream-id.ts";

const STATE_KEY = "s";
const ID_BYTES = LOWEST_ID.length;
/**
 * The maximum number of stream entries that approximate trimming (`~`) treats as one group, which it removes either completely or
 * not at all. It equals the size of a stream node in Redis.
 */
export const BLOCK_ENTRIES = 100;

export interface Entry {
  readonly id: StreamId;
  /**
   * The fields and values of the stream entry, alternating. Undefined if the entry was deleted from the stream, but a consumer
   * group still lists it as pending (delivered and not acknowledged).
   */
  readonly words: readonly ByteString[] | undefined;
}

export interface Group {
  readonly name: ByteString;
  readonly number: number;
  lastId: StreamId;
  /**
   * The number of entries that were ever added to the stream up to `lastId`, the last ID that the consumer group has received.
   * Undefined if it is not known.
   */
  entriesRead: number | undefined;
}

export interface Consumer {
  readonly name: ByteString;
  readonly number: number;
  readonly seenAt: Millis;
  /** When the consumer last received or claimed an entry; 0: never. */
  readonly activeAt: Millis;
}

/** A pending entry of a stream's consumer group: one that was delivered to a consumer, and is not acknowledged yet. */
export interface Pending {
  readonly id: StreamId;
  /** The internal number of the consumer to which the entry was delivered. */
  readonly consumer: number;
  readonly deliveredAt: Millis;
  readonly deliveries: number;
}

/** The keyspace event that is emitted when a group gets a new consumer. */
export const CONSUMER_CREATED = "xgroup-createconsumer";

/**
 * The number of values, such as field names and numbers, with which a reply describes one consumer group. Reading a group is
 * charged as if this many values were decoded. `CONSUMER_VALUES` and `PENDING_VALUES` are the same for a consumer and a pending
 * entry.
 */
const GROUP_VALUES = 16;
const CONSUMER_VALUES = 12;
const PENDING_VALUES = 5;

export class Stream {
  lastId: StreamId = LOWEST_ID;
  maxDeletedId: StreamId = LOWEST_ID;
  entriesAdded = 0;
  #nextNumber = 1;
  readonly #collection: Collection;
  readonly #meter: Meter;

  constructor(collection: Collection, meter: Meter) {
    this.#meter = meter;
    this.#collection = collection;
    const record = collection.index.get(STATE_KEY);
    if (record === undefined) return;
    this.lastId = record.slice(0, ID_BYTES);
    this.maxDeletedId = record.slice(ID_BYTES, 2 * ID_BYTES);
    const unpacker = new Unpacker(record, 2 * ID_BYTES);
    this.entriesAdded = unpacker.varint();
    this.#nextNumber = unpacker.varint();
  }

  save({ keys }: CommandContext, key: ByteString, event: string): void {
    this.pack();
    keys.saveCollection(key, this.#collection, event);
  }

  /**
   * Writes the stream's last ID, highest deleted ID and counters from this object back to the index that stores the stream's
   * metadata.
   */
  pack(): void {
    const numbers = varint(this.entriesAdded) + varint(this.#nextNumber);
    this.#state.put(STATE_KEY, this.lastId + this.maxDeletedId + numbers);
  }

  get length(): number {
    return this.#entries.size;
  }

  /** The approximate total size of the stream's entries, in bytes. */
  get bytes(): number {
    return this.#entries.bytes;
  }

  /** The ID of the first entry; 0-0 if there is none. */
  get firstId(): StreamId {
    return this.#entries.at(0)?.[0] ?? LOWEST_ID;
  }

  /** The ID of the last entry that still exists; 0-0 if there is none. */
  get lastEntryId(): StreamId {
    return this.#entries.at(this.length - 1)?.[0] ?? LOWEST_ID;
  }

  /** Adds an entry. Its ID must be above `lastId`. */
  append(id: StreamId, words: readonly ByteString[]): void {
    let record = "";
    for (const word of words) record += sized(word);
    this.#entries.putLast(id, joined(record));
    this.entriesAdded++;
    this.lastId = id;
  }

  entry(id: StreamId): Entry | undefined {
    const record = this.#entries.get(id);
    return record === undefined ? undefined : unpackEntry(id, record, this.#meter);
  }

  has(id: StreamId): boolean {
    return this.#entries.has(id);
  }

  /** The entries between two IDs, both included, from the lowest or from the highest. */
  *range(start: StreamId, end: StreamId, reverse = false): Generator<Entry> {
    const after = nextId(end);
    const rank = reverse
      ? (after === undefined ? this.length : this.#entries.rank(after)) - 1
      : this.#entries.rank(start);
    for (const [id, record] of this.#entries.walk(rank, reverse)) {
      if (reverse ? id < start : id > end) return;
      yield unpackEntry(id, record, this.#meter);
    }
  }

  /** Returns the ID of the entry at a position, which must exist. */
  idAt(rank: number): StreamId {
    return this.#entries.at(rank)![0];
  }

  delete(id: StreamId): boolean {
    if (!this.#entries.delete(id)) return false;
    if (id > this.maxDeletedId) this.maxDeletedId = id;
    return true;
  }

  /** The number of entries before an ID. */
  rank(id: StreamId): number {
    return this.#entries.rank(id);
  }

  /**
   * Returns how many entries approximate trimming (`~`) removes if exact trimming would remove the oldest `count`. It rounds
   * `count` down so that only whole groups of entries are removed.
   *
   * The entries form groups in the order in which they were added. A group has half as many entries as should remain in the
   * stream, but at least 2 and at most `BLOCK_ENTRIES`.
   */
  inWholeBlocks(count: number): number {
    if (count === this.length) return count;
    const size = Math.min(BLOCK_ENTRIES, Math.max(2, Math.ceil((this.length - count) / 2)));
    const removed = Math.max(0, this.entriesAdded - this.length);
    const first = size - (removed % size);
    return count < first ? 0 : first + Math.floor((count - first) / size) * size;
  }

  /** Removes the oldest entries. */
  trim(count: number): void {
    this.#entries.removeRange(0, count);
  }

  /**
   * Removes the oldest entries while `isTooLarge` returns true for the number and the total size of the remaining entries. It
   * reads each entry that it removes, so the stream's recorded size (`bytes`) stays exact, which `trim` does not guarantee.
   */
  trimWhile(isTooLarge: (length: number, bytes: number) => boolean): void {
    this.#entries.removeWhile(isTooLarge);
  }

  /**
   * Whether an entry at or after `start` may have been deleted with XDEL. If so, the number of entries after `start` cannot be
   * derived from the stream's counters.
   */
  hasGap(start: StreamId): boolean {
    const { maxDeletedId } = this;
    return this.length > 0 && maxDeletedId !== LOWEST_ID && start <= maxDeletedId;
  }

  /**
   * Returns the number of entries that were ever added to the stream up to this ID, or undefined if it cannot be derived from the
   * stream's counters.
   */
  entriesUpTo(id: StreamId): number | undefined {
    const { entriesAdded, length, lastId, maxDeletedId, firstId } = this;
    if (entriesAdded === 0) return 0;
    if (length === 0 && id <= lastId) return entriesAdded;
    if (id !== LOWEST_ID && id < maxDeletedId) return undefined;
    if (id === lastId) return entriesAdded;
    if (id > lastId || (maxDeletedId !== LOWEST_ID && maxDeletedId >= firstId) || id > firstId) return undefined;
    return entriesAdded - length + (id === firstId ? 1 : 0);
  }

  group(name: ByteString): Group | undefined {
    const record = this.#state.get(`g${name}`);
    return record === undefined ? undefined : unpackGroup(name, record);
  }

  /** The consumer groups of the stream, sorted by name. */
  get groups(): readonly Group[] {
    return Array.from(this.#withPrefix("g", GROUP_VALUES), ([name, record]) => unpackGroup(name, record));
  }

  createGroup(name: ByteString, lastId: StreamId, entriesRead: number | undefined): void {
    this.#note("CREATE", name);
    this.saveGroup({ name, number: this.#nextNumber++, lastId, entriesRead });
  }

  saveGroup({ name, number, lastId, entriesRead }: Group): void {
    this.#note("SETID", name);
    this.#state.put(`g${name}`, lastId + varint(number) + (entriesRead === undefined ? "" : varint(entriesRead)));
  }

  deleteGroup(group: Group): void {
    this.#note("DESTROY", group.name);
    this.#state.delete(`g${group.name}`);
    this.#deletePrefix(membersOf(group));
  }

  consumer(group: Group, name: ByteString): Consumer | undefined {
    const number = this.#state.get(`${membersOf(group)}c${name}`);
    return number === undefined ? undefined : this.consumerOf(group, new Unpacker(number).u48());
  }

  consumerOf(group: Group, number: number): Consumer {
    const record = new Unpacker(this.#state.get(`${membersOf(group)}n${u48(number)}`)!);
    return { number, seenAt: record.u48(), activeAt: record.u48(), name: record.rest() };
  }

  /** The consumers of a group, sorted by name. */
  consumers(group: Group): readonly Consumer[] {
    const numbers = Array.from(this.#withPrefix(`${membersOf(group)}c`, CONSUMER_VALUES), ([, record]) =>
      new Unpacker(record).u48(),
    );
    return numbers.map((number) => this.consumerOf(group, number));
  }

  consumerCount(group: Group): number {
    return this.#countPrefix(`${membersOf(group)}c`);
  }

  /** Updates when a consumer was last seen, or creates the consumer. `isActive` is true if the consumer receives entries now. */
  seeConsumer(group: Group, name: ByteString, seenAt: Millis, isActive = false): Consumer {
    const known = this.consumer(group, name);
    if (known === undefined) return this.createConsumer(group, name, seenAt, isActive ? seenAt : 0);
    this.#saveConsumer(group, { ...known, seenAt, activeAt: isActive ? seenAt : known.activeAt });
    return known;
  }

  createConsumer(group: Group, name: ByteString, seenAt: Millis, activeAt: Millis = 0): Consumer {
    this.#note("CREATECONSUMER", group.name, name);
    const consumer = { name, number: this.#nextNumber++, seenAt, activeAt };
    this.#state.put(`${membersOf(group)}c${name}`, u48(consumer.number));
    this.#saveConsumer(group, consumer);
    return consumer;
  }

  #saveConsumer(group: Group, { name, number, seenAt, activeAt }: Consumer): void {
    this.#state.put(`${membersOf(group)}n${u48(number)}`, u48(seenAt) + u48(activeAt) + name);
  }

  /** Removes a consumer with its pending entries. */
  deleteConsumer(group: Group, { name, number }: Consumer): void {
    this.#note("DELCONSUMER", group.name, name);
    const members = membersOf(group);
    const queue = `${members}q${u48(number)}`;
    for (const id of Array.from(this.#withPrefix(queue, 1), ([key]) => key)) this.#state.delete(`${members}p${id}`);
    this.#deletePrefix(queue);
    this.#state.delete(`${members}c${name}`);
    this.#state.delete(`${members}n${u48(number)}`);
  }

  pending(group: Group, id: StreamId): Pending | undefined {
    const record = this.#state.get(`${membersOf(group)}p${id}`);
    return record === undefined ? undefined : unpackPending(id, record);
  }

  pendingCount(group: Group, consumer?: Consumer): number {
    return this.#countPrefix(pendingPrefix(group, consumer));
  }

  /** The pending entries of a group, or of one consumer, from an ID on. The stream must not change during the iteration. */
  *pendingFrom(group: Group, start: StreamId, consumer?: Consumer): Generator<Pending> {
    for (const [id, record] of this.#withPrefix(pendingPrefix(group, consumer), PENDING_VALUES, start))
      yield consumer === undefined ? unpackPending(id, record) : this.pending(group, id)!;
  }

  /**
   * Returns the first entry at or after the ID `start` that a consumer of the group has received but not acknowledged, or
   * undefined if there is none.
   */
  nextPending(group: Group, start: StreamId): Pending | undefined {
    for (const pending of this.pendingFrom(group, start)) return pending;
    return undefined;
  }

  /** The pending entries of a consumer from an ID on, with their content. */
  *pendingEntries(group: Group, start: StreamId, consumer: Consumer): Generator<Entry> {
    for (const { id } of this.pendingFrom(group, start, consumer)) yield this.entry(id) ?? { id, words: undefined };
  }

  *pendingIds(group: Group, consumer: Consumer): Generator<StreamId> {
    for (const [id] of this.#withPrefix(pendingPrefix(group, consumer), 1)) yield id;
  }

  lastPendingId(group: Group): StreamId | undefined {
    const prefix = pendingPrefix(group);
    const [key] = this.#state.at(this.#state.rank(`${prefix}${HIGHEST_ID}\0`) - 1)!;
    return key.startsWith(prefix) ? key.slice(prefix.length) : undefined;
  }

  /** Adds or replaces a pending entry. `before` is the existing pending entry, or undefined if the entry is new. */
  savePending(group: Group, { id, consumer, deliveredAt, deliveries }: Pending, before: Pending | undefined): void {
    this.#note("PENDING", group.name, id);
    const members = membersOf(group);
    // RESTORE accepts no higher count.
    const count = Math.min(deliveries, Number.MAX_SAFE_INTEGER);
    this.#state.put(`${members}p${id}`, u48(consumer) + u48(deliveredAt) + varint(count));
    if (before?.consumer === consumer) return;
    if (before !== undefined) this.#state.delete(`${members}q${u48(before.consumer)}${id}`);
    this.#state.put(`${members}q${u48(consumer)}${id}`);
  }

  deletePending(group: Group, { id, consumer }: Pending): void {
    this.#note("PENDING", group.name, id);
    this.#state.delete(`${membersOf(group)}p${id}`);
    this.#state.delete(`${membersOf(group)}q${u48(consumer)}${id}`);
  }

  /**
   * Notes a change of a group among the edits of the entries, which exist only if the database has a feed. `change` is a subcommand
   * of XGROUP or `PENDING`, and `subject` is the consumer or the ID.
   */
  #note(change: string, group: ByteString, subject: ByteString = ""): void {
    this.#entries.edits?.push({ kind: "command", words: [change, group, subject], ranks: [] });
  }

  get #state(): CountedIndex {
    return this.#collection.index;
  }

  get #entries(): CountedIndex {
    return this.#collection.scores!;
  }

  /**
   * Yields the key-value pairs of the stream's metadata index whose keys begin with `prefix`. That index stores the groups, the
   * consumers and the pending entries. The iteration begins at the key `prefix + start`, and the yielded keys do not include the
   * prefix. `values` is the number of values that the caller decodes from each pair, and the meter is charged for that many.
   */
  *#withPrefix(
    prefix: ByteString,
    values: number,
    start: ByteString = "",
  ): Generator<readonly [ByteString, ByteString]> {
    for (const [key, record] of this.#state.walk(this.#state.rank(prefix + start))) {
      if (!key.startsWith(prefix)) return;
      this.#meter.unpack(values);
      yield [key.slice(prefix.length), record];
    }
  }

  #countPrefix(prefix: ByteString): number {
    return this.#state.rank(afterPrefix(prefix)!) - this.#state.rank(prefix);
  }

  #deletePrefix(prefix: ByteString): void {
    this.#state.removeRange(this.#state.rank(prefix), this.#countPrefix(prefix));
  }
}

function membersOf({ number }: Group): ByteString {
  return `m${u48(number)}`;
}

function pendingPrefix(group: Group, consumer?: Consumer): ByteString {
  return membersOf(group) + (consumer === undefined ? "p" : `q${u48(consumer.number)}`);
}

function unpackEntry(id: StreamId, record: ByteString, meter: Meter): Entry {
  const words: ByteString[] = [];
  for (const unpacker = new Unpacker(record); !unpacker.done;) {
    meter.unpack();
    words.push(unpacker.sized());
  }
  return { id, words };
}

function unpackGroup(name: ByteString, record: ByteString): Group {
  const unpacker = new Unpacker(record, ID_BYTES);
  const number = unpacker.varint();
  return {
    name,
    number,
    lastId: record.slice(0, ID_BYTES),
    entriesRead: unpacker.done ? undefined : unpacker.varint(),
  };
}

function unpackPending(id: StreamId, record: ByteString): Pending {
  const unpacker = new Unpacker(record);
  return { id, consumer: unpacker.u48(), deliveredAt: unpacker.u48(), deliveries: unpacker.varint() };
}

/**
 * The highest entry count of a stream or consumer group that a command argument can set, such as ENTRIESADDED of XSETID. No real
 * stream reaches it, and it is safely below 2^53, the limit of the integers that can be stored.
 */
const ENTRY_COUNT_MAX = 2 ** 52;

/** Parses an argument that sets an entry count of a stream or group, and caps it at `ENTRY_COUNT_MAX`. */
export function entryCount(arg: ByteString): number {
  return Math.min(integerArgument(arg), ENTRY_COUNT_MAX);
}

/** The stream of a key, or undefined if the key is missing. */
export function readStream({ meter, keys }: CommandContext, key: ByteString): Stream | undefined {
  const collection = keys.readCollection(key, "stream");
  return collection === undefined ? undefined : new Stream(collection, meter);
}

/** The stream of a key, or a new one if the key is missing. */
export function editStream({ meter, keys }: CommandContext, key: ByteString): Stream {
  return new Stream(keys.editCollection(key, "stream"), meter);
}

export function entryReply({ id, words }: Entry): Reply {
  return array([bulk(formatId(id)), words === undefined ? NULL_ARRAY : array(words.map(bulk))]);
}

const ENTRY_STEPS = 6;

/** Collects up to `count` entries, or all if `count` is 0. Throws as soon as the entries are too large for a reply. */
export function takeEntries(
  { meter, config }: CommandContext,
  entries: Iterable<Entry>,
  count: number,
): readonly Entry[] {
  const taken: Entry[] = [];
  let bytes = 0;
  for (const entry of entries) {
    meter.step(ENTRY_STEPS);
    bytes += 3 * VALUE_BYTES;
    for (const { length } of entry.words ?? []) bytes += VALUE_BYTES + length;
    if (bytes > config.replyBytesMax) throw wouldExceed(config.replyBytesMax);
    taken.push(entry);
    if (taken.length === count) break;
  }
  return taken;
}
