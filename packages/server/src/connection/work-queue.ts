// Runs work of a server for a limited time in each turn of the event loop, so that clients cannot starve the replica's consensus.
// Normally a task runs immediately, and ends before `add` returns. Otherwise users take turns, however many tasks they have.
import { performance } from "node:perf_hooks";
import type { ClientMemory, MemoryUser } from "../client-memory.ts";

/**
 * The options of a queue whose tasks must run in order. The code that adds such tasks does not wait for them, so only these
 * limits keep the queue from growing without bound.
 */
export interface OrderedOptions {
  /** The account in which the waiting tasks count as one consumer. */
  readonly memory: ClientMemory;
  /** Returns how long the tasks may run in one turn of the event loop, given that other work took `othersMs` in the last turn. */
  turnMs(othersMs: number): number;
  /**
   * The longest time for which the queue may have waiting tasks without becoming empty. After that time, it drops all waiting
   * tasks and calls `overflowed`.
   */
  readonly behindMsMax: number;
  /** Called after the queue has dropped all waiting tasks, as the largest consumer of a full account or after `behindMsMax`. */
  overflowed(): void;
  /** Called when the queue has become empty. */
  drained(): void;
}

interface Task {
  readonly steps: Iterator<undefined, void>;
  readonly bytes: number;
  next: Task | undefined;
}

/** The waiting tasks of one user, oldest first. */
interface Lane {
  head: Task;
  tail: Task;
}

export const TURN_MS_MAX = 50;
/** The approximate memory of a task, not counting its data. */
const TASK_BYTES = 256;

function append(lane: Lane, task: Task): void {
  lane.tail.next = task;
  lane.tail = task;
}

export class WorkQueue {
  readonly #ordered: OrderedOptions | undefined;
  /** The lanes by user, in the order of their turns. */
  readonly #lanes = new Map<string, Lane>();
  readonly #consumer: MemoryUser = { disconnect: () => this.#overflow() };
  #bytes = 0;
  #usedMs = 0;
  #behindSince = 0;
  #othersMs = 0;
  #turnStart = 0;
  #nextTurn: NodeJS.Immediate | undefined;

  /** Creates a queue. With `ordered`, tasks finish in the order in which they were added. Without it, long tasks take turns. */
  constructor(ordered?: OrderedOptions) {
    this.#ordered = ordered;
  }

  get isBehind(): boolean {
    return this.#lanes.size > 0;
  }

  get #turnMs(): number {
    return this.#ordered?.turnMs(this.#othersMs) ?? TURN_MS_MAX;
  }

  /**
   * Adds a task, and starts it immediately if no other task waits. The task is an iterator: each call of `steps.next()` must do
   * only a short piece of its work. `bytes` is the memory that the task holds. An ordered queue has no users.
   */
  add(steps: Iterator<undefined, void>, { bytes = 0, user = "" }: { bytes?: number; user?: string } = {}): void {
    this.#nextTurn ??= setImmediate(this.#continue);
    if (!this.isBehind) {
      if (this.#run(steps)) return;
      this.#behindSince = performance.now();
    }
    const task = { steps, bytes, next: undefined };
    const lane = this.#lanes.get(user);
    if (lane === undefined) this.#lanes.set(user, { head: task, tail: task });
    else append(lane, task);
    this.#hold(TASK_BYTES + bytes);
  }

  clear(): void {
    this.#lanes.clear();
    this.#hold(-this.#bytes);
  }

  #hold(bytes: number): void {
    this.#bytes += bytes;
    this.#ordered?.memory.reserve(this.#consumer, this.#bytes);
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
    // The loop also reaches the lanes that it moves to the end.
    for (const [user, lane] of this.#lanes) {
      if (this.#usedMs >= this.#turnMs) break;
      const task = lane.head;
      const isDone = this.#run(task.steps);
      // The queue may have overflowed while the task ran.
      if (this.#lanes.get(user) !== lane) continue;
      if (!isDone && this.#ordered !== undefined) break;
      if (!isDone) append(lane, { ...task, next: undefined });
      this.#lanes.delete(user);
      if (task.next !== undefined) {
        lane.head = task.next;
        this.#lanes.set(user, lane);
      }
      if (isDone) this.#hold(-TASK_BYTES - task.bytes);
    }
    if (!this.isBehind) this.#ordered?.drained();
    else if (performance.now() - this.#behindSince > (this.#ordered?.behindMsMax ?? Infinity)) this.#overflow();
  };

  /**
   * Advances a task's iterator until the task is done or the time for this turn of the event loop is used up. Returns whether the
   * task is done.
   */
  #run(steps: Iterator<undefined, void>): boolean {
    const start = performance.now() - this.#usedMs;
    let isDone = false;
    for (const turnMs = this.#turnMs; !isDone && this.#usedMs < turnMs;) {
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
