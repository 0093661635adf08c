// Counts durations in buckets whose limits grow by 9 %, so that a percentile is at most 5 % wrong.

const PER_OCTAVE = 8;
const SMALLEST_MS = 0.01;
const BUCKETS = 24 * PER_OCTAVE;

export class Durations {
  readonly #buckets = new Uint32Array(BUCKETS);
  count = 0;

  add(ms: number): void {
    const bucket = Math.floor(Math.log2(ms / SMALLEST_MS) * PER_OCTAVE);
    this.#buckets[Math.min(BUCKETS - 1, Math.max(0, bucket))]! += 1;
    this.count += 1;
  }

  /** Returns the duration at this percentile, in milliseconds, or null if nothing was counted. */
  percentile(percent: number): number | null {
    if (this.count === 0) return null;
    let left = Math.ceil((this.count * percent) / 100);
    const bucket = this.#buckets.findIndex((count) => (left -= count) <= 0);
    return Number((SMALLEST_MS * 2 ** ((bucket + 0.5) / PER_OCTAVE)).toPrecision(3));
  }

  clear(): void {
    if (this.count > 0) this.#buckets.fill(0);
    this.count = 0;
  }
}
