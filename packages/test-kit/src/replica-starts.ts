// Slows the background loads of tests down while the process of a replica starts.
//
// A load at full speed keeps all other replicas busy, so the starting process gets a small share of the CPU, and most of the
// test's time goes into that load. The loads still run at full speed whenever a replica is killed, stopped or removed.
import { scaled } from "./scale.ts";
import { pause } from "./wait.ts";

/** The interval between two operations of a load while a replica starts. */
const SLOW_MS = 1000;
const POLL_MS = 50;
/** Whether the loads of a test slow down while a replica starts. They do not in benchmarks, or in tests at the scale `long`. */
const SLOWS_DOWN = process.env["VITEST"] !== undefined && scaled({ small: true, all: true, long: false });

let starting = 0;

/** Counts a replica as starting until `ready` has settled. */
export async function whileStarting(ready: Promise<void>): Promise<void> {
  starting++;
  await ready.finally(() => starting--);
}

/**
 * Slows a test's load down while a replica is starting. A load calls it between two operations. If no replica is starting, it
 * resolves immediately. Otherwise it waits until the start has ended, or until the next full second. All loads then send their
 * operations at the same moment, which causes only few commits.
 */
export async function yieldToStarts(): Promise<void> {
  const until = SLOW_MS * (Math.floor(performance.now() / SLOW_MS) + 1);
  while (SLOWS_DOWN && starting > 0 && performance.now() < until) await pause(POLL_MS);
}
