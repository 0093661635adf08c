// Limits the work of each commit and query, so that no legal command can stop a replica. The counts depend only on the
// log and the state, not on caches or time: all replicas reject the same commands.
//
// The commands of a commit share an allowance. One command may need more than is left of it: that is the commit's large command, and
// the allowance does not pay for it. A later command that needs more is postponed, see `postponed.ts`.
import { ByteSet } from "../bytes/byte-map.ts";
import type { ByteString } from "../bytes/byte-string.ts";
import { OverBudget } from "../commands/command-error.ts";
import { errors } from "../commands/errors.ts";
import { allowGlobals } from "../modules/forbidden-globals.ts";
import type { ErrorReply } from "../reply/reply.ts";
import type { MachineConfig } from "./config.ts";
import { POSTPONED } from "./postponed.ts";

/**
 * What a command may use although the others of its commit have used everything. Plain commands and the scripts of job
 * queues need less: they are not postponed.
 */
const STEPS_MIN = 1024;
const BYTES_MIN = 16 * 1024;
const READ_BYTES_MIN = 128 * 1024;
/** More steps for each byte of a command, so that clients that load data at the same time do not exceed the limit together. */
const STEPS_PER_OWN_BYTE = 2;
const STEPS_PER_OWN_WORD = 4;
const OWN_STEPS_MAX = 200_000;
/** Memory of a changed record besides its bytes, until it is in the store. */
const RECORD_BYTES = 256;
/** If the commands of a commit have written so many times its limit, further data is postponed: the memory would not suffice. */
const OVERDRAFT = 2;
/** A written record is also hashed and stored. */
const WRITE_STEPS = 12;
const REWRITE_STEPS = 3;
const REWRITTEN_BYTES_PER_STEP = 512;
/** The first small records that a command reads are not counted. The steps bound the memory of very short ones. */
const FREE_LOADS = 1024;
const LOADED_BYTES_MIN = 32;
/** A loop takes a few nanoseconds for each byte. */
const BYTES_PER_STEP = 128;
const HASHED_BYTES_PER_STEP = 32;
const UNPACKED_PER_STEP = 4;

/** After so many steps of a command, the budget calls `onLong`. */
const LONG_STEPS = 100_000;

/** Size of the different scripts that a commit or a query may run. A replica may have to compile them all. */
export const SCRIPT_BYTES_MAX: number = 1024 * 1024;
/** Limits for the number of scripts that a replica keeps compiled, and for the size of their sources. */
export const COMPILED_MAX = 1000;
export const COMPILED_BYTES_MAX: number = 2 * SCRIPT_BYTES_MAX;
/** For a signature that the replica checks with its native library. */
export const SIGNATURE_STEPS = 300;

/** What the commands of a commit have left together. */
interface Allowance {
  steps: number;
  bytes: number;
  readBytes: number;
  scriptBytes: number;
  /** No command was large yet. */
  mayBeLarge: boolean;
  /** The sizes of the large records that were read, by key. */
  records?: Map<ByteString, number>;
  scripts?: ByteSet;
}

export interface Work {
  readonly steps: number;
  readonly bytes: number;
}

/** The work beside one command. */
interface Beside {
  steps: number;
  /** The part that the limits of the command have not counted. */
  extraSteps: number;
  extraBytes: number;
  readonly accounts: Work[];
}

const NO_WORK: Work = { steps: 0, bytes: 0 };

/** The steps that one command may use. */
export interface StepLimit {
  readonly steps: number;
  /** The error for a command that needs more. It names the setting. */
  exceeded(steps: number): ErrorReply;
}

export class Budget {
  /** Called once in a command that takes long. It must not use the machine. */
  onLong: (() => void) | undefined;
  /** The steps of all commands and queries that this process has ended. Only a difference is the same on all replicas. */
  stepsUsed = 0;
  /** The part of `stepsUsed` that ran `beside` commands. */
  stepsBeside = 0;
  /** The same for the bytes by which records have grown, also if that was undone. Only complete while `countsGrowth`. */
  grownBytes = 0;
  countsGrowth = false;
  /** As `stepsUsed`, for the bytes of written records and of large records that were read. It includes work outside of commands. */
  recordBytes = 0;
  readonly #config: MachineConfig;
  /** Of the current commit or query. */
  #shared: Allowance;
  #writtenBytes = 0;
  #limit: StepLimit | undefined;
  /** For the current command. The machine's own work has other limits. */
  #steps: number = Number.POSITIVE_INFINITY;
  #bytes: number = Number.POSITIVE_INFINITY;
  #readBytes: number = Number.POSITIVE_INFINITY;
  /** What the current command had when it began. */
  #stepsGranted = 0;
  #bytesGranted = 0;
  #readBytesGranted = 0;
  #scriptBytesGranted = 0;
  /** The current command is large if it uses more. */
  #ordinarySteps = 0;
  #ordinaryBytes = 0;
  /** With fewer steps left, the command is long. From then on 0. */
  #longAt = 0;
  #freeLoads: number = Number.POSITIVE_INFINITY;
  #loaded: Set<unknown> | undefined;
  /** Values that the current command has unpacked, and that make no whole step yet. */
  #unpaidValues = 0;
  #beside: Beside | undefined;

