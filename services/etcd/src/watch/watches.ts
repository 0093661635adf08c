// The watches of one replica. This file has no I/O and no clock, so the simulator runs it too.
//
// A watch is a position in the history, and has no queue. After each commit, a scan reads the names of the changed keys, and marks
// the watches that they concern. A marked watch reads its events with the permissions of its user, when its client has room.
//
// Guarantees:
// - A watch gets each event of its range once, in order, or ends with a reason.
// - The events of one revision arrive together.
// - After progress to a revision, a watch gets no event up to that revision, and has had none above it.
import type { ByteString, Reply } from "@quorate/machine";
import { type KeyRange, UNBOUNDED } from "../module/key-range.ts";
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

/** The words of a read whose reply `add` needs. A linearizable read makes the watch begin after all acknowledged writes. */
export const openingWords = ({ from, to }: KeyRange): readonly ByteString[] => [
  "ETCD.EVENTS",
  from,
  // A range that is not empty never ends at the lowest key.
  ...["END", to ?? UNBOUNDED],
];

export interface WatchStream {
  readonly size: number;
  has(id: string): boolean;
  /** `opening` is the reply to `openingWords`. */
  add(id: string, options: WatchOptions, opening: Reply): void;
  /** Returns false if there is no such watch. */
  remove(id: string): boolean;
  /** The sink gets progress for all watches as soon as none of them is behind. */
  requestProgress(): void;
  resume(): void;
  close(): void;
}

interface Watch extends WatchOptions {
  readonly id: string;
  readonly stream: Stream;
  /** The position of the first change that it may lack. */
  next: number;
  skipped: number;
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

/** The watches of the cluster's store, or of a tenant's. */
interface Scan {
  readonly tenant: number;
  readonly index: WatchIndex<Watch>;
  /** The position of the first change that has marked no watch yet. */
  next: number;
  skipped: number;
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

export class Watches {
  readonly #read: ReadState;
  /** Called if `step` has work. */
  readonly #onWork: () => void;
  readonly #scans = new Map<number, Scan>();
  readonly #streams = new Set<Stream>();
  /** Both take turns. */
  readonly #dueScans = new Set<Scan>();
  readonly #dueStreams = new Set<Stream>();
  /** Streams whose last read has failed for a passing reason. */
  readonly #stalled = new Set<Stream>();
  /** Since the last commit. An empty list stands for a page without events. */
  readonly #pages = new Map<string, Read<readonly unknown[]>>();

  constructor(read: ReadState, onWork: () => void) {
    this.#read = read;
    this.#onWork = onWork;
  }

