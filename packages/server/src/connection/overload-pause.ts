// Pauses reading from a connection while the replica is overloaded. Reading and refusing commands as fast as they arrive would take
// the time that the accepted commands need.

/** The length of the first pause. Each further one is twice as long while the overload lasts, up to `PAUSE_MS_LAST`. */
const PAUSE_MS_FIRST = 20;
const PAUSE_MS_LAST = 1000;

export class OverloadPause {
  readonly #onEnd: () => void;
  #timer: NodeJS.Timeout | undefined;
  #nextMs = PAUSE_MS_FIRST;

  constructor(onEnd: () => void) {
    this.#onEnd = onEnd;
  }

  get isActive(): boolean {
    return this.#timer !== undefined;
  }

  /** Starts a pause, unless one is active. */
  start(): void {
    if (this.isActive) return;
    this.#timer = setTimeout(() => {
      this.#timer = undefined;
      this.#onEnd();
    }, this.#nextMs).unref();
    this.#nextMs = Math.min(PAUSE_MS_LAST, 2 * this.#nextMs);
  }

  /** Makes the next pause short again, because the replica has accepted a command. */
  reset(): void {
    this.#nextMs = PAUSE_MS_FIRST;
  }

  close(): void {
    clearTimeout(this.#timer);
  }
}
