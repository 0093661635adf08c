// Shares the time of a replica among the users that read over JSON-RPC. One call can run for half a second, and costs no gas.
//
// The time of a read is counted after it has run. A user without time left waits, and then reads one call after the other.

/** The fraction of a replica's time that the reads of all users together may use. */
const SHARE = 1 / 2;
/**
 * The burst allowance for reads. While a user is idle, its unused share of the replica's time accumulates, but for at most this
 * long.
 */
const SAVED_MS = 4000;
/**
 * The maximum number of reads that one user may have in progress. A limit is needed because the time of a read is charged to the
 * user only after the read has finished.
 */
const OPEN_MAX = 32;

interface Reader {
  /**
   * The time, by `performance.now()`, at which the user's budget of time for reads is full again. Each read moves it further into
   * the future.
   */
  fullAt: number;
  open: number;
  /** The callbacks that start the user's waiting reads, oldest first. */
  readonly waiting: Set<() => void>;
  timer: NodeJS.Timeout | undefined;
}

/** Returns how long the user must wait before its next read. The result is negative if the user has read time left. */
const waitMsOf = ({ fullAt }: Reader): number => fullAt - SAVED_MS - performance.now();

/**
 * Returns how many reads a user may have in progress at once. Each user has a budget of time for reads, which refills
 * continuously. `waitMs` is the time until that budget allows the next read, and is negative if some of it is left. Any read
 * could be a long one, so the user gets only one at a time while the budget is at most half full.
 */
const openMaxAt = (waitMs: number): number => (waitMs > 0 ? 0 : waitMs > -SAVED_MS / 2 ? 1 : OPEN_MAX);

export class ReadShares {
  readonly #readers = new Map<string | undefined, Reader>();

  /**
   * Starts a read for the user if it can start without waiting, and returns whether it has started. After true, call `end` when
   * the read has finished. After false, call `begin` to wait for the user's turn.
   */
  beginNow(user: string | undefined): boolean {
    const reader = this.#readerOf(user);
    if (reader.waiting.size > 0 || reader.open >= openMaxAt(waitMsOf(reader))) return false;
    reader.open++;
    return true;
  }

  /** Resolves when the user may start a read; call `end` after that read. Rejects if the client disconnects first. */
  begin(user: string | undefined, left: AbortSignal): Promise<void> {
    left.throwIfAborted();
    const reader = this.#readerOf(user);
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        reader.waiting.delete(start);
        reject(left.reason);
      };
      const start = (): void => {
        left.removeEventListener("abort", leave);
        resolve();
      };
      left.addEventListener("abort", leave, { once: true });
      reader.waiting.add(start);
      this.#admit(reader);
    });
  }

  end(user: string | undefined, usedMs: number): void {
    const reader = this.#readers.get(user)!;
    const now = performance.now();
    let sharing = 1;
    for (const [name, other] of this.#readers) {
      if (other === reader) continue;
      if (other.fullAt > now) sharing++;
      else if (other.open + other.waiting.size === 0) this.#readers.delete(name);
    }
    reader.open--;
    reader.fullAt = Math.max(reader.fullAt, now) + (usedMs * sharing) / SHARE;
    this.#admit(reader);
  }

  #readerOf(user: string | undefined): Reader {
    let reader = this.#readers.get(user);
    if (reader === undefined)
      this.#readers.set(user, (reader = { fullAt: 0, open: 0, waiting: new Set(), timer: undefined }));
    return reader;
  }

  #admit(reader: Reader): void {
    clearTimeout(reader.timer);
    if (reader.waiting.size === 0) return;
    const waitMs = waitMsOf(reader);
    if (waitMs > 0) reader.timer = setTimeout(() => this.#admit(reader), Math.ceil(waitMs)).unref();
    else
      for (const start of reader.waiting) {
        if (reader.open >= openMaxAt(waitMs)) break;
        reader.open++;
        reader.waiting.delete(start);
        start();
      }
  }
}
