// Measures the steps of a start, for the log.
import type { Millis } from "@quorate/core";

/** In their order. docs/reference/replica.md, "A slow start", describes them. */
export type StartStep = "program" | "servers" | "log" | "state" | "verify" | "records" | "replay" | "catchUp";

export interface StepDurations {
  readonly ms: Partial<Record<StartStep, Millis>>;
  /** Of all threads. If it is far below `ms`, the step has waited for a disk, the network or a core. */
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

/** The first step begins with the process, and each other one at the end of the step before. */
export class StartSteps {
  readonly #elapsed: () => Elapsed;
  #last: Elapsed = { ms: 0, cpuMs: 0 };
  #durations: StepDurations = { ms: {}, cpuMs: {} };

  constructor(elapsed: () => Elapsed = sinceProcessStart) {
    this.#elapsed = elapsed;
  }

  /** A start that rebuilds its state repeats some steps. Their durations add up. */
  readonly end = (step: StartStep): void => {
    const now = this.#elapsed();
    for (const unit of ["ms", "cpuMs"] as const)
      this.#durations[unit][step] = (this.#durations[unit][step] ?? 0) + Math.round(now[unit] - this.#last[unit]);
    this.#last = now;
  };

  /** The steps that have ended since the last call. */
  take(): StepDurations {
    const durations = this.#durations;
    this.#durations = { ms: {}, cpuMs: {} };
    return durations;
  }
}
