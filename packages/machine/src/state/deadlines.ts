// The deadlines of keys, leases, timers, sessions, votes and modules, in log time, as one ordered list in the store.
import type { Millis } from "@quorate/core";
import type { ByteString } from "../bytes/byte-string.ts";
import { readU48, u48 } from "../bytes/packing.ts";
import type { Batch } from "../store/batch.ts";
import { recordsPrefix } from "../tenants/tenants.ts";
import { tenantOfName } from "./databases.ts";
import { endOf } from "./layout.ts";

export interface Deadline {
  readonly at: Millis;
  /**
   * `k`: key, `l`: lease, `o`: used signature, `p`: parts of a command, `t`: timer, `s`: session, `u`: module, `v`: vote,
   * `r`: id of ONCE, `w`: late deadlines of a tenant, `y`: removed tenant.
   */
  readonly kind: string;
  readonly ident: ByteString;
}

const keyOf = ({ at, kind, ident }: Deadline): ByteString => `x${u48(at)}${kind}${ident}`;

export const latePrefix = (database: number): ByteString => `${recordsPrefix(database)}x`;

/** The key of a deadline while it is late (tenants/late.ts); undefined if it cannot be late. */
export function lateKeyOf({ at, kind, ident }: Deadline): ByteString | undefined {
  const database = kind === "t" || kind === "v" ? tenantOfName(ident) : 0;
  return database === 0 ? undefined : latePrefix(database) + u48(at) + kind + ident;
}

/** From a key without its prefix. */
export const lateDeadlineOf = (key: ByteString): Deadline => ({
  at: readU48(key, 0),
  kind: key[6]!,
  ident: key.slice(7),
});

const END = endOf("x");
/** Deadlines that one read of the list brings into memory, and the most that stay there. */
const PAGE = 16;
const EARLIEST_MAX = 128;

export class Deadlines {
  readonly #batch: Batch;
  /**
   * The times at the start of the list, by key. Locks add and remove the earliest deadline all the time, and to read the list takes longer than
   * such a command. A deadline that is missing here is not before `#restFrom`.
   */
  readonly #earliest = new Map<ByteString, Millis>();
  /** Undefined after the earliest deadline was removed. */
  #next: Millis | undefined;
  #restFrom: Millis = 0;

  constructor(batch: Batch) {
    this.#batch = batch;
  }

  add(deadline: Deadline): void {
    const { at } = deadline;
    const key = keyOf(deadline);
    this.#batch.put(key, "");
    if (this.#next !== undefined && at < this.#next) this.#next = at;
    if (at >= this.#restFrom) return;
    if (this.#earliest.size < EARLIEST_MAX) this.#earliest.set(key, at);
    else this.#restFrom = at;
  }

  remove(deadline: Deadline): void {
    const key = keyOf(deadline);
    this.#batch.delete(key);
    this.#earliest.delete(key);
    const late = lateKeyOf(deadline);
    if (late !== undefined && this.#batch.peek(late) !== undefined) this.#batch.delete(late);
    if (deadline.at === this.#next) this.#next = undefined;
  }

  /** Removes a deadline. Returns false if the list does not contain it. */
  take(deadline: Deadline): boolean {
    if (this.#batch.get(keyOf(deadline)) === undefined) return false;
    this.remove(deadline);
    return true;
  }

  /** Log time of the earliest deadline; `Infinity` if there is none. */
  get next(): Millis {
    this.#next ??= this.#findNext();
    return this.#next;
  }

  #findNext(): Millis {
    let next = Number.POSITIVE_INFINITY;
    for (const at of this.#earliest.values()) if (at < next) next = at;
    if (next <= this.#restFrom) return next;
    const page = this.#read(END, PAGE);
    this.#earliest.clear();
    for (const deadline of page) this.#earliest.set(keyOf(deadline), deadline.at);
    this.#restFrom = page[PAGE - 1]?.at ?? Number.POSITIVE_INFINITY;
    return page[0]?.at ?? Number.POSITIVE_INFINITY;
  }

  /** A command was undone. */
  rollback(): void {
    this.#earliest.clear();
    this.#next = undefined;
    this.#restFrom = 0;
  }

  /** Up to `limit` deadlines that log time has reached, earliest first. */
  due(time: Millis, limit: number): Deadline[] {
    if (this.next > time) return [];
    return this.#read(`x${u48(time + 1)}`, limit);
  }

  #read(to: ByteString, limit: number): Deadline[] {
    return this.#batch
      .range({ from: "x", to, limit })
      .map(([key]) => ({ at: readU48(key, 1), kind: key[7]!, ident: key.slice(8) }));
  }
}
