// Decides when a replica dials one peer: not while it has a link or an attempt, and with growing pauses after failures.
import type { TransportTuning } from "./tuning.ts";

export interface DialerOptions {
  readonly tuning: TransportTuning;
  /**
   * Returns whether this replica delays its own attempt to connect, so that the peer can dial first. It does so if the peer has
   * the lower member number.
   */
  isSecond(): boolean;
  /**
   * Begins an attempt to connect to the peer. The code that implements this function must call `Dialer.ended` when the attempt
   * fails, or when the resulting link ends.
   */
  dial(): void;
}

export class Dialer {
  readonly #options: DialerOptions;
  #failures = 0;
  #upAt: number | undefined;
  #skippedAt = Number.NEGATIVE_INFINITY;
  /** The timer for the next attempt; set only during a pause between attempts. */
  #timer: NodeJS.Timeout | undefined;

  constructor(options: DialerOptions) {
    this.#options = options;
  }

  /**
   * Starts to connect to the peer, and resets the backoff from earlier failures. If the peer is expected to dial first, this
   * replica waits a moment before it dials, unless `isUrgent` is true.
   */
  start({ isUrgent }: { readonly isUrgent: boolean }): void {
    const { isSecond, tuning } = this.#options;
    this.#failures = 0;
    this.#upAt = undefined;
    if (isSecond() && !isUrgent) this.#dialAfter(tuning.secondDialMs);
    else this.#dial();
  }

  up(): void {
    this.#upAt = performance.now();
  }

  /**
   * Schedules the next attempt, with exponential backoff. Call it when a link in either direction has closed, or could not be
   * made.
   */
  ended(): void {
    const { isSecond, tuning } = this.#options;
    const { redialMsMax, redialMsMin, secondDialMs } = tuning;
    const upMs = this.#upAt === undefined ? undefined : performance.now() - this.#upAt;
    this.#upAt = undefined;
    // A peer that drops links soon counts as unreachable, so that the pauses grow.
    this.#failures = upMs !== undefined && upMs > redialMsMax ? 0 : this.#failures + 1;
    const pauseMs = Math.min(redialMsMax, redialMsMin * 2 ** Math.min(this.#failures, 20)) * (0.5 + Math.random() / 2);
    this.#dialAfter(upMs !== undefined && isSecond() ? Math.max(pauseMs, secondDialMs) : pauseMs);
  }

  /**
   * Dials the peer immediately if the dialer is waiting between two attempts. Another member can trigger this method at will. So
   * to limit the rate of dials, it skips the wait at most once in `redialMsMax` milliseconds.
   */
  skipPause(): void {
    const now = performance.now();
    if (this.#timer === undefined || now - this.#skippedAt < this.#options.tuning.redialMsMax) return;
    this.#skippedAt = now;
    this.#dial();
  }

  /** Cancels the next scheduled attempt to connect to the peer. Attempts resume when `start` or `ended` is called. */
  stop(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  #dialAfter(ms: number): void {
    this.stop();
    this.#timer = setTimeout(() => this.#dial(), ms);
  }

  #dial(): void {
    this.stop();
    this.#options.dial();
  }
}
