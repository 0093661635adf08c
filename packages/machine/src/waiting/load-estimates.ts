// Estimates the load of a command before it runs, from the earlier commands with the same name: those of its connection if its
// last command had that name, and otherwise those of all connections.

/** The estimate for a name that has not run yet. So a burst of such commands begins with 256 of them. */
const UNKNOWN_LOAD = 1 / 256;
/** The weight of the newest command in an estimate. */
const NEWEST_WEIGHT = 1 / 4;

const averaged = (estimate: number | undefined, load: number): number =>
  estimate === undefined ? load : estimate + NEWEST_WEIGHT * (load - estimate);

export class LoadEstimates {
  /** The names come from the table of commands, so their number is bounded. */
  readonly #byName = new Map<string, number>();
  readonly #byConnection = new WeakMap<object, { name: string; load: number }>();

  of(name: string, connection: object | undefined): number {
    const last = connection && this.#byConnection.get(connection);
    return last?.name === name ? last.load : (this.#byName.get(name) ?? UNKNOWN_LOAD);
  }

  record(name: string, connection: object | undefined, load: number): void {
    this.#byName.set(name, averaged(this.#byName.get(name), load));
    if (connection === undefined) return;
    const last = this.#byConnection.get(connection);
    if (last?.name === name) last.load = averaged(last.load, load);
    else this.#byConnection.set(connection, { name, load });
  }
}
