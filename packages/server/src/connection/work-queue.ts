// Runs work of a server for a limited time in each turn of the event loop, so that clients cannot keep a replica from consensus.
// Normally a task runs at once, and ends before `add` returns.
import { performance } from "node:perf_hooks";

/** For tasks that must run in order. Their sources do not wait for them, so the queue needs limits. */
export interface OrderedOptions {
  /** Size of the waiting work. */
  readonly bytesMax: number;
  /** The time that it may take in one turn, if the rest of the last turn has taken `othersMs`. */
  turnMs(othersMs: number): number;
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

export const TURN_MS_MAX = 50;
/** Memory of a task besides its data, roughly. */
const TASK_BYTES = 256;

export class WorkQueue {
  readonly #ordered: OrderedOptions | undefined;
  /** Oldest first. */
  readonly #tasks = new Set<Task>();
  #bytes = 0;
  #usedMs = 0;
  #behindSince = 0;
  #othersMs = 0;
  #turnStart = 0;
  #nextTurn: NodeJS.Immediate | undefined;

  /** Without `ordered`, long tasks take turns. */
  constructor(ordered?: OrderedOptions) {
    this.#ordered = ordered;
  }

  get isBehind(): boolean {
    return this.#tasks.size > 0;
  }

  get #turnMs(): number {
    return this.#ordered?.turnMs(this.#othersMs) ?? TURN_MS_MAX;
  }

  /** Each step must be short. `bytes` is the memory that the steps hold. */
  add(steps: Iterator<undefined, void>, bytes = 0): void {
    this.#nextTurn ??= setImmediate(this.#continue);
    if (!this.isBehind) {
      if (this.#run(steps)) return;
      this.#behindSince = performance.now();
    }
    this.#tasks.add({ steps, bytes });
    this.#bytes += TASK_BYTES + bytes;
    if (this.#bytes > (this.#ordered?.bytesMax ?? Infinity)) this.#overflow();
  }

  clear(): void {
    this.#tasks.clear();
    this.#bytes = 0;
  }

  readonly #continue = (): void => {
    const usedMs = this.#usedMs;
    this.#nextTurn = undefined;
    this.#usedMs = 0;
    if (!this.isBehind) return;
    const now = performance.now();
    this.#othersMs = now - Math.max(this.#turnStart, this.#behindSince) - usedMs;
    this.#turnStart = now;
    this.#nextTurn = setImmediate(this.#continue);
    for (const task of this.#tasks) {
      if (this.#usedMs >= this.#turnMs) break;
      if (!this.#run(task.steps)) {
        if (this.#ordered === undefined && this.#tasks.delete(task)) this.#tasks.add(task);
        break;
      }
      this.#tasks.delete(task);
      this.#bytes -= TASK_BYTES + task.bytes;
    }
    if (!this.isBehind) this.#ordered?.drained();
    else if (performance.now() - this.#behindSince > (this.#ordered?.behindMsMax ?? Infinity)) this.#overflow();
  };

  /** Returns whether the steps ended within the time of this turn. */
  #run(steps: Iterator<undefined, void>): boolean {
    const start = performance.now() - this.#usedMs;
    let isDone = false;
    for (const turnMs = this.#turnMs; !isDone && this.#usedMs < turnMs; ) {
      isDone = steps.next().done === true;
      this.#usedMs = performance.now() - start;
    }
    return isDone;
  }

  #overflow(): void {
    this.clear();
    this.#ordered?.overflowed();
    this.#ordered?.drained();
  }
}
