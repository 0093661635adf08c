// Limits the work of each commit and query, so that no legal command can stop a replica. The counts depend only on the
// log and the state, not on caches or time: all replicas reject the same commands.
import { ByteSet } from "../bytes/byte-map.ts";
import type { ByteString } from "../bytes/byte-string.ts";
import { OverBudget } from "../commands/command-error.ts";
import { errors } from "../commands/errors.ts";
import type { MachineConfig } from "./config.ts";

/**
 * What a command may use although the others of its commit have used everything. Plain commands and the scripts of job
 * queues need less: their programs do not expect an error that asks them to try again.
 */
const STEPS_MIN = 1024;
const BYTES_MIN = 16 * 1024;
const READ_BYTES_MIN = 128 * 1024;
/** More steps for each byte of a command, so that clients that load data at the same time do not exceed the limit together. */
const STEPS_PER_OWN_BYTE = 2;
const STEPS_PER_OWN_WORD = 4;
/** Memory of a changed record besides its bytes, until it is in the store. */
const RECORD_BYTES = 256;
/** If the commands of a commit have written so many times its limit, large ones are refused: the memory would not suffice. */
const OVERDRAFT = 2;
/** A written record is also hashed and stored. */
const WRITE_STEPS = 12;
/** A loop takes a few nanoseconds for each byte. */
const BYTES_PER_STEP = 128;
const HASHED_BYTES_PER_STEP = 32;
const UNPACKED_PER_STEP = 4;

/** Size of the different scripts that a commit or a query may run. A replica may have to compile them all. */
export const SCRIPT_BYTES_MAX: number = 1024 * 1024;

/** What the commands of a commit have left together. */
interface Allowance {
  steps: number;
  bytes: number;
  readBytes: number;
  /** The sizes of the large records that were read, by key. */
  records?: Map<ByteString, number>;
  scripts?: { readonly sources: ByteSet; bytes: number };
}

export class Budget {
  readonly #config: MachineConfig;
  /** Of the current commit or query. */
  #shared: Allowance = { steps: 0, bytes: 0, readBytes: 0 };
  #stepsMax = 0;
  /** For the current command. The machine's own work has other limits. */
  #steps: number = Number.POSITIVE_INFINITY;
  #bytes: number = Number.POSITIVE_INFINITY;
  #readBytes: number = Number.POSITIVE_INFINITY;
  /** What the current command had when it began. */
  #stepsGranted = 0;
  #bytesGranted = 0;
  #readBytesGranted = 0;
  /** Values that the current command has unpacked, and that make no whole step yet. */
  #unpaidValues = 0;

  constructor(config: MachineConfig) {
    this.#config = config;
  }

  /** Steps that the current command may still use. */
  get steps(): number {
    return this.#steps;
  }

  /** Bytes of large records that the current command may still read. */
  get readBytesLeft(): number {
    return this.#readBytes;
  }

  /** Size of the records that the commands of this commit have written. */
  get writtenBytes(): number {
    return this.#config.writtenBytesPerCommit - this.#shared.bytes;
  }

  beginCommit(): void {
    const { readBytesPerCommit, stepsPerCommand, stepsPerCommit, writtenBytesPerCommit } = this.#config;
    this.#stepsMax = stepsPerCommand;
    this.#shared = { steps: stepsPerCommit, bytes: writtenBytesPerCommit, readBytes: readBytesPerCommit };
  }

