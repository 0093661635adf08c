// The event loop as the engine uses it: one iteration for each pass.
import type { MemberNumber } from "@quorate/core";
import type { Loop } from "@quorate/engine";
import type { Clock } from "../base/clock.ts";

/** The longest delay of a Node.js timer. A longer delay would overflow. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** The duration of the sleep in `yieldProcessor`. It is long enough that the operating system switches to another process. */
const YIELD_MS = 0.05;
const NEVER_NOTIFIED = new Int32Array(new SharedArrayBuffer(4));

export class NodeLoop implements Loop {
  readonly now: () => number;
  readonly wall: () => number;
  /** The members whose link is up and uses the loopback interface. */
  readonly loopbackPeers: Set<MemberNumber> = new Set();
  readonly #guard: (run: () => void) => void;
  #run: () => void = () => undefined;
  #time = Number.POSITIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;
  /** The time at which the Node.js timer fires. The timer is set again only if an earlier time is requested. */
  #timerAt = Number.POSITIVE_INFINITY;
  #isStopped = false;

  /** Creates the loop. `guard` runs each callback and handles its error. */
  constructor(clock: Clock, guard: (run: () => void) => void) {
    this.now = clock.monotonic;
    this.wall = clock.wall;
    this.#guard = guard;
  }

  /**
   * Schedules a callback with `setImmediate`, so that it runs in the same pass of the event loop, after all sockets that were
   * ready.
   */
  defer(run: () => void): void {
    setImmediate(() => {
      if (!this.#isStopped) this.#guard(run);
    });
  }

  wakeAt(time: number, run: () => void): void {
    this.#time = time;
    this.#run = run;
    if (time < this.#timerAt) this.#arm(time);
  }

  /**
   * Sleeps briefly so that other processes can use this CPU; Node.js has no `sched_yield`. It sleeps only if a peer runs on the
   * same host. Linux usually wakes the reader of a local socket on the writer's CPU, so such a peer cannot read this replica's
   * frames until this process sleeps.
   */
  yieldProcessor(): void {
    if (this.loopbackPeers.size > 0) Atomics.wait(NEVER_NOTIFIED, 0, 0, YIELD_MS);
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  #arm(time: number): void {
    if (this.#isStopped) return;
    clearTimeout(this.#timer);
    this.#timerAt = time;
    this.#timer = setTimeout(this.#fire, Math.min(Math.max(1, Math.ceil(time - this.now())), TIMER_MS_MAX));
  }

  readonly #fire = (): void => {
    this.#timerAt = Number.POSITIVE_INFINITY;
    if (this.#time > this.now()) {
      if (this.#time < Number.POSITIVE_INFINITY) this.#arm(this.#time);
      return;
    }
    this.#time = Number.POSITIVE_INFINITY;
    this.#guard(this.#run);
  };
}
