// Keys with their earlier versions. The cluster has one such store, and so has each tenant.
//
// Records of the kind `etcd`:
//   s                     the revisions and the settings
//   G k key               head: the last change of a key, without its value, and links to earlier changes
//   G t key               the head of a deleted key, until a compaction. It is separate, so that scans of current keys skip it.
//   G a lease key         a key that is attached to a lease
//   G c, d, l             see leases.ts
//   G f                   the revisions, the numbers of keys and the users of the last large deletions of ranges
// Records of the kind `etcd.history`:
//   G v position          version: a value, and the fields that the head had for it
//   G e position          event: the key of a change, and links to earlier changes of that key
//
// A position is a revision, and the number of a change in it. G is the generation, which changes when an import begins.
//
// Versions and events are in the order of their positions. So a write appends them, and does not rewrite a page of its key. They
// are separate, so that a scan of the events reads no value. The links between the changes of a key form a skip list: each change
// is on level 0, each eighth on level 1, and so on. A read at an old revision follows at most eight links of each level, and only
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
/** The delay between a compaction and the removal of its events, so that watches that were already open can still read them. */
const COMPACTION_DELAY_MS = 1000;

/** The lease ID of a key without a lease. Lease IDs are signed 64-bit integers in decimal. */
export const NO_LEASE = "0";
/**
 * The maximum length of an etcd key. The key is stored as part of a record's key, which may have at most 1,480 bytes. Those must
 * also hold the name of the record's kind, and either a lease ID or a revision with a change number.
 */
export const KEY_BYTES_MAX = 1400;

/** The highest revision that an import, a restore or `ETCD.BUMP` may set. It leaves room for centuries of writes. */
export const REVISION_MAX: number = 2 ** 47;
/**
 * The rate at which a restored etcd key store converts the time of the restore into its new revision: each millisecond since
 * `REVISIONS_SINCE` counts as this many revisions. No cluster writes revisions this fast, so the new revision is higher than any
 * that clients have seen before.
 */
const REVISIONS_PER_MS = 100;
/**
 * The Unix time, in milliseconds, that corresponds to revision 0 when a restored store derives its new revision from the time of
 * the restore. It is the start of the year 2026.
 */
const REVISIONS_SINCE = 1_767_225_600_000;
const REVISIONS_SKIPPED = 1_000_000_000;
const CLUSTER_CHARACTERS = 16;

/** The steps for each key that a command keeps in memory until it has built its reply. */
export const COLLECTED_STEPS = 16;
/** The steps for removing an event, whose old value the store has to find although the command never reads it. */
const REMOVED_EVENT_STEPS = 16;

/** The maximum number of changes in one revision. No store has this many keys. */
export const CHANGES_MAX: number = 2 ** 32;

const PAGE = 256;
/**
 * The number of keys for which a large deletion writes delete events at a time: first in the command that starts it, and then in
 * each portion of background work. One such portion takes about 10 ms.
 */
export const KEYS_PER_STEP = 256;
/** The number of large deletions that may still have to write their events. A command that would add another one is refused. */
const PENDING_MAX = 8;
/** The same limit for a lease that has expired. It is higher, so that the deletions of clients cannot keep that lease waiting. */
export const EXPIRED_PENDING_MAX: number = PENDING_MAX + 1;
/**
 * The maximum number of keys that a new range deletion skips, while it looks for its first key, because an earlier large deletion
 * has already deleted them. Such keys are still stored until that deletion has written their delete events. If there are more of
 * them, the new deletion must wait for the earlier one.
 */
const COVERED_KEYS_MAX = 4 * KEYS_PER_STEP;
const FINISHED_MAX = 256;
const FINISHED_BYTES_PER_STEP = 32;
const SOUGHT_KEYS_MAX = 64;
const POSITION_BYTES = 10;
const CHANGES_PER_LINK = 8;
/** When a command removes an event from the history, the old value that goes with it weighs one item for each this many bytes. */
const BYTES_PER_ITEM = 8192;