  constructor(config: MachineConfig) {
    this.#config = config;
    this.#shared = this.#allowance();
  }

  /** Steps that the current command may still use. */
  get steps(): number {
    return this.#steps;
  }

  /** Steps that the current command has used itself. */
  get ownSteps(): number {
    const { extraSteps = 0, steps = 0 } = this.#beside ?? {};
    return this.#stepsGranted - this.#steps - (steps - extraSteps);
  }

  /** Bytes of large records that the current command may still read. */
  get readBytesLeft(): number {
    return this.#readBytes;
  }

  /** Size of the records that the commands of this commit have written, up to what commands that are not large can write. */
  get writtenBytes(): number {
    return Math.min(this.#writtenBytes, OVERDRAFT * this.#config.writtenBytesPerCommit);
  }

  /** Whether the next command gets its whole limits. Otherwise it is postponed if it exceeds what it gets. */
  get mayBeLarge(): boolean {
    return this.#shared.mayBeLarge;
  }

  /** Whether work that can wait for the next commit should do so. */
  get isSpent(): boolean {
    const { bytes, mayBeLarge, steps } = this.#shared;
    return !mayBeLarge || steps <= 0 || bytes <= 0 || this.hasReadAll;
  }

  /** Whether this commit has read as many bytes of large records as it may. */
  get hasReadAll(): boolean {
    return this.#shared.readBytes <= 0;
  }

  beginCommit(): void {
    this.#shared = this.#allowance();
    this.#writtenBytes = 0;
  }

  #allowance(): Allowance {
    const { readBytesPerCommit: readBytes, stepsPerCommit: steps, writtenBytesPerCommit: bytes } = this.#config;
    return { steps, bytes, readBytes, scriptBytes: SCRIPT_BYTES_MAX, mayBeLarge: true };
  }

  /** The last command was the large one of this commit. */
  countAsLarge(): void {
    this.#shared.mayBeLarge = false;
  }

  /** Counts a record that the machine has read for a command, but outside of it. */
  readOutside(bytes: number): void {
    this.#shared.readBytes -= bytes;
  }

