// Wraps the block log of a runtime, and tracks which records are durable. Only the syncs through this wrapper count, so a record
// can be durable earlier than `isDurable` reports.
//
// `isDurable` decides when a checkpoint allows a deletion, and when a recovery ends. The assertions also use it where a block or a
// signature leaves the replica. The wrapper tracks only positions, so an error in the bookkeeping of rounds or signatures does not
// affect these assertions.
import type { Round } from "@quorate/core";
import type { Absence, BlockLog, LogRecord, Span } from "./ports.ts";

export class SyncedBlockLog implements BlockLog {
  readonly #blockLog: BlockLog;
  /** The position of the newest record. `#durable` is the position of the newest record that a finished sync has covered. */
  #appended = 0;
  #durable = 0;
  /** The total size of the records that no finished sync has covered. The block log may still have them in memory. */
  unsyncedBytes = 0;

  constructor(blockLog: BlockLog) {
    this.#blockLog = blockLog;
  }

  /**
   * Registers the records that were found in the block log at startup. A killed process may have left them in the page cache, so
   * they need a sync too.
   */
  found(span: Span | undefined): void {
    this.#appended = span?.last ?? 0;
  }

  /** Whether the record at this position is durable: a sync that began after its append has finished. */
  isDurable(position: number): boolean {
    return position >= 0 && position <= this.#durable;
  }

  append(round: Round, bytes: Uint8Array): number {
    this.unsyncedBytes += bytes.length;
    this.#appended = this.#blockLog.append(round, bytes);
    return this.#appended;
  }

  sync(done: () => void): void {
    const upTo = this.#appended;
    const { unsyncedBytes } = this;
    this.#blockLog.sync(() => {
      this.#durable = upTo;
      this.unsyncedBytes -= unsyncedBytes;
      done();
    });
  }

  find(above: Round): number | undefined {
    return this.#blockLog.find(above);
  }

  read(position: number, bytesMax: number, done: (records: readonly LogRecord[]) => void): void {
    this.#blockLog.read(position, bytesMax, done);
  }

  forget(round: Round, absence?: Absence): void {
    this.#blockLog.forget(round, absence);
  }
}
