// Copies one snapshot, the target, from all of its sources.
//
//   pages of the manifest ──► chunks, from a local state or from a source ──► verified ──► written in order
//
// A page counts when more than f stake has sent the same one. The copy parses and stores no chunk whose hash is not in such a
// page. Each source answers its requests in order, so the answers need not name a position.
import { equalBytes, type MemberNumber, type Millis, toHex } from "@quorate/core";
import {
  encodeFrame,
  type Frame,
  type FrameOf,
  type Place,
  REQUESTED_BYTES_MAX,
  REQUESTS_MAX,
} from "../epochs/frames.ts";
import { CHUNK_REQUEST, type CHUNKS, PAGE, PAGE_REQUEST } from "../frame-kinds.ts";
import type { Loop, StateRestore, StateSnapshot } from "../ports.ts";
import type { Keys, TransferStatus } from "../supervisor-interface.ts";
import type { Tracer } from "../trace-events.ts";
import { FIRST_PLACE, SnapshotReader } from "./snapshot-reader.ts";
import type { Target } from "./target-search.ts";

/**
 * The maximum number of chunks in progress: those that are being fetched, or that wait in memory until an earlier chunk is
 * written.
 */
const OPEN_CHUNKS_MAX = 128;
/**
 * The maximum number of chunks that the receiver of a snapshot knows from the manifest, but has not begun to fetch. At this
 * limit, it requests no further page of the manifest.
 */
const LISTED_CHUNKS_MAX = 32_768;
/**
 * The maximum number of snapshot bytes that may be requested from one source and not received yet. It is half the limit of a
 * link's send queue.
 */
const WINDOW_BYTES_MAX = 8 * 1024 * 1024;
/**
 * The minimum time before an unanswered request for a chunk is also sent to a second source. If three times the second source's
 * response time is longer, the receiver waits that long instead.
 */
const LATE_MS_MIN: Millis = 250;
const PAGE_LATE_MS: Millis = 1000;
/** The maximum time that one iteration spends on hashing and writing chunks. */
const WORK_MS_MAX: Millis = 10;
/**
 * To compare a chunk with a local state costs about as much as to write it. So after each `MISSES_PER_SKIP` consecutive chunks that
 * differ, the receiver leaves out one more chunk between two comparisons, up to `SKIPS_MAX`.
 */
const MISSES_PER_SKIP = 4;
const SKIPS_MAX = 15;

export type Supply = FrameOf<typeof PAGE | typeof CHUNKS>;

export interface CopyPorts {
  readonly keys: Keys;
  readonly loop: Loop;
  readonly trace: Tracer;
  isBarred(source: MemberNumber): boolean;
  send(to: MemberNumber, frame: Frame): void;
}

export interface CopyOptions {
  readonly target: Target;
  readonly restore: StateRestore;
  /**
   * The states on the local disk from which matching chunks can be taken instead of being fetched: the replica's old state, and
   * the remains of an interrupted transfer.
   */
  readonly locals: readonly StateSnapshot[];
  readonly chunkBytes: number;
  /** The time after which a source with an unanswered request is dropped. */
  readonly silenceMs: Millis;
  /** Whether a page of the manifest can be trusted if all of these sources have sent the same page. */
  proves(sources: readonly MemberNumber[]): boolean;
}

interface Chunk {
  readonly from: Place;
  readonly size: number;
  readonly hash: Uint8Array;
  /** The chunk's content, from when it is verified until it is written. */
  bytes: Uint8Array | undefined;
  isHere: boolean;
  askedAt: Millis;
  /** The sources that were asked for this chunk. */
  readonly asked: Set<Source>;
}

interface Page {
  readonly from: Place;
  readonly askedAt: Millis;
  /** For each source that has sent this page of the manifest, the hash of the page as that source has sent it. */
  readonly answers: Map<MemberNumber, string>;
  /** The time at which the receiver first needed this page of the manifest. It is not reset when a source reconnects. */
  neededAt?: Millis;
}

interface Source {
  readonly number: MemberNumber;
  requests: { readonly chunks: readonly Chunk[]; readonly size: number; readonly at: Millis }[];
  /** The page that the source was asked for and has not sent yet. `pageAskedAt` is the time of that request. */
  page: Page | undefined;
  pageAskedAt: Millis;
  /**
   * The flow-control window: the number of bytes that may be requested from this source at a time. It adapts towards twice the
   * product of the source's transfer rate and its round-trip time.
   */
  window: number;
  /** The source's last response time. `answerMsMin` is its shortest response time. */
  answerMs: Millis;
  answerMsMin: Millis;
  /**
   * The start of the source's timeout: the time of its last answer, or of a later request that was sent while none was
   * outstanding.
   */
  heardAt: Millis;
  /** The time at which the copy gives up on this source if its link stays down. Undefined while the link is up. */
  lostAt: Millis | undefined;
  bytes: number;
}

