// The two clocks of a replica: a monotonic clock for timers, and a wall clock for timestamps.
import { performance } from "node:perf_hooks";
import type { Millis } from "@quorate/core";

export interface Clock {
  /** Returns a time that never goes back, for timers and measurements. */
  monotonic(): Millis;
  /** Returns the Unix time, for timestamps. This clock may jump. */
  wall(): Millis;
}

export const SYSTEM_CLOCK: Clock = {
  monotonic: () => performance.now(),
  wall: () => Date.now(),
};
