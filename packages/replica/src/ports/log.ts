// The engine's log, on disk or in memory.
import { performance } from "node:perf_hooks";
import type { Log, LogRecord } from "@quorate/engine";
import type { BlockLog } from "../disk/log/block-log.ts";

/** Records of other members wait in memory for the next own block. More bytes are written without one. */
const UNWRITTEN_BYTES_MAX = 1024 * 1024;

export interface DiskLogOptions {
  readonly blockLog: BlockLog;
  /** Runs a callback, and handles its error. */
  readonly guard: (run: () => void) => void;
  /** Called if the device fails. */
  readonly failed: (cause: unknown) => void;
  readonly synced: (facts: { readonly tookMs: number }) => void;
}

export class DiskLog implements Log {
  readonly #options: DiskLogOptions;
  readonly #log: BlockLog;
  #unwrittenBytes = 0;

  constructor(options: DiskLogOptions) {
    this.#options = options;
    this.#log = options.blockLog;
  }

  append(round: number, bytes: Uint8Array): number {
    const sequence = this.#log.appended + 1;
    this.#log.append([{ sequence, round, bytes }]);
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
    if (!this.#log.syncNow()) this.#syncLater(finish);
    else {
      this.#unwrittenBytes = 0;
      finish();
    }
  }

  /** Writes the records that wait for the next own block. */
  keepAll(): void {
    if (this.#unwrittenBytes > 0) this.#syncLater(() => undefined);
  }

  find(above: number): number | undefined {
    return this.#log.find(above);
  }

  read(position: number, bytesMax: number, done: (records: readonly LogRecord[]) => void): void {
    this.#log.readFrom(position, bytesMax).then((records) => {
      const found = records.map(({ bytes, round, sequence }) => ({ position: sequence, round, bytes }));
      this.#options.guard(() => done(found));
    }, this.#options.failed);
  }

  forget(round: number): void {
    this.#log.forget(round);
  }

  #syncLater(done: () => void): void {
    this.#unwrittenBytes = 0;
    this.#log.sync().then(() => this.#options.guard(done), this.#options.failed);
  }
}

/** For durability `memory`. */
export class MemoryLog implements Log {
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
}
