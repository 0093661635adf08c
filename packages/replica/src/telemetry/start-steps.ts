// Measures the steps of a start, for the log.
import type { Millis } from "@quorate/core";

/** The phases of a replica's startup, in their order. docs/reference/replica.md, "A slow start", describes them. */
export type StartStep = "program" | "servers" | "log" | "state" | "verify" | "records" | "replay" | "catchUp";

export interface StepDurations {
  readonly ms: Partial<Record<StartStep, Millis>>;
  /**
   * The CPU time of all threads for each phase of the startup. If it is far below `ms`, the phase has waited for a disk, the
   * network or a CPU core.
   */
  readonly cpuMs: Partial<Record<StartStep, Millis>>;
}

interface Elapsed {
  readonly ms: Millis;
  readonly cpuMs: Millis;
}

function sinceProcessStart(): Elapsed {
  const { system, user } = process.cpuUsage();
  return { ms: performance.now(), cpuMs: (system + user) / 1000 };
}

/**
 * Measures the duration of each phase of a replica's startup. The first phase begins with the process, and each later one at the
 * end of the previous one.
 */
export class StartSteps {
  readonly #elapsed: () => Elapsed;
  #last: Elapsed = { ms: 0, cpuMs: 0 };
  #durations: StepDurations = { ms: {}, cpuMs: {} };

  constructor(elapsed: () => Elapsed = sinceProcessStart) {
    this.#elapsed = elapsed;
  }

  /**
   * Records the end of a phase of the startup. A replica that rebuilds its state repeats some phases, whose durations then add
   * up.
   */
  readonly end = (step: StartStep): void => {
    const now = this.#elapsed();
    for (const unit of ["ms", "cpuMs"] as const)
      this.#durations[unit][step] = (this.#durations[unit][step] ?? 0) + Math.round(now[unit] - this.#last[unit]);
    this.#last = now;
  };

  /** Returns the durations of the startup phases that have ended since the last call. */
  take(): StepDurations {
    const durations = this.#durations;
    this.#durations = { ms: {}, cpuMs: {} };
    return durations;
  }
}
