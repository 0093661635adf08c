// The filters of one replica. Clients poll them over any connection, so a filter ends only when it is not used.
import { randomBytes } from "node:crypto";
import type { Cursor } from "./cursor.ts";
import { LIMIT_EXCEEDED, RpcError, SERVER_ERROR } from "./rpc-error.ts";

const FILTERS_MAX = 1024;
const UNUSED_MS = 300_000;

export const newId = (): string => `0x1${randomBytes(16).toString("hex").slice(1)}`;

export class Filters {
  /** In the order of their last use. */
  readonly #filters = new Map<unknown, { readonly cursor: Cursor; readonly usedAt: number }>();

  add(cursor: Cursor): string {
    this.#removeUnused();
    if (this.#filters.size >= FILTERS_MAX)
      throw new RpcError(
        LIMIT_EXCEEDED,
        `this replica has ${FILTERS_MAX} filters; uninstall some, or use another replica`,
      );
    const id = newId();
    this.#filters.set(id, { cursor, usedAt: performance.now() });
    return id;
  }

  use(id: unknown): Cursor {
    this.#removeUnused();
    const cursor = this.#filters.get(id)?.cursor;
    if (cursor === undefined) throw new RpcError(SERVER_ERROR, "filter not found");
    this.remove(id);
    this.#filters.set(id, { cursor, usedAt: performance.now() });
    return cursor;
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
