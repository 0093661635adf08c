// Meters all work, so that no legal input can stop a replica. The counts depend only on the log and the state, not on caches or
// time: all replicas reject the same commands.
//
// Each unit of work has a finite meter. Each commit also has a budget of steps and bytes, like the gas limit of a block. One command per
// commit may exceed it, so that large commands do not starve; the commit budget does not pay for that command. A second such command is
// postponed.
//
// A unit has two kinds of counts. Its code declares steps, which are the price that users see. The build also makes the code of
// modules count its ticks and its allocations (docs/decisions/0038). These counters stop work whose price is missing or too low.
import { ALLOCATION_MAX, type Counter, Tally, type TallyHost, uncounted } from "@quorate/counters";
import { ByteSet } from "../base/byte-map.ts";
import type { ByteString } from "../base/byte-string.ts";
import { OverBudget } from "../base/command-error.ts";
import { DEFAULT_CONFIG, type MachineConfig } from "../base/config.ts";
import { errors } from "../base/errors.ts";
import { allowGlobals } from "../base/forbidden-globals.ts";
import type { ErrorReply } from "../base/reply.ts";
import { POSTPONED } from "./postponed.ts";
import { COMPILED_MAX, SCRIPT_BYTES_MAX, scriptSize } from "./script-size.ts";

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
/** If the commands of a commit have written this many times its limit, further data is postponed: the memory would not suffice. */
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
const UNPACKED_PER_STEP = 4;

/** A unit costs a step for this many ticks, unless it has declared more steps. Large ordinary commands use at most 30 for a step. */
export const TICKS_PER_STEP = 128;
/** The ticks of this many steps cost nothing, so that a small command has the price that it declares. */
const FREE_STEPS = 64;
/** Beside the records of a large command, a query or another command may allocate at least this share of its limit. */
const ALLOCATION_SHARE_MIN = 1 / 8;
/** A passive capture may allocate this much, even if its command has nothing left. */
const PASSIVE_ALLOCATION_MIN = 1024 * 1024;

/** After this many steps of a command, the budget calls `onLong`. */
const LONG_STEPS = 100_000;

/** The highest limit of steps. Such a command takes about ten seconds. */
export const STEP_LIMIT_MAX = 20_000_000;
/** For a signature that the replica checks with its native library. */
export const SIGNATURE_STEPS = 300;

/** For hashes in plain JavaScript. */
export const SHA1_BYTES_PER_STEP = 32;
export const SHA256_BYTES_PER_STEP = 16;

/** Counts the work that a module does itself. A function throws `OverBudget` if the running unit of work exceeds a limit. */
export interface Meter {
  /** The steps that the running work may still use. */
  readonly stepsLeft: number;
  /** The bytes of large records that the running work may still read. */
  readonly readBytesLeft: number;
  /** Counts steps; by default one. A step takes about half a microsecond. */
  step(count?: number): void;
  /** Counts a loop over the bytes of strings. By default, a step pays for 128 bytes. */
  chargeScan(bytes: number, bytesPerStep?: number): void;
  /** Counts a small object that the unit keeps in memory, once for each `identity`. The first 1,024 of them are free. */
  chargeMemory(identity: unknown, bytes: number): void;
  /** Counts values of a record before they are unpacked. The reply counts them too, but only if the command succeeds. */
  unpack(values?: number): void;
  /** Tells the replica that the work takes long. An interpreter calls it if it counts its own steps for a long time before `step`. */
  reportLong(): void;
}

/** The steps that one unit of work may use. */
export interface StepLimit {
  readonly steps: number;
  /** The error for work that needs more. It names the setting. */
  exceeded(steps: number): ErrorReply;
}

/** How a unit of work uses the commit budget. */
export type BudgetClass =
  /** A command of the log gets what is left of the commit budget. If it needs more after the large command, it is postponed. */
  | "share"
  /** A stored command gets its whole limits, and the commit budget counts it afterwards. Its caller first checks that budget. */
  | "whole"
  /** A query has a commit budget of its own. */
  | "query"
  /** Deadlines and hooks finish what commands have begun. They get the highest limits, and what those commands have used. */
  | "background";

export interface Cost {
  readonly steps: number;
  readonly bytes: number;
}

