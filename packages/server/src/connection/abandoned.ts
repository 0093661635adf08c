// A command that has timed out, or whose connection has closed, stays in the replica until its turn comes. Closing a client cannot
// free that memory, so it lies outside of the gate's account, and has a limit that refuses new commands instead.
import { HELD_BYTES_MAX } from "../client-memory.ts";

/** Above this limit, a user is refused if it has more than an equal part of the limit. */
const ABANDONED_BYTES_MAX = HELD_BYTES_MAX / 2;

export class AbandonedCommands {
  readonly #bytesByUser = new Map<string, number>();
  #bytes = 0;

  get isEmpty(): boolean {
    return this.#bytesByUser.size === 0;
  }

  /** Adds to the memory of a user's abandoned commands, or subtracts from it. */
  add(user: string, bytes: number): void {
    const sum = (this.#bytesByUser.get(user) ?? 0) + bytes;
    this.#bytes += bytes;
    if (sum === 0) this.#bytesByUser.delete(user);
    else this.#bytesByUser.set(user, sum);
  }

  isFullFor(user: string): boolean {
    if (this.#bytes <= ABANDONED_BYTES_MAX) return false;
    return (this.#bytesByUser.get(user) ?? 0) * this.#bytesByUser.size > ABANDONED_BYTES_MAX;
  }
}
