// Records for how long the replica has had its mode, its readiness, its quorum and its disk pressure, so that `explain` can report
// these durations. No event announces a change of them, so this module samples the status every second.
import type { StatusReport } from "@quorate/client/api";
import type { SpacePressure } from "@quorate/server";
import type { Clock } from "../base/clock.ts";

export interface Observation {
  readonly mode: StatusReport["mode"];
  readonly ready: boolean;
  readonly quorum: boolean;
  readonly pressure: SpacePressure;
}

/**
 * How long the replica has been in its current mode, not ready, without a quorum, and short of disk space. A field is omitted if
 * its condition does not apply.
 */
export interface Durations {
  readonly modeMs?: number;
  readonly notReadyMs?: number;
  readonly withoutQuorumMs?: number;
  readonly pressureMs?: number;
}

const EVERY_MS = 1_000;

export class StatusHistory {
  readonly #observe: () => Observation;
  readonly #clock: Clock;
  readonly #timer: NodeJS.Timeout;
  readonly #since: Record<keyof Observation, number>;
  #last: Observation;

  /**
   * Starts to sample the replica's status by calling `observe` every second. After each sample, `onTick` is called with how long
   * the replica has been in its current mode, not ready, without a quorum, and short of disk space.
   */
  constructor(observe: () => Observation, clock: Clock, onTick: (durations: Durations) => void) {
    this.#observe = observe;
    this.#clock = clock;
    const now = clock.monotonic();
    this.#last = observe();
    this.#since = { mode: now, ready: now, quorum: now, pressure: now };
    this.#timer = setInterval(() => onTick(this.durations()), EVERY_MS);
    this.#timer.unref();
  }

  durations(): Durations {
    this.#look();
    const now = this.#clock.monotonic();
    const since = this.#since;
    return {
      modeMs: now - since.mode,
      ...(this.#last.ready ? {} : { notReadyMs: now - since.ready }),
      ...(this.#last.quorum ? {} : { withoutQuorumMs: now - since.quorum }),
      ...(this.#last.pressure === "none" ? {} : { pressureMs: now - since.pressure }),
    };
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  #look(): void {
    const now = this.#clock.monotonic();
    const next = this.#observe();
    for (const name of Object.keys(this.#since) as (keyof Observation)[])
      if (next[name] !== this.#last[name]) this.#since[name] = now;
    this.#last = next;
  }
}