const NO_COST: Cost = { steps: 0, bytes: 0 };
const NO_COUNTS = { ticks: 0, bytes: 0 };
const NO_WORDS: readonly ByteString[] = [];

/** What the commands of a commit, or one query, have left together. */
class CommitBudget {
  steps: number;
  bytes: number;
  readBytes: number;
  scriptBytes = SCRIPT_BYTES_MAX;
  /** No command was large yet. */
  mayBeLarge = true;
  /** Including the large command. */
  usedSteps = 0;
  usedBytes = 0;
  allocatedBytes = 0;
  /** The sizes of the large records that were read, by key, and their sum. They must fit into the cache, because they are free now. */
  records: Map<ByteString, number> | undefined = undefined;
  recordsBytes = 0;
  scripts: ByteSet | undefined = undefined;

  constructor({ readBytesPerCommit, stepsPerCommit, writtenBytesPerCommit }: MachineConfig) {
    this.steps = stepsPerCommit;
    this.bytes = writtenBytesPerCommit;
    this.readBytes = readBytesPerCommit;
  }

  get isSpent(): boolean {
    return !this.mayBeLarge || this.steps <= 0 || this.bytes <= 0 || this.readBytes <= 0 || this.scriptBytes < 0;
  }
}

/** The work of the passive captures of one unit. */
interface Passive {
  steps: number;
  /** The part that the limits of the unit have not counted. */
  extraSteps: number;
  extraBytes: number;
  readonly byRank: Cost[];
}

/** What one unit of work may still use. */
class UnitBudget implements TallyHost {
  steps = 0;
  bytes = 0;
  readBytes = 0;
  scriptBytes = 0;
  stepsGranted = 0;
  bytesGranted = 0;
  readBytesGranted = 0;
  scriptBytesGranted = 0;
  /** The command is large if it uses more. */
  ordinarySteps = 0;
  ordinaryBytes = 0;
  /** The unit has its whole limits. Otherwise it is postponed if it exceeds them. */
  isWhole = true;
  /** The commit budget was spent when the unit began. */
  isLate = false;
  /** With fewer steps left, the unit is long. From then on 0. */
  longAt = 0;
  freeLoads = FREE_LOADS;
  /** The objects that `chargeMemory` has counted. The key of a record has the value that the unit has read last. */
  loaded: Map<unknown, ByteString | undefined> | undefined = undefined;
  /** Unpacked values that make no whole step yet. */
  unpaidValues = 0;
  /** Counts the ticks and allocations. Undefined only between units. */
  tally: Tally | undefined = undefined;
  passive: Passive | undefined = undefined;
  /** Of an outermost command: what the units inside it have left together. */
  inner: CommitBudget | undefined = undefined;
  readonly budgetClass: BudgetClass;
  readonly limit: StepLimit;
  readonly parent: UnitBudget | undefined;
  commitBudget: CommitBudget;
  readonly budget: Budget;

  constructor(
    budget: Budget,
    budgetClass: BudgetClass,
    limit: StepLimit,
    parent: UnitBudget | undefined,
    commitBudget: CommitBudget,
  ) {
    this.budget = budget;
    this.budgetClass = budgetClass;
    this.limit = limit;
    this.parent = parent;
    this.commitBudget = commitBudget;
  }

  give(steps: number, bytes: number, readBytes: number, scriptBytes: number): void {
    this.steps = this.stepsGranted = steps;
    this.bytes = this.bytesGranted = bytes;
    this.readBytes = this.readBytesGranted = readBytes;
    this.scriptBytes = this.scriptBytesGranted = scriptBytes;
    this.longAt = Math.max(0, steps - LONG_STEPS);
  }

  exceeded(counter: Counter): Error | undefined {
    return this.budget.counterExceeded(counter, this.limit);
  }

  long(): void {
    this.budget.reportLong();
  }
}

export const BACKGROUND_LIMIT: StepLimit = { steps: STEP_LIMIT_MAX, exceeded: errors.backgroundSteps.reply };
/** For a fixed amount of work, and for the records that the kernel writes about a unit that has ended. */
const AMPLE = 2 ** 40;

