// Selects the database that `Keyspace` and the records of tenants use.

import { spend } from "@quorate/counters";
import type { Budget } from "../accounts/budget.ts";
import type { DerivedIndex, Meta } from "../accounts/meta.ts";
import { BYTES_TOLERANCE, type Tenants } from "../accounts/tenants.ts";
import type { ByteString } from "../base/byte-string.ts";
import { type Database, databaseFields, isTenant, newDatabase, TENANT_DATABASE_MAX } from "../base/database-names.ts";
import { checkWhole } from "../base/storable.ts";
import type { ChangeLog } from "./change-log.ts";
import type { DerivedIndexes } from "./derived-indexes.ts";
import type { KeyHeaders } from "./headers.ts";
import type { Keyspace } from "./keyspace.ts";

interface DatabasesParts {
  readonly budget: Budget;
  readonly headers: KeyHeaders;
  readonly keys: Keyspace;
  readonly log: ChangeLog;
  readonly meta: Meta;
  readonly derivedIndexes: DerivedIndexes;
  readonly tenants: Tenants;
}

export type LocatedDerivedIndex = DerivedIndex & { readonly database: number };

const INDEXES_PER_STEP = 16;
/**
 * The work that is charged for selecting a database, in ops. An op is the unit of the work counter in counted code, about 4
 * ns. Selecting costs no steps, because the kernel selects a database for each command of a tenant. The ops still make the
 * counter stop a module that switches databases in a loop.
 */
const SELECT_OPS = 256;

/** Size of the keys and values of all databases. */
export function dataBytes(meta: Meta): number {
  let bytes = meta.dataBytes;
  for (const database of meta.databases.all.values()) bytes += database.dataBytes;
  return bytes;
}

export class Databases {
  readonly #budget: Budget;
  readonly #headers: KeyHeaders;
  readonly #keys: Keyspace;
  readonly #log: ChangeLog;
  readonly #meta: Meta;
  readonly #derivedIndexes: DerivedIndexes;
  readonly #tenants: Tenants;

  constructor(parts: DatabasesParts) {
    this.#budget = parts.budget;
    this.#headers = parts.headers;
    this.#keys = parts.keys;
    this.#log = parts.log;
    this.#meta = parts.meta;
    this.#derivedIndexes = parts.derivedIndexes;
    this.#tenants = parts.tenants;
  }

  /** The number of the selected database, in which commands currently read and write keys. */
  get selected(): number {
    return this.#meta.database;
  }

  /**
   * The number of bytes that may still be added to the selected database before a hard limit is reached. The hard limits are
   * `maxmemory` and the tenant's quota, each multiplied by `BYTES_TOLERANCE`. They bound the data that is added after a command
   * has passed the normal checks against `maxmemory` and the quota, such as the entries of feeds. The entries that
   * the end of the commit will append count already.
   */
  get spareBytes(): number {
    spend(SELECT_OPS);
    const ofQuota = this.#tenants.spareBytes(this.selected) - this.#derivedIndexes.pendingBytes;
    return Math.min(ofQuota, this.#spareMemory);
  }

  get #spareMemory(): number {
    const meta = this.#meta;
    if (meta.dataBytesMax === 0) return Infinity;
    return BYTES_TOLERANCE * meta.dataBytesMax - dataBytes(meta) - this.#derivedIndexes.allPendingBytes;
  }

