// The block log on the disk: all accepted blocks and the other records of the engine, in order, in a sequence of segment files. One
// sync covers everything that was appended during the previous one.
//
// The engine's safety rests on one promise (safety.md, rule 14). A sync reports a record as durable only when that record and all
// before it are on the device, or in the operating system with durability `os`. After a crash, the log is a prefix of the appended
// records that contains every durable one. Otherwise a member could forget a vote that another replica has counted. After a failed
// write or sync, the log accepts nothing more, because the content of the device is unknown.
//
// After a failed sync, Linux keeps the pages in its cache, but marks them as clean. The next process reads them, and its sync
// succeeds without writing them. So each opening writes all entries again that follow the last confirmed record.

import { performance } from "node:perf_hooks";
import { invariant, type Round } from "@quorate/core";
import type { Absence } from "@quorate/engine";
import type { SpacePressure } from "@quorate/server";
import { deviceError } from "../../base/storage-error.ts";
import { CIPHER_BYTES, scratch } from "../../crypto/cipher.ts";
import { ENTRY_HEADER_BYTES, type Entry, type EntryKind, type LogRecord, SEQUENCE_MAX, writeEntry } from "./entry.ts";
import type { LogScan } from "./scan.ts";
import { CLOSING_BYTES, SEGMENT_HEADER_BYTES, type Segment } from "./segment.ts";
import { type SpareOptions, Spares } from "./spares.ts";

export interface SegmentLogOptions extends SpareOptions {
  /**
   * What a sync of the log does. With `fsync`, each sync waits until the device has stored the data. With `os`, a sync only hands
   * the data to the operating system, and the log waits for the device only when it is closed cleanly.
   */
  readonly durability: "fsync" | "os";
  /** The free disk space below which servers refuse commands that grow the state. */
  readonly softFreeBytes: number;
  /**
   * Data that describe this run of the replica, such as its durability setting. The log writes them in an `instance` entry at the
   * start of every segment and each time it is opened. The next opening reads them back.
   */
  readonly instance: Uint8Array;
  readonly onPressure?: ((pressure: SpacePressure) => void) | undefined;
}

export interface ScrubReport {
  readonly records: number;
  readonly bytes: number;
  /**
   * Whether this call of `scrub`, which checks a part of the block log for corruption, has reached the newest durable record. If
   * so, the next call starts again at the oldest record.
   */
  readonly lap: boolean;
}

/** A batch of records that is written and synced together. */
interface Batch {
  readonly promise: Promise<number>;
  readonly resolve: (upTo: number) => void;
  readonly reject: (error: unknown) => void;
}

const NOTHING = new Uint8Array(0);
const STAGING_BYTES = 1024 * 1024;
/**
 * The longest sync that may run synchronously in this thread. On a slower device, syncs run in another thread. Handing a sync to
 * another thread can itself take half a millisecond.
 */
const SYNC_NOW_MS_MAX = 1;
/**
 * The largest write that may be synced synchronously, blocking this thread. A larger write means that many commands are arriving,
 * so the sync runs in another thread and this one can keep working.
 */
const SYNC_NOW_BYTES_MAX = 16 * 1024;
/** The number of syncs that measure the device's speed. The shortest one counts, because the others may have waited for the CPU. */
const SYNCS_MEASURED = 32;
/** How long syncs run in another thread after the device was found to be slow. Then the device is measured again. */
const SLOW_DEVICE_MS = 10_000;

export class SegmentLog {
  readonly #options: SegmentLogOptions;
  /** The number of bytes that a record needs in a segment in addition to its own bytes. */
  readonly #overhead: number;
  readonly #spares: Spares;
  readonly #segments: Segment[];
  #staging: Buffer = Buffer.allocUnsafeSlow(STAGING_BYTES);
  #pending: LogRecord[] = [];
  /** The records that were taken from `#pending` for the current write, but are not in a segment yet. */
  #writing: readonly LogRecord[] = [];
  #appended: number;
  #durable: number;
  /** The batch of records that is being written. `#next` is the batch that is written after it. */
  #current: Batch | undefined;
  #currentSince = 0;
  #next: Batch | undefined;
  /** Segments with unsynced writes, oldest first. */
  readonly #dirty = new Set<Segment>();
  /**
   * Whether the log ends with a record of the engine, and not with one of the log's own bookkeeping entries. Each entry states
   * which earlier records were durable when it was written. No entry follows the last record, so the log does not yet state that
   * this record is durable. `#confirm` appends an entry for that purpose.
   */
  #isUnconfirmed = false;
  /**
   * The number of syncs on this thread that have been timed so far, to find out whether the disk is so slow that syncs should run
   * in another thread. `#syncMs` is the duration of the shortest one. Both are reset after `SYNCS_MEASURED` syncs.
   */
  #syncs = 0;
  #syncMs = Number.POSITIVE_INFINITY;
  #slowUntil = 0;
  /** Highest round of the records that were removed. */
  #removedRound: Round = 0;
  /** The highest round that was passed to `forget`. Records of this round and below are no longer needed. */
  #forgottenRound: Round = 0;
  #absence: Absence | undefined;
  #scrubbed = 0;
  #pressure: SpacePressure = "none";
  #failure: unknown;
  #closing: Promise<void> | undefined;

