// The engine's log, on disk or in memory.
import { performance } from "node:perf_hooks";
import type { Absence, BlockLog, LogRecord } from "@quorate/engine";
import type { SegmentLog } from "../disk/log/block-log.ts";

/**
 * The maximum size of the block log's records that wait in memory. Blocks of other members are normally written to disk only
 * together with this member's next block. Above this size, they are written without waiting for it.
 */
const UNWRITTEN_BYTES_MAX = 1024 * 1024;

export interface DiskBlockLogOptions {
  readonly blockLog: SegmentLog;
  /**
   * Calls `run`, which is a callback of the engine, unless the engine has stopped. If `run` throws, the error is reported as a
   * failure of the replica instead of being passed to the caller.
   */
  readonly guard: (run: () => void) => void;
  /** Called if the device fails. */
  readonly failed: (cause: unknown) => void;
  readonly synced: (facts: { readonly tookMs: number }) => void;
}

export class DiskBlockLog implements BlockLog {
  readonly #options: DiskBlockLogOptions;
  readonly #blockLog: SegmentLog;
  #unwrittenBytes = 0;

  constructor(options: DiskBlockLogOptions) {
    this.#options = options;
    this.#blockLog = options.blockLog;
  }

  append(round: number, bytes: Uint8Array): number {
    const sequence = this.#blockLog.appended + 1;
    this.#blockLog.append([{ sequence, round, bytes }]);
    this.#unwrittenBytes += bytes.length;
    if (this.#unwrittenBytes > UNWRITTEN_BYTES_MAX) this.#syncLater(() => undefined);
    return sequence;
  }

  sync(done: () => void): void {
    const startedAt = performance.now();
    const finish = (): void => {
      this.#options.synced({ tookMs: performance.now() - startedAt });
      done();
    };
    if (!this.#blockLog.syncNow()) this.#syncLater(finish);
    else {
      this.#unwrittenBytes = 0;
      finish();
    }
  }

  /** Writes and syncs now the records that would otherwise wait in memory until this member makes its next block. */
  keepAll(): void {
    if (this.#unwrittenBytes > 0) this.#syncLater(() => undefined);
  }

  find(above: number): number | undefined {
    return this.#blockLog.find(above);
  }

  read(position: number, bytesMax: number, done: (records: readonly LogRecord[]) => void): void {
    this.#blockLog.readFrom(position, bytesMax).then((records) => {
      const found = records.map(({ bytes, round, sequence }) => ({ position: sequence, round, bytes }));
      this.#options.guard(() => done(found));
    }, this.#options.failed);
  }

  forget(round: number, absence?: Absence): void {
    this.#blockLog.forget(round, absence);
  }

  roomBytes(): number {
    return this.#blockLog.roomBytes;
  }

  #syncLater(done: () => void): void {
    this.#unwrittenBytes = 0;
    this.#blockLog.sync().then(() => this.#options.guard(done), this.#options.failed);
  }
}

/** A block log that keeps its records in memory only, for durability `memory`. It keeps none for an absent member, and has no room for a long backlog. */
export class MemoryBlockLog implements BlockLog {
  #records: LogRecord[] = [];
  #last = 0;
  #forgotten = 0;

  append(round: number, bytes: Uint8Array): number {
    this.#last += 1;
    this.#records.push({ position: this.#last, round, bytes });
    return this.#last;
  }

  sync(done: () => void): void {
    done();
  }

  find(above: number): number | undefined {
    if (above < this.#forgotten) return undefined;
    return this.#records.find(({ round }) => round > above)?.position ?? this.#last + 1;
  }

  read(position: number, bytesMax: number, done: (records: readonly LogRecord[]) => void): void {
    const found: LogRecord[] = [];
    let bytes = 0;
    for (let at = Math.max(0, position - (this.#records[0]?.position ?? 0)); bytes < bytesMax; at++) {
      const record = this.#records[at];
      if (record === undefined) break;
      found.push(record);
      bytes += record.bytes.length;
    }
    setImmediate(() => done(found));
  }

  forget(round: number): void {
    this.#forgotten = Math.max(this.#forgotten, round);
    const needed = this.#records.findIndex((record) => record.round > this.#forgotten);
    if (needed > 0) this.#records = this.#records.slice(needed);
  }

  roomBytes(): number {
    return 0;
  }
}
