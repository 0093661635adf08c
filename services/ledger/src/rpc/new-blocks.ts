// Notifies waiting clients when this replica has a new block. It reads the ledger only while a client waits.
import type { RunningReplica } from "@quorate/server";
import type { HistoryReport } from "../module/queries.ts";

const HISTORY = ["ETH.QUERY", "quorate_getHistory"].map((word) => Buffer.from(word));

export class NewBlocks {
  readonly #replica: RunningReplica;
  readonly #listeners = new Set<() => void>();
  #last: number | undefined;
  #isChecking = false;

  constructor(replica: RunningReplica) {
    this.#replica = replica;
    replica.onCommit(() => {
      if (this.#listeners.size === 0 || this.#isChecking) return;
      this.#isChecking = true;
      setImmediate(() => this.#check());
    });
  }

  /** The range and the total size of the ledger blocks that this replica keeps, or undefined while the replica has no state. */
  get history(): HistoryReport | undefined {
    const outcome = this.#replica.readStale(HISTORY);
    return outcome.kind === "reply" && outcome.reply.kind === "bulk" ? JSON.parse(outcome.reply.value) : undefined;
  }

  get number(): number | undefined {
    return this.history?.lastBlock;
  }

  /** Calls the listener when this replica has a new block. Returns a function that removes the listener. */
  listen(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Resolves at the next block, after `timeoutMs`, or when the signal is aborted. */
  next(timeoutMs: number, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        remove();
        signal.removeEventListener("abort", end);
        resolve();
      };
      const timer = setTimeout(end, timeoutMs).unref();
      const remove = this.listen(end);
      if (signal.aborted) end();
      else signal.addEventListener("abort", end);
    });
  }

  #check(): void {
    this.#isChecking = false;
    const { number } = this;
    if (number === this.#last) return;
    this.#last = number;
    for (const listener of [...this.#listeners]) listener();
  }
}
