import { performance } from "node:perf_hooks";
import { atEnd } from "./clean-up.ts";

export interface SlowSteps {
  /** Records a step, and advances the monotonic clock by its time. */
  readonly step: () => void;
  count: number;
  /** The most steps that have run in one turn of the event loop. */
  mostInTurn: number;
}

/**
 * Makes steps seem to take `ms` each, until the test ends, so that a test can count how many of them a time limit lets into one turn
 * of the event loop. A slow machine only lowers that number.
 */
export function useSlowSteps(ms: number): SlowSteps {
  const { now } = performance;
  let addedMs = 0;
  let inTurn = 0;
  performance.now = () => now.call(performance) + addedMs;
  atEnd(() => (performance.now = now));
  const steps = {
    count: 0,
    mostInTurn: 0,
    step(): void {
      addedMs += ms;
      steps.count++;
      if (inTurn++ === 0) setImmediate(() => (inTurn = 0));
      steps.mostInTurn = Math.max(steps.mostInTurn, inTurn);
    },
  };
  return steps;
}
