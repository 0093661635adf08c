// Runs the work of sending messages and invalidations to clients, in order, for a limited time in each turn of the event loop.
//
// The work is the product of messages, patterns and clients, so no limit of a single command bounds it. Normally it is done at once.
import { performance } from "node:perf_hooks";

export interface PushQueueOptions {
  /** Size of the waiting work. */
  readonly bytesMax: number;
  /** How long work may wait without interruption. */
  readonly behindMsMax: number;
  /** A limit was exceeded, and all waiting work was dropped. */
  overflowed(): void;
  /** No work waits any more. */
  drained(): void;
}

interface Task {
  readonly steps: Iterator<undefined, void>;
  readonly bytes: number;
}

const TURN_MS_MAX = 50;
/** Memory of a task besides its data, roughly. */
const TASK_BYTES = 256;

export class PushQueue {
  readonly #options: PushQueueOptions;
  /** Oldest first. */
  readonly #tasks = new Set<Task>();
  #bytes = 0;
  #usedMs = 0;
  #behindSince = 0;
  #nextTurn: NodeJS.Immediate | undefined;

  constructor(options: PushQueueOptions) {
    this.#options = options;
  }

  get isBehind(): boolean {
    return this.#tasks.size > 0;
  }

  /** Each step must be short. `bytes` is the memory that the steps hold. */
  add(steps: Iterator<undefined, void>, bytes: number): void {
    this.#nextTurn ??= setImmediate(this.#continue);
    if (!this.isBehind) {
      if (this.#run(steps)) return;
      this.#behindSince = performance.now();
    }
    this.#tasks.add({ steps, bytes });
    this.#bytes += TASK_BYTES + bytes;
    if (this.#bytes > this.#options.bytesMax) this.#overflow();
  }

  clear(): void {
    this.#tasks.clear();
    this.#bytes = 0;
  }

  readonly #continue = (): void => {
    this.#nextTurn = undefined;
    this.#usedMs = 0;
    if (!this.isBehind) return;
    this.#nextTurn = setImmediate(this.#continue);
    for (const task of this.#tasks) {
      if (!this.#run(task.steps)) break;
      this.#tasks.delete(task);
      this.#bytes -= TASK_BYTES + task.bytes;
    }
    if (!this.isBehind) this.#options.drained();
    else if (performance.now() - this.#behindSince > this.#options.behindMsMax) this.#overflow();
  };

  /** Returns whether the steps ended within the time of this turn. */
  #run(steps: Iterator<undefined, void>): boolean {
    const start = performance.now() - this.#usedMs;
    let isDone = false;
    while (!isDone && this.#usedMs < TURN_MS_MAX) {
      isDone = steps.next().done === true;
      this.#usedMs = performance.now() - start;
    }
    return isDone;
  }

  #overflow(): void {
    this.clear();
    this.#options.overflowed();
    this.#options.drained();
  }
}
