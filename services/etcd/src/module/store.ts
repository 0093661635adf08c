// Keys with their earlier versions. The cluster has one such store, and so has each tenant.
//
// Records of the kind `etcd`:
//   s                     the revisions and the settings
//   G k key               head: the last change of a key, without its value, and links to earlier changes
//   G t key               the head of a deleted key, until a compaction. It is apart, so that a scan of the present keys passes none.
//   G a lease key         a key that is attached to a lease
//   G c, d, l             see leases.ts
//   G f                   the revisions, the numbers of keys and the users of the last large deletions of ranges
// Records of the kind `etcd.history`:
//   G v position          version: a value, and what the head said of it
//   G e position          event: the key of a change, and links to earlier changes of that key
//
// A position is a revision, and the number of a change in it. G is the generation, which changes when an import begins.
//
// Versions and events are in the order of their positions. So a write appends them, and does not rewrite a page of its key. They are
// separate, so that a scan of the events reads no value. The links between the changes of a key form a skip list: each change is
// on level 0, each eighth on level 1, and so on. A read at an old revision follows at most eight links of each level, and only
// those to changes after that revision. So it needs no event below the floor.
import {
  afterPrefix,
  type ByteString,
  type CommandContext,
  type Entry,
  type HostRecords,
  packList,
  type RecordKind,
  readU48,
  SYSTEM,
  sized,
  Unpacker,
  u48,
  utf8,
  varint,
} from "@quorate/machine";
import { type Deletion, packDeletions, unpackDeletions } from "./deletions.ts";
import { errors } from "./errors.ts";
import { ALL_KEYS, contains, isEmpty, isOneKey, type KeyRange, overlaps } from "./key-range.ts";

const CURRENT: RecordKind = { name: "etcd", isForTenants: true };
const HISTORY: RecordKind = { name: "etcd.history", isForTenants: true };

export const COMPACTION = "etcd.compaction";
export const DELETION = "etcd.deletion";
export const RETENTION = "etcd.retention";
/** Watches that were open before a compaction have so long to read the events that it removes. */
const COMPACTION_DELAY_MS = 1000;

/** The id of a lease is a signed 64-bit integer in decimal. */
export const NO_LEASE = "0";
/** A record has 1,480 bytes for its key, with the name of its kind, the id of a lease or a position. */
export const KEY_BYTES_MAX = 1400;

/** Leaves room for centuries of writes. */
export const REVISION_MAX: number = 2 ** 47;
/** No cluster writes faster than this. */
const REVISIONS_PER_MS = 100;
/** The start of the year 2026. */
const REVISIONS_SINCE = 1_767_225_600_000;
const REVISIONS_SKIPPED = 1_000_000_000;
const CLUSTER_CHARACTERS = 16;

/** For each key that a command keeps in memory until it has its reply. */
export const COLLECTED_STEPS = 16;

/** Of one revision. No store has so many keys. */
export const CHANGES_MAX: number = 2 ** 32;

const PAGE = 256;
/** A deletion writes the events of this many keys in its command, and in each later commit. That takes about 10 ms. */
export const KEYS_PER_STEP = 256;
const PENDING_MAX = 8;
/** A deletion passes at most so many keys that pending deletions cover, before it has found a key of its own. */
const COVERED_KEYS_MAX = 4 * KEYS_PER_STEP;
const FINISHED_MAX = 256;
const FINISHED_BYTES_PER_STEP = 32;
const SOUGHT_KEYS_MAX = 64;
const POSITION_BYTES = 10;
const CHANGES_PER_LINK = 8;
/** To remove so many bytes of values counts as the removal of one more event. */
const BYTES_PER_ITEM = 8192;

/** A key after one of its changes. */
export interface Version {
  readonly key: ByteString;
  readonly position: ByteString;
  /** The number of writes since the creation; 0 after a deletion. */
  readonly version: number;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly lease: ByteString;
  readonly valueBytes: number;
}

interface Head {
  readonly last: Version;
  /** The number of changes of the key. */
  readonly count: number;
  /** The positions of the newest change of each level. */
  readonly links: ByteString;
}

