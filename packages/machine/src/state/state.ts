// The state: a batch over the store, and the modules that read and write its records. Savepoints cover all of them, so a
// failed command is undone completely.

import { type CommitIndex, LEVEL_MAX } from "@quorate/core";
import { Audit } from "../audit/audit.ts";
import type { Message } from "../commands/command.ts";
import type { Digests } from "../digest/digests.ts";
import { LargeHashes } from "../digest/large-hashes.ts";
import type { Batch, BatchSavepoint } from "../store/batch.ts";
import { RecordCache } from "../store/record-cache.ts";
import type { Store, Write } from "../store/store.ts";
import { ScopedRecords } from "../tenants/scoped.ts";
import { Tenants } from "../tenants/tenants.ts";
import { Allowances } from "./allowances.ts";
import { Budget } from "./budget.ts";
import { ChangeLog } from "./change-log.ts";
import type { MachineConfig } from "./config.ts";
import { type Database, databaseFields, newDatabase } from "./databases.ts";
import { Deadlines } from "./deadlines.ts";
import { Garbage } from "./garbage.ts";
import { Guard } from "./guard.ts";
import { Headers } from "./headers.ts";
import { Keyspace } from "./keyspace.ts";
import { HEADER, META_KEY } from "./layout.ts";
import { Levels } from "./levels.ts";
import { LimitedBatch } from "./limited-batch.ts";
import { type Cluster, Members, SOLO_CLUSTER } from "./members.ts";
import { copyMeta, type Meta, packMeta, unpackMeta } from "./meta.ts";
import { Owners } from "./owners.ts";
import { Parts } from "./parts.ts";
import { Projections } from "./projections.ts";
import { Quotas } from "./quotas.ts";
import { Receipts } from "./receipts.ts";
import { Scripts } from "./scripts.ts";
import { Sessions } from "./sessions.ts";
import { StepLimits } from "./step-limits.ts";
import { Suspensions } from "./suspensions.ts";
import { forgetSearchedNodes } from "./tree-node.ts";
import { Users } from "./users.ts";

/** Changed records that wait for the store. More would make a flush long; fewer would write the same keys more often. */
const RECORDS_MAX = 16_384;
const CHANGED_BYTES_MAX = 8 * 1024 * 1024;
const FLUSHED_PER_STEP = 64;
const FLUSHED_BYTES_PER_STEP = 1024 * 1024;

/** A state up to which changes can be undone. */
export interface Savepoint {
  readonly batch: BatchSavepoint;
  readonly headers: number;
  /** The positions of the savepoint around this one. */
  readonly outerBatch: BatchSavepoint;
  readonly outerHeaders: number;
  readonly log: number;
  readonly meta: Meta;
  readonly renewals: number;
  readonly projectionSteps: number;
  readonly notes: number;
  readonly messages: number;
}

export class State {
  readonly digests: Digests;
  readonly batch: Batch;
  readonly budget: Budget;
  readonly headers: Headers;
  readonly meta: Meta;
  readonly log: ChangeLog;
  readonly suspensions: Suspensions;
  readonly deadlines: Deadlines;
  readonly garbage: Garbage;
  readonly projections: Projections;
  readonly keys: Keyspace;
  readonly tenants: Tenants;
  readonly scoped: ScopedRecords;
  readonly quotas: Quotas;
  readonly sessions: Sessions;
  readonly users: Users;
  readonly members: Members;
  readonly levels: Levels;
  readonly guard: Guard;
  readonly owners: Owners;
  readonly scripts: Scripts;
  readonly parts: Parts;
  readonly receipts: Receipts;
  readonly audit: Audit;
  readonly stepLimits: StepLimits;
  readonly allowances: Allowances;
  readonly config: MachineConfig;
  /** The fault model of the epoch. A change counts from the next commit on. */
  isByzantine: boolean;
  /** Of this commit, for subscribers. */
  messages: Message[] = [];
  readonly #store: Store;
  readonly #records: RecordCache;
  readonly #largeHashes = new LargeHashes();

