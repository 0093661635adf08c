// Counts the connections of each tenant on this replica, over all its servers.
import { CommandError } from "@quorate/machine";

export class TenantConnections {
  /** The number of open connections, by the database of the tenant. */
  readonly #counts = new Map<number, number>();

  /**
   * Counts a new connection of a tenant. Returns the function to call when the connection closes. Throws a `CommandError` if the
   * tenant has reached its quota; a quota of 0 means no limit.
   */
  add(database: number, quota: number): () => void {
    const count = this.#counts.get(database) ?? 0;
    if (quota !== 0 && count >= quota)
      throw new CommandError(
        `QUOTA the tenant may have ${quota} connections to each replica; close one, or raise CONNECTIONS with TENANT.SET`,
      );
    this.#counts.set(database, count + 1);
    let isOpen = true;
    return () => {
      if (!isOpen) return;
      isOpen = false;
      const left = this.#counts.get(database)! - 1;
      if (left > 0) this.#counts.set(database, left);
      else this.#counts.delete(database);
    };
  }
}
