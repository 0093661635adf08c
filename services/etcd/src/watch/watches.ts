// The watches of one replica. This file has no I/O and no clock, so the simulator runs it too.
//
// A watch is a position in the history, and has no queue. After each commit, a scan reads the names of the changed keys, and marks
// the watches that they concern. A marked watch reads its events with the permissions of its user, when its client has room.
//
// A watch that begins in the past joins a scan that is behind. Scans merge when they meet, so the watches that resume after a failover
// share one pass over the history. A watch may always move to a scan at an earlier position: it ignores marks below its own position.
//
// Guarantees:
// - A watch gets each event of its range once, in order, or ends with a reason.
// - The events of one revision arrive together.
// - After progress to a revision, a watch gets no event up to that revision, and has had none above it.
import type { ByteString, Reply } from "@quorate/machine";
import { ALL_KEYS, type KeyRange, overlaps, rangeOf, UNBOUNDED } from "../module/key-range.ts";
import { itemsIn, type KeyValue, keyValueIn, numberIn, textIn } from "../replies.ts";
import { WatchIndex } from "./watch-index.ts";

/**
 * A function that runs a read command (`words`) as `user` on the replica's local state, in the database of `tenant` (0 for none).
 * It returns undefined if the state cannot be read now.
 */
export type ReadState = (words: readonly ByteString[], user: string, tenant: number) => Reply | undefined;

export interface WatchEvent {
  readonly after: KeyValue;
  readonly before: KeyValue | undefined;
}

/** The receiver of the events of one watch stream, usually a client. */
export interface Sink<Page> {
  /** The user with whose permissions the events are read. An empty name has all permissions. */
  readonly user: string;
  readonly tenant: number;
  /**
   * The name of the encoding that `encode` produces. A page (a batch of events) is encoded once for all sinks with the same
   * format.
   */
  readonly format: string;
  /**
   * Whether this receiver of a watch stream's events cannot take more events for now. When it can again, it must call the
   * stream's `resume` method.
   */
  readonly isCongested: boolean;
  encode(events: readonly WatchEvent[]): Page;
  /** Buffers a page, which is an encoded batch of events, until `send` or `discard` is called. */
  add(page: Page): void;
  /**
   * Sends all pages of events that `add` has buffered, as events of the watch `id`. After these pages, that watch has received
   * all its events up to `revision`.
   */
  send(id: string, revision: number): void;
  discard(): void;
  /** Reports that a watch has all events up to `revision`. Without an `id`, this applies to all watches of the stream. */
  progress(id: string | undefined, revision: number): void;
  /** Reports that a watch has ended. Either its next events were compacted, or reading them has failed with the given error. */
  ended(id: string, reason: { readonly compacted: number } | { readonly error: string }): void;
}

export interface WatchOptions {
  readonly range: KeyRange;
  /** The first revision to watch; 0 means the next revision. */
  readonly start: number;
  readonly wantsPrevious?: boolean;
  readonly wantsProgress?: boolean;
  readonly omitsPuts?: boolean;
  readonly omitsDeletions?: boolean;
}

const eventsWords = ({ from, to }: KeyRange): readonly ByteString[] => [
  "ETCD.EVENTS",
  from,
  // A range that is not empty never ends at the lowest key.
  ...["END", to ?? UNBOUNDED],
];

/**
 * Returns the read command that opens a watch. Pass its reply to `WatchStream.add`. If the caller runs the command as a
 * linearizable read, a watch without `start` begins after all acknowledged writes.
 */
export const openingWords = (range: KeyRange, start = 0): readonly ByteString[] => [
  ...eventsWords(range),
  ...(start > 0 ? ["FROM", String(start), "SEEK"] : []),
];

export interface WatchStream {
  readonly size: number;
  has(id: string): boolean;
  /**
   * Adds a watch to the stream. The caller must first run the read command that `openingWords` returns for the watch's key range
   * and start revision, and pass its reply as `opening`.
   */
  add(id: string, options: WatchOptions, opening: Reply): void;
  /** Removes a watch. Returns false if there is no such watch. */
  remove(id: string): boolean;
  /**
   * Requests a progress report, which tells the client up to which revision all watches of the stream have their events. The
   * report is sent as soon as none of the watches is behind.
   */
  requestProgress(): void;
  resume(): void;
  close(): void;
}

interface Position {
  next: number;
  /** The offset of this position within the revision `next`: the number of that revision's changes that were already read. */
  skipped: number;
}

/**
 * The state of one watch. Its `Position` is the place, in the history of changes, of the first change that the watch may not have
 * received yet.
 */
