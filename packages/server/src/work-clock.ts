// A clock for the duration of synchronous work. It stands still while the operating system runs other programs, or throttles the
// container. Otherwise each such pause would make a random command look slow.
//
// Asking for the CPU time takes as long as a small command, so the clock asks only every `SAMPLE_MS`. It then leaves out the time
// for which the process has used no CPU, unless the process has waited for a page from the disk: that wait belongs to the work.
import { performance } from "node:perf_hooks";
import type { Millis } from "@quorate/core";

/** The shortest pause that the clock always notices. */
const SAMPLE_MS = 2;

type Usage = Pick<NodeJS.ResourceUsage, "majorPageFault" | "systemCPUTime" | "userCPUTime">;

const cpuMsOf = ({ systemCPUTime, userCPUTime }: Usage): Millis => (systemCPUTime + userCPUTime) / 1000;

export class WorkClock {
  readonly #monotonic: () => Millis;
  readonly #usage: () => Usage;
  #sample: Usage;
  #sampledAt: Millis;
  #readAt: Millis;
  /** The total time that the clock has left out. */
  #pausedMs: Millis = 0;

  constructor(monotonic: () => Millis, usage: () => Usage) {
    this.#monotonic = monotonic;
    this.#usage = usage;
    this.#sample = usage();
    this.#sampledAt = this.#readAt = monotonic();
  }

  /** Returns a time that never goes back. Only the difference of two readings around synchronous work has a meaning. */
  now(): Millis {
    const now = this.#monotonic();
    if (now - this.#sampledAt < SAMPLE_MS) this.#readAt = now;
    else this.#leaveOutPause(now);
    return this.#readAt - this.#pausedMs;
  }

  #leaveOutPause(now: Millis): void {
    const before = this.#sample;
    const after = this.#usage();
    const idleMs = now - this.#sampledAt - (cpuMsOf(after) - cpuMsOf(before));
    // A part of the idle time may lie before the last reading.
    if (idleMs > 0 && after.majorPageFault === before.majorPageFault)
      this.#pausedMs += Math.min(idleMs, now - this.#readAt);
    this.#sample = after;
    this.#sampledAt = this.#readAt = this.#monotonic();
    // Taking the sample is no work of a command.
    this.#pausedMs += this.#readAt - now;
  }
}

export const WORK_CLOCK: WorkClock = new WorkClock(
  () => performance.now(),
  () => process.resourceUsage(),
);