  /**
   * The bytes to which the selected database is entitled: the quota of its tenant, or `Infinity`. At the hard limit of `maxmemory`,
   * it is at most an equal share of `maxmemory` among the databases in use.
   *
   * A database counts even if it has no feed, because SWAPDB can leave the stream of a feed there. Otherwise the shares of the other
   * databases would grow while that stream still takes its own.
   */
  get bytesMax(): number {
    const { database, databases, dataBytesMax, derivedIndexes } = this.#meta;
    spend(SELECT_OPS);
    const quota = this.#tenants.at(database)?.bytes || Infinity;
    if (this.#spareMemory > 0) return quota;
    let count = 1;
    for (const other of databases.all.values()) if (other.dataBytes > 0 || derivedIndexes.has(other.keyspace)) count++;
    return Math.min(quota, Math.floor(dataBytesMax / count));
  }

  /** Selects the database in which commands read and write keys. */
  select(database: number): void {
    const meta = this.#meta;
    if (database === meta.database) return;
    checkWhole(database, "the number of a database", TENANT_DATABASE_MAX);
    spend(SELECT_OPS);
    const selected = meta.databases.get(database) ?? newDatabase(database);
    const databases = meta.databases.without(database, [meta.database, databaseFields(meta)]);
    Object.assign(meta, selected, { database, databases });
    this.#headers.select(database, meta.keyspace);
  }

  /**
   * Runs a function with another database selected, and then selects the previous one again. If the function throws, this method
   * does not restore the selection, because undoing the failed command does that.
   */
  visit<Result>(database: number, run: () => Result): Result {
    const current = this.#meta.database;
    this.select(database);
    const result = run();
    this.select(current);
    return result;
  }

  /**
   * Runs FLUSHALL. For a tenant, it removes the keys of the tenant's database. Otherwise it removes the keys of all databases
   * that belong to no tenant.
   */
  flushAll(): void {
    const others = isTenant(this.selected) ? [] : [...this.#meta.databases.all.keys()];
    for (const database of others) if (!isTenant(database)) this.visit(database, () => this.#keys.flush());
    this.#keys.flush();
  }

  /** Returns the derived indexes of all databases that pass the test, oldest first. */
  derivedIndexesWhere(test: (derivedIndex: DerivedIndex) => boolean): LocatedDerivedIndex[] {
    // The order of the map changes with a restart, and a limit can end the search halfway.
    return [...this.#meta.derivedIndexes]
      .sort(([one], [other]) => one - other)
      .flatMap(([keyspace, all]) => {
        this.#budget.step(Math.floor(all.length / INDEXES_PER_STEP));
        return all.filter(test).map((each) => ({ ...each, database: this.withKeyspace(keyspace)! }));
      })
      .sort((one, other) => one.id - other.id);
  }

  /** Discards the counters, such as the number of keys, of a database that is empty and is not selected. */
  forget(database: number): void {
    this.#meta.databases = this.#meta.databases.without(database);
  }

  /**
   * Returns the database whose keys are currently stored under the id `keyspace`. Returns undefined if there is none, because
   * FLUSHDB or FLUSHALL has given that database a new id.
   */
  withKeyspace(keyspace: number): number | undefined {
    if (keyspace === this.#meta.keyspace) return this.#meta.database;
    for (const [database, other] of this.#meta.databases.all) if (other.keyspace === keyspace) return database;
    return undefined;
  }

  /**
   * Selects the database whose keys are currently stored under the id `keyspace`. Returns false if there is none, because FLUSHDB
   * or FLUSHALL has given that database a new id.
   */
  selectKeyspace(keyspace: number): boolean {
    const database = this.withKeyspace(keyspace);
    if (database !== undefined) this.select(database);
    return database !== undefined;
  }

  /** Exchanges the keys of two databases. */
  swap(one: number, other: number): void {
    const current = this.#meta.database;
    const revision = this.#log.record("swapdb", "", "removed");
    this.select(one);
    this.#removeOutputs();
    const first = { ...databaseFields(this.#meta), swapRevision: revision };
    const ofOne = this.#derivedIndexes.detachCaptures();
    this.select(other);
    this.#removeOutputs();
    const ofOther = this.#derivedIndexes.detachCaptures();
    const second = { ...databaseFields(this.#meta), swapRevision: revision };
    this.#replace(first);
    this.select(one);
    this.#replace(second);
    this.#attach(ofOne);
    this.visit(other, () => this.#attach(ofOther));
    this.select(current);
  }

  /**
   * Deletes the exempt streams of the selected database's feeds. SWAPDB calls it because it moves the keys, including these
   * streams, to the other database, but leaves the feeds where they are. A stream is exempt from `maxmemory` and quotas only
   * while it belongs to a feed, so a moved stream would suddenly count against them.
   */
  #removeOutputs(): void {
    for (const { output } of this.#derivedIndexes.all)
      if (output !== undefined && output.bytes > 0) this.#removeOutput(output.key);
  }

  /** Attaches feeds to the keys that SWAPDB has brought. A stream among them that has the name of an output is not the feed's own. */
  #attach(captures: readonly DerivedIndex[]): void {
    for (const { output } of captures) if (output !== undefined) this.#removeOutput(output.key);
    this.#derivedIndexes.attachCaptures(captures);
  }

  #removeOutput(key: ByteString): void {
    this.#budget.runPassive(0, undefined, () => {
      if (this.#keys.peek(key) !== undefined) this.#keys.remove(key, "del");
    });
  }

  #replace(database: Database): void {
    Object.assign(this.#meta, database);
    this.#headers.use(database.keyspace);
  }
}
