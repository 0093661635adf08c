// The event loop as the engine uses it: one iteration for each pass.
import type { MemberNumber } from "@quorate/core";
import type { Loop } from "@quorate/engine";
import type { Clock } from "../base/clock.ts";

/** Longer waits would overflow a timer. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** Long enough that the system switches to another process. */
const YIELD_MS = 0.05;
const NEVER_NOTIFIED = new Int32Array(new SharedArrayBuffer(4));

export class NodeLoop implements Loop {
  readonly now: () => number;
  readonly wall: () => number;
  /** The members whose link is up and on loopback. */
  readonly loopbackPeers: Set<MemberNumber> = new Set();
  readonly #guard: (run: () => void) => void;
  #run: () => void = () => undefined;
  #time = Number.POSITIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;
  /** When the timer fires. It stays as it is while it is not too late. */
  #timerAt = Number.POSITIVE_INFINITY;
  #isStopped = false;

  /** `guard` runs a callback and handles its error. */
  constructor(clock: Clock, guard: (run: () => void) => void) {
    this.now = clock.monotonic;
    this.wall = clock.wall;
    this.#guard = guard;
  }

  /** An immediate runs in the same pass of the event loop, after all sockets that were ready. */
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
   * Linux usually wakes the reader of a local socket on the writer's processor, where the reader waits until the writer sleeps.
   * Node.js has no `sched_yield`, so this is a short sleep. It only helps peers on this machine.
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