/** Returns whether work may process one more item, which has this weight. */
type TakeItem = (weight: number) => boolean;

/** Returns a limit that admits items until their weights have reached `weightMax`. */
export function itemsUpTo(weightMax: number): TakeItem {
  let left = weightMax;
  return (weight) => {
    const isAdmitted = left > 0;
    left -= weight;
    return isAdmitted;
  };
}

/** The state of a key after one of its changes, without the value. */
export interface Version {
  readonly key: ByteString;
  readonly position: ByteString;
  /** The number of writes to the key since its creation, or 0 after a deletion. */
  readonly version: number;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly lease: ByteString;
  readonly valueBytes: number;
}

interface Head {
  readonly last: Version;
  /**
   * The number of changes, including deletions, in the history of this etcd key. It determines the skip-list levels of the key's
   * next change.
   */
  readonly count: number;
  /**
   * The entry points into the skip list that links the changes of this key. For each level of the list, it holds the position
   * (revision and change number) of the key's newest change on that level.
   */
  readonly links: ByteString;
}

export interface Change {
  readonly key: ByteString;
  readonly revision: number;
  readonly number: number;
  readonly position: ByteString;
  readonly isDeletion: boolean;
  /**
   * The position (revision and change number) of the key's previous version, which this change replaces. It is empty if the
   * change creates the key.
   */
  readonly replaced: ByteString;
  readonly replacedBytes: number;
  /**
   * The backward links of this change in the skip list of its key's changes. For each level that this change is on, it holds the
   * position (revision and change number) of the key's previous change on that level.
   */
  readonly links: ByteString;
}

/**
 * The phases of the etcd key store with respect to an import from an etcd server:
 * - `serving`: no import runs.
 * - `copying`: the import has written only a part of the keys.
 * - `following`: the import has written all keys, and now applies the later changes of that server.
 */
export const PHASES = ["serving", "copying", "following"] as const;

interface State {
  revision: number;
  /**
   * The revision of the last compaction. Reads and new watches cannot begin below it. It is -1 before the first compaction, as in
   * etcd.
   */
  compacted: number;
  /**
   * The revision below which events may have been removed from the etcd store's history. A compaction raises it to the compacted
   * revision, but only after a delay, so that open watches can still read their events.
   */
  floor: number;
  /**
   * The revision below which compaction has already removed all events. The removal continues at this revision instead of at the
   * start of the history, where it would have to scan over the deleted records that are not yet flushed.
   */
  oldest: number;
  /** The number of etcd keys. It still includes the keys of a large deletion whose delete events are not yet written. */
  keyCount: number;
  /**
   * The large deletions that have taken effect, but have not yet written all their delete events, in the order of their
   * revisions.
   */
  deletions: readonly Deletion[];
  /**
   * The number of revisions that automatic compaction keeps, or 0 if it does not compact by count. `retainedMs` is the time for
   * which it keeps revisions instead, or 0 if it does not compact by time.
   */
  retained: number;
  retainedMs: number;
  /**
   * The log time at which the store last scheduled an automatic compaction by age. Such a compaction runs `retainedMs` later, and
   * compacts the history up to the revision that was current when it was scheduled.
   */
  notedAt: number;
  generation: number;
  phase: (typeof PHASES)[number];
}

/** Access to the keys of the etcd API and their history. One object serves one command or deadline. After a change, call `save`. */
export class Store {
  readonly context: CommandContext;
  readonly state: State;
  readonly records: HostRecords;
  readonly #history: HostRecords;
  /** Whether the etcd key store has never been written, so that its revision and settings are still the initial ones. */
  readonly isNew: boolean;
  /**
   * Whether the cluster was restored from a backup, and the etcd key store has not been written since. After a restore, the store
   * jumps to a higher revision, because clients may have seen revisions that the backup lacks. While this flag is set, that new
   * revision is computed but not yet saved.
   */
  readonly #isRestored: boolean;
  /**
   * The number of key changes that this command has made in the current revision. If it is 0, the command's next change begins a
   * new revision.
   */
  #changes = 0;

