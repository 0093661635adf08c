// Virtual time: events run one after the other, in order of their time. Events of the same time run in the order in which they
// were scheduled.
import type { Millis } from "@quorate/core";

interface Event {
  readonly time: Millis;
  readonly order: number;
  readonly run: () => void;
}

/** The maximum number of events within one virtual millisecond. More events mean that the simulated program is in a busy loop. */
const EVENTS_PER_MS_MAX = 100_000;

const isBefore = (a: Event, b: Event): boolean => a.time < b.time || (a.time === b.time && a.order < b.order);

export class Events {
  now: Millis = 1;
  /** The number of events that have run. */
  count = 0;
  /**
   * `#countBefore` is the number of events that ran before the current millisecond. `#since` is the time at which that
   * millisecond began.
   */
  #countBefore = 0;
  #since: Millis = 1;
  #heap: Event[] = [];
  #order = 0;
  readonly #perMsMax: number;

  /**
   * Creates an empty event queue. The queue limits the number of events in one virtual millisecond. That limit grows with
   * `members`, because in a large cluster each member can send several frames to each other member within a millisecond.
   */
  constructor(members = 0) {
    this.#perMsMax = Math.max(EVENTS_PER_MS_MAX, 50 * members ** 2);
  }

  at(time: Millis, run: () => void): void {
    const event = { time: Math.max(time, this.now), order: this.#order++, run };
    const heap = this.#heap;
    let at = heap.push(event) - 1;
    while (at > 0) {
      const above = (at - 1) >> 1;
      if (!isBefore(event, heap[above]!)) break;
      heap[at] = heap[above]!;
      at = above;
    }
    heap[at] = event;
  }

  after(delay: Millis, run: () => void): void {
    this.at(this.now + delay, run);
  }

  /** Runs all events up to the given time. Stops early if `isDone`, which is called after each event, returns true. */
  runUntil(time: Millis, isDone?: () => boolean): void {
    while (this.#heap[0] !== undefined && this.#heap[0].time <= time) {
      const event = this.#pop();
      this.now = event.time;
      this.#count();
      event.run();
      if (isDone?.() === true) return;
    }
    this.now = Math.max(this.now, time);
  }

  #count(): void {
    if (this.now >= this.#since + 1) {
      this.#since = this.now;
      this.#countBefore = this.count;
    }
    this.count += 1;
    if (this.count - this.#countBefore > this.#perMsMax)
      throw new Error(`more than ${this.#perMsMax} events within a millisecond, at ${this.now} ms`);
  }

  #pop(): Event {
    const heap = this.#heap;
    const first = heap[0]!;
    const last = heap.pop()!;
    if (heap.length === 0) return first;
    let at = 0;
    for (;;) {
      let below = 2 * at + 1;
      if (below >= heap.length) break;
      if (below + 1 < heap.length && isBefore(heap[below + 1]!, heap[below]!)) below += 1;
      if (!isBefore(heap[below]!, last)) break;
      heap[at] = heap[below]!;
      at = below;
    }
    heap[at] = last;
    return first;
  }
}
