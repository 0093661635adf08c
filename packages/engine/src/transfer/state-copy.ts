// Copies one target from all of its sources.
//
//   pages of the manifest ──► chunks, from a local state or from a source ──► verified ──► written in order
//
// A page counts when more than f stake has sent the same one. The copy parses and stores no chunk whose hash is not in such a page.
// Each source answers its requests in order, so the answers name no place.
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

/** Chunks that are requested, or that wait in memory for an earlier one. */
const OPEN_CHUNKS_MAX = 128;
/** The manifest may be so far ahead of the copy. */
const LISTED_CHUNKS_MAX = 32_768;
/** Half of the queue of a link. */
const WINDOW_BYTES_MAX = 8 * 1024 * 1024;
/** Another source is asked too after this time, or after three times its own time for an answer. */
const LATE_MS_MIN: Millis = 250;
const PAGE_LATE_MS: Millis = 1000;
/** An iteration hashes and writes chunks for at most this time. */
const WORK_MS_MAX: Millis = 10;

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
  /** States on the own disk that may have some of the chunks. */
  readonly locals: readonly StateSnapshot[];
  readonly chunkBytes: number;
  /** A source is dropped if it owes an answer for this long. */
  readonly silenceMs: Millis;
  /** Whether the word of these sources proves a page. */
  proves(sources: readonly MemberNumber[]): boolean;
}

interface Chunk {
  readonly from: Place;
  readonly size: number;
  readonly hash: Uint8Array;
  /** Verified, and not written yet. */
  bytes: Uint8Array | undefined;
  isHere: boolean;
  askedAt: Millis;
  /** The sources that owe this chunk. */
  readonly asked: Set<Source>;
}

interface Page {
  readonly from: Place;
  readonly askedAt: Millis;
  /** The hash of each answer. */
  readonly answers: Map<MemberNumber, string>;
  /** When the copy first needed this page. A new link does not change that time. */
  neededAt?: Millis;
}

interface Source {
  readonly number: MemberNumber;
  requests: { readonly chunks: readonly Chunk[]; readonly size: number; readonly at: Millis }[];
  /** The page that the source owes, and since when. */
  page: Page | undefined;
  pageAskedAt: Millis;
  /** Bytes that may be requested at a time. It tends to twice the rate times the round trip. */
  window: number;
  /** The last and the shortest time for an answer. */
  answerMs: Millis;
  answerMsMin: Millis;
  /** Its last answer, or the request that it has got while it owed none. */
  heardAt: Millis;
  /** While its link is down: when the copy stops waiting for it. */
  lostAt: Millis | undefined;
  bytes: number;
}

export class StateCopy {
  readonly #ports: CopyPorts;
  readonly options: CopyOptions;
  readonly startedAt: Millis;
  readonly #locals: readonly SnapshotReader[];
  #sources: Source[] = [];
  /** The next page of the manifest; undefined after the last one. */
  #page: Page | undefined;
  /** Chunks in order: first the open ones, then the listed ones. */
  readonly #open: Chunk[] = [];
  readonly #listed: Chunk[] = [];
  /** The proven pages, and the time for which the copy has waited for them. */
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
    this.#locals = options.locals.map((state) => new SnapshotReader(state));
    this.#page = { from: FIRST_PLACE, askedAt: now, answers: new Map() };
  }

  get sources(): readonly MemberNumber[] {
    return this.#sources.map(({ number }) => number);
  }

  /** The first byte that is not written. */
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

  /** The source has closed its snapshot. */
  refused(member: MemberNumber): void {
    const source = this.#find(member);
    if (source !== undefined) this.#drop(source, "snapshot-source-lost");
  }

  /** By how much the waits for the manifest exceed this time for each page so far, the present one included. */
  manifestDelayMs(pageMs: Millis, now: Millis): Millis {
    const neededAt = this.#page?.neededAt;
    return neededAt === undefined ? 0 : this.#pagesMs + now - neededAt - (this.#pages + 1) * pageMs;
  }

  /** The copy waits for the link at most for as long as it has worked, because that work may be lost without the source. */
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

  /** `stuck`: the remaining sources cannot complete the copy. `complete` also if the restore has failed. */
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
   * Whether these bytes of a source are those of the manifest (safety.md, rule 27). The digest of the whole state would also show a
   * false chunk, but only after this replica had parsed and stored it.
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

  /** From then on, the source gets no further request for chunks, and its chunks do not excuse the missing page. */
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

  /** Writes the chunks that are next in order, and opens further ones. Returns false if the restore has failed. */
  #work(now: Millis): boolean {
    const [open, listed] = [this.#open, this.#listed];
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
      const bytes = local.read(chunk.from, chunk.size);
      if (this.#matches(chunk, bytes)) return Object.assign(chunk, { bytes, isHere: true });
    }
    return chunk;
  }

  /** Whether the answers so far can prove the page, together with those that these sources have not given yet. */
  #mayBeProven({ answers }: Page, sources: readonly Source[]): boolean {
    const open = sources.map(({ number }) => number).filter((number) => !answers.has(number));
    return ["", ...answers.values()].some((hash) => this.options.proves([...open, ...sendersOf(answers, hash)]));
  }

  /** A page costs its source a scan. So the sources take turns, and only as many are asked as the proof needs. */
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

  /** Fills the window of the source with requests for consecutive chunks. */
  #askForChunks(source: Source, now: Millis): void {
    const { id } = this.options.target;
    const lateMs = Math.max(LATE_MS_MIN, 3 * source.answerMs);
    const isWanted = ({ asked, askedAt, isHere }: Chunk): boolean =>
      !isHere && !asked.has(source) && (asked.size === 0 || this.#isDue(askedAt + lateMs, now));
    const sizeMax = Math.min(REQUESTED_BYTES_MAX, source.window / 4);
    let requested = source.requests.reduce((sum, { size }) => sum + size, 0);
    for (let at = 0; at < this.#open.length && requested < source.window && source.requests.length < REQUESTS_MAX; ) {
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
