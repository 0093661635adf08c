// The durations of the work of commands, without the wait for a commit: a histogram for each command, and the latest slow ones.

/**
 * The number of buckets of a latency histogram for each doubling of the duration. Each bucket is then 19 % wider than the one
 * before, which is also the largest error of a percentile.
 */
const STEPS = 4;
/** The number of histogram buckets. They cover durations of up to an hour. */
const BUCKETS = 32 * STEPS;

export class LatencyHistogram {
  readonly #counts = new Uint32Array(BUCKETS);
  #total = 0;

  get total(): number {
    return this.#total;
  }

  add(microseconds: number): void {
    const bucket = microseconds <= 1 ? 0 : Math.ceil(Math.log2(microseconds) * STEPS);
    this.#counts[Math.min(bucket, BUCKETS - 1)]!++;
    this.#total++;
  }

  /** The duration that `percent` of the calls did not exceed, in microseconds. */
  percentile(percent: number): number {
    let left = (this.#total * percent) / 100;
    const bucket = this.#counts.findIndex((count) => (left -= count) <= 0);
    return 2 ** (Math.max(bucket, 0) / STEPS);
  }

  /** Returns the cumulative histogram: for powers of two in microseconds, how many calls took at most that long. */
  cumulative(): readonly (readonly [microseconds: number, calls: number])[] {
    const found: (readonly [number, number])[] = [];
    let calls = 0;
    for (const [bucket, count] of this.#counts.entries()) {
      calls += count;
      const isPower = bucket % STEPS === 0;
      if (isPower && calls > (found.at(-1)?.[1] ?? 0)) found.push([2 ** (bucket / STEPS), calls]);
      if (calls === this.#total && isPower) break;
    }
    return found;
  }
}

interface Spike {
  readonly seconds: number;
  readonly milliseconds: number;
}

const SPIKES_MAX = 160;

/**
 * The history of latency spikes for the LATENCY command. A spike is a command that took longer than the parameter
 * `latency-monitor-threshold`. As in Redis, only the longest spike of each second is kept.
 */
export class LatencySpikes {
  #spikes: Spike[] = [];
  #longest = 0;

  add(seconds: number, milliseconds: number): void {
    this.#longest = Math.max(this.#longest, milliseconds);
    const last = this.#spikes.at(-1);
    if (last?.seconds === seconds) {
      this.#spikes[this.#spikes.length - 1] = { seconds, milliseconds: Math.max(last.milliseconds, milliseconds) };
      return;
    }
    this.#spikes.push({ seconds, milliseconds });
    if (this.#spikes.length > SPIKES_MAX) this.#spikes.shift();
  }

  /** The recorded latency spikes, oldest first. */
  get all(): readonly Spike[] {
    return this.#spikes;
  }

  get longest(): number {
    return this.#longest;
  }

  reset(): void {
    this.#spikes = [];
    this.#longest = 0;
  }
}
