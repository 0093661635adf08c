// Shares the time of a replica among the users that read over JSON-RPC. One call can run for half a second, and costs no gas.
//
// The time of a read is counted after it has run. A user without time left waits, and then reads one call after the other.

/** Of the time of a replica, for all users together. */
const SHARE = 1 / 2;
/** A user can save the share of so much time. */
const SAVED_MS = 4000;
/** The reads of one user that may have started before the first of them is counted. */
const OPEN_MAX = 32;

interface Reader {
  /** The time at which the user has saved all that it can. */
  fullAt: number;
  open: number;
  /** Oldest first. */
  readonly waiting: Set<() => void>;
  timer: NodeJS.Timeout | undefined;
}

/** Negative if the user has time left. */
const waitMsOf = ({ fullAt }: Reader): number => fullAt - SAVED_MS - performance.now();

/** Each further read could be a long one, until the user has saved half of its time again. */
const openMaxAt = (waitMs: number): number => (waitMs > 0 ? 0 : waitMs > -SAVED_MS / 2 ? 1 : OPEN_MAX);

export class ReadShares {
  readonly #readers = new Map<string | undefined, Reader>();

  /** As `begin`, if the read need not wait. Otherwise it returns false. */
  beginNow(user: string | undefined): boolean {
    const reader = this.#readerOf(user);
    if (reader.waiting.size > 0 || reader.open >= openMaxAt(waitMsOf(reader))) return false;
    reader.open++;
    return true;
  }

  /** Resolves when the user may start a read; call `end` after that read. Rejects if the client leaves before. */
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
    const [reader, now] = [this.#readers.get(user)!, performance.now()];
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
