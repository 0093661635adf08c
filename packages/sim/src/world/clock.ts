// The clocks of one process, both derived from virtual time: a monotonic one that may run fast or slow, and a wall clock that may
// also be wrong. The monotonic clock never goes back.
import type { Millis } from "@quorate/core";

/** The time that correct wall clocks show when virtual time begins. */
export const WALL_EPOCH_MS: Millis = 1_760_000_000_000;

export class Clock {
  readonly #virtual: () => Millis;
  #rate = 1;
  /** `#since` is the virtual time of the last change of the rate. `#shown` is the value of the monotonic clock at that time. */
  #since: Millis = 0;
  #shown: Millis = 0;
  #wallOffset: Millis = 0;
  #leastError: Millis = 0;
  #mostError: Millis = 0;

  constructor(virtual: () => Millis) {
    this.#virtual = virtual;
  }

  get monotonic(): Millis {
    return this.#shown + (this.#virtual() - this.#since) * this.#rate;
  }

  get wall(): Millis {
    return Math.max(0, Math.floor(WALL_EPOCH_MS + this.monotonic + this.#wallOffset));
  }

  /** The current error of the wall clock: its value minus the correct time. */
  get #error(): Millis {
    return this.monotonic + this.#wallOffset - this.#virtual();
  }

  /** The smallest and the largest error that the wall clock has had so far. */
  get wallErrors(): { readonly least: Millis; readonly most: Millis } {
    return { least: this.#leastError, most: this.#mostError };
  }

  /** Returns the virtual time at which the monotonic clock will reach the value `monotonic`. */
  virtualAt(monotonic: Millis): Millis {
    return this.#since + (monotonic - this.#shown) / this.#rate;
  }

  /** Sets the speed of the monotonic clock and of the wall clock, as a multiple of the speed of virtual time. */
  skew(rate: number): void {
    // The error grows or shrinks evenly until the next change, so its bounds are reached at changes.
    this.#noteError();
    this.#shown = this.monotonic;
    this.#since = this.#virtual();
    this.#rate = rate;
  }

  /** Moves the wall clock. */
  jump(by: Millis): void {
    this.#noteError();
    this.#wallOffset += by;
    this.#noteError();
  }

  /** Resets the wall clock to the correct time, and both clocks to the correct speed. */
  correct(): void {
    this.skew(1);
    this.#wallOffset = this.#virtual() - this.monotonic;
  }

  #noteError(): void {
    this.#leastError = Math.min(this.#leastError, this.#error);
    this.#mostError = Math.max(this.#mostError, this.#error);
  }
}
