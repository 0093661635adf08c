// The state of the machine in LMDB. Commits wait in memory and are flushed together in one transaction. A reply does
// not wait for the flush.
//
// The file contains the state together with the index of its commit. A commit is flushed only after the log holds
// everything that it depends on (`release`). LMDB always syncs, and never writes through a memory map, so after a
// crash the file holds an earlier state.
//
// After a failed write the store writes nothing more: LMDB may then block the next writer for ever.

import { mkdirSync, renameSync, rmSync, statSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { performance } from "node:perf_hooks";
import { crc32 } from "node:zlib";
import { type CommitIndex, invariant, toHex } from "@quorate/core";
import {
  Batch,
  type ByteString,
  type Entry,
  type Range,
  type Store,
  type StoreReader,
  type StoreReplacement,
  type StoreSnapshot,
  type Write,
} from "@quorate/machine";
import { type Database, open, type RootDatabase, type Transaction, TransactionFlags } from "lmdb";
import { CorruptState, onDevice, StorageError, stateWriteError } from "../../base/storage-error.ts";
import { syncPath } from "../../base/sync-path.ts";
import type { Cipher } from "../../crypto/cipher.ts";
import { encryptedVersion } from "../log/meta.ts";
import { type Content, reading } from "./content-reader.ts";
import { KeyFilter } from "./key-filter.ts";
import { encryptedFormat, entryCount, plainFormat, type RecordFormat } from "./record-format.ts";
import { corruptRecord, RECORD_ENCODING } from "./stored-record.ts";

export interface LmdbStoreOptions {
  /** A folder that nothing else uses. */
  readonly path: string;
  readonly genesisHash: Uint8Array;
  /** Encrypts a new state. An existing state keeps its format. */
  readonly cipher?: Cipher | undefined;
  /** Keeps the entries of an unfinished restore for `leftover`. */
  readonly keepsLeftover?: boolean;
  /** Makes the log durable. Each flush waits for it, so the file is never ahead of the log. */
  readonly syncLog?: () => Promise<unknown> | undefined;
  /** Called when the state of a commit is durable. */
  readonly onFlushed?: (index: CommitIndex) => void;
  /** Called once, when a write fails. Nothing is written after that. */
  readonly onFailure?: (error: unknown) => void;
  /** Longest time between the release of a commit and its flush. */
  readonly flushEveryMs?: number;
  /** Above this size, waiting commits are flushed at once. */
  readonly overlayBytesMax?: number;
}

interface WaitingCommit {
  readonly index: CommitIndex;
  readonly writes: readonly Write[];
  readonly bytes: number;
}

/** Has no type of `lmdb`, whose declarations do not compile in a user's project without `skipLibCheck`. */
export const ENVIRONMENT = {
  // LMDB sorts the free pages that it has loaded at each commit, which takes seconds for many.
  maxFreeSpaceToLoad: 4000,
  maxFreeSpaceToRetain: 8000,
  // With this option, a transaction is visible before its sync. A failed sync would reach no caller, and the next start would
  // build on pages that are not on the device.
  overlappingSync: false,
  // With this option, a failed transaction rejects a promise that no caller can handle.
  eventTurnBatching: false,
  maxDbs: 4,
  // Each open snapshot may hold one: those of backups, and a few for each replica that asks for the state.
  maxReaders: 1024,
  keyEncoding: "ordered-binary",
  encoding: "json",
} as const;
/** Smaller files are not compacted. */
const COMPACTED_BYTES_MIN = 64 * 1024 * 1024;

/** Writes the state to a new file if most of the old one is free. LMDB uses free pages again, but never gives them back. */
export async function compactState(path: string, bytesMin: number = COMPACTED_BYTES_MIN): Promise<void> {
  const file = join(path, "data.mdb");
  const size = statSync(file, { throwIfNoEntry: false })?.size ?? 0;
  if (size < bytesMin) return;
  const root = open({ path, ...ENVIRONMENT });
  const copy = join(path, "compacting");
  try {
    if (usedBytes(root, contentsOf(root)) > size / 2) return;
    rmSync(copy, { recursive: true, force: true });
    mkdirSync(copy);
    await root.backup(copy, true);
  } catch (error) {
    rmSync(copy, { recursive: true, force: true });
    throw error;
  } finally {
    await root.close();
  }
  await listFreePages(copy);
  replaceStateFile(path, copy);
}

/** Replaces the state in `path` atomically by the closed one in `copy`, and removes that folder. */
export function replaceStateFile(path: string, copy: string): void {
  const made = join(copy, "data.mdb");
  syncPath(made);
  renameSync(made, join(path, "data.mdb"));
  rmSync(copy, { recursive: true });
}

/**
 * Makes a small change. A compacted database lists no free pages. If the first transaction then frees some hundred, LMDB 3.5.9 ends the
 * process: it searches the list while the only entry is being replaced.
 */
async function listFreePages(path: string): Promise<void> {
  const root = open({ path, ...ENVIRONMENT });
  try {
    metaOf(root).putSync("compacted", true);
  } finally {
    await root.close();
  }
}

const metaOf = (root: RootDatabase): Table => root.openDB<unknown, string>({ name: "meta", encoding: "json" });

function contentsOf(root: RootDatabase): Contents {
  const content = (name: string): Content => root.openDB<Buffer, ByteString>({ name, ...RECORD_ENCODING });
  return { a: content("a"), b: content("b"), c: content("c") };
}

/** Entries of the table `meta` carry a checksum, as records do. */
const withSum = (entry: object): object => ({ ...entry, sum: crc32(JSON.stringify(entry)) });

interface PageCounts {
  readonly treeBranchPageCount: number;
  readonly treeLeafPageCount: number;
  readonly overflowPages: number;
}

function usedBytes(root: RootDatabase, contents: Contents): number {
  const pagesOf = ({ overflowPages, treeBranchPageCount, treeLeafPageCount }: PageCounts): number =>
    overflowPages + treeBranchPageCount + treeLeafPageCount;
  const all = [root, ...Object.values(contents)].map((database) => pagesOf(database.getStats() as PageCounts));
  return all.reduce((sum, pages) => sum + pages) * PAGE_BYTES;
}

/** Three databases: one is read, one is written by a restore, and one is what a restart would find. */
const CONTENTS = ["a", "b", "c"] as const;

/** The database in use, and its commit. */
interface Current {
  readonly content: (typeof CONTENTS)[number];
  readonly index: CommitIndex;
}

type Table = Database<unknown, string>;
type Contents = Readonly<Record<Current["content"], Content>>;

const FORMAT_VERSION = 11;
const ENCRYPTED_VERSION = encryptedVersion(FORMAT_VERSION);
const PAGE_BYTES = 4096;
/** A restart reads the log from the last flush on. More frequent flushes write the same pages again and delay the log. */
const FLUSH_EVERY_MS = 5000;
/**
 * A flush begins after a random share of its usual time or size, at least this one. Replicas get the same commits at the same time:
 * they would otherwise flush together, and those on one machine would all wait for its disk.
 */
const SHARE_MIN = 0.5;
/** The state machine counts as idle after this share of the time between flushes without a commit. */
const IDLE_SHARE = 0.1;
/** Bytes that a restore writes in one transaction. Each one is synced: more of them are slow, and larger ones block for long. */
const RESTORE_BYTES = 1024 * 1024;
/** A flush of more takes several transactions. After each one there is room for more commits in memory. */
const TRANSACTION_BYTES = 8 * 1024 * 1024;
const SCRUB_BYTES = 1024 * 1024;
const SCRUB_RECORDS = 1_000;
/** Keys that one step of `checkKeys` or `lookUpKeys` reads. */
const KEYS_PER_STEP = 10_000;

/** LMDB rejects a failed transaction with a general error, which holds a promise of the real one. */
async function causeOf(error: unknown): Promise<unknown> {
  const { commitError } = error as { readonly commitError?: Promise<never> };
  return (await commitError?.catch((cause: unknown) => cause)) ?? error;
}

const randomShare = (): number => SHARE_MIN + (1 - SHARE_MIN) * Math.random();

export class LmdbStore implements Store {
  collect: () => void = () => undefined;
  readonly isEncrypted: boolean;
  readonly #root: RootDatabase;
  readonly #meta: Table;
  readonly #contents: Contents;
  readonly #options: LmdbStoreOptions;
  readonly #format: RecordFormat;
  #current: Current;
  /** The database that a restart would use. After a restore, this is the old one until the new one is released. */
  #durable: Current["content"];
  /** A restored state that was kept while the old one was being flushed. */
  #kept: Current | undefined;
  #index: CommitIndex;
  /** Commits that are not in the file yet, in order. `#overlay` shows the file with these commits. */
  #waiting: WaitingCommit[] = [];
  #overlay: Batch;
  #waitingBytes = 0;
  #reader: StoreReader;
  /** Has the keys of the waiting commits, and the keys of the file that `scrub` has verified. */
  #filter: KeyFilter;
  /** The database of a restore that an earlier process has not finished. */
  #leftover: Current["content"] | undefined;
  /** Databases that are being emptied. */
  readonly #clearing = new Set<Current["content"]>();
  #released: CommitIndex = 0;
  #releasedAt = 0;
  #flushed: CommitIndex;
  #timer: NodeJS.Timeout | undefined;
  /** The share of the usual time and size after which the next flush begins. */
  #share: number = randomShare();
  #flushing: Promise<void> | undefined;
  #awaitsLog = false;
  #isAbandoned = false;
  #failure: unknown;
  #closing: Promise<void> | undefined;

  /** Throws if the state belongs to another cluster. */
  static open(options: LmdbStoreOptions): LmdbStore {
    const root = open({ path: options.path, ...ENVIRONMENT });
    try {
      return new LmdbStore(root, options);
    } catch (error) {
      void root.close();
      throw error;
    }
  }

  private constructor(root: RootDatabase, options: LmdbStoreOptions) {
    this.#root = root;
    this.#options = options;
    this.#meta = metaOf(root);
    this.#contents = contentsOf(root);
    const cipher = this.#readIdentity();
    this.isEncrypted = cipher !== undefined;
    this.#format = cipher === undefined ? plainFormat() : encryptedFormat(cipher);
    this.#current = this.#readMeta("current") as Current;
    this.#durable = this.#current.content;
    this.#index = this.#flushed = this.#current.index;
    this.#reader = this.#format.reader(this.#contents[this.#current.content]);
    this.#filter = this.#newFilter();
    this.#overlay = this.#replay();
    // Of the databases of unfinished restores, at most the largest one stays.
    const asides = CONTENTS.filter(
      (name) => name !== this.#current.content && this.#contents[name].getKeysCount({ limit: 1 }) > 0,
    );
    asides.sort((left, right) => entryCount(this.#contents[right]) - entryCount(this.#contents[left]));
    if (options.keepsLeftover === true) this.#leftover = asides.shift();
    for (const name of asides) this.#contents[name].clearSync();
  }

  get index(): CommitIndex {
    return this.#index;
  }

  /** The newest durable commit. */
  get flushedIndex(): CommitIndex {
    return this.#flushed;
  }

  /** Size of the pages that hold data. */
  get usedBytes(): number {
    return usedBytes(this.#root, this.#contents);
  }

  /** Where `scrub` has to continue so that missing keys are cheap to read again; undefined if they are. */
  get unfilteredFrom(): ByteString | undefined {
    return this.#filter.incompleteFrom;
  }

  /** Free pages inside the file, which are used before the file grows. */
  get reusableBytes(): number {
    return this.#closing === undefined ? Math.max(0, this.fileBytes - this.usedBytes) : 0;
  }

  /** Size of the file; 0 after the store is closed. */
  get fileBytes(): number {
    return this.#closing === undefined ? statSync(join(this.#options.path, "data.mdb")).size : 0;
  }

  /** Whether the store has no record. */
  get isEmpty(): boolean {
    return this.range({ from: "", limit: 1 }).length === 0;
  }

  /** Size of the commits that wait in memory. */
  get overlayBytes(): number {
    return this.#waitingBytes;
  }

  get(key: ByteString): ByteString | undefined {
    return this.#filter.excludes(key) ? undefined : this.#overlay.get(key);
  }

  range(range: Range): Entry[] {
    return this.#overlay.range(range);
  }

  commit(index: CommitIndex, writes: readonly Write[]): void {
    invariant(this.#closing === undefined, "write to a closed store");
    let bytes = 64;
    for (const [key, value] of writes) bytes += key.length + (value?.length ?? 0) + 32;
    const commit = { index, writes, bytes };
    this.#waiting.push(commit);
    this.#waitingBytes += bytes;
    applyWrites(this.#overlay, commit);
    if (this.#filter.isFull) this.#filter = this.#newFilter();
    else addKeys(this.#filter, writes);
    this.#index = index;
    this.#plan();
  }

  /** Allows flushes up to this commit: the log holds everything that it depends on. */
  release(upTo: CommitIndex): void {
    if (upTo <= this.#released) return;
    this.#released = upTo;
    this.#releasedAt = performance.now();
    this.#plan();
  }

  /** Flushes the released commits now. */
  flush(): Promise<void> {
    return this.#flush(true);
  }

  /** `collects`: also writes the changes that the state machine still keeps. */
  async #flush(collects: boolean): Promise<void> {
    while (this.#flushing !== undefined) await this.#flushing;
    if (this.#failure !== undefined) throw this.#failure;
    if (collects && this.#closing === undefined) this.collect();
    const last = this.#waiting.at(-1)?.index ?? 0;
    while (this.#flushing === undefined && this.#mayWrite()) {
      this.#flushing = this.#write().finally(() => {
        this.#flushing = undefined;
      });
      await this.#flushing;
      if ((this.#waiting[0]?.index ?? Number.POSITIVE_INFINITY) > last) return;
    }
  }

  snapshot(): StoreSnapshot {
    return new LmdbSnapshot(this.#index, this.#format, this.#contents[this.#current.content], this.#waiting);
  }

  /**
   * Checks up to `limit` records, or about a MiB, from a key on, and looks each one up, which finds corrupt index pages. Throws a
   * `StorageError` for a corrupt record. Returns the next key, or undefined at the end.
   */
  scrub(from: ByteString, limit: number): ByteString | undefined {
    const content = this.#contents[this.#current.content];
    const page = this.#reader.range({ from, limit, bytesMax: SCRUB_BYTES });
    let bytes = 0;
    for (const [key, value] of page) {
      this.#format.checkFound(content, key);
      bytes += value.length;
    }
    const next = page.length === limit || bytes >= SCRUB_BYTES ? `${page.at(-1)![0]}\0` : undefined;
    if (from === this.#filter.incompleteFrom) {
      addKeys(this.#filter, page);
      this.#filter.incompleteFrom = next;
    }
    return next;
  }

  /**
   * Checks in steps that the file has as many keys as LMDB has counted, and that they are in order. Reads no value. Call it before
   * the first commit. Throws a `StorageError` if a page is corrupt.
   */
  *checkKeys(): Generator<undefined, void> {
    const content = this.#contents[this.#current.content];
    let last = "";
    let count = 0;
    for (const key of content.getKeys()) {
      if (key <= last) throw corruptRecord(key);
      last = key;
      if (++count % KEYS_PER_STEP === 0) yield;
    }
    const expected = entryCount(content);
    if (count !== expected) throw new CorruptState(`the state has ${count} of ${expected} records`);
  }

  /**
   * Does the rest of the work of `scrub` for the whole state, in steps, without reading the values again. Call it only after all
   * records were read: a corrupt key would make the filter hide a record.
   */
  *lookUpKeys(): Generator<undefined, void> {
    if (this.isEncrypted) {
      // The keys of LMDB are those of the nodes.
      for (let from: ByteString | undefined = ""; from !== undefined; yield) from = this.scrub(from, SCRUB_RECORDS);
      return;
    }
    const content = this.#contents[this.#current.content];
    let count = 0;
    for (const key of content.getKeys()) {
      this.#format.checkFound(content, key);
      this.#filter.add(key);
      if (++count % KEYS_PER_STEP === 0) yield;
    }
    this.#filter.incompleteFrom = undefined;
  }

  /** Readers see the new state at once. A restart finds it after its commit is released. */
  replace(): StoreReplacement {
    const name = CONTENTS.find(
      (each) =>
        each !== this.#current.content &&
        each !== this.#durable &&
        each !== this.#leftover &&
        !this.#clearing.has(each),
    );
    if (name === undefined)
      throw new StorageError("storage-failed", "the states of earlier restores are being removed");
    const content = this.#contents[name];
    // A restored state that was replaced before it became durable.
    if (content.getKeysCount({ limit: 1 }) > 0) this.#writeNow(() => content.clearSync());
    let waiting: Entry[] = [];
    let waitingBytes = 0;
    const filter = new KeyFilter(0);
    const fill = this.#format.filler(content);
    const write = (): void => {
      this.#writeNow(() => this.#root.transactionSync(() => fill(waiting), TransactionFlags.ABORTABLE));
      waiting = [];
      waitingBytes = 0;
    };
    return {
      add: (entries) => {
        addKeys(filter, entries);
        for (const entry of entries) {
          waiting.push(entry);
          waitingBytes += entry[0].length + entry[1].length;
        }
        if (waitingBytes >= RESTORE_BYTES) write();
      },
      finish: (index) => {
        write();
        // A pending flush of the old database notices the change and writes nothing.
        this.#current = { content: name, index };
        this.#waiting = [];
        this.#waitingBytes = 0;
        this.#index = index;
        this.#reader = this.#format.reader(content);
        this.#filter = filter;
        this.#overlay = this.#replay();
        this.#plan();
      },
      abort: () => this.#clear(name),
    };
  }

  /** The entries that an earlier process has restored. They may be corrupt. `close` deletes them. */
  leftover(): (StoreReader & { close(): void }) | undefined {
    const name = this.#leftover;
    if (name === undefined) return undefined;
    const reader = this.#format.reader(this.#contents[name]);
    return {
      get: (key) => reader.get(key),
      range: (range) => reader.range(range),
      close: () => {
        if (this.#leftover === name) this.#clear(name);
        this.#leftover = undefined;
      },
    };
  }

  /** Makes a restored state durable before it returns. */
  keepRestored(): void {
    const { content, index } = this.#current;
    this.#writeNow(() => this.#root.transactionSync(() => this.#meta.putSync("current", withSum(this.#current))));
    if (this.#flushing === undefined) this.#setDurable(content);
    else this.#kept = this.#current;
    // The replaced state may have had a higher index.
    this.#released = this.#flushed = index;
  }

  /** Flushes the released commits; the others are in the log. May be called twice. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /** Closes without a flush, as if the process was killed. */
  abandon(): Promise<void> {
    this.#closing ??= this.#abandon();
    return this.#closing;
  }

  async #abandon(): Promise<void> {
    clearTimeout(this.#timer);
    this.#isAbandoned = true;
    // A killed log never ends its sync. After that step, a flush runs in threads of LMDB and cannot be stopped.
    if (!this.#awaitsLog) await this.#flushing?.catch(() => undefined);
    await this.#root.close();
  }

  async #close(): Promise<void> {
    clearTimeout(this.#timer);
    try {
      this.collect();
      await this.flush();
      onDevice(`extend the state in ${this.#options.path}`, () => this.#extendFile());
    } finally {
      await this.#root.close();
    }
  }

  /** LMDB does not write last pages that are free. The next start would suspect a truncation, and verify the whole state. */
  #extendFile(): void {
    const { lastPageNumber, pageSize } = this.#root.getStats() as Readonly<
      Record<"lastPageNumber" | "pageSize", number>
    >;
    const file = join(this.#options.path, "data.mdb");
    const bytes = (lastPageNumber + 1) * pageSize;
    if ((statSync(file, { throwIfNoEntry: false })?.size ?? bytes) < bytes) truncateSync(file, bytes);
  }

  /** Initializes a new state, and checks the identity of an existing one. Returns its cipher, if it is encrypted. */
  #readIdentity(): Cipher | undefined {
    const { cipher, genesisHash, path } = this.#options;
    const own = { formatVersion: cipher ? ENCRYPTED_VERSION : FORMAT_VERSION, genesisHash: toHex(genesisHash) };
    const isEmpty = (table: Table | Content): boolean => [...table.getKeys({ limit: 1 })].length === 0;
    if ([this.#meta, ...Object.values(this.#contents)].every(isEmpty))
      this.#root.transactionSync(() => {
        this.#meta.putSync("identity", withSum(own));
        this.#meta.putSync("current", withSum({ content: "a", index: 0 } satisfies Current));
      });
    const found = this.#readMeta("identity") as typeof own;
    const isEncrypted = found.formatVersion === ENCRYPTED_VERSION;
    if (isEncrypted && cipher === undefined)
      throw new StorageError(
        "configuration",
        `${path} is encrypted, but meta.json has no keys; restore the newest meta.json`,
      );
    if (!isEncrypted && found.formatVersion !== FORMAT_VERSION) {
      throw new StorageError(
        "version",
        `${this.#options.path} has state format ${found.formatVersion}, but this program reads ${FORMAT_VERSION}`,
      );
    }
    if (found.genesisHash !== own.genesisHash) {
      throw new StorageError(
        "configuration",
        `${this.#options.path} holds the state of another cluster; check the path`,
      );
    }
    return isEncrypted ? cipher : undefined;
  }

  #readMeta(name: string): object {
    const { sum, ...entry } = (reading(() => this.#meta.get(name)) ?? {}) as { readonly sum?: number };
    if (sum === crc32(JSON.stringify(entry))) return entry;
    throw new CorruptState(`the entry "${name}" in ${this.#options.path} is corrupt`);
  }

  #newFilter(): KeyFilter {
    const filter = new KeyFilter(this.#format.count(this.#contents[this.#current.content]));
    for (const { writes } of this.#waiting) addKeys(filter, writes);
    return filter;
  }

  /** Number of waiting commits for the next transaction. */
  #flushable(): number {
    let count = 0;
    for (let bytes = 0; bytes < TRANSACTION_BYTES; count++) {
      const next = this.#waiting[count];
      if (next === undefined || next.index > this.#released) break;
      bytes += next.bytes;
    }
    return count;
  }

  #mayWrite(): boolean {
    if (this.#isAbandoned) return false;
    return this.#isReplacing() || (this.#waiting[0]?.index ?? Number.POSITIVE_INFINITY) <= this.#released;
  }

  /** Whether a restored database can become the durable one. */
  #isReplacing(): boolean {
    return this.#durable !== this.#current.content && this.#current.index <= this.#released;
  }

  #plan(): void {
    if (this.#failure !== undefined || this.#closing !== undefined) return;
    // The machine may have commits that are not here yet.
    if (!this.#mayWrite() && this.#released <= this.#index) return;
    const { flushEveryMs = FLUSH_EVERY_MS, overlayBytesMax = 8 * 1024 * 1024 } = this.#options;
    const full = this.#waitingBytes > this.#share * overlayBytesMax;
    if (this.#timer !== undefined && !full) return;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(
      () => {
        this.#timer = undefined;
        this.#share = randomShare();
        // A busy state machine hands its changes over by itself, and pauses while it does.
        this.#flush(!full && performance.now() - this.#releasedAt >= IDLE_SHARE * flushEveryMs).then(
          () => this.#plan(),
          (error: unknown) => this.#fail(error),
        );
      },
      full ? 0 : this.#share * flushEveryMs,
    );
    this.#timer.unref();
  }

  async #write(): Promise<void> {
    const current = this.#current;
    const commits = this.#waiting.slice(0, this.#flushable());
    const index = commits.at(-1)?.index ?? current.index;
    try {
      this.#awaitsLog = true;
      await this.#options.syncLog?.();
      this.#awaitsLog = false;
      if (this.#isAbandoned) return;
      // A restored state has become durable meanwhile, and must stay so.
      if (this.#kept !== undefined) return this.#useKept();
      const content = this.#contents[current.content];
      const records = await this.#format.changes(
        content,
        commits.map(({ writes }) => writes),
      );
      if (this.#failure !== undefined) throw this.#failure;
      // One transaction, written and synced by a thread of LMDB.
      await this.#root.batch(() => {
        for (const [key, record] of records) {
          if (record === undefined) void content.remove(key);
          else void content.put(key, record);
        }
        void this.#meta.put("current", withSum({ content: current.content, index }));
      });
      // Applies even if a restore replaced the current database in the meantime.
      if (this.#kept !== undefined) {
        // The flush has recorded the old state again.
        this.#meta.putSync("current", withSum(this.#kept));
        this.#useKept();
        return;
      }
      this.#setDurable(current.content);
      if (this.#current !== current) {
        // A restore has replaced the state. Until its commit is released, a restart finds the old one.
        this.#flushed = Math.max(this.#flushed, index);
        return;
      }
      this.#current = { content: current.content, index };
      // Reads must see the new file before the overlay no longer covers it.
      this.#root.resetReadTxn();
      this.#waiting.splice(0, commits.length);
      for (const { bytes } of commits) this.#waitingBytes -= bytes;
      this.#overlay = this.#replay();
    } catch (error) {
      throw this.#fail(await causeOf(error));
    }
    // If a restore came after the transaction, `index` belongs to the replaced state.
    if (this.#kept !== undefined) this.#useKept();
    else if (index > this.#flushed) {
      this.#flushed = index;
      this.#options.onFlushed?.(index);
    }
    this.#plan();
  }

  /** Runs a transaction in this thread. */
  #writeNow(write: () => void): void {
    if (this.#failure !== undefined) throw this.#failure;
    try {
      write();
    } catch (error) {
      throw this.#fail(error);
    }
  }

  /** Returns the first failure. */
  #fail(cause: unknown): unknown {
    if (this.#failure === undefined) {
      this.#failure = stateWriteError(this.#options.path, cause);
      this.#options.onFailure?.(this.#failure);
    }
    return this.#failure;
  }

  #useKept(): void {
    this.#setDurable(this.#kept!.content);
    this.#kept = undefined;
  }

  /** Records the database that a restart would use, and clears the previous one. */
  #setDurable(content: Current["content"]): void {
    const before = this.#durable;
    this.#durable = content;
    if (before !== content) this.#clear(before);
  }

  /** Empties a database in a thread of LMDB: for a large one this takes seconds. The next start removes what is left. */
  #clear(name: Current["content"]): void {
    if (this.#failure !== undefined) return;
    this.#clearing.add(name);
    this.#contents[name].clearAsync().then(
      () => this.#clearing.delete(name),
      async (error: unknown) => this.#fail(await causeOf(error)),
    );
  }

  #replay(): Batch {
    const overlay = new Batch(this.#reader);
    for (const commit of this.#waiting) applyWrites(overlay, commit);
    return overlay;
  }
}

/** A read transaction of LMDB with the commits that were waiting in memory. */
class LmdbSnapshot implements StoreSnapshot {
  readonly index: CommitIndex;
  readonly #transaction: Transaction;
  readonly #reader: StoreReader;
  readonly #waiting: readonly WaitingCommit[];
  #overlay: Batch | undefined;
  #open = true;

  constructor(index: CommitIndex, format: RecordFormat, content: Content, waiting: readonly WaitingCommit[]) {
    this.index = index;
    content.resetReadTxn();
    this.#transaction = content.useReadTransaction();
    this.#reader = format.reader(content, this.#transaction);
    this.#waiting = [...waiting];
  }

  get(key: ByteString): ByteString | undefined {
    return this.#read().get(key);
  }

  range(range: Range): Entry[] {
    return this.#read().range(range);
  }

  close(): void {
    if (!this.#open) return;
    this.#open = false;
    this.#overlay = undefined;
    this.#transaction.done();
  }

  /** Built at the first read, because most snapshots are never read. */
  #read(): Batch {
    invariant(this.#open, "read from a closed snapshot");
    if (this.#overlay === undefined) {
      this.#overlay = new Batch(this.#reader);
      for (const commit of this.#waiting) applyWrites(this.#overlay, commit);
    }
    return this.#overlay;
  }
}

function addKeys(filter: KeyFilter, writes: readonly Write[]): void {
  for (const [key, value] of writes) if (value !== undefined) filter.add(key);
}

function applyWrites(overlay: Batch, { writes }: WaitingCommit): void {
  for (const [key, value] of writes) overlay.set(key, value);
}
