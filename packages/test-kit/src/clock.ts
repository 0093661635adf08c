// A clock for tests of timeouts with real sockets. It advances by 10 ms in each iteration of the event loop, and so up to ten
// times as fast as real time. On a busy machine, it slows down together with the code under test.
import { vi } from "vitest";
import { atEnd } from "./clean-up.ts";

const STEP_MS = 10;

/**
 * Replaces the global timers and clocks until the test ends by a fake clock, which runs up to ten times as fast as real time.
 * Call it before the code under test sets its first timer.
 *
 * Other threads and processes do not keep up with this clock. The test must not use `fetch`, because `fetch` keeps a timer that
 * would outlive the fake clock and affect later tests.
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

/** Resolves after `ms` on the clock of the global timers, which is the fake clock if the test has called `useTestClock`. */
export function advance(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
