// The counts of the databases that are not selected. An instance never changes, because savepoints keep it.
//
// Each command of a tenant selects a database twice. Copying the counts of all tenants would take longer than the command, so
// recent changes are kept in a small map that overlays a shared one.
import type { Database } from "../base/database-names.ts";

const RECENT_MAX = 8;

export class OtherDatabases {
  readonly #shared: ReadonlyMap<number, Database>;
  /**
   * The databases that were recently added, changed or removed, by number. An entry here overrides the one in `#shared`, the
   * larger map that copies of this object have in common. An undefined value means that the database was removed.
   */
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

  /** The databases other than the selected one, by number, in the order in which they were added. */
  get all(): ReadonlyMap<number, Database> {
    if (this.#recent.size === 0) return this.#shared;
    const all = new Map(this.#shared);
    for (const [number, database] of this.#recent) {
      all.delete(number);
      if (database !== undefined) all.set(number, database);
    }
    return all;
  }

  /**
   * Returns a copy of this collection without the database with the number `removed`. If `added` is given, the copy has that
   * database, under the given number, as its last one.
   */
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