export class Budget implements Meter {
  /** Called once in a unit of work that takes long. It must not use the machine. */
  onLong: (() => void) | undefined;
  /** Called when a unit exceeds the limit of a counter. It must not use the machine. */
  onCounterExceeded: ((counter: Counter, isStopped: boolean) => void) | undefined;
  /** Called when a unit pays for more steps than it has declared. It must not use the machine. */
  onCostRaised: ((declared: number, counted: number) => void) | undefined;
  /** The ticks and the allocated bytes of the units of this commit. Tests add them to the digest. */
  counts: Readonly<Record<Counter, number>> = NO_COUNTS;
  /** Whether a counter has stopped a unit of this commit, or raised its cost. Another build may give such a commit another result. */
  hasCounterDecided = false;
  /** The steps of all units that this process has ended. Only a difference is the same on all replicas. */
  stepsUsed = 0;
  /** The part of `stepsUsed` that passive captures have used. */
  passiveSteps = 0;
  /** The same for the bytes by which records have grown, also if that was undone. Only complete while `countsGrowth`. */
  grownBytes = 0;
  countsGrowth = false;
  /** As `stepsUsed`, for the bytes of written records and of large records that were read. */
  recordBytes = 0;
  readonly #config: MachineConfig;
  /** Between units. No code of a feature runs on it. */
  readonly #idle: UnitBudget;
  /** Of the running unit. */
  #unit: UnitBudget;
  /** `#unit`, or that of a passive capture inside it. */
  #meter: UnitBudget;
  /** Otherwise only the declared steps apply to the units of the commit. The counters always stop a query. */
  #countersDecide = true;
  #isInQuery = false;

  constructor(config: MachineConfig) {
    this.#config = config;
    this.#meter =
      this.#unit =
      this.#idle =
        new UnitBudget(this, "background", BACKGROUND_LIMIT, undefined, new CommitBudget(config));
    this.#refillIdle();
  }

  beginCommit(countersDecide: boolean): void {
    this.#countersDecide = countersDecide;
    this.counts = NO_COUNTS;
    this.hasCounterDecided = false;
    this.#idle.commitBudget = new CommitBudget(this.#config);
    this.#refillIdle();
  }

  /** The records of the commit are in the store now, or they are few. */
  endCommit(): void {
    this.#idle.commitBudget.usedBytes = 0;
  }

