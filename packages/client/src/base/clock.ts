// Timeouts and timers. The wall clock is never the only source of time, because it can jump.

/** Milliseconds on a clock that never goes back. */
export const monotonic = (): number => performance.now();

/**
 * Measures elapsed time for leases, which must never seem younger than they are. It reads both the monotonic clock and the wall
 * clock, and returns the larger elapsed time, because the monotonic clock may stop while the computer sleeps.
 */
export class Stopwatch {
  readonly #monotonic: number = performance.now();
  readonly #wall: number = Date.now();

  get elapsedMs(): number {
    return Math.max(performance.now() - this.#monotonic, Date.now() - this.#wall);
  }
}

/** A time limit for a wait. It expires after its time, or when its signal is aborted. */
export class Deadline {
  readonly #endsAt: number;
  readonly signal: AbortSignal | undefined;

  constructor(ms: number, signal?: AbortSignal) {
    this.#endsAt = monotonic() + ms;
    this.signal = signal;
  }

  get remainingMs(): number {
    return this.isOver ? 0 : this.#endsAt - monotonic();
  }

  get isOver(): boolean {
    return this.isAborted || monotonic() >= this.#endsAt;
  }

  get isAborted(): boolean {
    return this.signal?.aborted === true;
  }
}

/** The longest delay that `setTimeout` supports. With a longer delay, it fires immediately. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** Waits for `ms` milliseconds. An aborted signal ends the wait early, without an error. */
export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted === true) return resolve();
    const end = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, Math.min(ms, TIMER_MS_MAX));
    signal?.addEventListener("abort", end);
  });
}

/**
 * Returns the promise's result, or rejects when the signal is aborted. It is needed because reading the body of a response may
 * ignore the request's signal.
 */
export async function orAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  let onAbort = (): void => {};
  const aborted = new Promise<never>((_, reject) => {
    onAbort = () => reject(new Error("aborted"));
    if (signal.aborted) onAbort();
    else signal.addEventListener("abort", onAbort);
  });
  try {
    return await Promise.race([promise, aborted]);
  } finally {
    signal.removeEventListener("abort", onAbort);
    // The promise that lost the race may still be rejected.
    promise.catch(() => {});
    aborted.catch(() => {});
  }
}

/** A timer that does not keep the process running. Returns the function that cancels it. */
export function backgroundTimer(ms: number, run: () => void): () => void {
  const timer: unknown = setTimeout(run, Math.min(Math.max(ms, 0), TIMER_MS_MAX));
  // A timer is an object in Node.js, and a number in browsers.
  (timer as { readonly unref?: () => void }).unref?.();
  return () => clearTimeout(timer as ReturnType<typeof setTimeout>);
}
