// The deadlines of keys, leases, timers and sessions, in log time, as one ordered list in the store.
import type { Millis } from "@quorate/core";
import type { ByteString } from "../bytes/byte-string.ts";
import { readU48, u48 } from "../bytes/packing.ts";
import type { Batch } from "../store/batch.ts";
import { endOf } from "./layout.ts";

interface Deadline {
  readonly at: Millis;
  /** `k`: key, `l`: lease, `p`: parts of a command, `t`: timer, `s`: session. */
  readonly kind: string;
  readonly ident: ByteString;
}

const keyOf = ({ at, kind, ident }: Deadline): ByteString => `x${u48(at)}${kind}${ident}`;

const END = endOf("x");
/** Deadlines that one read of the list brings into memory, and the most that stay there. */
const PAGE = 16;
const EARLIEST_MAX = 128;

export class Deadlines {
  readonly #batch: Batch;
  /**
   * The start of the list, by time. Locks add and remove the earliest deadline all the time, and to read the list takes longer than
   * such a command. A deadline that is missing here is not before `#restFrom`.
   */
  #earliest: Deadline[] = [];
  #restFrom: Millis = 0;

  constructor(batch: Batch) {
    this.#batch = batch;
  }

  add(deadline: Deadline): void {
    this.#batch.put(keyOf(deadline), "");
    if (deadline.at >= this.#restFrom || this.#indexOf(deadline) >= 0) return;
    const earliest = this.#earliest;
    earliest.splice(earliest.findLastIndex(({ at }) => at <= deadline.at) + 1, 0, deadline);
    if (earliest.length > EARLIEST_MAX) this.#restFrom = earliest.pop()!.at;
  }

  remove(deadline: Deadline): void {
    this.#batch.delete(keyOf(deadline));
    const index = deadline.at > this.#restFrom ? -1 : this.#indexOf(deadline);
    if (index >= 0) this.#earliest.splice(index, 1);
  }

  #indexOf({ at, kind, ident }: Deadline): number {
    return this.#earliest.findIndex((other) => other.at === at && other.kind === kind && other.ident === ident);
  }

  /** Log time of the earliest deadline; `Infinity` if there is none. */
  get next(): Millis {
    if (this.#earliest.length === 0 && this.#restFrom < Number.POSITIVE_INFINITY) {
      this.#earliest = this.#read(END, PAGE);
      this.#restFrom = this.#earliest[PAGE - 1]?.at ?? Number.POSITIVE_INFINITY;
    }
    return this.#earliest[0]?.at ?? Number.POSITIVE_INFINITY;
  }

  /** A command was undone. */
  rollback(): void {
    this.#earliest = [];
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