interface Local {
  readonly reader: SnapshotReader;
  /** The number of chunks since the last one that this state had. */
  misses: number;
  /** The number of chunks to leave out before the next comparison. */
  skips: number;
}

export class StateCopy {
  readonly #ports: CopyPorts;
  readonly options: CopyOptions;
  readonly startedAt: Millis;
  readonly #locals: readonly Local[];
  #sources: Source[] = [];
  /** The next page of the manifest; undefined after the last one. */
  #page: Page | undefined;
  /** The chunks that are being fetched or wait to be written, in order. The chunks in `#listed` follow them. */
  readonly #open: Chunk[] = [];
  readonly #listed: Chunk[] = [];
  /**
   * The number of pages of the manifest that enough sources have confirmed. `#pagesMs` is the total time for which the receiver
   * has waited for them.
   */
  #pages = 0;
  #pagesMs: Millis = 0;
  #listedBytes = 0;
  #writtenBytes = 0;
  #fetchedBytes = 0;
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(ports: CopyPorts, options: CopyOptions, now: Millis) {
    this.#ports = ports;
    this.options = options;
    this.startedAt = now;
    this.#locals = options.locals.map((state) => ({ reader: new SnapshotReader(state), misses: 0, skips: 0 }));
    this.#page = { from: FIRST_PLACE, askedAt: now, answers: new Map() };
  }

  get sources(): readonly MemberNumber[] {
    return this.#sources.map(({ number }) => number);
  }

  /** The position of the first byte of the snapshot that is not written yet. */
  get place(): Place {
    return this.#open[0]?.from ?? this.#page?.from ?? FIRST_PLACE;
  }

  status(now: Millis): TransferStatus {
    const bytesPerSecond = Math.round((1000 * this.#writtenBytes) / Math.max(1, now - this.startedAt));
    const bytes = this.#page === undefined ? this.#listedBytes : undefined;
    return {
      commitIndex: this.options.target.claim.last,
      bytes,
      doneBytes: this.#writtenBytes,
      fetchedBytes: this.#fetchedBytes,
      bytesPerSecond,
      sources: this.#sources.map((source) => ({ member: source.number, bytes: source.bytes })),
    };
  }

  add(number: MemberNumber, now: Millis): void {
    const times = { answerMs: 0, answerMsMin: Number.POSITIVE_INFINITY, pageAskedAt: now, heardAt: now };
    this.#sources.push({
      number,
      requests: [],
      page: undefined,
      window: this.options.chunkBytes,
      bytes: 0,
      lostAt: undefined,
      ...times,
    });
  }

  /**
   * Stops using a member as a source of this transfer, because that member has answered that it no longer keeps the snapshot
   * pinned.
   */
  refused(member: MemberNumber): void {
    const source = this.#find(member);
    if (source !== undefined) this.#drop(source, "snapshot-source-lost");
  }

  /**
   * Returns by how many milliseconds the snapshot's manifest, which arrives in pages, is behind schedule. The schedule allows
   * `pageMs` for each page so far, including the one that is awaited now. The result is the total time spent waiting for these
   * pages, minus that allowance. It is 0 if no page is awaited.
   */
  manifestDelayMs(pageMs: Millis, now: Millis): Millis {
    const neededAt = this.#page?.neededAt;
    return neededAt === undefined ? 0 : this.#pagesMs + now - neededAt - (this.#pages + 1) * pageMs;
  }

  /**
   * Handles the loss of the link to a source. The receiver waits for that source to reconnect, because without it the transfer
   * may have to start again. The wait is at most as long as the transfer has taken so far, since starting again would cost no
   * more than that.
   */
  linkDown(member: MemberNumber, now: Millis): void {
    const source = this.#find(member);
    if (source === undefined) return;
    this.#forgetRequests(source);
    source.lostAt ??= now + Math.min(this.options.silenceMs, now - this.startedAt);
  }

  linkUp(member: MemberNumber): void {
    const source = this.#find(member);
    if (source !== undefined) source.lostAt = undefined;
  }

  received(from: MemberNumber, supply: Supply, now: Millis): void {
    const source = this.#find(from);
    if (source === undefined || supply.id !== this.options.target.id) return;
    source.heardAt = now;
    const isTrue =
      supply.kind === PAGE ? this.#takePage(source, supply, now) : this.#takeChunks(source, supply.bytes, now);
    if (!isTrue) this.#drop(source, "snapshot-refused");
  }