  /** `cacheBytes` limits the memory for records that the store also has. */
  constructor(
    store: Store,
    digests: Digests,
    config: MachineConfig,
    cacheBytes: number,
    cluster: Cluster = SOLO_CLUSTER,
  ) {
    this.config = config;
    this.#store = store;
    this.digests = digests;
    this.#records = new RecordCache(store, cacheBytes / 4, config.readBytesPerCommit);
    this.budget = new Budget(config);
    this.batch = new LimitedBatch(this.#records, this.budget);
    this.meta = unpackMeta(store.get(META_KEY));
    this.headers = new Headers(
      this.batch,
      digests,
      this.budget,
      this.meta.keyspace,
      (cacheBytes * 3) / 4,
      config.keyBytesMax,
    );
    this.log = new ChangeLog(this.batch, this.budget, this.meta, config);
    this.suspensions = new Suspensions(this.batch, this.meta);
    this.deadlines = new Deadlines(this.batch, this.suspensions);
    this.garbage = new Garbage(this.batch, this.meta, (...header) => this.keys.releaseFlushed(...header));
    this.levels = new Levels(this.batch, cluster.level ?? LEVEL_MAX);
    this.projections = new Projections(this);
    this.keys = new Keyspace(this);
    this.tenants = new Tenants(this.batch, this.meta);
    this.scoped = new ScopedRecords(this.batch, this.garbage, this.meta, this.tenants);
    this.quotas = new Quotas(this.batch, this.scoped);
    this.sessions = new Sessions(this);
    this.users = new Users(this.batch);
    this.members = new Members(this.batch, cluster);
    this.isByzantine = this.members.roster.fault.byzantine > 0;
    this.guard = new Guard(this);
    this.owners = new Owners(this.users, this.guard);
    this.scripts = new Scripts(this);
    this.parts = new Parts(this);
    this.receipts = new Receipts(this.batch);
    this.audit = new Audit(this);
    this.stepLimits = new StepLimits(this);
    this.allowances = new Allowances(this);
  }

  beginCommit(): void {
    this.budget.beginCommit();
    this.budget.countsGrowth = this.isByzantine;
    if (this.messages.length > 0) this.messages = [];
  }

  /** Makes all changes so far permanent and returns a savepoint. */
  mark(): Savepoint {
    this.batch.mark();
    this.headers.mark();
    this.deadlines.mark();
    return this.savepoint();
  }

  /** The current state. It is valid until its `release`, or the next `mark`. */
  savepoint(): Savepoint {
    return {
      outerBatch: this.batch.undo.floor,
      outerHeaders: this.headers.undo.floor,
      batch: this.batch.save(),
      headers: this.headers.undo.save(),
      log: this.log.savepoint,
      meta: copyMeta(this.meta),
      renewals: this.headers.renewals,
      projectionSteps: this.projections.steps,
      notes: this.projections.noteCount,
      messages: this.messages.length,
    };
  }

  rollback({ batch, headers, log, meta, renewals, projectionSteps, notes, messages }: Savepoint): void {
    if (this.messages.length > messages) this.messages.length = messages;
    this.projections.undoNotes(notes);
    this.projections.steps = projectionSteps;
    if (this.batch.undo.length > batch) this.deadlines.rollback();
    this.batch.rollback(batch);
    const isRenewed = this.headers.renewals !== renewals;
    if (isRenewed) this.headers.rollbackRenewed(headers);
    else this.headers.rollback(headers);
    this.log.rollback(log);
    const { database } = this.meta;
    Object.assign(this.meta, meta);
    if (database !== meta.database) this.headers.select(meta.database, meta.keyspace);
    if (isRenewed) this.headers.use(meta.keyspace);
  }

  /** The savepoint is no longer needed. */
  release({ batch, headers, outerBatch, outerHeaders }: Savepoint): void {
    this.batch.undo.release(batch, outerBatch);
    this.headers.undo.release(headers, outerHeaders);
  }

  /** Whether the budget no longer counts the records that the current command has replaced. */
  get dropsRecords(): boolean {
    return this.batch.undo.isLong || this.headers.undo.isLong;
  }

  /** Chooses the database for `keys`. */
  select(database: number): void {
    const { meta } = this;
    if (database === meta.database) return;
    const selected = meta.databases.get(database) ?? newDatabase(database);
    const databases = meta.databases.without(database, [meta.database, databaseFields(meta)]);
    Object.assign(meta, selected, { database, databases });
    this.headers.select(database, meta.keyspace);
  }

  /** Runs a function in another database. After an exception, undoing the command returns to the present one. */
  visit<Result>(database: number, run: () => Result): Result {
    const current = this.meta.database;
    this.select(database);
    const result = run();
    this.select(current);
    return result;
  }

  /** Removes the counts of a database that is empty and is not selected. */
  forget(database: number): void {
    this.meta.databases = this.meta.databases.without(database);
  }

  /** Undefined if the keyspace was flushed. */
  databaseWith(keyspace: number): number | undefined {
    if (keyspace === this.meta.keyspace) return this.meta.database;
    for (const [database, other] of this.meta.databases.all) if (other.keyspace === keyspace) return database;
    return undefined;
  }

  /** Chooses the database with a keyspace. Returns false if the keyspace was flushed. */
  selectKeyspace(keyspace: number): boolean {
    const database = this.databaseWith(keyspace);
    if (database !== undefined) this.select(database);
    return database !== undefined;
  }

  /** Exchanges the keys of two databases. */
  swap(one: number, other: number): void {
    const current = this.meta.database;
    const revision = this.log.record("swapdb", "", "removed");
    this.select(one);
    this.#removeOutputs();
    const first = { ...databaseFields(this.meta), swapRevision: revision };
    const ofOne = this.projections.detachJournals();
    this.select(other);
    this.#removeOutputs();
    const ofOther = this.projections.detachJournals();
    const second = { ...databaseFields(this.meta), swapRevision: revision };
    this.#replace(first);
    this.select(one);
    this.#replace(second);
    this.projections.attachJournals(ofOne);
    this.visit(other, () => this.projections.attachJournals(ofOther));
    this.select(current);
  }

  /** Without its journal, an output would count as data. */
  #removeOutputs(): void {
    for (const { output } of this.projections.all)
      if (output !== undefined && output.bytes > 0)
        this.budget.runPassive(0, undefined, () => this.keys.remove(output.key, "del"));
  }

