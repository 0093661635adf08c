// Remembers how many keys the rest of a range has. Each page of a list needs that number, and would otherwise read the whole rest.
import type { ByteString } from "@quorate/machine";

export interface KnownCount {
  /** The count is that of the keys from this one on. */
  readonly from: ByteString;
  readonly count: number;
}

const RANGES_MAX = 256;

/** The name of a range includes its revision, so a count never changes. */
export class Counts {
  /** Least recently written first. */
  readonly #known = new Map<string, KnownCount>();

  get(range: string): KnownCount | undefined {
    return this.#known.get(range);
  }

  set(range: string, count: KnownCount): void {
    this.#known.delete(range);
    const [oldest] = this.#known.keys();
    if (this.#known.size >= RANGES_MAX) this.#known.delete(oldest!);
    this.#known.set(range, count);
  }
}