  /**
   * Advances the state transfer: writes received chunks and sends requests. Returns `stuck` if the remaining sources cannot
   * complete the transfer. Returns `complete` when all chunks are written, and also if writing has failed; the caller learns of
   * the failure when it finishes the restore.
   */
  run(now: Millis): "copying" | "complete" | "stuck" {
    this.wakeAt = Number.POSITIVE_INFINITY;
    for (const source of this.#sources)
      if (this.#ports.isBarred(source.number) || now >= this.#deadlineOf(source))
        this.#drop(source, "snapshot-source-lost");
    if (!this.#work(now)) return "complete";
    const page = this.#page;
    if (page === undefined && this.#writtenBytes === this.#listedBytes) return "complete";
    if (this.#sources.length === 0 || (page !== undefined && !this.#mayBeProven(page, this.#sources))) return "stuck";
    const linked = this.#sources.filter(({ lostAt }) => lostAt === undefined);
    if (page !== undefined && this.#listed.length < LISTED_CHUNKS_MAX) this.#askForPage(page, linked, now);
    for (const source of linked) if (now < this.#pageDueAt(source)) this.#askForChunks(source, now);
    for (const source of this.#sources) this.#isDue(this.#deadlineOf(source), now);
    return "copying";
  }

  /**
   * Whether the bytes from a source match the chunk's size and hash in the manifest (safety.md, rule 27). The digest of the whole
   * state would also reveal a false chunk, but only after this replica had parsed and stored it.
   */
  isChunk(chunk: Pick<Chunk, "hash" | "size">, bytes: Uint8Array): boolean {
    return this.#matches(chunk, bytes);
  }

  #matches({ hash, size }: Pick<Chunk, "hash" | "size">, bytes: Uint8Array): boolean {
    return bytes.length === size && equalBytes(this.#ports.keys.hash(bytes), hash);
  }

  #find(member: MemberNumber): Source | undefined {
    return this.#sources.find(({ number }) => number === member);
  }

  #isDue(at: Millis, now: Millis): boolean {
    if (now < at) this.wakeAt = Math.min(this.wakeAt, at);
    return now >= at;
  }

  #deadlineOf(source: Source): Millis {
    const { silenceMs } = this.options;
    if (source.lostAt !== undefined || !owes(source)) return source.lostAt ?? Number.POSITIVE_INFINITY;
    return Math.min(source.heardAt, this.#pageDueAt(source)) + silenceMs;
  }

  /**
   * Returns the time at which the page of the manifest that was requested from this source is overdue. From then on, the source
   * gets no further requests for chunks, and sending chunks no longer extends its timeout.
   */
  #pageDueAt({ page, pageAskedAt }: Source): Millis {
    return page === undefined ? Number.POSITIVE_INFINITY : pageAskedAt + this.options.silenceMs;
  }

  #drop(source: Source, event: "snapshot-refused" | "snapshot-source-lost"): void {
    this.#ports.trace(event, { member: source.number, commit: this.options.target.claim.last });
    this.#forgetRequests(source);
    this.#sources = this.#sources.filter((other) => other !== source);
  }

  #forgetRequests(source: Source): void {
    for (const { chunks } of source.requests.splice(0)) for (const { asked } of chunks) asked.delete(source);
    source.page = undefined;
    source.window = this.options.chunkBytes;
  }

  #send(source: Source, frame: Frame, now: Millis): void {
    if (!owes(source)) source.heardAt = now;
    this.#ports.send(source.number, frame);
  }

  /**
   * Writes the received chunks that are next in order to the store, and moves further chunks of the manifest to the list of those
   * to fetch. Returns false if writing has failed.
   */
  #work(now: Millis): boolean {
    const open = this.#open;
    const listed = this.#listed;
    for (;;) {
      const [first] = open;
      if (first?.bytes !== undefined) {
        if (!this.options.restore.write(first.bytes)) return false;
        this.#writtenBytes += first.size;
        first.bytes = undefined;
        open.shift();
      } else if (listed.length > 0 && open.length < OPEN_CHUNKS_MAX) open.push(this.#withLocalBytes(listed.shift()!));
      else return true;
      if (this.#ports.loop.now() < now + WORK_MS_MAX) continue;
      this.wakeAt = now;
      return true;
    }
  }

  #withLocalBytes(chunk: Chunk): Chunk {
    for (const local of this.#locals) {
      local.misses += 1;
      if (local.skips-- > 0) continue;
      const bytes = local.reader.read(chunk.from, chunk.size);
      if (this.#matches(chunk, bytes)) local.misses = 0;
      local.skips = Math.min(SKIPS_MAX, Math.floor(local.misses / MISSES_PER_SKIP));
      if (local.misses === 0) return Object.assign(chunk, { bytes, isHere: true });
    }
    return chunk;
  }

  /**
   * Whether enough sources can still agree on this page of the manifest for it to be trusted. Counts the answers so far, and
   * assumes that those of `sources` that have not answered yet will agree.
   */
  #mayBeProven({ answers }: Page, sources: readonly Source[]): boolean {
    const open = sources.map(({ number }) => number).filter((number) => !answers.has(number));
    return ["", ...answers.values()].some((hash) => this.options.proves([...open, ...sendersOf(answers, hash)]));
  }

  /**
   * Requests a page of the manifest. A source must read and hash all chunks of a page, which is costly. So the sources take
   * turns, and only as many are asked as must agree on the page.
   */
  #askForPage(page: Page, linked: readonly Source[], now: Millis): void {
    const { chunkBytes, target } = this.options;
    page.neededAt ??= now;
    const isLate = this.#isDue(page.askedAt + PAGE_LATE_MS, now);
    for (const source of linked) {
      if (source.page !== undefined || page.answers.has(source.number)) continue;
      const asked = linked.filter((other) => other.page === page);
      if (!isLate && this.#mayBeProven(page, asked)) return;
      this.#send(source, { kind: PAGE_REQUEST, id: target.id, from: page.from, chunkBytes }, now);
      source.page = page;
      source.pageAskedAt = now;
    }
  }

  #takePage(source: Source, answer: FrameOf<typeof PAGE>, now: Millis): boolean {
    const { page } = source;
    const { chunks, isLast } = answer;
    source.page = undefined;
    if (
      page === undefined ||
      chunks.length === 0 ||
      chunks.some(({ size }) => size === 0 || size > this.options.chunkBytes)
    )
      return false;
    if (page !== this.#page) return true;
    const hash = toHex(this.#ports.keys.hash(encodeFrame(answer)));
    page.answers.set(source.number, hash);
    if (!this.options.proves(sendersOf(page.answers, hash))) return true;
    this.#pages += 1;
    this.#pagesMs += now - page.neededAt!;
    for (const other of this.#sources)
      if ((page.answers.get(other.number) ?? hash) !== hash) this.#drop(other, "snapshot-refused");
    let { from } = page;
    for (const { end, hash, size } of chunks) {
      this.#listed.push({ from, size, hash, bytes: undefined, isHere: false, askedAt: now, asked: new Set() });
      this.#listedBytes += size;
      from = end;
    }
    this.#page = isLast ? undefined : { from, askedAt: now, answers: new Map() };
    this.#sources = [...this.#sources.filter((other) => other !== source), source];
    return true;
  }

  /**
   * Requests further chunks from the source, until the outstanding bytes reach its flow-control window. Consecutive chunks share
   * a request.
   */
  #askForChunks(source: Source, now: Millis): void {
    const { id } = this.options.target;
    const lateMs = Math.max(LATE_MS_MIN, 3 * source.answerMs);
    const isWanted = ({ asked, askedAt, isHere }: Chunk): boolean =>
      !isHere && !asked.has(source) && (asked.size === 0 || this.#isDue(askedAt + lateMs, now));
    const sizeMax = Math.min(REQUESTED_BYTES_MAX, source.window / 4);
    let requested = source.requests.reduce((sum, { size }) => sum + size, 0);
    for (let at = 0; at < this.#open.length && requested < source.window && source.requests.length < REQUESTS_MAX;) {
      const first = this.#open[at++]!;
      if (!isWanted(first)) continue;
      const chunks = [first];
      let { size } = first;
      for (let next = this.#open[at]; next && size + next.size <= sizeMax && isWanted(next); next = this.#open[++at]) {
        chunks.push(next);
        size += next.size;
      }
      for (const chunk of chunks) Object.assign(chunk, { askedAt: now }).asked.add(source);
      this.#send(source, { kind: CHUNK_REQUEST, id, from: first.from, size }, now);
      source.requests.push({ chunks, size, at: now });
      requested += size;
    }
  }

  #takeChunks(source: Source, bytes: Uint8Array, now: Millis): boolean {
    const [request] = source.requests;
    if (request?.size !== bytes.length) return false;
    let at = 0;
    for (const chunk of request.chunks) {
      const own = bytes.subarray(at, (at += chunk.size));
      if (chunk.isHere) continue;
      if (!this.isChunk(chunk, own)) return false;
      Object.assign(chunk, { bytes: own, isHere: true });
    }
    source.requests.shift();
    source.bytes += bytes.length;
    this.#fetchedBytes += bytes.length;
    source.answerMs = now - request.at;
    source.answerMsMin = Math.min(source.answerMsMin, source.answerMs);
    const isQueued = source.answerMs > Math.max(LATE_MS_MIN / 2, 2 * source.answerMsMin);
    const window = source.window + (isQueued ? -bytes.length / 2 : bytes.length);
    source.window = Math.max(this.options.chunkBytes, Math.min(WINDOW_BYTES_MAX, window));
    return true;
  }
}

const owes = ({ page, requests }: Source): boolean => page !== undefined || requests.length > 0;

const sendersOf = (answers: Page["answers"], hash: string): readonly MemberNumber[] =>
  [...answers].filter(([, other]) => other === hash).map(([member]) => member);
