// All deadlines, in log time. Each tenant, owner and kind has a timer queue, in which the deadlines are ordered by time. So timer
// queues can take turns (run/due-deadlines.ts), and all deadlines of a dropped owner lie behind one prefix.
//
//   x tenant owner kind time id

import type { Millis } from "@quorate/core";
import type { ByteString } from "../base/byte-string.ts";
import { errors } from "../base/errors.ts";
import { endOf, TURNS_KEY } from "../base/layout.ts";
import { readU48, sized, Unpacker, u48, varint } from "../base/packing.ts";
import type { Batch } from "../store/batch.ts";
import { SUBJECT_BYTES_MAX, type Suspensions } from "./suspensions.ts";

export interface TimerQueueName {
  /** The database of a tenant; 0: none. */
  readonly tenant: number;
  /** The id of a user; `NO_USER` for keys, and for work of the cluster. */
  readonly owner: number;
  /** The name of a `BuiltInDeadline`. */
  readonly kind: string;
}

export interface Deadline extends TimerQueueName {
  readonly at: Millis;
  readonly id: ByteString;
}

const DEADLINES = "x";
/** Deadlines that one read of a timer queue brings into memory, and the most that stay there. */
const PAGE = 16;
const EARLIEST_MAX = 64;

/** The beginning of the keys of a tenant's deadlines, or of those of one owner in it. */
export const deadlinesPrefix = (tenant: number, owner?: number): ByteString =>
  DEADLINES + varint(tenant) + (owner === undefined ? "" : varint(owner));

const prefixOf = ({ tenant, owner, kind }: TimerQueueName): ByteString => deadlinesPrefix(tenant, owner) + sized(kind);

export const isDeadlineKey = (key: ByteString): boolean => key[0] === DEADLINES;

export function deadlineOf(key: ByteString): Deadline {
  const from = new Unpacker(key, DEADLINES.length);
  return { tenant: from.varint(), owner: from.varint(), kind: from.sized(), at: from.u48(), id: from.rest() };
}

/** Its fields are only a cache. To refill it reads records, so only code between units of work may ask for `next`. */
export class TimerQueue implements TimerQueueName {
  readonly tenant: number;
  readonly owner: number;
  readonly kind: string;
  readonly prefix: ByteString;
  readonly #batch: Batch;
  /**
   * The times at the start of the timer queue, by key. Locks add and remove the earliest deadline all the time, and to read the
   * timer queue takes longer than such a command. A deadline that is missing here is not before `#restFrom`.
   */
  readonly #earliest = new Map<ByteString, Millis>();
  /** Undefined after the earliest deadline was removed. */
  #next: Millis | undefined;
  #restFrom: Millis = Number.POSITIVE_INFINITY;

  /** An empty timer queue. */
  constructor(batch: Batch, name: TimerQueueName) {
    this.#batch = batch;
    this.tenant = name.tenant;
    this.owner = name.owner;
    this.kind = name.kind;
    this.prefix = prefixOf(name);
  }

  /** Log time of the earliest deadline; `Infinity` if there is none. */
  get next(): Millis {
    this.#next ??= this.#findNext();
    return this.#next;
  }

  /** The keys of the next deadlines that log time has reached, after a key. */
  due(time: Millis, after: ByteString | undefined): ByteString[] {
    return this.#read(after === undefined ? this.prefix : `${after}\0`, this.prefix + u48(time + 1));
  }

