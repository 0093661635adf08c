// Decides when a replica dials one peer: not while it has a link or an attempt, and with growing pauses after failures.
import type { TransportTuning } from "./tuning.ts";

export interface DialerOptions {
  readonly tuning: TransportTuning;
  /** Whether the peer has the lower number, and so dials first. */
  isSecond(): boolean;
  /** Begins an attempt. Its end is reported to `ended`. */
  dial(): void;
}

export class Dialer {
  readonly #options: DialerOptions;
  #failures = 0;
  #upAt: number | undefined;
  #skippedAt = Number.NEGATIVE_INFINITY;
  /** Set during a pause. */
  #timer: NodeJS.Timeout | undefined;

  constructor(options: DialerOptions) {
    this.#options = options;
  }

  /** Begins without the pauses of earlier failures. */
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

  /** Called when a link in either direction ended, or could not be made. */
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

  /** Dials now if it pauses. At most once in `redialMsMax`, because another member can cause this call. */
  skipPause(): void {
    const now = performance.now();
    if (this.#timer === undefined || now - this.#skippedAt < this.#options.tuning.redialMsMax) return;
    this.#skippedAt = now;
    this.#dial();
  }

  /** Dials no more until `start` or `ended`. */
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
