// The times during which a replica worked on large commands. Time-outs of clients do not count them.
import type { Millis } from "@quorate/core";
import { PAUSE_MS_MAX } from "@quorate/server";

/**
 * How long a pause, in which long work blocked the replica, is remembered. Older pauses do not matter for timeouts, because no
 * command waits this long.
 */
const KEPT_MS = 2 * PAUSE_MS_MAX;

export class Pauses {
  readonly #now: () => Millis;
  /**
   * The recent pauses, in which long work blocked the replica, oldest first. A pause that is still in progress ends at
   * `Infinity`.
   */
  readonly #pauses: { readonly from: Millis; to: Millis }[] = [];

  constructor(now: () => Millis) {
    this.#now = now;
  }

  get isPaused(): boolean {
    return this.#pauses.at(-1)?.to === Number.POSITIVE_INFINITY;
  }

  begin(from: Millis = this.#now()): void {
    if (this.isPaused) return;
    while (this.#pauses.length > 0 && this.#pauses[0]!.to < from - KEPT_MS) this.#pauses.shift();
    this.#pauses.push({ from, to: Number.POSITIVE_INFINITY });
  }

  end(): void {
    if (this.isPaused) this.#pauses.at(-1)!.to = this.#now();
  }

  /** Returns for how much of the last `ms` milliseconds the replica was blocked by long work. */
  within(ms: Millis): Millis {
    const now = this.#now();
    let paused = 0;
    for (const { from, to } of this.#pauses) paused += Math.max(0, Math.min(to, now) - Math.max(from, now - ms));
    return paused;
  }
}
