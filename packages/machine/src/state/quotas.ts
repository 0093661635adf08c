// How many sessions, timers, panels and votes each user has, so that one user cannot take those of all others.
import { type ByteString, utf8 } from "../bytes/byte-string.ts";
import { Unpacker, varint } from "../bytes/packing.ts";
import type { Batch } from "../store/batch.ts";

/** The first letter is the code in records. */
export type Counted = "session" | "timer" | "panel" | "vote" | "open vote" | "cluster vote" | "bytes of parts";

export class Quotas {
  readonly #batch: Batch;

  constructor(batch: Batch) {
    this.#batch = batch;
  }

  count(kind: Counted, user: string): number {
    const record = this.#batch.get(keyOf(kind, user));
    return record === undefined ? 0 : new Unpacker(record).varint();
  }

  add(kind: Counted, user: string, by: number): void {
    const count = this.count(kind, user) + by;
    if (count > 0) this.#batch.put(keyOf(kind, user), varint(count));
    else this.#batch.delete(keyOf(kind, user));
  }
}

const keyOf = (kind: Counted, user: string): ByteString => `q${kind[0]}${utf8(user)}`;
