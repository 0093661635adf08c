// Decides how many lanes this replica may dial to one peer. The limit outlives each link, because lanes can congest a link until it
// fails. Both ends keep a limit, because either end may dial the next link.
//
// Each end of a lane counts as a sign of congestion, because a peer that sees congestion only resets the connections.
import type { Millis } from "@quorate/core";

export const LANES_MAX = 6;
/** After a lane has ended, none is dialed for a while. The pause grows unless no lane has ended for `STEADY_MS` without a limit. */
const PAUSE = { msMin: 2_000, factor: 4, msMax: 600_000 };
const STEADY_MS: Millis = 60_000;
/** The ceiling lasts this many times as long as the pause, but not longer than the longest pause. */
const CEILING_PAUSES = 30;

export class LaneLimit {
  #pauseMs: Millis = 0;
  #pausedUntil: Millis = Number.NEGATIVE_INFINITY;
  #ceiling = LANES_MAX;
  #ceilingUntil: Millis = Number.NEGATIVE_INFINITY;

  at(now: Millis): number {
    if (now < this.#pausedUntil) return 0;
    return now < this.#ceilingUntil ? this.#ceiling : LANES_MAX;
  }

  pause(now: Millis): void {
    // Lanes that end together count once.
    if (now < this.#pausedUntil) return;
    const isSteady = now >= Math.max(this.#pausedUntil, this.#ceilingUntil) + STEADY_MS;
    this.#pauseMs = isSteady ? PAUSE.msMin : Math.min(PAUSE.msMax, PAUSE.factor * this.#pauseMs);
    this.#pausedUntil = now + this.#pauseMs;
  }

  /** Pauses, and then allows one lane less than `count`, which halves the budget of the copies. One lane is always allowed. */
  lowerBelow(count: number, now: Millis): void {
    this.pause(now);
    this.#ceiling = Math.max(1, count - 1);
    this.#ceilingUntil = now + Math.min(PAUSE.msMax, CEILING_PAUSES * this.#pauseMs);
  }
}