  /**
   * Opens a log for appending after it was scanned at startup. Erases torn writes, makes the remaining entries durable, and
   * writes an `instance` entry, which marks the start of this run.
   */
  static async begin(scan: LogScan, options: SegmentLogOptions): Promise<SegmentLog> {
    if (scan.damage !== undefined) throw scan.damage;
    for (const { segment, from, to } of scan.torn) await segment.file.writeLater(Buffer.alloc(to - from), from);
    // The engine treats all scanned records as durable, but the last process may have died before its sync, or in it.
    for (const segment of scan.segments) await segment.rewriteFrom(scan.confirmed);
    for (const segment of new Set([...scan.segments, ...scan.torn.map((torn) => torn.segment)])) {
      await segment.file.sync();
    }
    for (const path of scan.discarded) await options.files.remove(path);
    // The name of the newest spare segment may not be durable either.
    await options.files.syncDirectory(options.directory);
    const isUniform = [...scan.segments, ...scan.spares].every(({ cipher }) => cipher === options.identity.cipher);
    invariant(isUniform, "only a part of the log is encrypted");
    const log = new SegmentLog(scan, options);
    await log.#writeInstance();
    return log;
  }

  private constructor(scan: LogScan, options: SegmentLogOptions) {
    this.#options = options;
    this.#overhead = ENTRY_HEADER_BYTES + (options.identity.cipher === undefined ? 0 : CIPHER_BYTES);
    this.#segments = [...scan.segments];
    this.#appended = scan.sequence;
    this.#durable = scan.sequence;
    const [oldest] = scan.segments;
    this.#removedRound = oldest?.roundBefore ?? 0;
    const newest = scan.spares.at(-1) ?? scan.segments.at(-1);
    this.#spares = new Spares(options, scan.spares, (newest?.number ?? 0) + 1, () => this.#spaceChanged());
  }

  /**
   * Returns the number of bytes that the store of the state can use without growing its file. Deleting data frees such space
   * inside the file, but not in the file system.
   */
  reusableBytes: () => number = () => 0;

  /** The sequence number of the newest appended record; 0 if there is none. */
  get appended(): number {
    return this.#appended;
  }

  get durable(): number {
    return this.#durable;
  }

  get pressure(): SpacePressure {
    return this.#pressure;
  }

  /** The total size of the log on the disk, including the preallocated segments that are not in use yet. */
  get bytes(): number {
    const used = this.#segments.reduce((sum, segment) => sum + segment.bytes, 0);
    return used + this.#spares.ready * this.#options.segmentBytes;
  }

  /**
   * The free space that an absent member's records or a backlog may take. These give way before servers refuse commands, and before
   * the state lacks the space to grow.
   */
  get roomBytes(): number {
    return this.#spares.full ? 0 : Math.max(0, this.#spares.freeBytes - 2 * this.#options.softFreeBytes);
  }

  /** Size limit of a record. */
  get recordBytesMax(): number {
    const instance = ENTRY_HEADER_BYTES + this.#options.instance.length;
    return this.#options.segmentBytes - SEGMENT_HEADER_BYTES - instance - CLOSING_BYTES - this.#overhead;
  }

