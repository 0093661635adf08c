// Finds out when a replica that has started really serves, by passing read barriers as a client's linearizable read does.
//
// One barrier is not enough. It may have begun before a long catch-up, and the cluster has committed more since then. So the
// replica repeats the barrier while it is slow and still becomes quicker. A slow or distant cluster thus gets ready too.
import type { Millis } from "@quorate/core";
import type { Read } from "@quorate/engine";

const RETRY_MS = 20;
/** The duration of a barrier up to which the replica has nothing to catch up with. */
const QUICK_MS = 250;
/** A barrier counts as quicker if it takes less than this fraction of the previous one. */
const QUICKER_SHARE = 0.75;

export class Confirmation {
  readonly #read: (read: Read) => void;
  readonly #now: () => Millis;
  /** Whether a barrier has passed, so that the state has all writes that were acknowledged before the start. */
  isStateRecent = false;
  /** Whether the replica has caught up as far as it can. */
  isServing = false;
  /** The start of the barrier that is waiting. */
  #beganAt: Millis | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isStopped = false;

  constructor(read: (read: Read) => void, now: () => Millis) {
    this.#read = read;
    this.#now = now;
  }

  get waitedMs(): Millis {
    return this.#beganAt === undefined ? 0 : this.#now() - this.#beganAt;
  }

  /** Begins a barrier. `lastMs` is the duration of the previous one, if that has passed. */
  begin(lastMs: Millis = Number.POSITIVE_INFINITY): void {
    if (this.#isStopped) return;
    this.#beganAt = this.#now();
    this.#read({
      ready: () => {
        const tookMs = this.waitedMs;
        this.#beganAt = undefined;
        this.isStateRecent = true;
        if (tookMs > QUICK_MS && tookMs < QUICKER_SHARE * lastMs) this.begin(tookMs);
        else this.isServing = true;
      },
      fail: () => {
        this.#beganAt = undefined;
        if (!this.#isStopped) this.#timer = setTimeout(() => this.begin(), RETRY_MS).unref();
      },
    });
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }
}