  constructor(context: CommandContext) {
    this.context = context;
    this.records = context.records(CURRENT);
    this.#history = context.records(HISTORY);
    const record = this.records.get("s");
    const from = new Unpacker(record ?? "");
    const { restoredAt } = context.membership;
    this.isNew = record === undefined;
    // A store that the backup lacks may still have had revisions after the backup was made.
    this.#isRestored = this.isNew ? restoredAt > 0 : from.sized() !== clusterOf(context);
    this.state = this.isNew ? { ...FIRST_STATE } : unpackState(from);
    if (this.#isRestored) this.#skipTo(revisionAfterRestore(this.state.revision, restoredAt));
  }

  /**
   * The key prefix of all records of the etcd key store, except for the one record that holds the store's revision counters and
   * settings. The prefix contains a generation number. An import increases that number when it begins, which discards all earlier
   * data.
   */
  get prefix(): ByteString {
    return `g${varint(this.state.generation)}`;
  }

  /**
   * A string that identifies the current setting for automatic compaction by time. It consists of the retention period and the
   * store's key prefix, which an import changes. Each deadline for such a compaction carries this string, and is ignored if the
   * string has changed since.
   */
  get retention(): ByteString {
    return varint(this.state.retainedMs) + this.prefix;
  }

  /** Whether the history may still contain compacted events that are ready to be removed. */
  get hasGarbage(): boolean {
    return this.state.oldest < this.withoutPending(this.state.floor);
  }

  /**
   * Whether a deletion of this range, or of this lease's keys, must wait for earlier large deletions. A large deletion leaves its
   * keys in the store until it has written their delete events. The new deletion must wait if it would have to skip more than
   * `COVERED_KEYS_MAX` of those keys before it finds one that still exists.
   */
  #isCovered(range: KeyRange, lease: ByteString): boolean {
    if (this.state.deletions.length === 0) return false;
    let seen = 0;
    for (const key of this.#candidates(range, lease)) {
      if (this.find(key) !== undefined) return false;
      if (++seen > COVERED_KEYS_MAX) return true;
    }
    return false;
  }