interface Watch extends WatchOptions, Position {
  readonly id: string;
  readonly stream: Stream;
  readonly group: Group;
  scan: Scan;
  /**
   * The last revision that may have events for this watch. It is meaningful only while the watch is marked as having unread
   * events.
   */
  last: number;
  /**
   * The revision up to which the history of the keys had been compacted when the watch began. The versions of keys before this
   * revision were already discarded then.
   */
  readonly compacted: number;
  /** Whether the watch has had no event since the last progress interval. */
  isIdle: boolean;
}

interface Stream {
  readonly sink: Sink<unknown>;
  readonly watches: Map<string, Watch>;
  /**
   * The watches that may have unread events. They take turns to read their events. A watch keeps its turn until it has received
   * all events of a revision.
   */
  readonly marked: Set<Watch>;
  wantsProgress: boolean;
}

/**
 * A pass over the history of changed keys, on behalf of the watches in `index`. If a key in the range of a watch has changed, the
 * scan marks that watch as having unread events. The scan's `Position` is that of the first change that it has not yet processed.
 */
interface Scan extends Position {
  readonly index: WatchIndex<Watch>;
}

/** All watches on one etcd store: either the cluster's own store or that of one tenant. */
interface Group {
  readonly tenant: number;
  /** The scan (a pass over the history of changed keys) that keeps up with the latest commits. */
  readonly live: Scan;
  /**
   * The scans (passes over the history of changed keys) that are catching up with the latest commits, earliest position first.
   * Each of them serves at least one watch.
   */
  behind: Scan[];
}

/** A decoded reply of ETCD.EVENTS, the command with which the server reads the changes of keys for its watches. */
interface Read<Events> {
  readonly revision: number;
  readonly compacted: number;
  readonly next: number;
  readonly skipped: number;
  /** The events in this reply of ETCD.EVENTS. Undefined if the requested events are no longer in the store's history of changes. */
  readonly events: Events | undefined;
}

/**
 * The maximum number of encoded pages (batches of events) that are cached for other watches. The cache helps because many clients
 * watch the same keys, so their watches read the same events at about the same time.
 */
const SHARED_PAGES_MAX = 16;
const SCANS_BEHIND_MAX = 16;
/**
 * The number of calls of `step` in which a busy server reads one page for its scans of old changes. Such a scan finds out which
 * of the watches that are behind have events to read. The server is busy while any watch stream has events to read; otherwise it
 * reads a page in every call.
 *
 * The scans are slowed down so that they do not run far ahead of the watches. Each watch must itself read all changes between the
 * first and the last event that a scan has found for it, and that span would otherwise become long.
 */
const STEPS_PER_PAGE_BEHIND = 512;

const compare = (one: Position, other: Position): number => one.next - other.next || one.skipped - other.skipped;
const newScan = (next: number): Scan => ({ index: new WatchIndex(), next, skipped: 0 });

export class Watches {
  readonly #read: ReadState;
  /** A callback that tells the owner of this object that there is work to do, so that the owner calls the method `step`. */
  readonly #onWork: () => void;
  readonly #groups = new Map<number, Group>();
  readonly #streams = new Set<Stream>();
  /**
   * The groups of watches for which the latest commits still have to be scanned for changed keys. A group holds all watches on
   * one etcd store, which is the cluster's own or that of a tenant.
   *
   * `#dueBehind` holds the groups for which older changes have to be scanned, and `#dueStreams` the watch streams that have work
   * to do. The entries of each set are served in turn.
   */
  readonly #dueScans = new Set<Group>();
  readonly #dueBehind = new Set<Group>();
  readonly #dueStreams = new Set<Stream>();
  /** The streams whose last read has failed for a temporary reason. */
  readonly #stalled = new Set<Stream>();
  /**
   * The watches that cannot read their next revision yet, because it is a large deletion whose events later commits will write.
   * They still count as having unread events, and try again after the next commit.
   */
  readonly #held = new Set<Watch>();
  /**
   * The cache of the encoded pages (batches of events) that were read since the last commit. A page without events has an empty
   * list in `events`.
   */
  readonly #pages = new Map<string, Read<readonly unknown[]>>();
  #steps = 0;
  #pagesBehind = 0;

  constructor(read: ReadState, onWork: () => void) {
    this.#read = read;
    this.#onWork = onWork;
  }

