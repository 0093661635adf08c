// The writers of the load: 64 connections, each with its own keys. Every key is written once.
//
// A write is due at the time that the schedule gives, and its delay counts from then. The schedule does not wait for answers:
// otherwise the load would stop during a pause, and the pause would look shorter than it is.
import { now, pause } from "./clock.ts";
import type { Target } from "./messages.ts";
import type { Line, Protocol } from "./protocol.ts";

export interface ClientError {
  readonly replica: number;
  /**
   * For a rejected write, the time at which the write was scheduled to be sent. For any other error, the time at which the error
   * occurred.
   */
  readonly at: number;
  readonly heardAt: number;
  readonly kind: string;
}

export class ErrorLog {
  readonly errors: ClientError[] = [];

  add(replica: number, kind: string, due?: number): void {
    const heardAt = now();
    this.errors.push({ replica, at: due ?? heardAt, heardAt, kind });
  }
}

const RECONNECT_MS = 100;
/**
 * The number of unanswered writes at which a connection skips its scheduled writes. It is high, because etcd rejects the open
 * writes of a failed leader only after seven seconds.
 */
const UNANSWERED_MAX = 256;
const PADDING = ".".repeat(48);

export interface WriterOptions {
  readonly index: number;
  /** The index of the replica that the writer uses. */
  readonly replica: number;
  readonly target: Target;
  readonly protocol: Protocol;
  readonly errors: ErrorLog;
}

export class Writer {
  readonly replica: number;
  /**
   * The sequence numbers of the acknowledged writes. At the same index, `dueAt` has the time at which the write was scheduled to
   * be sent, and `doneAt` the time at which its answer arrived.
   */
  readonly acknowledged: number[] = [];
  readonly dueAt: number[] = [];
  readonly doneAt: number[] = [];
  readonly #options: WriterOptions;
  /**
   * The writes that have no answer yet. Maps the sequence number of each write to the time at which it was scheduled to be sent.
   */
  readonly #unanswered = new Map<number, number>();
  #line: Line | undefined;
  #isOpen = false;
  /** The number of further writes that answers trigger. */
  #floodLeft = 0;
  #isStopped = false;
  #nextNumber = 0;

  constructor(options: WriterOptions) {
    this.replica = options.replica;
    this.#options = options;
  }

  async connect(): Promise<void> {
    this.#connect();
    while (!this.#isOpen) await pause(5);
  }

  /** The time at which the most recently acknowledged write was scheduled to be sent; 0 if no write has been acknowledged. */
  get servedAt(): number {
    return this.dueAt.at(-1) ?? 0;
  }

  get unanswered(): number {
    return this.#unanswered.size;
  }

  /** Sends this many writes, each after the answer to the previous one. Resolves when none is unanswered. */
  async flood(count: number): Promise<void> {
    this.#floodLeft = count - 1;
    this.write(now());
    while (this.unanswered > 0) await pause(5);
    this.#floodLeft = 0;
  }

  write(due: number): void {
    if (!this.#isOpen || this.#isStopped || this.unanswered >= UNANSWERED_MAX) return;
    const number = this.#nextNumber++;
    this.#unanswered.set(number, due);
    this.#line?.write(number, this.keyOf(number), this.valueOf(number));
  }

  keyOf(number: number): string {
    return `w${this.#options.index}:${number}`;
  }

  valueOf(number: number): string {
    return `${number}${PADDING}`;
  }

  stop(): void {
    this.#isStopped = true;
  }

  close(): void {
    this.#line?.close();
  }

  #connect(): void {
    const { errors, protocol, target } = this.#options;
    this.#line = protocol.line(target, {
      opened: () => {
        this.#isOpen = true;
      },
      answered: (number, error) => this.#answered(number, error),
      ended: (reason) => {
        errors.add(this.replica, reason);
        this.#isOpen = false;
        this.#unanswered.clear();
        if (!this.#isStopped) setTimeout(() => this.#connect(), RECONNECT_MS);
      },
    });
  }

  #answered(number: number, error: string | undefined): void {
    const due = this.#unanswered.get(number);
    if (due === undefined) throw new Error(`an answer without a write: ${number}`);
    this.#unanswered.delete(number);
    if (error === undefined) {
      this.acknowledged.push(number);
      this.dueAt.push(due);
      this.doneAt.push(now());
    } else this.#options.errors.add(this.replica, error, due);
    if (this.#floodLeft-- > 0) this.write(now());
  }
}

/**
 * The load generator runs a timer every millisecond. If two calls of the timer are more than this far apart, the load generator
 * records that its own process was stalled.
 */
const STALL_MS = 15;

export interface Stall {
  readonly at: number;
  readonly ms: number;
}

/** Triggers the writes of all writers at fixed times. */
export class Schedule {
  readonly stalls: Stall[] = [];
  readonly #writers: readonly Writer[];
  #periodMs = Number.POSITIVE_INFINITY;
  #nextAt: number[] = [];
  #lastTickAt = now();
  #isEnded = false;

  constructor(writers: readonly Writer[]) {
    this.#writers = writers;
    this.#tick();
  }

  start(perSecond: number): void {
    const from = now();
    this.#periodMs = (1_000 * this.#writers.length) / perSecond;
    this.#nextAt = this.#writers.map((_, index) => from + (index * 1_000) / perSecond);
  }

  end(): void {
    this.#isEnded = true;
  }

  #tick(): void {
    if (this.#isEnded) return;
    const at = now();
    if (at - this.#lastTickAt > STALL_MS) this.stalls.push({ at: this.#lastTickAt, ms: at - this.#lastTickAt });
    this.#lastTickAt = at;
    for (const [index, writer] of this.#writers.entries()) {
      for (let due = this.#nextAt[index]; due !== undefined && due <= at; due += this.#periodMs) {
        writer.write(due);
        this.#nextAt[index] = due + this.#periodMs;
      }
    }
    setTimeout(() => this.#tick(), 1);
  }
}