  /** Whether `deleteLazily` may refuse to delete the keys of this expired lease now, because of earlier large deletions. */
  mustWait(lease: ByteString): boolean {
    if (this.state.deletions.length < EXPIRED_PENDING_MAX) return this.#isCovered(ALL_KEYS, lease);
    let seen = 0;
    for (const _ of this.#candidates(ALL_KEYS, lease)) if (++seen > KEYS_PER_STEP) return true;
    return false;
  }

  get bytes(): { readonly current: number; readonly history: number } {
    return { current: this.records.usageOf(0).bytes, history: this.#history.usageOf(0).bytes };
  }

  /**
   * Limits the revision below which history is removed, so that unfinished deletions are not affected. A large deletion writes
   * its delete events over several commits. The result is the revision of the oldest deletion that is still doing so, or
   * `revision` if that is lower or there is no such deletion.
   */
  withoutPending(revision: number): number {
    return Math.min(revision, this.state.deletions[0]?.revision ?? revision);
  }

  /**
   * Returns the first large deletion that is still in progress, whose revision is at least `first`, and whose keys overlap
   * `range`. Returns undefined if there is none. A large deletion writes its delete events over several commits.
   */
  pendingIn(range: KeyRange, first: number): Deletion | undefined {
    return this.state.deletions.find((each) => each.revision >= first && overlaps(each.range, range));
  }

  save(): void {
    const { compacted, notedAt, retained, retainedMs, revision } = this.state;
    const { start } = this.context;
    if (this.#isRestored) this.#scheduleRemoval();
    // Compact only after another tenth of the limit has accumulated, because each compaction sets a deadline.
    if (retained > 0 && revision - compacted > 1.1 * retained + 1) this.compact(revision - retained);
    if (retainedMs > 0 && revision > compacted && start >= notedAt + retainedMs / 10) {
      this.state.notedAt = start;
      this.records.setDeadline(RETENTION, u48(revision) + this.retention, start + retainedMs);
    }
    this.records.put("s", sized(clusterOf(this.context)) + packState(this.state));
  }

  /**
   * Returns the version that an etcd key had at `revision`, by default the newest revision. Returns undefined if the key did not
   * exist at that revision.
   */
  find(key: ByteString, revision: number = this.state.revision): Version | undefined {
    const head = this.#head(key);
    const found = head && this.#at(head, revision);
    return found?.version === 0 ? undefined : found;
  }

  /**
   * Yields the keys of a range as of a revision, in order. It may also yield keys that do not exist at that revision. Those have
   * the version 0, and the caller must skip them.
   */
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

  /** Returns a range that contains all keys of a lease, or undefined if the lease has no keys. */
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

  /**
   * Returns the value and the metadata that a put has written for `key`. `position` identifies that put by its revision and its
   * number within the revision.
   */
  read(key: ByteString, position: ByteString): { readonly version: Version; readonly value: ByteString } {
    const from = new Unpacker(this.#history.get(`${this.prefix}v${position}`)!);
    return { version: unpackVersion(key, from), value: from.rest() };
  }

  /**
   * Returns the newest version of a key before a revision, which can be a deletion. `revision` must not be in the part of the
   * history that compaction may have removed.
   */
  before(key: ByteString, revision: number): Version | undefined {
    const head = this.#head(key);
    return head && this.#at(head, revision - 1);
  }

  /**
   * Returns a revision to which a watch can skip, because the range has no change from `first` up to, but excluding, that
   * revision. It checks the change history of each key in the range, which for a few keys is cheaper than scanning the events of
   * all keys. If the range has many keys, it returns `first`.
   */
  seek(range: KeyRange, first: number): number {
    let next = this.pendingIn(range, first)?.revision ?? Math.max(first, this.state.revision + 1);
    let count = 0;
    if (first > this.state.revision) return next;
    for (const key of this.#keysWithHeads(range)) {
      if (++count > SOUGHT_KEYS_MAX) return first;
      const head = this.#head(key);
      next = Math.min(next, (head && this.#firstChangeAfter(head, first - 1)?.revision) ?? next);
    }
    return next;
  }

  /**
   * Returns the changes of one key from revision `first` to `last`, if they can be found without scanning the events of other
   * keys. That is always possible if the key has changed at most once since `first`. Otherwise the result may be undefined, and
   * the caller must then scan the events.
   */
  loneChange(key: ByteString, first: number, last: number): readonly Change[] | undefined {
    const head = this.#head(key);
    const change = head && this.#firstChangeAfter(head, first - 1);
    if (change === undefined || change.revision > last) return [];
    return change.position === head!.last.position ? [change] : undefined;
  }

  /**
   * Yields the changes of all keys in order, from the change with the index `number` in `revision` to the end of revision `last`.
   * `revision` must not be in the part of the history that compaction may have removed.
   */
  *changes(revision: number, number: number, last: number): Generator<Change> {
    const range = { from: positionOf(revision, number), to: u48(last + 1) };
    for (const [position, record] of entriesOf(this.#history, `${this.prefix}e`, range))
      yield unpackChange(position, record);
  }

  /**
   * Writes a key, and returns the version that the write replaces. During an import, `imported` gives the creation revision and
   * the version number that the key has in the etcd server that is being copied.
   */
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

  /**
   * Writes one of the initial keys of an import from etcd, with the revisions that it has there. It adds no event to the history.
   */
  copy(fields: Omit<Version, "position" | "valueBytes">, value: ByteString): void {
    // The keys of one revision need different positions.
    const position = positionOf(fields.modRevision, this.state.keyCount++);
    const last = { ...fields, position, valueBytes: value.length };
    this.#history.put(`${this.prefix}v${position}`, packVersion(last) + value);
    this.records.put(this.#headKey(last.key, true), packHead({ last, count: 1, links: position }));
    this.#moveKey(last.key, NO_LEASE, last.lease);
    this.context.access.audit("etcd.put", last.key);
  }

  /** Deletes a key, which must exist. */
  delete(key: ByteString): void {
    this.#addChange(this.#head(key), deletedAt(key, this.#nextPosition()));
    this.context.access.audit("etcd.delete", key);
  }

  /**
   * Deletes the keys of a range, or the keys of a lease. This must be the last change of its revision.
   *
   * All keys are gone at once, but if there are many, this call writes the delete events of only the first ones, and later
   * commits write the rest. Returns the number of events that this call has written.
   */
  deleteLazily(range: KeyRange, lease: ByteString = NO_LEASE, pendingMax: number = PENDING_MAX): number {
    if (this.#isCovered(range, lease)) throw errors.coveredByDeletion();
    let count = 0;
    let seen = 0;
    for (const key of this.#candidates(range, lease)) {
      // Only a deletion that has found a key gets a revision.
      if (seen++ >= KEYS_PER_STEP && count > 0) {
        if (this.state.deletions.length >= pendingMax) throw errors.tooManyDeletions(PENDING_MAX);
        this.#postpone(lease === NO_LEASE ? range : this.#spanOf(lease), lease, key, count);
        break;
      }
      if (this.find(key) === undefined) continue;
      this.delete(key);
      count++;
    }
    return count;
  }

  /** Writes further delete events for the oldest large deletion that has not yet written all of them. Each key is one item. */
  continueDeletion(takeItem: TakeItem): void {
    const [deletion, ...later] = this.state.deletions;
    if (deletion === undefined) return;
    const { lease, next, range, revision } = deletion;
    for (const key of this.#candidates({ ...range, from: next }, lease)) {
      deletion.next = key;
      if (!takeItem(1)) return;
      this.#completeDeletion(key, deletion);
    }
    this.state.deletions = later;
    if (this.state.compacted > revision) this.#scheduleRemoval();
    if (lease !== NO_LEASE) return;
    const finished = [
      ...this.#finished.slice(1 - FINISHED_MAX),
      u48(revision) + u48(deletion.count) + utf8(deletion.user),
    ];
    this.records.put(`${this.prefix}f`, packList(finished));
  }

  get #finished(): readonly ByteString[] {
    const record = this.records.get(`${this.prefix}f`) ?? packList([]);
    this.context.meter.chargeScan(record.length, FINISHED_BYTES_PER_STEP);
    return new Unpacker(record).list();
  }

  /**
   * Returns the number of keys that the large range deletion at `revision` has deleted, or undefined while it is still writing
   * its delete events. Throws if the deletion is not a recent one, or if another user requested it.
   */
  deletedCount(revision: number): number | undefined {
    if (this.state.deletions.some((each) => each.revision === revision)) return undefined;
    const { user } = this.context;
    for (const entry of this.#finished) {
      const from = new Unpacker(entry);
      const finished = from.u48();
      const count = from.u48();
      if (finished === revision && (user === SYSTEM || from.rest() === utf8(user))) return count;
    }
    throw errors.unknownDeletion();
  }

  /** Ends the current revision, so that the next change begins a new one. */
  endRevision(): void {
    this.#changes = 0;
  }

  compact(revision: number): void {
    if (revision <= this.state.compacted) throw errors.compacted();
    if (revision > this.state.revision) throw errors.futureRevision();
    this.state.compacted = revision;
    this.#scheduleRemoval();
  }

  /** Removes compacted events from the history, and the old values that those events have replaced. Each event is one item. */
  removeGarbage(takeItem: TakeItem): void {
    const { state } = this;
    const end = this.withoutPending(state.floor);
    const range = { from: u48(state.oldest), to: u48(end) };
    for (const [position, record] of entriesOf(this.#history, `${this.prefix}e`, range)) {
      const { isDeletion, key, replaced, replacedBytes, revision } = unpackChange(position, record);
      state.oldest = revision;
      if (!takeItem(1 + Math.floor(replacedBytes / BYTES_PER_ITEM))) return;
      this.context.meter.step(REMOVED_EVENT_STEPS);
      this.#history.delete(`${this.prefix}e${position}`);
      if (replaced !== "") this.#history.delete(`${this.prefix}v${replaced}`);
      if (isDeletion && this.#head(key)?.last.position === position) this.records.delete(this.#headKey(key, false));
    }
    state.oldest = end;
  }

  /** Discards all etcd keys, leases and history, and lets the empty store continue at `revision`. An import begins with this. */
  clear(revision: number): void {
    for (const records of [this.records, this.#history]) records.drop(this.prefix);
    const generation = this.state.generation + 1;
    // The import copies the keys of that revision, but not its events.
    const floor = revision + 1;
    const empty = { revision, compacted: revision, floor, oldest: floor, keyCount: 0, deletions: [], generation };
    Object.assign(this.state, empty);
  }

  /**
   * Adds `revisions` to the store's revision, and discards the history of events, as `ETCD.BUMP` requests. Discarding the history
   * ends every watch.
   */
  bump(revisions: number): void {
    this.#skipTo(this.state.revision + revisions);
    this.#scheduleRemoval();
  }

  #skipTo(revision: number): void {
    Object.assign(this.state, { revision, compacted: revision, floor: revision });
  }

  /**
   * Sets the deadline at which the events that a compaction has discarded are removed from the store. The deadline is
   * `COMPACTION_DELAY_MS` away, so that open watches can still read these events.
   *
   * A large deletion writes its delete events over several commits, and no watch can read past it until it ends. So if such a
   * deletion is running, the deadline covers only the events before it. The later events get their own deadline when the deletion
   * ends.
   */
  #scheduleRemoval(): void {
    const floor = this.withoutPending(this.state.compacted);
    this.records.setDeadline(COMPACTION, u48(floor), this.context.start + COMPACTION_DELAY_MS);
  }

  /**
   * Yields, in no particular order, the etcd keys of a range for which the store may have versions. These are the existing keys,
   * and the deleted keys that no compaction has removed yet.
   */
  *#keysWithHeads(range: KeyRange): Generator<ByteString> {
    yield* this.#candidates(range, NO_LEASE);
    if (!isOneKey(range) && !isEmpty(range))
      for (const [key] of entriesOf(this.records, `${this.prefix}t`, range)) yield key;
  }

  /**
   * Yields the keys of a range that may exist. With a lease, it yields only the keys that are attached to that lease. It includes
   * keys that a large deletion has already deleted but whose delete events are not yet written, so the caller must check each
   * key.
   */
  *#candidates(range: KeyRange, lease: ByteString): Generator<ByteString> {
    const prefix = lease === NO_LEASE ? `${this.prefix}k` : this.#attachedTo(lease);
    if (isOneKey(range) && lease === NO_LEASE) yield range.from;
    else if (!isEmpty(range)) for (const [key] of entriesOf(this.records, prefix, range)) yield key;
  }

  /**
   * Returns a key range that contains all keys attached to a lease, while those keys are being deleted. The range covers both the
   * keys that the current revision has already deleted, and the remaining ones.
   */
  #spanOf(lease: ByteString): KeyRange {
    const { revision } = this.state;
    const [first] = this.changes(revision, 0, revision);
    return { from: first!.key, to: this.boundsOf(lease)!.to };
  }

  #postpone(range: KeyRange, lease: ByteString, next: ByteString, count: number): void {
    const { context, state } = this;
    if (state.deletions.length === 0) this.records.setDeadline(DELETION, "", context.time);
    state.deletions = [...state.deletions, { revision: state.revision, range, lease, user: context.user, next, count }];
  }

  /**
   * Returns the large deletion that has deleted this version of a key, but has not yet written the delete event for it. Returns
   * undefined if there is none.
   */
  #deletionOf({ key, lease, modRevision, version }: Version): Deletion | undefined {
    if (version === 0) return undefined;
    for (const each of this.state.deletions)
      if (modRevision < each.revision && (each.lease === NO_LEASE || each.lease === lease) && contains(each.range, key))
        return each;
    return undefined;
  }

  /**
   * Writes the delete event of a key now, if a large deletion has deleted the key but has not yet written its event. A large
   * deletion deletes many keys at once, and writes their events gradually afterwards. If `only` is given, the event is written
   * only if that deletion has deleted the key.
   */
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

  /**
   * Records a put or a deletion of a key. It appends the event to the history, updates the record of the key's latest state, and
   * attaches the key to its new lease.
   */
  #addChange(head: Head | undefined, after: Version): void {
    const { key, position } = after;
    const { count = 0, last, links = "" } = head ?? {};
    const exists = after.version > 0;
    const existed = last !== undefined && last.version > 0;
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

  /**
   * Returns the state of a key at a revision, which is the result of its last change up to that revision. That change can be a
   * deletion. Returns undefined if the key has no such change.
   */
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

/**
 * Opens the etcd key store for a command that writes. Throws during an import, because the write would take a revision number
 * that the imported etcd server also assigns to one of its own changes.
 */
export function openForWrites(context: CommandContext): Store {
  const store = new Store(context);
  if (store.state.phase !== "serving") throw errors.importing();
  return store;
}

/**
 * Yields the records whose keys are `prefix` followed by a key of the range, with the prefix removed. The caller may change
 * records that were already yielded.
 */
export function* entriesOf(records: HostRecords, prefix: ByteString, range: KeyRange): Generator<Entry> {
  const to = range.to === undefined ? afterPrefix(prefix) : prefix + range.to;
  // Start with a small page, because most ranges are short, and each record of a page costs steps.
  for (let from = prefix + range.from, limit = 16; ; limit = Math.min(PAGE, 4 * limit)) {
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
 * Returns the revision at which the etcd key store continues after a restore from a backup whose revision was `last`.
 *
 * Clients may have seen later revisions, either of the old cluster or of an earlier restore of any of its backups. Their caches
 * are valid only if no revision is used twice. So the new revision is computed from the time of the restore, at a rate that no
 * cluster's writes reach. If the result is not above `last`, because the clock is behind, a large fixed number is added to `last`
 * instead.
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
  const position = from.sized();
  const version = from.varint();
  if (version === 0) return deletedAt(key, position);
  const createRevision = from.varint();
  const lease = from.sized();
  const valueBytes = from.varint();
  return { key, position, version, createRevision, modRevision: readU48(position, 0), lease, valueBytes };
}

/**
 * Encodes the record that describes the latest change of an etcd key. The record also has `links`, the entry points into the skip
 * list of the key's changes. The first of these links is left out, because it always equals the position of the latest change,
 * which the record already has.
 */
const packHead = ({ count, last, links }: Head): ByteString =>
  packVersion(last) + varint(count) + links.slice(POSITION_BYTES);

function unpackHead(key: ByteString, record: ByteString): Head {
  const from = new Unpacker(record);
  const last = unpackVersion(key, from);
  return { last, count: from.varint(), links: last.position + from.rest() };
}

function unpackChange(position: ByteString, record: ByteString): Change {
  const from = new Unpacker(record);
  const kind = from.varint();
  const replacedBytes = from.varint();
  const links = from.sized();
  const isDeletion = kind % 2 === 0;
  const replaced = kind < 2 ? "" : links.slice(0, POSITION_BYTES);
  const revision = readU48(position, 0);
  const number = readU48(position, 4) % CHANGES_MAX;
  return { key: from.rest(), revision, number, position, isDeletion, replaced, replacedBytes, links };
}
