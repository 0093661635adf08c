// Tells whether a command has left an effect: a changed key, record or derived index, an entry of the change log, or a published
// message.
//
// The outcome of a command that returns an error depends on it. The count is equal on all replicas, because it covers only the
// writes of commands, and no cache.
import type { Message } from "../base/command.ts";
import type { Batch } from "../store/batch.ts";
import type { ChangeLog } from "./change-log.ts";
import type { KeyHeaders } from "./headers.ts";

interface EffectsParts {
  readonly batch: Batch;
  readonly derivedIndexes: { readonly writeCount: number };
  readonly headers: KeyHeaders;
  readonly log: ChangeLog;
  readonly messages: readonly Message[];
}

export class Effects {
  readonly #batch: Batch;
  readonly #derivedIndexes: EffectsParts["derivedIndexes"];
  readonly #headers: KeyHeaders;
  readonly #log: ChangeLog;
  readonly #messages: readonly Message[];
  /** The number of writes that were undone, or are no effects. */
  #discounted = 0;

  constructor({ batch, derivedIndexes, headers, log, messages }: EffectsParts) {
    this.#batch = batch;
    this.#derivedIndexes = derivedIndexes;
    this.#headers = headers;
    this.#log = log;
    this.#messages = messages;
  }

  /** A running count of effects. Only the difference between two values within one unit of work has a meaning. */
  get count(): number {
    const writes = this.#batch.undo.writeCount + this.#headers.undo.writeCount + this.#derivedIndexes.writeCount;
    return writes + this.#log.savepoint + this.#messages.length - this.#discounted;
  }

  /**
   * Discounts all writes since `count` was read. Call it after they were undone, or if they are the kernel's own bookkeeping, such
   * as the removal of an expired key. Repeating a command does not repeat such writes.
   */
  resetTo(count: number): void {
    this.#discounted += this.count - count;
  }
}
