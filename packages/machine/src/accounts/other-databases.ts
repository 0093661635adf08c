// The counts of the databases that are not selected. An instance never changes, because savepoints keep it.
//
// Each command of a tenant selects a database twice. To copy the counts of all tenants would take longer than the command, so the
// recent changes lie in a small map above a shared one.
import type { Database } from "../base/database-names.ts";

const RECENT_MAX = 8;

export class OtherDatabases {
  readonly #shared: ReadonlyMap<number, Database>;
  /** Undefined: the database was removed. */
  readonly #recent: ReadonlyMap<number, Database | undefined>;

  constructor(
    shared: ReadonlyMap<number, Database> = new Map(),
    recent: ReadonlyMap<number, Database | undefined> = new Map(),
  ) {
    this.#shared = shared;
    this.#recent = recent;
  }

  get(number: number): Database | undefined {
    return this.#recent.has(number) ? this.#recent.get(number) : this.#shared.get(number);
  }

  /** In the order in which they were added. */
  get all(): ReadonlyMap<number, Database> {
    if (this.#recent.size === 0) return this.#shared;
    const all = new Map(this.#shared);
    for (const [number, database] of this.#recent) {
      all.delete(number);
      if (database !== undefined) all.set(number, database);
    }
    return all;
  }

  /** Removes one database, and adds another one at the end. */
  without(removed: number, added?: readonly [number, Database]): OtherDatabases {
    const isFull = this.#recent.size >= RECENT_MAX;
    const recent = new Map(isFull ? [] : this.#recent).set(removed, undefined);
    if (added !== undefined) {
      recent.delete(added[0]);
      recent.set(...added);
    }
    return new OtherDatabases(isFull ? this.all : this.#shared, recent);
  }
}