  append(records: readonly LogRecord[]): void {
    if (this.#failure !== undefined) throw this.#failure;
    invariant(this.#closing === undefined, "append to a closed log");
    for (const record of records) {
      invariant(record.sequence === this.#appended + 1, "append out of sequence");
      invariant(record.sequence <= SEQUENCE_MAX, "no sequence is left");
      invariant(record.bytes.length <= this.recordBytesMax, "the record does not fit into a segment");
      this.#appended = record.sequence;
      this.#pending.push(record);
    }
  }

  sync(): Promise<number> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#pending.length === 0) return this.#current?.promise ?? Promise.resolve(this.#durable);
    if (this.#next === undefined) {
      this.#next = createBatch();
      // Records that are appended in the same iteration join this write.
      if (this.#current === undefined) queueMicrotask(() => void this.#run());
    }
    return this.#next.promise;
  }

  /** How long the running sync has taken so far; 0 if there is none. */
  get syncingMs(): number {
    return this.#current === undefined ? 0 : performance.now() - this.#currentSince;
  }

  /**
   * Makes everything appended so far durable before it returns, if the amount is small and the device is fast. Otherwise returns
   * false, and the caller must use `sync`.
   */
  syncNow(): boolean {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#current !== undefined || this.#next !== undefined) return false;
    if (this.#pending.length === 0) return true;
    let bytes = 0;
    for (const record of this.#pending) bytes += this.#overhead + record.bytes.length;
    const isSynced = this.#options.durability === "fsync";
    const startedAt = performance.now();
    if (!this.#fits(bytes)) return false;
    const isSlow = bytes > SYNC_NOW_BYTES_MAX || startedAt < this.#slowUntil;
    if (isSynced && (isSlow || !this.#canSyncNow())) return false;
    try {
      this.#writing = this.#pending;
      this.#pending = [];
      this.#fill();
      if (isSynced) this.#syncDirtyNow(startedAt);
      this.#becomeDurable(this.#appended);
      return true;
    } catch (cause) {
      this.#fail(cause);
      throw this.#failure;
    }
  }

  /**
   * Returns the sequence number from which the log contains all records of rounds above `above`. Returns undefined if some of
   * these records have been removed.
   */
  find(above: Round): number | undefined {
    if (above < this.#removedRound) return undefined;
    const segment = this.#segments.find(({ highestRound }) => highestRound > above);
    return (segment?.base ?? this.#appended - this.#writing.length - this.#pending.length) + 1;
  }

  /** Reads records in order, starting at a sequence number: at least one record if there is one, and then up to `bytesMax`. */
  async readFrom(sequence: number, bytesMax: number, shared?: Buffer): Promise<readonly LogRecord[]> {
    const segment = this.#segments.find((candidate) => candidate.last >= sequence);
    if (segment === undefined) return [...this.#writing, ...this.#pending].filter((one) => one.sequence >= sequence);
    const from = Math.max(sequence, segment.base + 1);
    let to = from;
    while (to < segment.last && segment.offsetOf(to + 2) - segment.offsetOf(from) <= bytesMax) to += 1;
    return await segment.records(from, to, shared);
  }

  /**
   * Reads all records in order, in small parts, because the log can be larger than the memory. Each part overwrites the bytes of the
   * previous one, because touching new memory takes longer than the read.
   */
  async *parts(): AsyncGenerator<readonly LogRecord[]> {
    const shared = Buffer.allocUnsafeSlow(STAGING_BYTES);
    for (let sequence = 1; ;) {
      const records = await this.readFrom(sequence, STAGING_BYTES, shared);
      if (records.length === 0) return;
      sequence = records.at(-1)!.sequence + 1;
      yield records;
    }
  }

  /** Allows the log to remove records of this round and below. It keeps those of `absence` while the disk has room for them. */
  forget(round: Round, absence?: Absence): void {
    this.#absence = absence;
    this.#forgottenRound = Math.max(this.#forgottenRound, round);
    this.#reclaim();
  }

  /**
   * Checks the next part of the log for corruption, by reading its records from the disk. Each call continues where the previous
   * one stopped. Throws a `StorageError` if a record is corrupt.
   */
  async scrub(budgetBytes: number): Promise<ScrubReport> {
    if (this.#current === undefined && this.#failure === undefined && this.#closing === undefined) this.#confirm();
    const from = Math.max(this.#scrubbed + 1, (this.#segments[0]?.base ?? 0) + 1);
    const segment = this.#segments.find((candidate) => candidate.last >= from);
    const last = Math.min(segment?.last ?? 0, this.#durable);
    if (segment === undefined || last < from) {
      this.#scrubbed = 0;
      return { records: 0, bytes: 0, lap: true };
    }
    let to = from;
    while (to < last && segment.offsetOf(to + 2) - segment.offsetOf(from) <= budgetBytes) to += 1;
    const bytes = segment.offsetOf(to + 1) - segment.offsetOf(from);
    await segment.check(from, to);
    const lap = to === this.#durable;
    this.#scrubbed = lap ? 0 : to;
    return { records: to - from + 1, bytes, lap };
  }

  /**
   * Checks the free space on the disk, and returns how short of space the log is: `none`, `soft` or `hard`. Throws if a new
   * segment could not be prepared for a reason other than a full disk.
   */
  async checkSpace(): Promise<SpacePressure> {
    await this.#spares.check();
    return this.#pressure;
  }

  /** Syncs everything, writes a `stop` entry to mark a clean shutdown, and closes the files. May be called twice. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #writeInstance(): Promise<void> {
    if (this.#segments.length === 0 || !this.#fits(ENTRY_HEADER_BYTES + this.#options.instance.length))
      await this.#rotate();
    else this.#writeOwn("instance", this.#options.instance);
    // An `instance` entry is always synced, because the next opening relies on it.
    for (const segment of this.#dirty) await segment.file.sync();
    this.#dirty.clear();
    this.#spares.refill();
  }

  async #run(): Promise<void> {
    try {
      while (this.#next !== undefined) {
        const batch = this.#next;
        this.#current = batch;
        this.#currentSince = performance.now();
        this.#next = undefined;
        this.#writing = this.#pending;
        this.#pending = [];
        const upTo = this.#writing.at(-1)?.sequence ?? this.#durable;
        await this.#write();
        if (this.#options.durability === "fsync") await this.#syncDirty();
        this.#becomeDurable(upTo);
        batch.resolve(upTo);
      }
      this.#confirm();
      this.#current = undefined;
    } catch (cause) {
      this.#fail(cause);
    }
  }

  #becomeDurable(upTo: number): void {
    const isSynced = this.#options.durability === "os" || this.#dirty.size === 0;
    invariant(
      isSynced && upTo === this.#active.last,
      "rule 14: a record counts as durable before it is written and synced",
    );
    this.#durable = upTo;
  }

  async #write(): Promise<void> {
    for (this.#fill(); this.#writing.length > 0; this.#fill()) await this.#rotate();
  }

  /**
   * Writes as many of the records in the queue `#writing` as fit into the current segment. It combines them into as few write
   * calls as possible.
   */
  #fill(): void {
    const segment = this.#active;
    let staged = 0;
    let count = 0;
    for (const { bytes, round, sequence } of this.#writing) {
      const size = this.#overhead + bytes.length;
      if (!this.#fits(staged + size)) break;
      if (staged + size > this.#staging.length) {
        if (staged > 0) this.#put(this.#staging.subarray(0, staged));
        staged = 0;
        if (size > this.#staging.length) this.#staging = Buffer.allocUnsafeSlow(size);
      }
      segment.index(round, segment.end + staged);
      staged = writeEntry(this.#staging, staged, segment.salt, {
        kind: "record",
        round,
        sequence,
        bytes: segment.cipher?.encrypt("record", sequence, bytes, scratch) ?? bytes,
        durable: this.#durable,
      });
      count += 1;
    }
    if (staged > 0) this.#put(this.#staging.subarray(0, staged));
    if (count > 0) this.#isUnconfirmed = true;
    this.#writing = count === this.#writing.length ? [] : this.#writing.slice(count);
  }

  /**
   * Syncs the segments with unsynced writes. The oldest comes first, because a record counts only if all records before it are
   * durable.
   */
  async #syncDirty(): Promise<void> {
    for (const segment of this.#dirty) await segment.file.sync();
    this.#dirty.clear();
  }

  #canSyncNow(): boolean {
    for (const { file } of this.#dirty) if (file.isSlow === true) return false;
    return this.#active.file.isSlow !== true;
  }

  #syncDirtyNow(startedAt: number): void {
    for (const { file } of this.#dirty) file.syncNow();
    this.#dirty.clear();
    const now = performance.now();
    this.#syncMs = Math.min(this.#syncMs, now - startedAt);
    this.#syncs += 1;
    if (this.#syncs < SYNCS_MEASURED) return;
    if (this.#syncMs > SYNC_NOW_MS_MAX) this.#slowUntil = now + SLOW_DEVICE_MS;
    this.#syncs = 0;
    this.#syncMs = Number.POSITIVE_INFINITY;
  }

  async #rotate(): Promise<void> {
    const segment = await this.#spares.take();
    const before = this.#segments.at(-1);
    segment.base = before?.last ?? 0;
    segment.roundBefore = Math.max(before?.roundBefore ?? 0, before?.highestRound ?? 0);
    this.#segments.push(segment);
    this.#writeOwn("instance", this.#options.instance);
    // The previous segment is full now, and may be obsolete already.
    this.#reclaim();
  }

  /**
   * If the log ends with a record of the engine, appends a `mark` entry, which states up to which record the log is durable.
   * After a crash, the replica uses the mark to interpret a damaged record. If the mark says that the record was durable, the
   * record is corrupt. Otherwise the crash may only have interrupted its write.
   */
  #confirm(): void {
    if (this.#isUnconfirmed && this.#active.end + ENTRY_HEADER_BYTES * 2 <= this.#active.bytes)
      this.#writeOwn("mark", NOTHING);
  }

  get #active(): Segment {
    const segment = this.#segments.at(-1);
    invariant(segment !== undefined, "the log has no segment");
    return segment;
  }

  #fits(bytes: number): boolean {
    return this.#active.end + bytes <= this.#active.bytes - CLOSING_BYTES;
  }

  /** Writes one of the log's own bookkeeping entries (`instance`, `mark` or `stop`), as opposed to a record of the engine. */
  #writeOwn(kind: EntryKind, bytes: Uint8Array): void {
    const segment = this.#active;
    const entry: Entry = {
      kind,
      sequence: segment.last,
      round: kind === "instance" ? segment.roundBefore : 0,
      durable: Math.min(this.#durable, segment.last),
      bytes,
    };
    const entryBytes = Buffer.alloc(ENTRY_HEADER_BYTES + bytes.length);
    writeEntry(entryBytes, 0, segment.salt, entry);
    this.#put(entryBytes);
    this.#isUnconfirmed = false;
  }

  #put(bytes: Buffer): void {
    const segment = this.#active;
    segment.file.write(bytes, segment.end);
    segment.end += bytes.length;
    this.#dirty.add(segment);
  }

  /** Releases the oldest segments for reuse or removal, as long as they hold no needed record. The active segment stays. */
  #reclaim(): void {
    let obsolete = this.#segmentsUpTo(this.#forgottenRound);
    if (this.#absence !== undefined) {
      const { above, bytesMax } = this.#absence;
      const keptMax = Math.floor(Math.min(bytesMax, this.roomBytes) / this.#options.segmentBytes);
      obsolete -= Math.max(0, Math.min(keptMax, obsolete - this.#segmentsUpTo(above)));
    }
    if (obsolete === 0) return;
    const segments = this.#segments.splice(0, obsolete);
    for (const segment of segments) {
      this.#removedRound = Math.max(this.#removedRound, segment.highestRound);
      this.#dirty.delete(segment);
      segment.retire();
    }
    this.#spares.reclaim(segments);
  }

  /** Returns how many of the oldest segments have no record above `round`. The active segment does not count. */
  #segmentsUpTo(round: Round): number {
    let count = 0;
    while (count < this.#segments.length - 1 && this.#segments[count]!.highestRound <= round) count += 1;
    return count;
  }

  #spaceChanged(): void {
    if (this.#failure === undefined && this.#closing === undefined) this.#reclaim();
    const { freeBytes, full, ready } = this.#spares;
    const soft = full || freeBytes + this.reusableBytes() < this.#options.softFreeBytes;
    const pressure = full && ready === 0 ? "hard" : soft ? "soft" : "none";
    if (pressure === this.#pressure) return;
    this.#pressure = pressure;
    this.#options.onPressure?.(pressure);
  }

  #fail(cause: unknown): void {
    this.#failure ??= deviceError(`write to the block log in ${this.#options.directory}`, cause);
    this.#current?.reject(this.#failure);
    this.#next?.reject(this.#failure);
    this.#current = undefined;
    this.#next = undefined;
  }

  async #close(): Promise<void> {
    try {
      if (this.#failure === undefined) {
        await this.sync();
      }
      await this.#spares.close();
      if (this.#failure === undefined) {
        await this.#syncDirty();
        this.#writeOwn("stop", NOTHING);
        await this.#syncDirty();
      }
    } catch (cause) {
      throw deviceError(`close the block log in ${this.#options.directory}`, cause);
    } finally {
      for (const segment of this.#segments) segment.retire();
    }
  }
}

function createBatch(): Batch {
  let resolve: (upTo: number) => void = () => undefined;
  let reject: (error: unknown) => void = () => undefined;
  const promise = new Promise<number>((yes, no) => {
    resolve = yes;
    reject = no;
  });
  return { promise, resolve, reject };
}