  #refillIdle(): void {
    this.#idle.give(AMPLE, AMPLE, AMPLE, 0);
    this.#idle.freeLoads = AMPLE;
    this.#idle.longAt = 0;
  }

  get stepsLeft(): number {
    return this.#meter.steps;
  }

  get readBytesLeft(): number {
    return this.#meter.readBytes;
  }

  /** Whether the running work is a command. Its sender learns of a refusal; expiry and eviction cannot be refused. */
  get isInCommand(): boolean {
    return this.#unit.budgetClass !== "background";
  }

  /** Steps that the running unit has used, without its passive captures. */
  get ownSteps(): number {
    const { passive, steps, stepsGranted } = this.#unit;
    return stepsGranted - steps - (passive === undefined ? 0 : passive.steps - passive.extraSteps);
  }

  /** Steps that the commands of this commit have used, including stored commands. */
  get usedSteps(): number {
    return this.#unit.commitBudget.usedSteps;
  }

  /** Size of the records that the commands of this commit have written, including stored commands. */
  get usedBytes(): number {
    return this.#unit.commitBudget.usedBytes;
  }

  /** Size of the records that the commands of this commit have written, up to what commands that are not large can write. */
  get writtenBytes(): number {
    return Math.min(this.#unit.commitBudget.usedBytes, OVERDRAFT * this.#config.writtenBytesPerCommit);
  }

  /** Whether the next command gets its whole limits. Otherwise it is postponed if it exceeds what it gets. */
  get mayBeLarge(): boolean {
    return this.#unit.commitBudget.mayBeLarge;
  }

  /** Whether the running unit has its whole limits. */
  get isWhole(): boolean {
    return this.#unit.isWhole;
  }

  /** Whether work that can wait for the next commit should do so. */
  get isSpent(): boolean {
    return this.#unit.commitBudget.isSpent;
  }

  /** Whether this commit has read as many bytes of large records as it may. */
  get hasReadAll(): boolean {
    return this.#unit.commitBudget.readBytes <= 0;
  }

  /** The last command was the large one of this commit. */
  countAsLarge(): void {
    this.#unit.commitBudget.mayBeLarge = false;
  }

  /** Counts a record that the machine has read for a command, but outside of it. */
  chargeDiskReadOutside(bytes: number): void {
    this.#unit.commitBudget.readBytes -= bytes;
  }

  /** Gives a unit of work its meter, until `end`. A command may always store its `words`, unless the commit has far exceeded its budget. */
  begin(budgetClass: BudgetClass, limit: StepLimit, words: readonly ByteString[] = NO_WORDS): void {
    const outer = this.#unit;
    const commitBudget = budgetClass === "query" ? new CommitBudget(this.#config) : outer.commitBudget;
    const meter = new UnitBudget(this, budgetClass, limit, outer, commitBudget);
    this.#unit = this.#meter = meter;
    if (budgetClass === "query") this.#isInQuery = true;
    this.#grant(meter, words);
    let bytes = this.#config.allocatedBytesPerCommand;
    // The units inside a command share its heap. Hooks finish what the commands of their commit have begun.
    if (outer.budgetClass !== "background") bytes = Math.max(0, outer.tally!.bytesLeft);
    else if (budgetClass === "background") bytes = Math.min(ALLOCATION_MAX, bytes + commitBudget.allocatedBytes);
    // The records of a commit stay in the heap until its end. A command that needs their memory is postponed.
    else if (budgetClass === "query" || !meter.isWhole)
      bytes = Math.max(Math.floor(ALLOCATION_SHARE_MIN * bytes), bytes - outer.commitBudget.usedBytes);
    this.#beginTally(meter, bytes);
  }

  #beginTally(meter: UnitBudget, bytes: number): void {
    meter.tally = new Tally(meter, TICKS_PER_STEP * (meter.stepsGranted + FREE_STEPS), bytes);
  }

  /** Ends the tally of a meter. Returns its steps: the declared ones, or more if its ticks stand for more. */
  #endTally(meter: UnitBudget): number {
    const tally = meter.tally!;
    tally.end();
    // Work beyond the limit was refused before it was done.
    const declared = meter.stepsGranted - (meter.steps > 0 ? meter.steps : 0);
    if (!this.#isInQuery) {
      this.counts = { ticks: this.counts.ticks + tally.ticks, bytes: this.counts.bytes + tally.bytes };
      meter.commitBudget.allocatedBytes += tally.bytes;
      if (!this.#countersDecide) return declared;
    }
    const counted = Math.min(meter.stepsGranted, Math.floor(tally.ticks / TICKS_PER_STEP) - FREE_STEPS);
    if (counted <= declared) return declared;
    if (this.#isInQuery) return counted;
    this.hasCounterDecided = true;
    if (tally.exceeded === undefined) uncounted(() => allowGlobals(() => this.onCostRaised?.(declared, counted)));
    return counted;
  }

  /** Returns the error for a unit that has exceeded the limit of a counter, or undefined if the counters do not decide. */
  counterExceeded(counter: Counter, limit: StepLimit): OverBudget | undefined {
    const isStopped = this.#isInQuery || this.#countersDecide;
    this.hasCounterDecided ||= isStopped && !this.#isInQuery;
    allowGlobals(() => this.onCounterExceeded?.(counter, isStopped));
    if (!isStopped) return undefined;
    const { allocatedBytesPerCommand } = this.#config;
    return new OverBudget(
      counter === "ticks" ? limit.exceeded(limit.steps) : errors.commandAllocation.reply(allocatedBytesPerCommand),
    );
  }

  /** The counters of the running work. */
  get tally(): Tally {
    return this.#meter.tally!;
  }

  #grant(meter: UnitBudget, words: readonly ByteString[]): void {
    const config = this.#config;
    const { budgetClass, commitBudget, limit } = meter;
    if (budgetClass === "background") {
      const bytes =
        Math.max(config.recordBytesPerCommand, DEFAULT_CONFIG.recordBytesPerCommand) + commitBudget.usedBytes;
      meter.give(limit.steps + commitBudget.usedSteps, bytes, bytes, 0);
      return;
    }
    let bytes = 0;
    for (const word of words) bytes += word.length;
    const ownSteps = Math.min(OWN_STEPS_MAX, STEPS_PER_OWN_BYTE * bytes + STEPS_PER_OWN_WORD * words.length);
    const ownBytes = 2 * bytes + RECORD_BYTES * words.length;
    const isExhausted = commitBudget.bytes - ownBytes < (1 - OVERDRAFT) * config.writtenBytesPerCommit;
    meter.ordinarySteps = Math.max(commitBudget.steps, STEPS_MIN + ownSteps);
    meter.ordinaryBytes = Math.max(commitBudget.bytes, BYTES_MIN + (isExhausted ? 0 : ownBytes));
    if (budgetClass !== "share") {
      meter.give(limit.steps, config.recordBytesPerCommand, config.readBytesPerCommit, SCRIPT_BYTES_MAX);
      return;
    }
    meter.isWhole = commitBudget.mayBeLarge;
    meter.isLate = commitBudget.isSpent;
    meter.give(
      meter.isWhole ? limit.steps : Math.min(limit.steps, meter.ordinarySteps),
      meter.isWhole ? config.recordBytesPerCommand : meter.ordinaryBytes,
      Math.max(commitBudget.readBytes, READ_BYTES_MIN),
      Math.max(commitBudget.scriptBytes, 0),
    );
  }

  /** Ends the running unit, and counts its work. */
  end(): void {
    const meter = this.#unit;
    const { passive, commitBudget } = meter;
    this.#unit = this.#meter = meter.parent!;
    const steps = this.#endTally(meter) + (passive?.extraSteps ?? 0);
    if (meter.budgetClass === "query") this.#isInQuery = false;
    if (this.#unit.budgetClass !== "background") this.#unit.tally!.hold(meter.tally!.heldBytes);
    this.stepsUsed += steps;
    this.passiveSteps += passive?.steps ?? 0;
    if (meter.budgetClass === "background") return;
    const bytes = meter.bytesGranted - Math.max(0, meter.bytes) + (passive?.extraBytes ?? 0);
    const isLarge = commitBudget.mayBeLarge && (steps > meter.ordinarySteps || bytes > meter.ordinaryBytes);
    if (isLarge) commitBudget.mayBeLarge = false;
    deduct(commitBudget, meter, isLarge ? NO_COST : { steps, bytes });
    commitBudget.usedSteps += steps;
    commitBudget.usedBytes += bytes;
    const command = this.#outermostCommand;
    if (command !== undefined) deduct((command.inner ??= new CommitBudget(this.#config)), meter, { steps, bytes });
  }

  get #outermostCommand(): UnitBudget | undefined {
    let found: UnitBudget | undefined;
    for (let meter = this.#unit; meter.budgetClass !== "background"; meter = meter.parent!) found = meter;
    return found;
  }

  /**
   * Call it before a command starts a unit with whole limits. If earlier commands have spent the commit budget, the command is
   * postponed. If its own earlier units have used as much, it fails.
   */
  checkCommitBudget(): void {
    const command = this.#outermostCommand;
    if (command?.isLate === true) throw new OverBudget(POSTPONED);
    if (command?.inner?.isSpent === true) throw new OverBudget(errors.tooMuchInnerWork.reply());
  }

  /** Runs a function that changes no record, with a meter of its own. */
  child<T>(limit: StepLimit, run: () => T): T {
    this.begin("whole", limit);
    try {
      const result = run();
      this.tally.check();
      return result;
    } finally {
      this.end();
    }
  }

  /** What the passive capture of this rank has used in the running unit. */
  usedByCapture(rank: number): Cost {
    return this.#unit.passive?.byRank[rank] ?? NO_COST;
  }

  /**
   * Runs a passive capture, which must not make the running unit fail. Returns undefined if it exceeds `most`; the caller then
   * undoes it. The commit budget and the payers count the work. If that budget is too small for it, the unit is postponed.
   * Without `most`, the work has a fixed size.
   */
  runPassive<T>(rank: number, most: Cost | undefined, run: () => T): T | undefined {
    const [outer, { isWhole }] = [this.#meter, this.#unit];
    const passive = (this.#unit.passive ??= { steps: 0, extraSteps: 0, extraBytes: 0, byRank: [] });
    const steps = Math.min(most?.steps ?? AMPLE, isWhole ? AMPLE : outer.steps);
    const bytes = Math.min(most?.bytes ?? AMPLE, isWhole ? AMPLE : outer.bytes);
    const meter = (this.#meter = new UnitBudget(this, outer.budgetClass, outer.limit, outer, outer.commitBudget));
    meter.give(steps, bytes, bytes, 0);
    meter.freeLoads = AMPLE;
    const longAt = (meter.longAt = outer.longAt === 0 ? 0 : Math.max(0, steps - LONG_STEPS + passive.steps));
    this.#beginTally(meter, Math.max(PASSIVE_ALLOCATION_MIN, outer.tally?.bytesLeft ?? 0));
    try {
      const result = run();
      meter.tally!.check();
      return result;
    } catch (error) {
      if (error instanceof OverBudget && isWhole) return undefined;
      throw error;
    } finally {
      this.#meter = outer;
      const [usedSteps, usedBytes] = [this.#endTally(meter), bytes - Math.max(0, meter.bytes)];
      const before = this.usedByCapture(rank);
      passive.byRank[rank] = { steps: before.steps + usedSteps, bytes: before.bytes + usedBytes };
      passive.steps += usedSteps;
      if (isWhole) {
        passive.extraSteps += usedSteps;
        passive.extraBytes += usedBytes;
      } else {
        outer.steps -= usedSteps;
        outer.bytes -= usedBytes;
      }
      this.chargeDiskReadOutside(bytes - Math.max(0, meter.readBytes));
      if (meter.longAt !== longAt) outer.longAt = 0;
    }
  }

  /** Runs a part of the running command, and then forgets its work. */
  rehearse<T>(run: () => T): T {
    const unit = this.#unit;
    const { counts, grownBytes, passiveSteps, recordBytes, stepsUsed } = this;
    const command = this.#outermostCommand!;
    const [kept, keptCommitBudget, { inner }] = [{ ...unit }, { ...unit.commitBudget }, command];
    unit.loaded &&= new Map(unit.loaded);
    unit.passive &&= { ...unit.passive, byRank: [...unit.passive.byRank] };
    unit.commitBudget.records = new Map(unit.commitBudget.records);
    unit.commitBudget.scripts &&= new ByteSet(unit.commitBudget.scripts);
    command.inner &&= Object.assign(new CommitBudget(this.#config), command.inner);
    try {
      return unit.tally!.rehearse(run);
    } finally {
      Object.assign(unit, kept);
      Object.assign(unit.commitBudget, keptCommitBudget);
      Object.assign(this, { counts, grownBytes, passiveSteps, recordBytes, stepsUsed });
      command.inner = inner;
    }
  }

  step(count = 1): void {
    const meter = this.#meter;
    meter.steps -= count;
    if (meter.steps >= meter.longAt) return;
    // Not `< 0`: a NaN must not lift the limit.
    if (!(meter.steps >= 0)) throw new OverBudget(meter.limit.exceeded(meter.limit.steps));
    this.reportLong();
  }

  reportLong(): void {
    if (this.#meter.longAt === 0) return;
    this.#meter.longAt = 0;
    uncounted(() => allowGlobals(() => this.onLong?.()));
  }

  chargeScan(bytes: number, bytesPerStep: number = BYTES_PER_STEP): void {
    this.step(Math.ceil(bytes / bytesPerStep));
  }

  /** Counts a large record as if it came from the disk. */
  chargeDiskRead(key: ByteString, bytes: number): void {
    const meter = this.#meter;
    this.recordBytes += bytes;
    meter.readBytes -= bytes;
    const max = this.#config.readBytesPerCommit;
    if (meter.readBytes < 0)
      throw new OverBudget(meter.readBytesGranted < max ? POSTPONED : errors.commandReadBytes.reply(max));
    // Metrics and other readers outside of the log use the idle meter, on one replica only and also during a commit.
    if (meter === this.#idle) return;
    const { commitBudget } = meter;
    const records = (commitBudget.records ??= new Map());
    commitBudget.recordsBytes += bytes - (records.get(key) ?? 0);
    // A commit can read more than its limit: each command gets `READ_BYTES_MIN`, and other units have limits of their own.
    if (commitBudget.recordsBytes > max) {
      records.clear();
      commitBudget.recordsBytes = bytes;
    }
    records.set(key, bytes);
  }

  /** As `chargeDiskRead`, unless this commit or query has read the record before: then it is in the cache. */
  chargeDiskReadOnce(key: ByteString, bytes: number): void {
    if (this.bytesRead(key) === 0) this.chargeDiskRead(key, bytes);
  }

  /** The size of a large record that this commit or query has read; 0 for others. */
  bytesRead(key: ByteString): number {
    return this.#meter.commitBudget.records?.get(key) ?? 0;
  }

  unpack(values = 1): void {
    const unpaid = this.#meter.unpaidValues + values;
    this.#meter.unpaidValues = unpaid % UNPACKED_PER_STEP;
    this.step(Math.floor(unpaid / UNPACKED_PER_STEP));
  }

  /** Counts a script as if no replica had compiled it before this commit. */
  useScript(source: ByteString): void {
    const meter = this.#meter;
    const scripts = (meter.commitBudget.scripts ??= new ByteSet());
    if (scripts.has(source)) return;
    const bytes = scriptSize(source);
    if (bytes > meter.scriptBytes) {
      const mayFitLater = meter.scriptBytesGranted < SCRIPT_BYTES_MAX && bytes <= SCRIPT_BYTES_MAX;
      throw new OverBudget(mayFitLater ? POSTPONED : errors.commandScriptBytes.reply(SCRIPT_BYTES_MAX));
    }
    // The cache of a replica forgets its scripts when it is full, so each of them may be compiled again.
    if (scripts.size >= COMPILED_MAX) scripts.clear();
    scripts.add(source);
    meter.scriptBytes -= bytes;
  }

  /** `isRewrite`: the unit has written the record before. Only its last value is hashed and stored. */
  write(bytes: number, isRewrite = false): void {
    this.recordBytes += bytes;
    this.#hold(bytes + RECORD_BYTES);
    if (isRewrite) this.step(REWRITE_STEPS + Math.floor(bytes / REWRITTEN_BYTES_PER_STEP));
    else this.step(WRITE_STEPS + Math.ceil(bytes / BYTES_PER_STEP));
  }

  /** A record that the unit has written is no longer in memory. */
  free(bytes: number): void {
    this.#meter.bytes += bytes + RECORD_BYTES;
    this.#meter.tally?.hold(-bytes - RECORD_BYTES);
  }

  chargeMemory(identity: unknown, bytes: number): void {
    const meter = this.#meter;
    if (--meter.freeLoads >= 0 || bytes < LOADED_BYTES_MIN) return;
    const loaded = (meter.loaded ??= new Map());
    if (loaded.has(identity)) return;
    loaded.set(identity, undefined);
    this.#hold(bytes);
  }

  /**
   * Counts a small record that the kernel has read: a cache, or a short part of the record, can keep it in memory. The record counts
   * once, but the store makes a new string for each read. So the caller must use the result, which is the string of the first read.
   */
  chargeSmallRead(key: ByteString, record: ByteString): ByteString {
    this.chargeMemory(key, record.length);
    const { loaded } = this.#meter;
    if (loaded === undefined || record.length < LOADED_BYTES_MIN) return record;
    const known = loaded.get(key);
    if (known === record) return known;
    loaded.set(key, record);
    return record;
  }

  #hold(bytes: number): void {
    this.#meter.bytes -= bytes;
    this.#meter.tally?.hold(bytes);
    if (this.#meter.bytes < 0)
      throw new OverBudget(errors.commandRecordBytes.reply(this.#config.recordBytesPerCommand));
  }
}

function deduct(commitBudget: CommitBudget, meter: UnitBudget, { steps, bytes }: Cost): void {
  commitBudget.steps -= steps;
  commitBudget.bytes -= bytes;
  commitBudget.readBytes -= meter.readBytesGranted - meter.readBytes;
  commitBudget.scriptBytes -= meter.scriptBytesGranted - meter.scriptBytes;
}
