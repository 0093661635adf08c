// Tracks up to which commit the state is on the disk, and requests a flush when the supervisor must wait for a later commit.
import type { CommitIndex } from "@quorate/core";
import type { Ticket } from "../ports.ts";
import type { History } from "./history.ts";

export class DurableState {
  readonly #history: Pick<History<Ticket>, "index" | "partial">;
  readonly #flush: () => void;
  /** The last commit for which a flush was requested. */
  #requested: CommitIndex = 0;
  /** The last commit of the state on the disk. */
  index: CommitIndex;

  /** Creates the object that tracks up to which commit the state is durable. The current state must already be durable. */
  constructor(history: Pick<History<Ticket>, "index" | "partial">, flush: () => void) {
    this.#history = history;
    this.#flush = flush;
    this.index = history.index;
  }

  /** Whether the state on the disk includes this commit. If not, requests a flush, unless a commit is partly applied. */
  includes(index: CommitIndex): boolean {
    if (this.index >= index) return true;
    if (this.#requested < index && this.#history.partial === undefined) {
      this.#requested = this.#history.index;
      this.#flush();
    }
    return false;
  }

  /** Records that a flush has completed, so that the state after this commit is on the disk. */
  flushed(index: CommitIndex): void {
    this.index = Math.max(this.index, index);
  }

  /**
   * Records that the state was replaced by a snapshot as of the commit `index`. That commit may be older than the last commit of
   * the replaced state, so this call can lower the commit that counts as durable.
   */
  replaced(index: CommitIndex): void {
    this.index = Math.min(this.index, index);
    this.#requested = Math.min(this.#requested, index - 1);
  }
}
