// Savepoints cover all that work can change, so failed work is undone completely.

import type { Deadlines } from "../accounts/deadlines.ts";
import { copyMeta, type Meta } from "../accounts/meta.ts";
import type { Message } from "../base/command.ts";
import type { Batch, BatchSavepoint } from "../store/batch.ts";
import type { ChangeLog } from "./change-log.ts";
import type { DerivedIndexes } from "./derived-indexes.ts";
import type { Headers } from "./headers.ts";

/** A state up to which changes can be undone. */
export interface Savepoint {
  readonly batch: BatchSavepoint;
  readonly headers: number;
  /** The positions of the savepoint around this one. */
  readonly outerBatch: BatchSavepoint;
  readonly outerHeaders: number;
  readonly log: number;
  readonly meta: Meta;
  readonly renewals: number;
  readonly indexSteps: number;
  readonly changeRecords: number;
  readonly messages: number;
}

interface SavepointsParts {
  readonly batch: Batch;
  readonly deadlines: Deadlines;
  readonly headers: Headers;
  readonly log: ChangeLog;
  readonly messages: Message[];
  readonly meta: Meta;
  readonly derivedIndexes: DerivedIndexes;
}

export class Savepoints {
  readonly #batch: Batch;
  readonly #deadlines: Deadlines;
  readonly #headers: Headers;
  readonly #log: ChangeLog;
  readonly #messages: Message[];
  readonly #meta: Meta;
  readonly #derivedIndexes: DerivedIndexes;

  constructor(parts: SavepointsParts) {
    this.#batch = parts.batch;
    this.#deadlines = parts.deadlines;
    this.#headers = parts.headers;
    this.#log = parts.log;
    this.#messages = parts.messages;
    this.#meta = parts.meta;
    this.#derivedIndexes = parts.derivedIndexes;
  }

  /** Makes all changes so far permanent and returns a savepoint. */
  mark(): Savepoint {
    this.#batch.mark();
    this.#headers.mark();
    this.#deadlines.mark();
    return this.save();
  }

  /** The current state. It is valid until its `release`, or the next `mark`. */
  save(): Savepoint {
    return {
      outerBatch: this.#batch.undo.floor,
      outerHeaders: this.#headers.undo.floor,
      batch: this.#batch.save(),
      headers: this.#headers.undo.save(),
      log: this.#log.savepoint,
      meta: copyMeta(this.#meta),
      renewals: this.#headers.renewals,
      indexSteps: this.#derivedIndexes.steps,
      changeRecords: this.#derivedIndexes.changeRecordCount,
      messages: this.#messages.length,
    };
  }

  rollback({ batch, headers, log, meta, renewals, indexSteps, changeRecords, messages }: Savepoint): void {
    if (this.#messages.length > messages) this.#messages.length = messages;
    this.#derivedIndexes.undoChangeRecords(changeRecords);
    this.#derivedIndexes.steps = indexSteps;
    if (this.#batch.undo.length > batch) this.#deadlines.rollback();
    this.#batch.rollback(batch);
    const isRenewed = this.#headers.renewals !== renewals;
    if (isRenewed) this.#headers.rollbackRenewed(headers);
    else this.#headers.rollback(headers);
    this.#log.rollback(log);
    const { database } = this.#meta;
    Object.assign(this.#meta, meta);
    if (database !== meta.database) this.#headers.select(meta.database, meta.keyspace);
    if (isRenewed) this.#headers.use(meta.keyspace);
  }

  /** The savepoint is no longer needed. */
  release({ batch, headers, outerBatch, outerHeaders }: Savepoint): void {
    this.#batch.undo.release(batch, outerBatch);
    this.#headers.undo.release(headers, outerHeaders);
  }

  /** Whether the budget no longer counts the records that the current command has replaced. */
  get dropsRecords(): boolean {
    return this.#batch.undo.isLong || this.#headers.undo.isLong;
  }

  /** A description of all changes since a savepoint. */
  changesSince({ batch, headers }: Savepoint): string {
    return JSON.stringify([this.#batch.writesSince(batch), this.#headers.changesSince(headers)]);
  }
}
