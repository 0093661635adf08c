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

/** Reads the own state of the replica in the database of a tenant, or 0. Undefined if the state cannot be read now. */
export type ReadState = (words: readonly ByteString[], user: string, tenant: number) => Reply | undefined;

export interface WatchEvent {
  readonly after: KeyValue;
  readonly before: KeyValue | undefined;
}

/** The client of a stream. */
export interface Sink<Page> {
  /** Empty: all permissions. */
  readonly user: string;
  readonly tenant: number;
  /** Sinks with the same format share their pages. */
  readonly format: string;
  /** Call `resume` of the stream when this has ended. */
  readonly isCongested: boolean;
  encode(events: readonly WatchEvent[]): Page;
  /** Keeps a page until `send` or `discard`. */
  add(page: Page): void;
  /** The watch has all events up to this revision with the pages that were added. */
  send(id: string, revision: number): void;
  discard(): void;
  /** Without an id, for all watches of the stream. */
  progress(id: string | undefined, revision: number): void;
  /** The history no longer has the next events, or the error reply says why the watch cannot read them. */
  ended(id: string, reason: { readonly compacted: number } | { readonly error: string }): void;
}

export interface WatchOptions {
  readonly range: KeyRange;
  /** The first revision; 0: the next one. */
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

/** The words of a read whose reply `add` needs. A linearizable read makes a watch without `start` begin after all acknowledged writes. */
export const openingWords = (range: KeyRange, start = 0): readonly ByteString[] => [
  ...eventsWords(range),
  ...(start > 0 ? ["FROM", String(start), "SEEK"] : []),
];

export interface WatchStream {
  readonly size: number;
  has(id: string): boolean;
  /** `opening` is the reply to `openingWords` with the range and the start of the watch. */
  add(id: string, options: WatchOptions, opening: Reply): void;
  /** Returns false if there is no such watch. */
  remove(id: string): boolean;
  /** The sink gets progress for all watches as soon as none of them is behind. */
  requestProgress(): void;
  resume(): void;
  close(): void;
}

interface Position {
  next: number;
  /** The number of changes of that revision before the position. */
  skipped: number;
}

/** Its position is that of the first change that it may lack. */
interface Watch extends WatchOptions, Position {
  readonly id: string;
  readonly stream: Stream;
  readonly group: Group;
  scan: Scan;
  /** If it is marked: the last revision that may have events for it. */
  last: number;
  /** The versions before this revision were compacted when the watch began. */
  readonly compacted: number;
  /** It has had no event since the last interval of progress. */
  isIdle: boolean;
}

interface Stream {
  readonly sink: Sink<unknown>;
  readonly watches: Map<string, Watch>;
  /** They take turns. A watch stays first until it has a whole revision. */
  readonly marked: Set<Watch>;
  wantsProgress: boolean;
}

/** Its position is that of the first change that has marked none of its watches yet. */
interface Scan extends Position {
  readonly index: WatchIndex<Watch>;
}

/** The watches of the cluster's store, or of a tenant's. */
interface Group {
  readonly tenant: number;
  /** It follows the commits. */
  readonly live: Scan;
  /** In the order of their positions. Each has a watch. */
  behind: Scan[];
}

/** A reply of ETCD.EVENTS. */
interface Read<Events> {
  readonly revision: number;
  readonly compacted: number;
  readonly next: number;
  readonly skipped: number;
  /** Undefined if the history no longer has them. */
  readonly events: Events | undefined;
}

/** Many clients watch the same keys, and the scan marks them together. */
const SHARED_PAGES_MAX = 16;
const SCANS_BEHIND_MAX = 16;
/**
 * A scan that is behind waits until the marked watches have read their events: a watch reads all changes between its first and
 * its last mark by itself. On a busy server, the scan gets one of this many steps.
 */
const STEPS_PER_PAGE_BEHIND = 512;

const compare = (one: Position, other: Position): number => one.next - other.next || one.skipped - other.skipped;
const newScan = (next: number): Scan => ({ index: new WatchIndex(), next, skipped: 0 });

export class Watches {
  readonly #read: ReadState;
  /** Called if `step` has work. */
  readonly #onWork: () => void;
  readonly #groups = new Map<number, Group>();
  readonly #streams = new Set<Stream>();
  /** The groups whose live scan has work, those whose other scans have, and the streams that have. Each take turns. */
  readonly #dueScans = new Set<Group>();
  readonly #dueBehind = new Set<Group>();
  readonly #dueStreams = new Set<Stream>();
  /** Streams whose last read has failed for a passing reason. */
  readonly #stalled = new Set<Stream>();
  /** Watches whose next revision is a pending deletion. They count as marked, and try again after the next commit. */
  readonly #held = new Set<Watch>();
  /** Since the last commit. An empty list stands for a page without events. */
  readonly #pages = new Map<string, Read<readonly unknown[]>>();
  #steps = 0;
  #pagesBehind = 0;

  constructor(read: ReadState, onWork: () => void) {
    this.#read = read;
    this.#onWork = onWork;
  }

  /** Each watch, with the number of revisions that it has not been sent. */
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

  /** Call it after each commit, and from time to time, for reads that have failed. */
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

  /** Call it at the interval of progress. */
  reportProgress(): void {
    for (const { sink, watches } of this.#streams) {
      for (const watch of watches.values()) {
        if (watch.wantsProgress === true && watch.isIdle && !sink.isCongested && this.#isCurrent(watch))
          sink.progress(watch.id, watch.scan.next - 1);
        watch.isIdle = true;
      }
    }
  }

  /** Reads at most three pages. Returns whether work is left. */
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

  /** Returns a scan that has not passed the position. */
  #scanFrom(group: Group, position: Position): Scan {
    const { behind, live } = group;
    if (compare(live, position) <= 0) return live;
    this.#dueBehind.add(group);
    const at = behind.findLastIndex((scan) => compare(scan, position) <= 0);
    const [nearest, isFull] = [behind[at], behind.length === SCANS_BEHIND_MAX];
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

  /** The earliest scan collects the others on its way. The latest one has each fourth page, so that it need not wait for that. */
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

  /** The watch has no events between its position and `first`, unless it is marked already. */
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

  /** A text is an error that ends the watch. Undefined: the read may succeed later. */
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

  /** Whether the watch has all its events before the position of the live scan, and none after it. */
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