export interface Change {
  readonly key: ByteString;
  readonly revision: number;
  readonly number: number;
  readonly position: ByteString;
  readonly isDeletion: boolean;
  /** The position of the version that it replaces; empty if it creates the key. */
  readonly replaced: ByteString;
  readonly replacedBytes: number;
  /** The positions of the previous change on each level of this one. */
  readonly links: ByteString;
}

/** `copying`: an import has written a part of the keys. `following`: it has all keys, and writes the changes of its source. */
export const PHASES = ["serving", "copying", "following"] as const;

interface State {
  revision: number;
  /** Reads and new watches cannot begin below it; -1 before the first compaction, as in etcd. */
  compacted: number;
  /** The events below it may be gone. It follows `compacted` after a delay. */
  floor: number;
  /** Compaction has removed the events below this revision. It continues here, so that it passes no unflushed deletions. */
  oldest: number;
  /** It includes the keys that a pending deletion has not reached. */
  keyCount: number;
  /** The pending ones, in the order of their revisions. */
  deletions: readonly Deletion[];
  /** The store compacts itself, and keeps so many revisions, or those of so much time; 0: no such limit. */
  retained: number;
  retainedMs: number;
  /** When the store has last noted its revision, to compact it after `retainedMs`. */
  notedAt: number;
  generation: number;
  phase: (typeof PHASES)[number];
}

/** For one command or deadline. After a change, call `save`. */
export class Store {
  readonly context: CommandContext;
  readonly state: State;
  readonly records: HostRecords;
  readonly #history: HostRecords;
  /** No write has stored a state yet. */
  readonly isNew: boolean;
  /** The state is from a backup, and no write has stored its new revision yet. */
  readonly #isRestored: boolean;
  /** The number of changes in the revision that this command has begun. */
  #changes = 0;

