// The filters of one replica. Clients poll a filter over any connection, so it is removed only when it goes unused, or when the
// replica is at its limit and the filter's user has more filters than another user that needs one.
import { randomBytes } from "node:crypto";
import type { Cursor } from "./cursor.ts";
import { LIMIT_EXCEEDED, RpcError, SERVER_ERROR } from "./rpc-error.ts";

const FILTERS_MAX = 1024;
const UNUSED_MS = 300_000;

export const newId = (): string => `0x1${randomBytes(16).toString("hex").slice(1)}`;

interface Filter {
  readonly cursor: Cursor;
  readonly user: string | undefined;
  readonly usedAt: number;
}

export class Filters {
  /** The filters by id, least recently used first. */
  readonly #filters = new Map<unknown, Filter>();

  add(cursor: Cursor, user: string | undefined): string {
    this.#removeUnused();
    if (this.#filters.size >= FILTERS_MAX && !this.#displaceFor(user))
      throw new RpcError(
        LIMIT_EXCEEDED,
        `this replica has ${FILTERS_MAX} filters; uninstall some, or use another replica`,
      );
    const id = newId();
    this.#filters.set(id, { cursor, user, usedAt: performance.now() });
    return id;
  }

  /**
   * Makes space for a filter of `user` by removing the least recently used filter of the user with the most filters. Returns
   * false instead if that user would then have fewer filters than `user`.
   */
  #displaceFor(user: string | undefined): boolean {
    const counts = new Map<string | undefined, number>();
    for (const { user: owner } of this.#filters.values()) counts.set(owner, (counts.get(owner) ?? 0) + 1);
    const most = Math.max(...counts.values());
    if (most <= (counts.get(user) ?? 0) + 1) return false;
    for (const [id, { user: owner }] of this.#filters) if (counts.get(owner) === most) return this.remove(id);
    return false;
  }

  use(id: unknown): Cursor {
    this.#removeUnused();
    const filter = this.#filters.get(id);
    if (filter === undefined) throw new RpcError(SERVER_ERROR, "filter not found");
    this.remove(id);
    this.#filters.set(id, { ...filter, usedAt: performance.now() });
    return filter.cursor;
  }

  remove(id: unknown): boolean {
    return this.#filters.delete(id);
  }

  #removeUnused(): void {
    for (const [id, { usedAt }] of this.#filters) {
      if (usedAt > performance.now() - UNUSED_MS) return;
      this.remove(id);
    }
  }
}
