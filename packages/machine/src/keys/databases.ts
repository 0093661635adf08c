// Selects the database that `Keyspace` and the records of tenants use.

import type { Budget } from "../accounts/budget.ts";
import type { Meta } from "../accounts/meta.ts";
import { type Database, databaseFields, newDatabase } from "../base/database-names.ts";
import type { ChangeLog } from "./change-log.ts";
import type { Headers } from "./headers.ts";
import type { Keyspace } from "./keyspace.ts";
import type { Projections } from "./projections.ts";

interface DatabasesParts {
  readonly budget: Budget;
  readonly headers: Headers;
  readonly keys: Keyspace;
  readonly log: ChangeLog;
  readonly meta: Meta;
  readonly projections: Projections;
}

export class Databases {
  readonly #budget: Budget;
  readonly #headers: Headers;
  readonly #keys: Keyspace;
  readonly #log: ChangeLog;
  readonly #meta: Meta;
  readonly #projections: Projections;

  constructor(parts: DatabasesParts) {
    this.#budget = parts.budget;
    this.#headers = parts.headers;
    this.#keys = parts.keys;
    this.#log = parts.log;
    this.#meta = parts.meta;
    this.#projections = parts.projections;
  }

  /** Chooses the database for `keys`. */
  select(database: number): void {
    const meta = this.#meta;
    if (database === meta.database) return;
    const selected = meta.databases.get(database) ?? newDatabase(database);
    const databases = meta.databases.without(database, [meta.database, databaseFields(meta)]);
    Object.assign(meta, selected, { database, databases });
    this.#headers.select(database, meta.keyspace);
  }

  /** Runs a function in another database. After an exception, undoing the command returns to the present one. */
  visit<Result>(database: number, run: () => Result): Result {
    const current = this.#meta.database;
    this.select(database);
    const result = run();
    this.select(current);
    return result;
  }

  /** Removes the counts of a database that is empty and is not selected. */
  forget(database: number): void {
    this.#meta.databases = this.#meta.databases.without(database);
  }

  /** Undefined if the keyspace was flushed. */
  withKeyspace(keyspace: number): number | undefined {
    if (keyspace === this.#meta.keyspace) return this.#meta.database;
    for (const [database, other] of this.#meta.databases.all) if (other.keyspace === keyspace) return database;
    return undefined;
  }

  /** Chooses the database with a keyspace. Returns false if the keyspace was flushed. */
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
    const ofOne = this.#projections.detachJournals();
    this.select(other);
    this.#removeOutputs();
    const ofOther = this.#projections.detachJournals();
    const second = { ...databaseFields(this.#meta), swapRevision: revision };
    this.#replace(first);
    this.select(one);
    this.#replace(second);
    this.#projections.attachJournals(ofOne);
    this.visit(other, () => this.#projections.attachJournals(ofOther));
    this.select(current);
  }

  /** Without its journal, an output would count as data. */
  #removeOutputs(): void {
    for (const { output } of this.#projections.all)
      if (output !== undefined && output.bytes > 0)
        this.#budget.runPassive(0, undefined, () => this.#keys.remove(output.key, "del"));
  }

  #replace(database: Database): void {
    Object.assign(this.#meta, database);
    this.#headers.use(database.keyspace);
  }
}
