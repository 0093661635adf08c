// The replica can run reads faster than the turns of a busy gate deliver their replies. These replies would fill the account, and
// a client would be closed although it reads at once. So the reads of a user pause while too many of its replies wait for a turn.

const WAITING_BYTES_MAX = 4 * 1024 * 1024;

export class WaitingReplies {
  readonly #bytesByUser = new Map<string, number>();
  readonly #listeners = new Map<string, (() => void)[]>();

  /** Adds to the memory of a user's replies that wait for a turn, or subtracts from it. */
  add(user: string, bytes: number): void {
    const sum = (this.#bytesByUser.get(user) ?? 0) + bytes;
    if (sum === 0) this.#bytesByUser.delete(user);
    else this.#bytesByUser.set(user, sum);
    if (sum > WAITING_BYTES_MAX) return;
    // The caller is in the middle of an answer.
    for (const listener of this.#listeners.get(user) ?? []) queueMicrotask(listener);
    this.#listeners.delete(user);
  }

  /** Whether the reads of a user must pause. If so, `onRoom` is called once, when they may continue. */
  mustPause(user: string, onRoom: () => void): boolean {
    if ((this.#bytesByUser.get(user) ?? 0) <= WAITING_BYTES_MAX) return false;
    this.#listeners.set(user, [...(this.#listeners.get(user) ?? []), onRoom]);
    return true;
  }
}
