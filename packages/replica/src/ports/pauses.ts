// The times during which a replica worked on large commands. Time-outs of clients do not count them.
import type { Millis } from "@quorate/core";
import { PAUSE_MS_MAX } from "@quorate/server";

/** No command waits so long. */
const KEPT_MS = 2 * PAUSE_MS_MAX;

export class Pauses {
  readonly #now: () => Millis;
  /** Oldest first. The last one ends at `Infinity` while it lasts. */
  readonly #pauses: { readonly from: Millis; to: Millis }[] = [];

  constructor(now: () => Millis) {
    this.#now = now;
  }

  get isPaused(): boolean {
    return this.#pauses.at(-1)?.to === Number.POSITIVE_INFINITY;
  }

  begin(): void {
    if (this.isPaused) return;
    const now = this.#now();
    while (this.#pauses.length > 0 && this.#pauses[0]!.to < now - KEPT_MS) this.#pauses.shift();
    this.#pauses.push({ from: now, to: Number.POSITIVE_INFINITY });
  }

  end(): void {
    if (this.isPaused) this.#pauses.at(-1)!.to = this.#now();
  }

  /** The paused part of the last `ms`. */
  within(ms: Millis): Millis {
    const now = this.#now();
    let paused = 0;
    for (const { from, to } of this.#pauses) paused += Math.max(0, Math.min(to, now) - Math.max(from, now - ms));
    return paused;
  }
}
