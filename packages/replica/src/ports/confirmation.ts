// Finds out when a replica that has started really serves, by passing read barriers as a client's linearizable read does.
//
// One barrier is not enough. It may have begun before a long catch-up, and the cluster has committed more since then. So the
// replica repeats the barrier until one is quick. The time limit grows with each barrier, so a slow or distant cluster gets ready too.
//
// A barrier that is no quicker than the previous one proves nothing. A pause of the process makes a barrier slower, and leaves a
// new backlog at the same time.
import type { Millis } from "@quorate/core";
import type { Read } from "@quorate/engine";

const RETRY_MS = 20;
/** The duration of a barrier up to which the replica has nothing to catch up with. */
const QUICK_MS = 250;
/** The factor by which each slow barrier raises the time limit. It reaches a second after 15 barriers. */
const LIMIT_GROWTH = 1.1;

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

  /** Begins a barrier. The replica serves if that barrier passes within `limitMs`. */
  begin(limitMs: Millis = QUICK_MS): void {
    if (this.#isStopped) return;
    this.#beganAt = this.#now();
    this.#read({
      ready: () => {
        const tookMs = this.waitedMs;
        this.#beganAt = undefined;
        this.isStateRecent = true;
        if (tookMs > limitMs) this.begin(LIMIT_GROWTH * limitMs);
        else this.isServing = true;
      },
      fail: () => {
        this.#beganAt = undefined;
        if (!this.#isStopped) this.#timer = setTimeout(() => this.begin(limitMs), RETRY_MS).unref();
      },
    });
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }
}
