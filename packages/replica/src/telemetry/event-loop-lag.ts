// The delay of the event loop. One sampler serves the whole process. It wakes 20 times per second, which costs less than 0.1 % of a
// core, and measures every longer delay.
import { type ELDHistogram, monitorEventLoopDelay } from "node:perf_hooks";

export interface EventLoopLag {
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
}

const RESOLUTION_MS = 50;
/**
 * The shortest period over which delays of the event loop are collected before the measurement starts again. A shorter period
 * would contain too few samples. Because a call within the period does not restart the measurement, several callers get similar
 * values.
 */
const PERIOD_MS = 5_000;

let sampler: { readonly histogram: ELDHistogram; since: number; last: EventLoopLag } | undefined;

/**
 * Returns the delays of the event loop in the last 5 to 10 seconds. If the last call was longer ago, returns the delays since
 * that call.
 */
export function eventLoopLag(): EventLoopLag {
  const now = performance.now();
  if (sampler === undefined) {
    const histogram = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
    histogram.enable();
    sampler = { histogram, since: now, last: { p50Ms: 0, p99Ms: 0, maxMs: 0 } };
  }
  const { histogram } = sampler;
  if (histogram.count === 0) return sampler.last;
  const lateMs = (nanoseconds: number) => Math.max(0, nanoseconds / 1e6 - RESOLUTION_MS);
  const seen: EventLoopLag = {
    p50Ms: lateMs(histogram.percentile(50)),
    p99Ms: lateMs(histogram.percentile(99)),
    maxMs: lateMs(histogram.max),
  };
  if (now - sampler.since < PERIOD_MS) {
    const { last } = sampler;
    return { p50Ms: seen.p50Ms, p99Ms: Math.max(seen.p99Ms, last.p99Ms), maxMs: Math.max(seen.maxMs, last.maxMs) };
  }
  histogram.reset();
  sampler.since = now;
  sampler.last = seen;
  return seen;
}