  /** Runs a query, which may happen between two commands of a commit. */
  query<T>(run: () => T): T {
    return this.apart(this.#config.stepsPerQuery, run);
  }

  /** Runs one command as if it were alone in a commit. The current commit does not count its work. */
  apart<T>(steps: number, run: () => T): T {
    const [stepsMax, shared] = [this.#stepsMax, this.#shared];
    const { readBytesPerCommit, writtenBytesPerCommit } = this.#config;
    this.#stepsMax = steps;
    this.#shared = { steps, bytes: writtenBytesPerCommit, readBytes: readBytesPerCommit };
    try {
      return run();
    } finally {
      this.#stepsMax = stepsMax;
      this.#shared = shared;
    }
  }

  /** Runs a part of the current command, and then forgets its work. */
  rehearse<T>(run: () => T): T {
    const shared = this.#shared;
    const left = [this.#steps, this.#bytes, this.#readBytes, this.#unpaidValues] as const;
    const { records, scripts } = shared;
    this.#shared = { ...shared, records: new Map(records) };
    if (scripts !== undefined) this.#shared.scripts = { ...scripts, sources: new ByteSet(scripts.sources) };
    try {
      return run();
    } finally {
      this.#shared = shared;
      [this.#steps, this.#bytes, this.#readBytes, this.#unpaidValues] = left;
    }
  }

  /** There is room to store the words of the command, unless others have taken much more than their share. */
  beginCommand(words: readonly ByteString[]): void {
    let bytes = 0;
    for (const word of words) bytes += word.length;
    const ownSteps = STEPS_PER_OWN_BYTE * bytes + STEPS_PER_OWN_WORD * words.length;
    this.#steps = Math.min(this.#stepsMax, Math.max(this.#shared.steps, STEPS_MIN + ownSteps));
    const ownBytes = 2 * bytes + RECORD_BYTES * words.length;
    const isExhausted = this.#shared.bytes < (1 - OVERDRAFT) * this.#config.writtenBytesPerCommit;
    this.#bytes = Math.max(this.#shared.bytes, BYTES_MIN + (isExhausted ? 0 : ownBytes));
    this.#readBytes = Math.max(this.#shared.readBytes, READ_BYTES_MIN);
    this.#readBytesGranted = this.#readBytes;
    this.#stepsGranted = this.#steps;
    this.#bytesGranted = this.#bytes;
    this.#unpaidValues = 0;
  }

  endCommand(): void {
    this.#shared.steps -= this.#stepsGranted - this.#steps;
    this.#shared.bytes -= this.#bytesGranted - this.#bytes;
    this.#shared.readBytes -= this.#readBytesGranted - this.#readBytes;
    this.#readBytes = Number.POSITIVE_INFINITY;
    this.#steps = Number.POSITIVE_INFINITY;
    this.#bytes = Number.POSITIVE_INFINITY;
  }

  /** A step takes about half a microsecond. */
  step(count = 1): void {
    this.#steps -= count;
    // Not `< 0`: a NaN must not lift the limit.
    if (!(this.#steps >= 0)) throw this.#stepsExceeded();
  }

  /** If less than the maximum was granted, the other commands of the commit had used too much. */
  #stepsExceeded(): OverBudget {
    return new OverBudget(
      this.#stepsGranted < this.#stepsMax
        ? errors.commitSteps.reply(this.#config.stepsPerCommit)
        : errors.commandSteps.reply(this.#stepsMax),
    );
  }

  /** For loops over the bytes of strings. */
  readBytes(bytes: number): void {
    this.step(Math.ceil(bytes / BYTES_PER_STEP));
  }

  /** Counts a large record as if it came from the disk. */
  read(key: ByteString, bytes: number): void {
    this.#readBytes -= bytes;
    const max = this.#config.readBytesPerCommit;
    if (this.#readBytes < 0)
      throw new OverBudget(
        (this.#readBytesGranted < max ? errors.commitReadBytes : errors.commandReadBytes).reply(max),
      );
    (this.#shared.records ??= new Map()).set(key, bytes);
  }

  /** As `read`, unless this commit or query has read the record before: then it is in the cache. */
  readOnce(key: ByteString, bytes: number): void {
    if (this.bytesRead(key) === 0) this.read(key, bytes);
  }

  /** The size of a large record that this commit or query has read; 0 for others. */
  bytesRead(key: ByteString): number {
    return this.#shared.records?.get(key) ?? 0;
  }

  /** Counts values of a record before they are unpacked. The reply counts them too, but only if the command succeeds. */
  unpack(values = 1): void {
    const unpaid = this.#unpaidValues + values;
    this.#unpaidValues = unpaid % UNPACKED_PER_STEP;
    this.step(Math.floor(unpaid / UNPACKED_PER_STEP));
  }

  /** For the SHA-1 hash of a string. */
  hash(bytes: number): void {
    this.step(Math.ceil(bytes / HASHED_BYTES_PER_STEP));
  }

  /** Counts a script as if no replica had compiled it before this commit. */
  useScript(source: ByteString): void {
    const scripts = (this.#shared.scripts ??= { sources: new ByteSet(), bytes: SCRIPT_BYTES_MAX });
    if (scripts.sources.has(source)) return;
    if (source.length > scripts.bytes) throw new OverBudget(errors.commitScriptBytes.reply(SCRIPT_BYTES_MAX));
    scripts.sources.add(source);
    scripts.bytes -= source.length;
  }

  write(bytes: number): void {
    this.#bytes -= bytes + RECORD_BYTES;
    const max = this.#config.writtenBytesPerCommit;
    if (this.#bytes < 0)
      throw new OverBudget(
        (this.#bytesGranted < max ? errors.commitWrittenBytes : errors.commandWrittenBytes).reply(max),
      );
    this.step(WRITE_STEPS);
    this.readBytes(bytes);
  }
}