  /** Yields each watch with its lag, which is the number of revisions that have not yet been sent to it. */
  *list(): Generator<{ readonly sink: Sink<unknown>; readonly range: KeyRange; readonly lag: number }> {
    for (const { sink, watches } of this.#streams) {
      for (const watch of watches.values()) {
        const { group, last, next, range, scan } = watch;
        const unscanned = Math.max(0, group.live.next - Math.max(scan.next, next));
        yield { sink, range, lag: (this.#isMarked(watch) ? last - next + 1 : 0) + unscanned };
      }
    }
  }

  open<Page>(sink: Sink<Page>): WatchStream {
    const stream: Stream = { sink, watches: new Map(), marked: new Set(), wantsProgress: false };
    this.#streams.add(stream);
    return {
      get size() {
        return stream.watches.size;
      },
      has: (id) => stream.watches.has(id),
      add: (id, options, opening) => this.#add(stream, id, options, readIn(opening)),
      remove: (id) => {
        // The progress may have waited for this watch.
        if (stream.wantsProgress) this.#makeDue(stream);
        return this.#remove(stream.watches.get(id));
      },
      requestProgress: () => {
        stream.wantsProgress = true;
        this.#makeDue(stream);
      },
      resume: () => this.#makeDue(stream),
      close: () => {
        for (const watch of stream.watches.values()) this.#remove(watch);
        for (const streams of [this.#streams, this.#dueStreams, this.#stalled]) streams.delete(stream);
      },
    };
  }

  /**
   * Schedules the scans and reads that deliver the changes of a new commit to the watches. Call it after each commit, and also
   * periodically, so that failed reads are retried.
   */
  changed(): void {
    if (this.#groups.size === 0) return;
    this.#pages.clear();
    for (const group of this.#groups.values()) {
      this.#dueScans.add(group);
      if (group.behind.length > 0) this.#dueBehind.add(group);
    }
    for (const watch of this.#held) {
      watch.stream.marked.add(watch);
      this.#dueStreams.add(watch.stream);
    }
    this.#held.clear();
    for (const stream of this.#stalled) this.#dueStreams.add(stream);
    this.#stalled.clear();
    this.#onWork();
  }

  /**
   * Sends a progress notification to each watch that has asked for such notifications, is up to date, and has had no event since
   * the previous call. Call it once per progress interval.
   */
  reportProgress(): void {
    for (const { sink, watches } of this.#streams) {
      for (const watch of watches.values()) {
        if (watch.wantsProgress === true && watch.isIdle && !sink.isCongested && this.#isCurrent(watch))
          sink.progress(watch.id, watch.scan.next - 1);
        watch.isIdle = true;
      }
    }
  }

  /**
   * Does a small part of the pending work for the watches: it reads at most three pages of changes. Returns whether work is left.
   */
  step(): boolean {
    const [group] = this.#dueScans;
    if (group !== undefined && this.#dueScans.delete(group) && this.#scanPage(group, group.live) === "more")
      this.#dueScans.add(group);
    const [stream] = this.#dueStreams;
    if (stream !== undefined && this.#dueStreams.delete(stream) && !stream.sink.isCongested) this.#serve(stream);
    if (this.#dueStreams.size === 0 || ++this.#steps % STEPS_PER_PAGE_BEHIND === 0) this.#catchUp();
    const hasWork = this.#dueScans.size + this.#dueBehind.size + this.#dueStreams.size > 0;
    if (!hasWork) this.#pages.clear();
    return hasWork;
  }

  #add(stream: Stream, id: string, options: WatchOptions, { compacted, next, revision }: Read<unknown>): void {
    const { sink } = stream;
    if (!this.#streams.has(stream)) return;
    if ((options.start || next) < compacted) {
      sink.ended(id, { compacted });
      return;
    }
    const { tenant } = sink;
    const group = this.#groups.get(tenant) ?? { tenant, live: newScan(revision + 1), behind: [] };
    const scan = this.#scanFrom(group, { next, skipped: 0 });
    const watch: Watch = { ...options, id, stream, group, scan, next, skipped: 0, last: 0, compacted, isIdle: true };
    // Commits may have followed the opening read. A group that existed has learned of them.
    if (!this.#groups.has(tenant)) this.#dueScans.add(group);
    this.#groups.set(tenant, group);
    scan.index.add(watch);
    stream.watches.set(id, watch);
    this.#onWork();
  }

  /**
   * Returns the scan (a pass over the history of changed keys) that a new watch at `position` joins. The scan is at or before
   * that position, so the watch misses no change.
   */
  #scanFrom(group: Group, position: Position): Scan {
    const { behind, live } = group;
    if (compare(live, position) <= 0) return live;
    this.#dueBehind.add(group);
    const at = behind.findLastIndex((scan) => compare(scan, position) <= 0);
    const nearest = behind[at];
    const isFull = behind.length === SCANS_BEHIND_MAX;
    if (nearest !== undefined && (isFull || compare(nearest, position) === 0)) return nearest;
    if (isFull) return Object.assign(behind[0]!, position);
    behind.splice(at + 1, 0, newScan(position.next));
    return behind[at + 1]!;
  }

  #remove(watch: Watch | undefined): boolean {
    if (watch === undefined) return false;
    const { group, scan, stream } = watch;
    if (watch.skipped > 0) stream.sink.discard();
    stream.watches.delete(watch.id);
    stream.marked.delete(watch);
    this.#held.delete(watch);
    scan.index.delete(watch);
    if (scan.index.isEmpty) group.behind = group.behind.filter((other) => other !== scan);
    if (group.live.index.isEmpty && group.behind.length === 0 && this.#groups.delete(group.tenant))
      this.#dueScans.delete(group);
    return true;
  }

  /**
   * Reads one more page of old changes for one of the scans that are behind the latest commit. A scan is a pass over the history
   * of changed keys, on behalf of some watches.
   *
   * Usually this method advances the scan that is furthest behind. When that scan reaches the position of another one, the two
   * merge, so that the rest of the history is read only once. Every fourth page goes to the scan that is least behind, so that
   * its watches need not wait for that merge.
   */
  #catchUp(): void {
    const [group] = this.#dueBehind;
    if (group === undefined) return;
    this.#dueBehind.delete(group);
    const scan = group.behind.at(this.#pagesBehind++ % 4 === 0 ? -1 : 0);
    if (scan === undefined || this.#scanPage(group, scan) === "failed") return;
    if (compare(scan, group.live) >= 0) this.#merge(group, scan, group.live);
    if (group.behind.length > 0) this.#dueBehind.add(group);
  }

  #merge(group: Group, from: Scan, to: Scan): void {
    for (const watch of from.index.all()) {
      watch.scan = to;
      to.index.add(watch);
      if (watch.stream.wantsProgress) this.#makeDue(watch.stream);
    }
    group.behind = group.behind.filter((scan) => scan !== from);
  }

  #scanPage(group: Group, scan: Scan): "failed" | "more" | "done" {
    const words = [...eventsWords(ALL_KEYS), ...positionWords(scan), "KEYSONLY"];
    const reply = this.#read(words, "", group.tenant);
    if (reply?.kind !== "array") return "failed";
    const { events, revision, ...read } = readIn(reply);
    // A replica that has lost its state is behind its own scans.
    if (revision < scan.next) return scan === group.live ? "done" : "failed";
    if (events === undefined) {
      // A compaction, a snapshot or an import has removed the events. Each watch finds out itself whether it has missed some.
      for (const watch of scan.index.all()) this.#mark(watch, scan.next, revision);
      [scan.next, scan.skipped] = [revision + 1, 0];
      return "done";
    }
    const isPassed = (other: Scan): boolean => other !== scan && compare(scan, other) <= 0 && compare(other, read) <= 0;
    for (const other of group.behind.filter(isPassed)) this.#merge(group, other, scan);
    const [key, , end] = itemsIn(events[0]);
    if (end === undefined) {
      const changes = events.map(itemsIn).map(([name, changed]) => [textIn(name), numberIn(changed)] as const);
      scan.index.match(changes, (watch, first, last) => this.#mark(watch, first, last));
    } else {
      const deleted = rangeOf(textIn(key), textIn(end));
      for (const watch of scan.index.all()) if (overlaps(watch.range, deleted)) this.#mark(watch, scan.next, scan.next);
    }
    [scan.next, scan.skipped] = [read.next, read.skipped];
    return read.next <= revision ? "more" : "done";
  }

  /**
   * Notes that a watch may have events in the revisions from `first` to `last`, and schedules the watch to read them. If the
   * watch had no unread events before, it has none between its position and `first`, so it skips to `first`.
   */
  #mark(watch: Watch, first: number, last: number): void {
    if (last < watch.next) return;
    const { stream } = watch;
    if (!this.#isMarked(watch)) watch.next = Math.max(watch.next, first);
    watch.last = Math.max(watch.last, last);
    if (this.#held.has(watch)) return;
    stream.marked.add(watch);
    this.#makeDue(stream);
  }

  #isMarked(watch: Watch): boolean {
    return watch.stream.marked.has(watch) || this.#held.has(watch);
  }

  #makeDue(stream: Stream): void {
    if (this.#stalled.has(stream) || !this.#streams.has(stream)) return;
    this.#dueStreams.add(stream);
    this.#onWork();
  }

  #serve(stream: Stream): void {
    const [watch] = stream.marked;
    if (watch !== undefined) this.#sendPage(watch);
    if (stream.marked.size > 0) this.#makeDue(stream);
    else if (stream.wantsProgress) this.#answerProgress(stream);
  }

  #sendPage(watch: Watch): void {
    const { id, stream } = watch;
    const { marked, sink } = stream;
    const page = this.#readPage(watch);
    if (page === undefined) this.#stalled.add(stream);
    else if (typeof page === "string" || page.events === undefined) {
      this.#remove(watch);
      sink.ended(
        id,
        typeof page === "string" ? { error: page } : { compacted: Math.max(page.compacted, watch.next + 1) },
      );
    } else if (compare(page, watch) === 0) {
      marked.delete(watch);
      this.#held.add(watch);
    } else {
      [watch.next, watch.skipped] = [page.next, page.skipped];
      for (const events of page.events) sink.add(events);
      if (page.events.length > 0) watch.isIdle = false;
      // The server may have disconnected the client for its memory.
      if (page.skipped > 0 || !marked.delete(watch)) return;
      if (watch.next <= watch.last) marked.add(watch);
      sink.send(id, page.next - 1);
    }
  }

  /**
   * Reads the next page of events for a watch. Returns a string for an error that ends the watch, and undefined if the read may
   * succeed later.
   */
  #readPage(watch: Watch): Read<readonly unknown[]> | string | undefined {
    const { omitsDeletions = false, omitsPuts = false, stream, wantsPrevious } = watch;
    const { sink } = stream;
    // The history may still have compacted versions. A new watch must not depend on that.
    const isAtCompaction = watch.next === watch.compacted;
    const last = String(isAtCompaction ? watch.next : watch.last);
    const form = wantsPrevious === true && !isAtCompaction ? ["PREVIOUS"] : [];
    const words = [...eventsWords(watch.range), ...positionWords(watch), "TO", last, ...form];
    const name = JSON.stringify([sink.format, sink.user, sink.tenant, omitsPuts, omitsDeletions, words]);
    const shared = this.#pages.get(name);
    if (shared !== undefined) return shared;
    const reply = this.#read(words, sink.user, sink.tenant);
    if (reply?.kind === "error" && !/^(QUOTA|UNAVAILABLE) /.test(reply.text)) return reply.text;
    if (reply?.kind !== "array") return undefined;
    const read = readIn(reply);
    // A replica that has lost its state is behind its own watches.
    if (read.revision < watch.next) return undefined;
    const events = read.events?.map(eventIn).filter(({ after }) => !(after.version > 0 ? omitsPuts : omitsDeletions));
    const page = { ...read, events: events && (events.length === 0 ? [] : [sink.encode(events)]) };
    if (this.#pages.size === SHARED_PAGES_MAX) this.#pages.clear();
    this.#pages.set(name, page);
    return page;
  }

  #answerProgress(stream: Stream): void {
    const watches = [...stream.watches.values()];
    const group = watches[0]?.group;
    // As in etcd, a stream without watches, or with a watch that begins in the future, gets no answer.
    stream.wantsProgress = false;
    if (group === undefined) return;
    if (watches.every((watch) => this.#isCurrent(watch))) stream.sink.progress(undefined, group.live.next - 1);
    else if (watches.some((watch) => watch.scan !== group.live || this.#held.has(watch))) stream.wantsProgress = true;
    else if (this.#dueScans.has(group)) {
      stream.wantsProgress = true;
      this.#makeDue(stream);
    }
  }

  /**
   * Whether the watch is up to date: it has received all its events among the commits that have been scanned so far, and no later
   * event.
   */
  #isCurrent(watch: Watch): boolean {
    const { live } = watch.group;
    return watch.scan === live && !this.#isMarked(watch) && watch.next <= live.next && watch.start < live.next;
  }
}

const positionWords = ({ next, skipped }: Position): readonly ByteString[] => [
  ...["FROM", String(next)],
  ...["SKIP", String(skipped)],
];

function readIn(reply: Reply): Read<readonly Reply[]> {
  const [revision, compacted, next, skipped, events] = itemsIn(reply);
  return {
    revision: numberIn(revision),
    compacted: numberIn(compacted),
    next: numberIn(next),
    skipped: numberIn(skipped),
    events: events?.kind === "array" ? events.items : undefined,
  };
}

function eventIn(reply: Reply): WatchEvent {
  const [after, before] = itemsIn(reply);
  return { after: keyValueIn(after)!, before: keyValueIn(before) };
}