  constructor(context: CommandContext) {
    this.context = context;
    this.records = context.records(CURRENT);
    this.#history = context.records(HISTORY);
    const record = this.records.get("s");
    const from = new Unpacker(record ?? "");
    const { restoredAt } = context.membership;
    this.isNew = record === undefined;
    // A store that the backup lacks may have had revisions later.
    this.#isRestored = this.isNew ? restoredAt > 0 : from.sized() !== clusterOf(context);
    this.state = this.isNew ? { ...FIRST_STATE } : unpackState(from);
    if (this.#isRestored) this.#skipTo(revisionAfterRestore(this.state.revision, restoredAt));
  }

  /** The beginning of the keys of all records besides the state. */
  get prefix(): ByteString {
    return `g${varint(this.state.generation)}`;
  }

  /** Names the setting and the keys for which a revision was noted. */
  get retention(): ByteString {
    return varint(this.state.retainedMs) + this.prefix;
  }

  /** Events below the floor may still exist. */
  get hasGarbage(): boolean {
    return this.state.oldest < this.withoutPending(this.state.floor);
  }

  /** Whether a large deletion would be refused. */
  get isBusy(): boolean {
    return this.state.deletions.length >= PENDING_MAX;
  }

  /** Whether a deletion must wait, because its range or lease begins with many keys that pending deletions have not reached. */
  isCovered(range: KeyRange, lease: ByteString): boolean {
    if (this.state.deletions.length === 0) return false;
    let seen = 0;
    for (const key of this.#candidates(range, lease)) {
      if (this.find(key) !== undefined) return false;
      if (++seen > COVERED_KEYS_MAX) return true;
    }
    return false;
  }

  get bytes(): { readonly current: number; readonly history: number } {
    return { current: this.records.usageOf(0).bytes, history: this.#history.usageOf(0).bytes };
  }

  /** Lowers a revision to that of the first pending deletion. */
  withoutPending(revision: number): number {
    return Math.min(revision, this.state.deletions[0]?.revision ?? revision);
  }

  /** The first pending deletion from a revision on that may have events in a range. */
  pendingIn(range: KeyRange, first: number): Deletion | undefined {
    return this.state.deletions.find((each) => each.revision >= first && overlaps(each.range, range));
  }

  save(): void {
    const [{ compacted, notedAt, retained, retainedMs, revision }, { start }] = [this.state, this.context];
    if (this.#isRestored) this.#scheduleRemoval();
    // In steps of a tenth, because each compaction has a deadline.
    if (retained > 0 && revision - compacted > 1.1 * retained + 1) this.compact(revision - retained);
    if (retainedMs > 0 && revision > compacted && start >= notedAt + retainedMs / 10) {
      this.state.notedAt = start;
      this.records.setDeadline(RETENTION, u48(revision) + this.retention, start + retainedMs);
    }
    this.records.put("s", sized(clusterOf(this.context)) + packState(this.state));
  }

  /** The key at a revision; undefined if it does not exist then. */
  find(key: ByteString, revision: number = this.state.revision): Version | undefined {
    const head = this.#head(key);
    const found = head && this.#at(head, revision);
    return found?.version === 0 ? undefined : found;
  }

  /** The keys of a range at a revision, in order. A key that exists only at other revisions has the version 0. */
  *scan(range: KeyRange, revision: number = this.state.revision): Generator<Version> {
    if (isOneKey(range)) {
      const found = this.find(range.from, revision);
      if (found !== undefined) yield found;
    } else if (!isEmpty(range)) {
      const present = entriesOf(this.records, `${this.prefix}k`, range);
      const heads =
        revision < this.state.revision ? merged(present, entriesOf(this.records, `${this.prefix}t`, range)) : present;
      for (const [key, record] of heads) {
        const head = unpackHead(key, record);
        yield this.#at(head, revision) ?? deletedAt(key, head.last.position);
      }
    }
  }

  /** The keys of a lease, in order. */
  *keysOf(lease: ByteString): Generator<ByteString> {
    for (const key of this.#candidates(ALL_KEYS, lease))
      if (this.state.deletions.length === 0 || this.find(key) !== undefined) yield key;
  }

  /** A range that contains the keys of a lease; undefined if the lease has none. */
  boundsOf(lease: ByteString): KeyRange | undefined {
    const from = this.#attachedTo(lease);
    const [first, last] = [false, true].map((reverse) =>
      this.records.range({ from, to: afterPrefix(from), reverse, limit: 1 })[0]?.[0].slice(from.length),
    );
    return first === undefined ? undefined : { from: first, to: `${last}\0` };
  }

  valueOf({ key, position }: Version): ByteString {
    return this.read(key, position).value;
  }

  /** The version that a put has written at this position. */
  read(key: ByteString, position: ByteString): { readonly version: Version; readonly value: ByteString } {
    const from = new Unpacker(this.#history.get(`${this.prefix}v${position}`)!);
    return { version: unpackVersion(key, from), value: from.rest() };
  }

  /** The newest version of a key before a revision, which can be a deletion. `revision` must not be below the floor. */
  before(key: ByteString, revision: number): Version | undefined {
    const head = this.#head(key);
    return head && this.#at(head, revision - 1);
  }

  /** A revision before which a range has no change from `first` on. The heads of a few keys show that without a scan of the events. */
  seek(range: KeyRange, first: number): number {
    let [next, count] = [this.pendingIn(range, first)?.revision ?? Math.max(first, this.state.revision + 1), 0];
    if (first > this.state.revision) return next;
    for (const key of this.#keysWithHeads(range)) {
      if (++count > SOUGHT_KEYS_MAX) return first;
      const head = this.#head(key);
      next = Math.min(next, (head && this.#firstChangeAfter(head, first - 1)?.revision) ?? next);
    }
    return next;
  }

  /** The changes of a key in some revisions, if the key has had at most one since `first`. Otherwise they need a scan. */
  loneChange(key: ByteString, first: number, last: number): readonly Change[] | undefined {
    const head = this.#head(key);
    const change = head && this.#firstChangeAfter(head, first - 1);
    if (change === undefined || change.revision > last) return [];
    return change.position === head!.last.position ? [change] : undefined;
  }

  /** The changes from a position to the end of a revision. `revision` must not be below the floor. */
  *changes(revision: number, number: number, last: number): Generator<Change> {
    const range = { from: positionOf(revision, number), to: u48(last + 1) };
    for (const [position, record] of entriesOf(this.#history, `${this.prefix}e`, range))
      yield unpackChange(position, record);
  }

  /** Returns the version that it replaces. `imported` has the numbers that the key has in another store. */
  put(
    key: ByteString,
    value: ByteString,
    lease: ByteString,
    imported?: Pick<Version, "createRevision" | "version">,
  ): Version | undefined {
    this.#completeDeletion(key);
    const head = this.#head(key);
    const before = head?.last.version === 0 ? undefined : head?.last;
    const position = this.#nextPosition();
    const { revision } = this.state;
    const createRevision = imported?.createRevision ?? before?.createRevision ?? revision;
    const version = imported?.version ?? (before?.version ?? 0) + 1;
    const after = { key, position, version, createRevision, modRevision: revision, lease, valueBytes: value.length };
    this.#history.put(`${this.prefix}v${position}`, packVersion(after) + value);
    this.#addChange(head, after);
    this.context.access.audit("etcd.put", key);
    return before;
  }

  /** Writes a key of an import, without an event. */
  copy(fields: Omit<Version, "position" | "valueBytes">, value: ByteString): void {
    // The keys of one revision need different positions.
    const position = positionOf(fields.modRevision, this.state.keyCount++);
    const last = { ...fields, position, valueBytes: value.length };
    this.#history.put(`${this.prefix}v${position}`, packVersion(last) + value);
    this.records.put(this.#headKey(last.key, true), packHead({ last, count: 1, links: position }));
    this.#moveKey(last.key, NO_LEASE, last.lease);
    this.context.access.audit("etcd.put", last.key);
  }

  /** The key must exist. */
  delete(key: ByteString): void {
    this.#addChange(this.#head(key), deletedAt(key, this.#nextPosition()));
    this.context.access.audit("etcd.delete", key);
  }

  /**
   * Deletes the keys of a range, or those that have a lease, as the last change of the revision. Returns the number of keys that have
   * their events; with further ones, the deletion is pending.
   */
  deleteLazily(range: KeyRange, lease: ByteString = NO_LEASE): number {
    if (this.isCovered(range, lease)) throw errors.coveredByDeletion();
    let [count, seen] = [0, 0];
    for (const key of this.#candidates(range, lease)) {
      // Only a deletion that has found a key gets a revision.
      if (seen++ >= KEYS_PER_STEP && count > 0) {
        this.#postpone(lease === NO_LEASE ? range : this.#spanOf(lease), lease, key, count);
        break;
      }
      if (this.find(key) === undefined) continue;
      this.delete(key);
      count++;
    }
    return count;
  }

  /** Writes events of the first pending deletion. Returns the work, which is `itemsMax` at most. */
  continueDeletion(itemsMax: number): number {
    const [deletion, ...later] = this.state.deletions;
    if (deletion === undefined) return 0;
    const { lease, next, range, revision } = deletion;
    let items = 0;
    for (const key of this.#candidates({ ...range, from: next }, lease)) {
      deletion.next = key;
      if (items === itemsMax) return items;
      this.#completeDeletion(key, deletion);
      items++;
    }
    this.state.deletions = later;
    if (this.state.compacted > revision) this.#scheduleRemoval();
    if (lease !== NO_LEASE) return items;
    const finished = [
      ...this.#finished.slice(1 - FINISHED_MAX),
      u48(revision) + u48(deletion.count) + utf8(deletion.user),
    ];
    this.records.put(`${this.prefix}f`, packList(finished));
    return items;
  }

  get #finished(): readonly ByteString[] {
    const record = this.records.get(`${this.prefix}f`) ?? packList([]);
    this.context.meter.chargeScan(record.length, FINISHED_BYTES_PER_STEP);
    return new Unpacker(record).list();
  }

  /** The number of keys of a recent large deletion of a range; undefined while it is pending. Only its own user gets the number. */
  deletedCount(revision: number): number | undefined {
    if (this.state.deletions.some((each) => each.revision === revision)) return undefined;
    const { user } = this.context;
    for (const entry of this.#finished) {
      const from = new Unpacker(entry);
      const [finished, count] = [from.u48(), from.u48()];
      if (finished === revision && (user === SYSTEM || from.rest() === utf8(user))) return count;
    }
    throw errors.unknownDeletion();
  }

  /** The next change begins a new revision. */
  endRevision(): void {
    this.#changes = 0;
  }

  compact(revision: number): void {
    if (revision <= this.state.compacted) throw errors.compacted();
    if (revision > this.state.revision) throw errors.futureRevision();
    this.state.compacted = revision;
    this.#scheduleRemoval();
  }

  /** Removes events below the floor, and the versions that they have replaced. Returns the work, which is about `itemsMax` at most. */
  removeGarbage(itemsMax: number): number {
    const { state } = this;
    const end = this.withoutPending(state.floor);
    const range = { from: u48(state.oldest), to: u48(end) };
    let items = 0;
    for (const [position, record] of entriesOf(this.#history, `${this.prefix}e`, range)) {
      const { isDeletion, key, replaced, replacedBytes, revision } = unpackChange(position, record);
      state.oldest = revision;
      if (items >= itemsMax) return items;
      this.#history.delete(`${this.prefix}e${position}`);
      if (replaced !== "") this.#history.delete(`${this.prefix}v${replaced}`);
      if (isDeletion && this.#head(key)?.last.position === position) this.records.delete(this.#headKey(key, false));
      items += 1 + Math.floor(replacedBytes / BYTES_PER_ITEM);
    }
    state.oldest = end;
    return items;
  }

  /** Forgets all keys, leases and changes. */
  clear(revision: number): void {
    for (const records of [this.records, this.#history]) records.drop(this.prefix);
    const generation = this.state.generation + 1;
    // The keys of that revision follow, but not its events.
    const floor = revision + 1;
    const empty = { revision, compacted: revision, floor, oldest: floor, keyCount: 0, deletions: [], generation };
    Object.assign(this.state, empty);
  }

  /** Raises the revision, and discards the history. So each watch ends. */
  bump(revisions: number): void {
    this.#skipTo(this.state.revision + revisions);
    this.#scheduleRemoval();
  }

  #skipTo(revision: number): void {
    Object.assign(this.state, { revision, compacted: revision, floor: revision });
  }

  /** Watches cannot read a pending deletion yet, so the delay for its events and all later ones begins when it ends. */
  #scheduleRemoval(): void {
    const floor = this.withoutPending(this.state.compacted);
    this.records.setDeadline(COMPACTION, u48(floor), this.context.start + COMPACTION_DELAY_MS);
  }

  /** The keys of a range that may have a head, in no order. */
  *#keysWithHeads(range: KeyRange): Generator<ByteString> {
    yield* this.#candidates(range, NO_LEASE);
    if (!isOneKey(range) && !isEmpty(range))
      for (const [key] of entriesOf(this.records, `${this.prefix}t`, range)) yield key;
  }

  /** The keys of a range that may exist, or that are attached to the lease. */
  *#candidates(range: KeyRange, lease: ByteString): Generator<ByteString> {
    const prefix = lease === NO_LEASE ? `${this.prefix}k` : this.#attachedTo(lease);
    if (isOneKey(range) && lease === NO_LEASE) yield range.from;
    else if (!isEmpty(range)) for (const [key] of entriesOf(this.records, prefix, range)) yield key;
  }

  /** A range with the keys that the running command has deleted, and the other keys of the lease. */
  #spanOf(lease: ByteString): KeyRange {
    const { revision } = this.state;
    const [first] = this.changes(revision, 0, revision);
    return { from: first!.key, to: this.boundsOf(lease)!.to };
  }

  #postpone(range: KeyRange, lease: ByteString, next: ByteString, count: number): void {
    const { context, state } = this;
    if (this.isBusy) throw errors.tooManyDeletions(PENDING_MAX);
    if (state.deletions.length === 0) this.records.setDeadline(DELETION, "", context.time);
    state.deletions = [...state.deletions, { revision: state.revision, range, lease, user: context.user, next, count }];
  }

  /** The pending deletion that has deleted the version. */
  #deletionOf({ key, lease, modRevision, version }: Version): Deletion | undefined {
    if (version === 0) return undefined;
    for (const each of this.state.deletions)
      if (modRevision < each.revision && (each.lease === NO_LEASE || each.lease === lease) && contains(each.range, key))
        return each;
    return undefined;
  }

  /** Writes the event of the key, if a pending deletion covers the key; with `only`, if this one does. */
  #completeDeletion(key: ByteString, only?: Deletion): void {
    const head = this.state.deletions.length === 0 ? undefined : this.#head(key);
    const deletion = head && this.#deletionOf(head.last);
    if (deletion === undefined || deletion !== (only ?? deletion)) return;
    this.#addChange(head, deletedAt(key, positionOf(deletion.revision, deletion.count++)));
    this.context.access.audit("etcd.delete", key, deletion.user);
  }

  #moveKey(key: ByteString, from: ByteString, to: ByteString): void {
    if (from === to) return;
    if (from !== NO_LEASE) this.records.delete(this.#attachedTo(from) + key);
    if (to !== NO_LEASE) this.records.put(this.#attachedTo(to) + key, "");
  }

  #attachedTo(lease: ByteString): ByteString {
    return `${this.prefix}a${sized(lease)}`;
  }

  #nextPosition(): ByteString {
    if (this.#changes === 0) this.state.revision++;
    return positionOf(this.state.revision, this.#changes++);
  }

  /** Writes the event and the head, and attaches the key to its lease. */
  #addChange(head: Head | undefined, after: Version): void {
    const [{ key, position }, { count = 0, last, links = "" } = {}] = [after, head];
    const [exists, existed] = [after.version > 0, last !== undefined && last.version > 0];
    let own = position;
    for (let rest = count + 1; rest % CHANGES_PER_LINK === 0; rest /= CHANGES_PER_LINK) own += position;
    const facts = varint(Number(exists) + 2 * Number(existed)) + varint(last?.valueBytes ?? 0);
    this.#history.put(`${this.prefix}e${position}`, facts + sized(links.slice(0, own.length)) + key);
    const next = { last: after, count: count + 1, links: own + links.slice(own.length) };
    if (last !== undefined && exists !== existed) this.records.delete(this.#headKey(key, existed));
    this.records.put(this.#headKey(key, exists), packHead(next));
    this.#moveKey(key, last?.lease ?? NO_LEASE, after.lease);
    this.state.keyCount += Number(exists) - Number(existed);
  }

  #headKey(key: ByteString, exists: boolean): ByteString {
    return `${this.prefix}${exists ? "k" : "t"}${key}`;
  }

  #head(key: ByteString): Head | undefined {
    const record = this.records.get(this.#headKey(key, true)) ?? this.records.get(this.#headKey(key, false));
    return record === undefined ? undefined : unpackHead(key, record);
  }

  /** The last change up to a revision, which can be a deletion. */
  #at(head: Head, revision: number): Version | undefined {
    const next = this.#firstChangeAfter(head, revision);
    if (next === undefined) {
      const deletion = this.#deletionOf(head.last);
      const isDeleted = deletion !== undefined && deletion.revision <= revision;
      return isDeleted ? deletedAt(head.last.key, positionOf(deletion.revision, 0)) : head.last;
    }
    const { key, links, replaced } = next;
    if (replaced !== "") return this.read(key, replaced).version;
    return links === "" ? undefined : deletedAt(key, links.slice(0, POSITION_BYTES));
  }

  #firstChangeAfter(head: Head, revision: number): Change | undefined {
    let found: Change | undefined;
    for (let { links } = head; links !== "" && readU48(links, 0) > revision; { links } = found) {
      let at = links.length - POSITION_BYTES;
      while (readU48(links, at) <= revision) at -= POSITION_BYTES;
      const position = links.slice(at, at + POSITION_BYTES);
      found = unpackChange(position, this.#history.get(`${this.prefix}e${position}`)!);
    }
    return found;
  }
}

export function openForReads(context: CommandContext): Store {
  const store = new Store(context);
  if (store.state.phase === "copying") throw errors.importing();
  return store;
}

/** A write during an import would take a revision of the source. */
export function openForWrites(context: CommandContext): Store {
  const store = new Store(context);
  if (store.state.phase !== "serving") throw errors.importing();
  return store;
}

/** The records of a range behind a prefix, without that prefix. The caller may change those that it has got. */
export function* entriesOf(records: HostRecords, prefix: ByteString, range: KeyRange): Generator<Entry> {
  const to = range.to === undefined ? afterPrefix(prefix) : prefix + range.to;
  // Most ranges are short, and each record of a page costs steps.
  for (let [from, limit] = [prefix + range.from, 16]; ; limit = Math.min(PAGE, 4 * limit)) {
    const page = records.range({ from, to, limit });
    for (const [key, record] of page) yield [key.slice(prefix.length), record];
    if (page.length < limit) return;
    from = `${page.at(-1)![0]}\0`;
  }
}

/** The entries of two ordered sequences that share no key, in order. */
function* merged(one: Generator<Entry>, other: Generator<Entry>): Generator<Entry> {
  let waiting = other.next();
  for (const entry of one) {
    for (; waiting.done !== true && waiting.value[0] < entry[0]; waiting = other.next()) yield waiting.value;
    yield entry;
  }
  for (; waiting.done !== true; waiting = other.next()) yield waiting.value;
}

const positionOf = (revision: number, number: number): ByteString => u48(revision) + u48(number).slice(2);

/**
 * Clients may have seen later revisions of the old cluster, or of an earlier restore of any of its backups. Their caches are valid
 * only if no revision repeats. So the revision follows from the time of the restore, unless that clock is behind the backup.
 */
function revisionAfterRestore(last: number, restoredAt: number): number {
  const ofClock = Math.min(REVISION_MAX, REVISIONS_PER_MS * (restoredAt - REVISIONS_SINCE));
  return ofClock > last ? ofClock : last + REVISIONS_SKIPPED;
}

const clusterOf = ({ cluster }: CommandContext): ByteString => cluster.slice(0, CLUSTER_CHARACTERS);

const FIRST_STATE: State = {
  revision: 1,
  compacted: -1,
  floor: 0,
  oldest: 0,
  keyCount: 0,
  deletions: [],
  retained: 0,
  retainedMs: 0,
  notedAt: 0,
  generation: 0,
  phase: "serving",
};

function packState(state: State): ByteString {
  const revisions = u48(state.revision) + varint(state.compacted + 1) + varint(state.floor) + varint(state.oldest);
  const retention = varint(state.retained) + varint(state.retainedMs) + varint(state.notedAt);
  const keys = u48(state.keyCount) + packDeletions(state.deletions);
  return revisions + keys + retention + varint(state.generation) + varint(PHASES.indexOf(state.phase));
}

const unpackState = (from: Unpacker): State => ({
  revision: from.u48(),
  compacted: from.varint() - 1,
  floor: from.varint(),
  oldest: from.varint(),
  keyCount: from.u48(),
  deletions: unpackDeletions(from),
  retained: from.varint(),
  retainedMs: from.varint(),
  notedAt: from.varint(),
  generation: from.varint(),
  phase: PHASES[from.varint()]!,
});

export function deletedAt(key: ByteString, position: ByteString): Version {
  const modRevision = readU48(position, 0);
  return { key, position, version: 0, createRevision: 0, modRevision, lease: NO_LEASE, valueBytes: 0 };
}

function packVersion({ createRevision, lease, position, valueBytes, version }: Version): ByteString {
  const start = sized(position) + varint(version);
  return version === 0 ? start : start + varint(createRevision) + sized(lease) + varint(valueBytes);
}

function unpackVersion(key: ByteString, from: Unpacker): Version {
  const [position, version] = [from.sized(), from.varint()];
  if (version === 0) return deletedAt(key, position);
  const [createRevision, lease, valueBytes] = [from.varint(), from.sized(), from.varint()];
  return { key, position, version, createRevision, modRevision: readU48(position, 0), lease, valueBytes };
}

/** The first link is the position of the version. */
const packHead = ({ count, last, links }: Head): ByteString =>
  packVersion(last) + varint(count) + links.slice(POSITION_BYTES);

function unpackHead(key: ByteString, record: ByteString): Head {
  const from = new Unpacker(record);
  const last = unpackVersion(key, from);
  return { last, count: from.varint(), links: last.position + from.rest() };
}

function unpackChange(position: ByteString, record: ByteString): Change {
  const from = new Unpacker(record);
  const [kind, replacedBytes, links] = [from.varint(), from.varint(), from.sized()];
  const [isDeletion, replaced] = [kind % 2 === 0, kind < 2 ? "" : links.slice(0, POSITION_BYTES)];
  const [revision, number] = [readU48(position, 0), readU48(position, 4) % CHANGES_MAX];
  return { key: from.rest(), revision, number, position, isDeletion, replaced, replacedBytes, links };
}