  /** Each watch, with the number of revisions that it has not been sent. */
  *list(): Generator<{ readonly sink: Sink<unknown>; readonly range: KeyRange; readonly lag: number }> {
    for (const { marked, sink, watches } of this.#streams) {
      for (const watch of watches.values())
        yield { sink, range: watch.range, lag: marked.has(watch) ? watch.last - watch.next + 1 : 0 };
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
      remove: (id) => this.#remove(stream.watches.get(id)),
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
    if (this.#scans.size === 0) return;
    this.#pages.clear();
    for (const scan of this.#scans.values()) this.#dueScans.add(scan);
    for (const stream of this.#stalled) this.#dueStreams.add(stream);
    this.#stalled.clear();
    this.#onWork();
  }

  /** Call it at the interval of progress. */
  reportProgress(): void {
    for (const { sink, watches } of this.#streams) {
      for (const watch of watches.values()) {
        if (watch.wantsProgress === true && watch.isIdle && !sink.isCongested && this.#isCurrent(watch))
          sink.progress(watch.id, this.#scanOf(watch).next - 1);
        watch.isIdle = true;
      }
    }
  }

  /** Reads at most two pages. Returns whether work is left. */
  step(): boolean {
    const [scan] = this.#dueScans;
    if (scan !== undefined && this.#dueScans.delete(scan)) this.#scanPage(scan);
    const [stream] = this.#dueStreams;
    if (stream !== undefined && this.#dueStreams.delete(stream) && !stream.sink.isCongested) this.#serve(stream);
    const hasWork = this.#dueScans.size + this.#dueStreams.size > 0;
    if (!hasWork) this.#pages.clear();
    return hasWork;
  }

  #add(stream: Stream, id: string, options: WatchOptions, { compacted, revision }: Read<unknown>): void {
    const { sink } = stream;
    const next = options.start || revision + 1;
    if (!this.#streams.has(stream)) return;
    if (next < compacted) {
      sink.ended(id, { compacted });
      return;
    }
    const { tenant } = sink;
    const scan = this.#scans.get(tenant) ?? { tenant, index: new WatchIndex(), next: revision + 1, skipped: 0 };
    const watch: Watch = { ...options, id, stream, next, skipped: 0, last: 0, compacted, isIdle: true };
    this.#scans.set(tenant, scan);
    scan.index.add(watch);
    stream.watches.set(id, watch);
    this.#mark(watch, next, scan.skipped > 0 ? scan.next : scan.next - 1);
    // Commits may have followed the opening read.
    this.#dueScans.add(scan);
    this.#onWork();
  }

  #remove(watch: Watch | undefined): boolean {
    if (watch === undefined) return false;
    const [{ stream }, scan] = [watch, this.#scanOf(watch)];
    if (watch.skipped > 0) stream.sink.discard();
    stream.watches.delete(watch.id);
    stream.marked.delete(watch);
    scan.index.delete(watch);
    if (scan.index.isEmpty && this.#scans.delete(scan.tenant)) this.#dueScans.delete(scan);
    return true;
  }

  #scanOf({ stream }: Watch): Scan {
    return this.#scans.get(stream.sink.tenant)!;
  }

  #scanPage(scan: Scan): void {
    const words = [...openingWords({ from: UNBOUNDED, to: undefined }), ...positionWords(scan), "KEYSONLY"];
    const reply = this.#read(words, "", scan.tenant);
    if (reply?.kind !== "array") return;
    const { events, next, revision, skipped } = readIn(reply);
    if (events === undefined) {
      // A snapshot or an import has replaced the state. Each watch finds out itself that it has missed events.
      for (const watch of scan.index.all()) this.#mark(watch, scan.next, revision);
      [scan.next, scan.skipped] = [revision + 1, 0];
      return;
    }
    const changes = events.map(itemsIn).map(([key, changed]) => [textIn(key), numberIn(changed)] as const);
    scan.index.match(changes, (watch, first, last) => this.#mark(watch, first, last));
    [scan.next, scan.skipped] = [next, skipped];
    if (next <= revision) this.#dueScans.add(scan);
  }

  /** The watch has no events between its position and `first`, unless it is marked already. */
  #mark(watch: Watch, first: number, last: number): void {
    if (last < watch.next) return;
    const { stream } = watch;
    if (!stream.marked.has(watch)) watch.next = Math.max(watch.next, first);
    watch.last = Math.max(watch.last, last);
    stream.marked.add(watch);
    this.#makeDue(stream);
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
    const words = [...openingWords(watch.range), ...positionWords(watch), "TO", last, ...form];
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
    const [first] = stream.watches.values();
    const scan = first && this.#scanOf(first);
    const areCurrent = scan !== undefined && [...stream.watches.values()].every((watch) => this.#isCurrent(watch));
    // As in etcd, a stream without watches, or with a watch that begins in the future, gets no answer.
    stream.wantsProgress = !areCurrent && scan !== undefined && this.#dueScans.has(scan);
    if (areCurrent) stream.sink.progress(undefined, scan.next - 1);
    else if (stream.wantsProgress) this.#makeDue(stream);
  }

  /** Whether the watch has all its events before the position of the scan, and none after it. */
  #isCurrent(watch: Watch): boolean {
    const { next } = this.#scanOf(watch);
    return !watch.stream.marked.has(watch) && watch.next <= next && watch.start < next;
  }
}

const positionWords = ({ next, skipped }: Scan | Watch): readonly ByteString[] => [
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
