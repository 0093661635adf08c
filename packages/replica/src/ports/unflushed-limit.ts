// Limits the changes of the state that wait in memory for the disk.
//
// One transaction of a slow disk can take longer than a client's time-out, and frees its memory only at its end. So the last part
// of the memory is a reserve that becomes available gradually, and commits slow down instead of stopping.
import type { Millis } from "@quorate/core";

/** The size of the unflushed changes above which commits slow down. */
export const UNFLUSHED_BYTES: number = 24 * 1024 * 1024;
/** The size of one transaction of the store, so that each transaction restores the whole reserve. */
const RESERVE_BYTES = 8 * 1024 * 1024;
/** The time in which the whole reserve becomes available. That allows about one full block a second. */
const RESERVE_MS = 30_000;

export class UnflushedLimit {
  #bytes = UNFLUSHED_BYTES;
  /** The time at which the changes first exceeded `#bytes` after the last transaction. */
  #reachedAt: Millis | undefined;

  isExceeded(bytes: number, now: Millis): boolean {
    if (bytes <= this.#bytes) return false;
    const available = (RESERVE_BYTES * (now - (this.#reachedAt ??= now))) / RESERVE_MS;
    return bytes > Math.min(this.#bytes + available, UNFLUSHED_BYTES + RESERVE_BYTES);
  }

  /** Reports the end of a transaction, after which `bytes` are still unflushed. */
  flushed(bytes: number): void {
    this.#bytes = UNFLUSHED_BYTES + Math.min(RESERVE_BYTES, Math.max(0, bytes - UNFLUSHED_BYTES));
    this.#reachedAt = undefined;
  }
}