  #replace(database: Database): void {
    Object.assign(this.meta, database);
    this.headers.use(database.keyspace);
  }

  /** A description of all changes since a savepoint. */
  changesSince({ batch, headers }: Savepoint): string {
    return JSON.stringify([this.batch.writesSince(batch), this.headers.changesSince(headers)]);
  }

  /** Ends a commit. */
  seal(index: CommitIndex): void {
    this.log.seal(index, this.meta.time);
    this.projections.seal();
    this.allowances.seal();
    this.isByzantine = this.members.roster.fault.byzantine > 0;
  }

  /** Whether the digester is not that of the fault model that the cluster has, or prepares. */
  get isChangingDigester(): boolean {
    return this.digests.isMoving || this.digests.digester !== this.members.roster.digester;
  }

  /** Whether the changes should go to the store now. */
  get isFull(): boolean {
    const { batch, headers } = this;
    return (
      batch.size + headers.changes > RECORDS_MAX ||
      batch.bytes + headers.changedBytes > CHANGED_BYTES_MAX ||
      headers.isFull
    );
  }

  /** Writes all changes to the store. */
  *flush(index: CommitIndex): Generator<undefined, void> {
    yield* this.headers.record();
    this.batch.set(META_KEY, packMeta(this.meta));
    const writes: Write[] = [];
    let count = 0;
    let bytes = 0;
    for (const write of this.batch.writes()) {
      if (count++ % FLUSHED_PER_STEP === 0 || bytes > FLUSHED_BYTES_PER_STEP) {
        bytes = 0;
        yield;
      }
      const [key, record] = write;
      // The digests already have the headers.
      if (key[0] !== HEADER) {
        const known = this.#largeHashes.take(key);
        const before = known === undefined ? this.#records.peek(key) : undefined;
        // For example, a deadline was added and removed again.
        if (known === undefined && before === record) continue;
        const hash = this.digests.hash(key, record);
        this.digests.replace(known ?? this.digests.hash(key, before), hash);
        // While the digester changes, a record stands for its hash, and would stay in memory.
        if (!this.digests.isMoving) this.#largeHashes.keep(key, record, hash);
        this.#records.add(key, record);
        bytes += (before?.length ?? 0) + (record?.length ?? 0);
      }
      writes.push(write);
    }
    writes.push(this.digests.record(index));
    this.#store.commit(index, writes);
    this.batch.clear();
    this.headers.mark();
    this.headers.trim();
    forgetSearchedNodes();
  }
}
