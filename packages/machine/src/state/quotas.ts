// How many sessions, timers, panels and votes each user has, so that one user cannot take those of all others.
import { type ByteString, utf8 } from "../bytes/byte-string.ts";
import { Unpacker, varint } from "../bytes/packing.ts";
import type { Batch } from "../store/batch.ts";
import type { ScopedRecords } from "../tenants/scoped.ts";

/** The first letter is the code in records. */
export type Counted =
  | "session"
  | "timer"
  | "panel"
  | "vote"
  | "open vote"
  | "cluster vote"
  | "bytes of parts"
  | "request bytes";

export class Quotas {
  readonly #batch: Batch;
  readonly #scoped: ScopedRecords;

  constructor(batch: Batch, scoped: ScopedRecords) {
    this.#batch = batch;
    this.#scoped = scoped;
  }

  count(kind: Counted, user: string): number {
    const record = this.#recordsOf(kind).get(keyOf(kind, user));
    return record === undefined ? 0 : new Unpacker(record).varint();
  }

  add(kind: Counted, user: string, by: number): void {
    const count = this.count(kind, user) + by;
    if (count > 0) this.#recordsOf(kind).put(keyOf(kind, user), varint(count));
    else this.#recordsOf(kind).delete(keyOf(kind, user));
  }

  /** The counts of a tenant are removed with it. Sessions belong to no tenant. */
  #recordsOf(kind: Counted): Batch | ScopedRecords {
    return kind === "session" ? this.#batch : this.#scoped;
  }
}

const keyOf = (kind: Counted, user: string): ByteString => `q${kind[0]}${utf8(user)}`;
