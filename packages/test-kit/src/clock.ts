// A clock for tests of time-outs with real sockets. It advances by 10 ms in each turn of the event loop, and so up to ten times
// as fast as real time. On a busy machine, it slows down together with the code under test.
import { vi } from "vitest";
import { atEnd } from "./clean-up.ts";

const STEP_MS = 10;

/**
 * Replaces the global timers and clocks until the test ends. Call it before the code under test sets its first timer.
 *
 * Other threads and processes do not keep up with this clock. `fetch` must not be used: it keeps a timer for later tests.
 */
export function useTestClock(): void {
  const turns = setInterval(() => vi.advanceTimersByTime(STEP_MS), 1);
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "setInterval", "clearInterval", "Date"] });
  // Vitest would replace only the global object, and not the one that code imports from `node:perf_hooks`.
  const offset = performance.now() - Date.now();
  performance.now = () => Date.now() + offset;
  atEnd(() => {
    Reflect.deleteProperty(performance, "now");
    vi.useRealTimers();
    clearInterval(turns);
  });
}

/** Resolves when the clock has advanced by `ms`. */
export function advance(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
