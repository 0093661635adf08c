// Decides whether the copies on the lanes of a link wait in a queue, which they may have filled themselves.
//
// Each copy carries its sender's time. The clocks differ, and each lane may take another route, so a copy is compared only with the
// quickest one on its own lane. A lost packet delays one lane, jitter delays some copies, and a pause of this process delays the copies
// of one moment. Only a queue, or a bottleneck that drops most packets, delays all copies for long. So the time is divided into
// periods, and a period is late if none of its copies was on time.
import type { Millis } from "@quorate/core";

/** A copy is late if it has taken this much longer than the quickest one on its lane. */
const LATE_MS: Millis = 30;
const PERIOD_MS: Millis = 100;
/** The link is congested when the late periods outnumber the others by this many. */
const LATE_PERIODS_MAX = 5;
/** Late periods raise no suspicion after this long without a copy. Otherwise an idle link would never get more lanes. */
const SUSPECTED_MS: Millis = 500;
/** The share by which the clocks of the two ends may run at different speeds. */
const DRIFT = 0.001;

export class Congestion<Lane extends object> {
  /** For each lane, the least difference between the two clocks at the arrival of a copy. This replica's clock is slowed by `DRIFT`. */
  readonly #quickest = new WeakMap<Lane, Millis>();
  #periodEndsAt: Millis = Number.NEGATIVE_INFINITY;
  #isPeriodLate = false;
  #latePeriods = 0;

  isSuspected(now: Millis): boolean {
    return this.#latePeriods > 0 && now < this.#periodEndsAt + SUSPECTED_MS;
  }

  /** Records the arrival of a copy, and returns whether the link is congested. */
  isShownBy(lane: Lane, sentAt: Millis, now: Millis): boolean {
    if (now >= this.#periodEndsAt) {
      this.#latePeriods = Math.max(0, this.#latePeriods + (this.#isPeriodLate ? 1 : -1));
      this.#periodEndsAt = now + PERIOD_MS;
      this.#isPeriodLate = true;
    }
    const delay = now * (1 - DRIFT) - sentAt;
    const quickest = Math.min(delay, this.#quickest.get(lane) ?? delay);
    this.#quickest.set(lane, quickest);
    if (delay < quickest + LATE_MS) this.#isPeriodLate = false;
    return this.#latePeriods >= LATE_PERIODS_MAX;
  }
}