  added(key: ByteString, at: Millis): void {
    if (this.#next !== undefined && at < this.#next) this.#next = at;
    if (at >= this.#restFrom) return;
    if (this.#earliest.size < EARLIEST_MAX) this.#earliest.set(key, at);
    else this.#restFrom = at;
  }

  removed(key: ByteString, at: Millis): void {
    this.#earliest.delete(key);
    if (at === this.#next) this.#next = undefined;
  }

  forget(): void {
    this.#earliest.clear();
    this.#next = undefined;
    this.#restFrom = 0;
  }

  #findNext(): Millis {
    let next = Number.POSITIVE_INFINITY;
    for (const at of this.#earliest.values()) if (at < next) next = at;
    if (next <= this.#restFrom) return next;
    this.#earliest.clear();
    for (const key of this.#read(this.prefix, endOf(this.prefix)))
      this.#earliest.set(key, readU48(key, this.prefix.length));
    const times = [...this.#earliest.values()];
    this.#restFrom = times[PAGE - 1] ?? Number.POSITIVE_INFINITY;
    return times[0] ?? Number.POSITIVE_INFINITY;
  }

  #read(from: ByteString, to: ByteString): ByteString[] {
    return this.#batch.range({ from, to, limit: PAGE }).map(([key]) => key);
  }
}

export class Deadlines {
  /** While due deadlines run: the keys that they have added. Those wait for the next commit. */
  added: Set<ByteString> | undefined;
  readonly #batch: Batch;
  readonly #suspensions: Pick<Suspensions, "remove">;
  /** By prefix. It contains each timer queue that has a deadline. */
  readonly #timerQueues = new Map<ByteString, TimerQueue>();
  /** Since the last mark. */
  readonly #changed = new Set<TimerQueue>();

  constructor(batch: Batch, suspensions: Pick<Suspensions, "remove">) {
    this.#batch = batch;
    this.#suspensions = suspensions;
    for (let next = this.first(DEADLINES); next !== undefined; ) {
      const timerQueue = this.#timerQueueOf(next, prefixOf(next));
      timerQueue.forget();
      next = this.first(DEADLINES, endOf(timerQueue.prefix));
    }
  }

  add(deadline: Deadline): void {
    const timerQueue = this.#timerQueueOf(deadline, prefixOf(deadline));
    const key = timerQueue.prefix + u48(deadline.at) + deadline.id;
    if (key.length > SUBJECT_BYTES_MAX) throw errors.nameTooLong();
    this.#batch.put(key, "");
    this.added?.add(key);
    timerQueue.added(key, deadline.at);
  }

  /** Also if it is suspended. */
  remove(deadline: Deadline): void {
    const timerQueue = this.#timerQueueOf(deadline, prefixOf(deadline));
    const key = timerQueue.prefix + u48(deadline.at) + deadline.id;
    this.#batch.delete(key);
    timerQueue.removed(key, deadline.at);
    this.#suspensions.remove(key);
  }

  /** The first deadline whose key has this prefix. */
  first(prefix: ByteString, from: ByteString = prefix): Deadline | undefined {
    const [entry] = this.#batch.range({ from, to: endOf(prefix), limit: 1 });
    return entry && deadlineOf(entry[0]);
  }

  has(key: ByteString): boolean {
    return this.#batch.peek(key) !== undefined;
  }

  /** What run/due-deadlines.ts keeps about the turns of timer queues. No undo changes it. */
  get turns(): ByteString {
    return this.#batch.peek(TURNS_KEY) ?? "";
  }

  set turns(record: ByteString) {
    if (record !== this.turns) this.#batch.set(TURNS_KEY, record || undefined);
  }

  /** The timer queues with deadlines, in an order that differs between replicas. Only between units of work. */
  get timerQueues(): Iterable<TimerQueue> {
    for (const timerQueue of this.#timerQueues.values())
      if (timerQueue.next === Infinity) this.#timerQueues.delete(timerQueue.prefix);
    return this.#timerQueues.values();
  }

  /** No earlier change will be undone. */
  mark(): void {
    if (this.#changed.size > 0) this.#changed.clear();
  }

  /** Changes since the last mark were undone. */
  rollback(): void {
    for (const timerQueue of this.#changed) timerQueue.forget();
  }

  #timerQueueOf(name: TimerQueueName, prefix: ByteString): TimerQueue {
    let timerQueue = this.#timerQueues.get(prefix);
    if (timerQueue === undefined) this.#timerQueues.set(prefix, (timerQueue = new TimerQueue(this.#batch, name)));
    this.#changed.add(timerQueue);
    return timerQueue;
  }
}