  /** Runs a query, which may happen between two commands of a commit. The commit does not count its work. */
  query<T>(run: () => T): T {
    const [shared, writtenBytes] = [this.#shared, this.#writtenBytes];
    this.#shared = this.#allowance();
    try {
      return run();
    } finally {
      this.#shared = shared;
      this.#writtenBytes = writtenBytes;
    }
  }

  /** Runs one command as if it were alone in a commit, so it is never postponed. The current commit counts its work afterwards. */
  apart<T>(run: () => T): T {
    const [shared, whole] = [this.#shared, this.#allowance()];
    this.#shared = { ...whole };
    try {
      return run();
    } finally {
      const left = this.#shared;
      shared.steps -= whole.steps - left.steps;
      shared.bytes -= whole.bytes - left.bytes;
      shared.readBytes -= whole.readBytes - left.readBytes;
      shared.mayBeLarge &&= left.mayBeLarge;
      this.#shared = shared;
    }
  }

  /** Interrupts the current command for work with its own limit, which runs `apart`. The caller checks `isSpent` first. */
  aside<T>(limit: StepLimit, run: () => T): T {
    const left = [
      this.#steps,
      this.#bytes,
      this.#readBytes,
      this.#unpaidValues,
      this.#freeLoads,
      this.#loaded,
    ] as const;
    const granted = [this.#stepsGranted, this.#bytesGranted, this.#readBytesGranted, this.#scriptBytesGranted] as const;
    const limits = [this.#limit, this.#ordinarySteps, this.#ordinaryBytes, this.#longAt, this.#beside] as const;
    return this.apart(() => {
      this.#loaded = this.#beside = undefined;
      this.beginCommand([], limit);
      try {
        return run();
      } finally {
        this.endCommand();
        // The scripts of such work do not count for the commit's size of scripts.
        this.#shared.steps -= SCRIPT_BYTES_MAX - this.#shared.scriptBytes;
        [this.#steps, this.#bytes, this.#readBytes, this.#unpaidValues, this.#freeLoads, this.#loaded] = left;
        [this.#stepsGranted, this.#bytesGranted, this.#readBytesGranted, this.#scriptBytesGranted] = granted;
        [this.#limit, this.#ordinarySteps, this.#ordinaryBytes, this.#longAt, this.#beside] = limits;
      }
    });
  }

  /** What an account has used beside the current command. */
  usedBeside(account: number): Work {
    return this.#beside?.accounts[account] ?? NO_WORK;
  }

  /**
   * Runs work that the current command causes, but that must not make it fail. Returns undefined if the work exceeds `most`; the
   * caller then undoes it. The commit and the allowances count the work. If the commit has no room for it, the command is postponed.
   */
  beside<T>(account: number, most: Work, run: () => T): T | undefined {
    const { mayBeLarge } = this.#shared;
    // It runs for each write, so it saves the fields without an array.
    const steps = this.#steps;
    const bytes = this.#bytes;
    const readBytes = this.#readBytes;
    const longAt = this.#longAt;
    const unpaidValues = this.#unpaidValues;
    const freeLoads = this.#freeLoads;
    const stepsMax = (this.#steps = mayBeLarge ? most.steps : Math.min(most.steps, steps));
    const bytesMax = (this.#bytes = this.#readBytes = mayBeLarge ? most.bytes : Math.min(most.bytes, bytes));
    const beside = (this.#beside ??= { steps: 0, extraSteps: 0, extraBytes: 0, accounts: [] });
    const innerLongAt = (this.#longAt = longAt === 0 ? 0 : Math.max(0, stepsMax - LONG_STEPS + beside.steps));
    this.#freeLoads = Number.POSITIVE_INFINITY;
    try {
      return run();
    } catch (error) {
      if (error instanceof OverBudget && mayBeLarge) return undefined;
      throw error;
    } finally {
      const usedSteps = stepsMax - Math.max(0, this.#steps);
      const usedBytes = bytesMax - Math.max(0, this.#bytes);
      const before = this.usedBeside(account);
      beside.accounts[account] = { steps: before.steps + usedSteps, bytes: before.bytes + usedBytes };
      beside.steps += usedSteps;
      if (mayBeLarge) {
        beside.extraSteps += usedSteps;
        beside.extraBytes += usedBytes;
      }
      this.readOutside(bytesMax - Math.max(0, this.#readBytes));
      this.#steps = mayBeLarge ? steps : steps - usedSteps;
      this.#bytes = mayBeLarge ? bytes : bytes - usedBytes;
      this.#readBytes = readBytes;
      this.#longAt = this.#longAt === innerLongAt ? longAt : 0;
      this.#unpaidValues = unpaidValues;
      this.#freeLoads = freeLoads;
    }
  }

  /** Runs a part of the current command, and then forgets its work. */
  rehearse<T>(run: () => T): T {
    const shared = this.#shared;
    const left = [this.#steps, this.#bytes, this.#readBytes, this.#unpaidValues, this.#freeLoads] as const;
    const [loaded, beside] = [this.#loaded, this.#beside];
    this.#loaded = loaded && new Set(loaded);
    this.#beside = beside && { ...beside, accounts: [...beside.accounts] };
    const { records, scripts } = shared;
    this.#shared = { ...shared, records: new Map(records) };
    if (scripts !== undefined) this.#shared.scripts = new ByteSet(scripts);
    try {
      return run();
    } finally {
      this.#shared = shared;
      [this.#steps, this.#bytes, this.#readBytes, this.#unpaidValues, this.#freeLoads] = left;
      this.#loaded = loaded;
      this.#beside = beside;
    }
  }

  /** There is room to store the words of the command, unless others have taken much more than their share. */
  beginCommand(words: readonly ByteString[], limit: StepLimit): void {
    const shared = this.#shared;
    let bytes = 0;
    for (const word of words) bytes += word.length;
    const ownSteps = Math.min(OWN_STEPS_MAX, STEPS_PER_OWN_BYTE * bytes + STEPS_PER_OWN_WORD * words.length);
    const ownBytes = 2 * bytes + RECORD_BYTES * words.length;
    const isExhausted = shared.bytes - ownBytes < (1 - OVERDRAFT) * this.#config.writtenBytesPerCommit;
    this.#limit = limit;
    this.#ordinarySteps = Math.max(shared.steps, STEPS_MIN + ownSteps);
    this.#ordinaryBytes = Math.max(shared.bytes, BYTES_MIN + (isExhausted ? 0 : ownBytes));
    this.#steps = shared.mayBeLarge ? limit.steps : Math.min(limit.steps, this.#ordinarySteps);
    this.#bytes = shared.mayBeLarge ? this.#config.recordBytesPerCommand : this.#ordinaryBytes;
    this.#readBytes = Math.max(shared.readBytes, READ_BYTES_MIN);
    this.#stepsGranted = this.#steps;
    this.#bytesGranted = this.#bytes;
    this.#readBytesGranted = this.#readBytes;
    this.#scriptBytesGranted = shared.scriptBytes;
    this.#longAt = Math.max(0, this.#steps - LONG_STEPS);
    this.#freeLoads = FREE_LOADS;
    this.#unpaidValues = 0;
  }

  endCommand(): void {
    const shared = this.#shared;
    // Work beyond the limit was refused before it was done.
    let steps = this.#stepsGranted - (this.#steps > 0 ? this.#steps : 0);
    let bytes = this.#bytesGranted - Math.max(0, this.#bytes);
    if (this.#beside !== undefined) {
      steps += this.#beside.extraSteps;
      bytes += this.#beside.extraBytes;
      this.stepsBeside += this.#beside.steps;
      this.#beside = undefined;
    }
    if (steps > this.#ordinarySteps || bytes > this.#ordinaryBytes) shared.mayBeLarge = false;
    else {
      shared.steps -= steps;
      shared.bytes -= bytes;
    }
    shared.readBytes -= this.#readBytesGranted - this.#readBytes;
    this.#writtenBytes += bytes;
    this.stepsUsed += steps;
    this.#freeLoads = Number.POSITIVE_INFINITY;
    this.#loaded = undefined;
    this.#readBytes = Number.POSITIVE_INFINITY;
    this.#steps = Number.POSITIVE_INFINITY;
    this.#bytes = Number.POSITIVE_INFINITY;
  }

  /** A step takes about half a microsecond. */
  step(count = 1): void {
    this.#steps -= count;
    if (this.#steps >= this.#longAt) return;
    // Not `< 0`: a NaN must not lift the limit.
    if (!(this.#steps >= 0)) throw this.stepsExceeded();
    this.reportLong();
  }

  stepsExceeded(): OverBudget {
    const { exceeded, steps } = this.#limit!;
    return new OverBudget(exceeded(steps));
  }

  /** For code that counts its own steps for a long time before it calls `step`. */
  reportLong(): void {
    if (this.#longAt === 0) return;
    this.#longAt = 0;
    if (this.onLong !== undefined) allowGlobals(this.onLong);
  }

  /** For loops over the bytes of strings. */
  readBytes(bytes: number): void {
    this.step(Math.ceil(bytes / BYTES_PER_STEP));
  }

  /** Counts a large record as if it came from the disk. */
  read(key: ByteString, bytes: number): void {
    this.recordBytes += bytes;
    this.#readBytes -= bytes;
    const max = this.#config.readBytesPerCommit;
    if (this.#readBytes < 0)
      throw new OverBudget(this.#readBytesGranted < max ? POSTPONED : errors.commandReadBytes.reply(max));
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
    const shared = this.#shared;
    const scripts = (shared.scripts ??= new ByteSet());
    if (scripts.has(source)) return;
    if (source.length > shared.scriptBytes) {
      const mayFitLater = this.#scriptBytesGranted < SCRIPT_BYTES_MAX && source.length <= SCRIPT_BYTES_MAX;
      throw new OverBudget(mayFitLater ? POSTPONED : errors.commandScriptBytes.reply(SCRIPT_BYTES_MAX));
    }
    scripts.add(source);
    shared.scriptBytes -= source.length;
  }

  /** `isRewrite`: the command has written the record before. Only its last value is hashed and stored. */
  write(bytes: number, isRewrite = false): void {
    this.recordBytes += bytes;
    this.#hold(bytes + RECORD_BYTES);
    if (isRewrite) this.step(REWRITE_STEPS + Math.floor(bytes / REWRITTEN_BYTES_PER_STEP));
    else this.step(WRITE_STEPS + Math.ceil(bytes / BYTES_PER_STEP));
  }

  /** A record that the command has written is no longer in memory. */
  free(bytes: number): void {
    this.#bytes += bytes + RECORD_BYTES;
  }

  /** Counts a small record that the command reads, once: a cache, or a short part of the record, can keep it in memory. */
  load(identity: unknown, bytes: number): void {
    if (--this.#freeLoads >= 0 || bytes < LOADED_BYTES_MIN) return;
    const loaded = (this.#loaded ??= new Set());
    if (loaded.has(identity)) return;
    loaded.add(identity);
    this.#hold(bytes);
  }

  #hold(bytes: number): void {
    this.#bytes -= bytes;
    if (this.#bytes < 0) throw new OverBudget(errors.commandRecordBytes.reply(this.#config.recordBytesPerCommand));
  }
}
