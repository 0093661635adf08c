// Meters all work, so that no legal input can stop a replica. The counts depend only on the log and the state, not on caches or
// time: all replicas reject the same commands.
//
// Each unit of work has a finite meter. Each commit also has a budget of steps and bytes, like the gas limit of a block. One command per
// commit may exceed it, so that large commands do not starve; the commit budget does not pay for that command. A second such command is
// postponed.
//
// A unit has two kinds of counts. Its code declares steps, which are the price that users see. The build also makes the code of
// modules count its ops and its allocations (docs/decisions/0038). These counters stop work whose price is missing or too low.
import { ALLOCATION_MAX, type Counter, Tally, type TallyHost, uncounted } from "@quorate/counters";
import { ByteSet } from "../base/byte-map.ts";
import type { ByteString } from "../base/byte-string.ts";
import { OverBudget } from "../base/command-error.ts";
import { DEFAULT_CONFIG, type MachineConfig } from "../base/config.ts";
import { errors } from "../base/errors.ts";
import { allowGlobals } from "../base/forbidden-globals.ts";
import type { ErrorReply } from "../base/reply.ts";
import { POSTPONED } from "./postponed.ts";
import { COMPILED_MAX, SCRIPT_BYTES_MAX, type ScriptHandle } from "./script-handles.ts";

/**
 * The steps, written bytes and read bytes that a command may use even if earlier commands have spent the commit budget. Plain
 * commands and the scripts of job queues need less than this, so they never have to wait for a later commit.
 */
const STEPS_MIN = 1024;
const BYTES_MIN = 16 * 1024;
const READ_BYTES_MIN = 128 * 1024;
/**
 * The extra steps that a command may use for each byte of its arguments, even if the commit budget is spent. This allowance lets
 * many clients load data at the same time without their commands being postponed.
 */
const STEPS_PER_OWN_BYTE = 2;
const STEPS_PER_OWN_WORD = 4;
const OWN_STEPS_MAX = 200_000;
/**
 * The memory that is charged for each written record on top of its bytes. It is the overhead of keeping the record in memory
 * until it is in the store.
 */
const RECORD_BYTES = 256;
/**
 * The hard limit on the bytes that the commands of one commit may write, as a multiple of `writtenBytesPerCommit`, the bytes of
 * the commit budget. Between the budget and this limit, each command may still write enough bytes to store its own arguments.
 * Beyond this limit, commands that store further data are postponed to a later commit, because the memory would not suffice.
 */
const OVERDRAFT = 2;
/**
 * Background work cannot be refused, and may have to read and copy several of the largest elements, each of which is as large as a
 * command. So in a cluster with larger commands than the default, its limits grow by this many times the difference.
 */
const BACKGROUND_ELEMENTS = 8;
/** The fixed steps for writing a record. They also pay for hashing and storing it. */
export const WRITE_STEPS = 12;
const REWRITE_STEPS = 3;
const REWRITTEN_BYTES_PER_STEP = 512;
/**
 * The number of small records that a unit of work may read without being charged for their memory. After this many reads, the
 * unit is charged for the memory of each further record that has at least `LOADED_BYTES_MIN` bytes. Smaller records are never
 * charged, because the step limit already bounds how many of them a unit can read.
 */
const FREE_LOADS = 1024;
const LOADED_BYTES_MIN = 32;
/** The number of bytes that a loop over a string may process for one step. Such a loop takes a few nanoseconds for each byte. */
const BYTES_PER_STEP = 128;
const UNPACKED_PER_STEP = 4;

/**
 * The number of ops that are worth one step. Ops are the function calls and loop iterations that counted code counts
 * automatically, while steps are charged explicitly. A unit of work pays the higher of the two amounts. Large ordinary commands
 * use at most 30 ops per step, so they pay only their explicit steps.
 */
export const OPS_PER_STEP = 128;
/**
 * The part of a unit's automatically counted work (function calls and loop iterations) that is free, expressed in steps. With it,
 * a small command costs exactly the steps that its code charges explicitly.
 */
const FREE_STEPS = 64;
/**
 * The fraction of the configured allocation limit that a query or command always gets. Its actual limit is the configured one
 * minus the size of the records that the current commit has written, because those records still fill the heap, but never less
 * than this fraction.
 */
const ALLOCATION_SHARE_MIN = 1 / 8;
/**
 * The bytes that a passive feed may allocate even if its command has reached the allocation limit. Such a feed must not make the
 * command fail.
 */
const PASSIVE_ALLOCATION_MIN = 1024 * 1024;
/**
 * The bytes of large records that count as one step for work that gets a new read limit for each key: a passive feed, and the
 * build of an index. A refused record counts too, because the store may have loaded it.
 */
export const READ_BYTES_PER_STEP = 256;

/** The number of steps after which a command counts as long, and the budget calls `onLong`. */
const LONG_STEPS = 100_000;

/** The highest step limit that can be set. A command with this many steps takes about ten seconds. */
export const STEP_LIMIT_MAX = 20_000_000;
/** The steps for verifying one signature with the replica's native library. */
export const SIGNATURE_STEPS = 300;

/** The bytes that one step pays for when SHA-1 or SHA-256 is computed in plain JavaScript. */
export const SHA1_BYTES_PER_STEP = 32;
export const SHA256_BYTES_PER_STEP = 16;

/**
 * The meter as a module sees it: the module calls these methods to charge for the work that it does itself. A method throws
 * `OverBudget` if the running unit of work exceeds a limit.
 */
export interface Meter {
  /** The steps that the running work may still use. */
  readonly stepsLeft: number;
  /** The part of its step limit that the running work has used, from 0 to 1. */
  readonly usedShare: number;
  /** The bytes of large records (above 4 KiB) that the running unit of work may still read. */
  readonly readBytesLeft: number;
  /** Charges `count` steps; by default one. A step takes about half a microsecond. */
  step(count?: number): void;
  /** Charges the steps for a loop over `bytes` bytes of strings. By default, one step pays for 128 bytes. */
  chargeScan(bytes: number, bytesPerStep?: number): void;
  /**
   * Charges for the memory of a small object that the unit of work keeps. Repeated calls with the same `identity` are charged
   * once. The first 1,024 calls of a unit are free.
   */
  chargeMemory(identity: unknown, bytes: number): void;
  /**
   * Charges the steps for decoding this many values from a record; call it before decoding. Values are also charged when they are
   * returned in a reply, but that is not enough, because a command that fails has no such reply.
   */
  unpack(values?: number): void;
  /**
   * Reports to the replica that the running unit of work takes long. `step` does that automatically, so this method is for an
   * interpreter that adds up its steps for a long time before it calls `step`.
   */
  reportLong(): void;
}

/** The steps that one unit of work may use. */
export interface StepLimit {
  readonly steps: number;
  /** Returns the error for work that needs more steps than the limit. The error names the setting to change. */
  exceeded(steps: number): ErrorReply;
}

/** How a unit of work uses the commit budget. */
export type BudgetClass =
  /**
   * The class of limits for a command in the log. The commands of one commit share the commit budget. The first command that
   * needs more than what is left of that budget may exceed it, and is called the commit's "large" command. Each further command
   * gets only what is left, and is postponed to a later commit if it needs more.
   */
  | "share"
  /**
   * The budget class of a command that was stored earlier and runs now, such as that of a timer or a vote. It gets the full
   * limits of a command, however little is left of the commit budget, and its work is deducted from that budget afterwards. So
   * the caller must first check that the commit budget is not spent.
   */
  | "whole"
  /** The class of a query. Queries have their own `Budget`, in which each of them gets a whole commit budget. */
  | "query"
  /**
   * The budget class of deadlines and hooks. They get the highest limits. The steps and bytes that the commit's commands have
   * used are added to these limits, because deadlines and hooks finish the work that those commands have begun.
   */
  | "background";

export interface Cost {
  readonly steps: number;
  readonly bytes: number;
}

const NO_COST: Cost = { steps: 0, bytes: 0 };
const NO_COUNTS = { ops: 0, bytes: 0 };
const NO_WORDS: readonly ByteString[] = [];

/** The budget that the commands of one commit share. */
class CommitBudget {
  steps: number;
  bytes: number;
  readBytes: number;
  scriptBytes = SCRIPT_BYTES_MAX;
  /**
   * Whether the next command may exceed this budget. One command in each commit may do so, and is called the commit's large
   * command. The flag becomes false when a command has exceeded the budget.
   */
  mayBeLarge = true;
  /**
   * The steps that the commit's commands have used, including the one command in each commit that may exceed the commit budget.
   * `usedBytes` is the same total for the memory of records, and `allocatedBytes` for allocated memory.
   */
  usedSteps = 0;
  usedBytes = 0;
  allocatedBytes = 0;
  /**
   * The sizes of the large records that this commit has read, by key; `recordsBytes` is their sum. Reading a record in this map
   * again is free, because the record is assumed to be in the cache. To keep that assumption true, the map is cleared when its
   * records would no longer fit into the cache.
   */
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

/**
 * The work that passive feeds have done inside one unit of work. Such a feed has its own limits so that it cannot make the unit
 * fail.
 */
interface Passive {
  steps: number;
  /**
   * The part of `steps` that does not count against the step limit of the unit of work whose changes were recorded. It is still
   * added to the cost of that unit when the unit ends. `extraBytes` is the same for bytes.
   */
  extraSteps: number;
  extraBytes: number;
  readonly byRank: Cost[];
}

/** The steps and bytes that one unit of work may still use. */
class UnitBudget implements TallyHost {
  steps = 0;
  bytes = 0;
  readBytes = 0;
  scriptBytes = 0;
  stepsGranted = 0;
  bytesGranted = 0;
  readBytesGranted = 0;
  scriptBytesGranted = 0;
  /**
   * The number of steps up to which the command counts as ordinary. In each commit, one command may use more, even beyond the
   * commit budget; it is called the commit's "large" command. `ordinaryBytes` is the same threshold for bytes.
   */
  ordinarySteps = 0;
  ordinaryBytes = 0;
  /**
   * Whether the unit of work got its full limits. If not, it got only the rest of the commit budget, and is postponed to a later
   * commit if it needs more.
   */
  isWhole = true;
  /**
   * Whether the commit budget was already used up when this unit of work began. If so, a command that tries to start nested work
   * with full limits, such as the commands of a vote, is postponed.
   */
  isLate = false;
  /**
   * When the unit's remaining steps fall below this number, the replica is told that the unit takes long. It is set to 0 after
   * that report.
   */
  longAt = 0;
  freeLoads = FREE_LOADS;
  /**
   * The objects whose memory has been charged to this unit of work, so that each is charged only once. A record of the store is
   * listed by its key, and the map's value is then the content that the unit has last read from that record.
   */
  loaded: Map<unknown, ByteString | undefined> | undefined = undefined;
  /** The number of values that were decoded from records but are not charged yet, because together they cost less than one step. */
  unpaidValues = 0;
  /**
   * The counters with which counted code measures this unit of work: its function calls, loop iterations and allocated memory.
   * Undefined only in the budget that applies while no unit of work is running.
   */
  tally: Tally | undefined = undefined;
  passive: Passive | undefined = undefined;
  /**
   * The budget that all units of work nested inside this command share. It is as large as a commit budget. Only a command that is
   * not nested itself has one.
   */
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
/**
 * A practically unlimited number of steps or bytes. It is the limit for work that has a fixed size anyway, and for the records
 * that the kernel writes about a unit of work that has ended.
 */
const AMPLE = 2 ** 40;

export class Budget implements Meter {
  /**
   * A callback that is called once during a unit of work that exceeds `LONG_STEPS` steps. It runs in the middle of that unit, so
   * it must not use the state machine.
   */
  onLong: (() => void) | undefined;
  /**
   * Called when a unit of work exceeds the limit of one of the counters in counted code: `ops` counts function calls and loop
   * iterations, and `bytes` counts allocated memory. `isStopped` says whether the unit is stopped for that. The callback must not
   * use the state machine.
   */
  onCounterExceeded: ((counter: Counter, isStopped: boolean) => void) | undefined;
  /**
   * Called when the automatic counters show that a unit of work has done more work than its code has charged, so that the unit
   * pays `counted` steps instead of `declared`. It must not use the state machine.
   */
  onCostRaised: ((declared: number, counted: number) => void) | undefined;
  /**
   * The totals that the counters in counted code have measured for the units of work of this commit: `ops` (function calls and
   * loop iterations) and allocated `bytes`. Tests add them to the digest.
   */
  counts: Readonly<Record<Counter, number>> = NO_COUNTS;
  /**
   * Whether the automatic counters in counted code have stopped a unit of work of this commit, or raised its cost. The counts
   * depend on the compiled code, so another build of Quorate may get another result for such a commit.
   */
  hasCounterDecided = false;
  /**
   * The total steps of all units of work that have ended in this process. The total differs between replicas, so use only
   * differences: the same work increases it by the same amount on all replicas.
   */
  stepsUsed = 0;
  /** The part of `stepsUsed` that passive feeds have used. Such a feed cannot make the command fail. */
  passiveSteps = 0;
  /**
   * The total bytes by which records have grown in this process, even if the growth was undone. It counts writes only while
   * `countsGrowth` is set.
   */
  grownBytes = 0;
  countsGrowth = false;
  /**
   * The total bytes of written records, and of large records that were read, in this process. The total differs between replicas,
   * so use only the difference between two readings.
   */
  recordBytes = 0;
  readonly #config: MachineConfig;
  /**
   * The meter that is charged while no unit of work runs, for example when the kernel looks for due deadlines.
   */
  readonly #idle: UnitBudget;
  /** The budget of the running unit of work. */
  #unit: UnitBudget;
  /**
   * The budget to which work is charged now. Normally it is `#unit`, the budget of the running unit of work. While a passive feed
   * records a change of a key, it is that feed's separate budget.
   */
  #meter: UnitBudget;
  /**
   * Whether the automatic counters in counted code may stop the units of work of this commit, or raise their cost. If not, only
   * the steps that the code charges explicitly apply.
   */
  #countersDecide = true;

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

  /**
   * Prepares the budget of queries for the next one, which the counters can always stop. `heldBytes` is the size of the records
   * that an unfinished commit keeps in memory.
   */
  beginQuery(heldBytes: number): void {
    this.beginCommit(true);
    this.#idle.commitBudget.usedBytes = heldBytes;
  }

  /**
   * Resets the count of the bytes that a commit's commands have written. Call it at the end of the commit. During the commit, the
   * written records are still in memory, so their bytes reduce the memory limit of queries and of some commands. Afterwards that
   * is no longer necessary, because the records have been flushed to the store unless they are few.
   */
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

  get usedShare(): number {
    const { limit, steps, stepsGranted } = this.#meter;
    return (stepsGranted - steps) / limit.steps;
  }

  get readBytesLeft(): number {
    return this.#meter.readBytes;
  }

  /**
   * Whether the running work is a command, and so can be refused. Background work such as expiry and eviction has no sender, and
   * cannot be refused.
   */
  get isInCommand(): boolean {
    return this.#unit.budgetClass !== "background";
  }

  /**
   * The steps that the running unit of work has used itself, without those that passive feeds have used to record its changes.
   */
  get ownSteps(): number {
    const { passive, steps, stepsGranted } = this.#unit;
    return stepsGranted - steps - (passive === undefined ? 0 : passive.steps - passive.extraSteps);
  }

  /** The steps that the commands of this commit have used, including commands that timers and votes have run. */
  get usedSteps(): number {
    return this.#unit.commitBudget.usedSteps;
  }

  /** The size of the records that the commands of this commit have written, including commands that timers and votes have run. */
  get usedBytes(): number {
    return this.#unit.commitBudget.usedBytes;
  }

  /**
   * The size of the records that the commands of this commit have written, but at most twice the commit budget for written bytes.
   * Ordinary commands together cannot write more than that cap; only the one command per commit that may exceed the commit budget
   * can.
   */
  get writtenBytes(): number {
    return Math.min(this.#unit.commitBudget.usedBytes, OVERDRAFT * this.#config.writtenBytesPerCommit);
  }

  /**
   * Whether the next command may exceed the commit budget, which one command per commit may do. If not, the command is postponed
   * to a later commit if it needs more than what is left.
   */
  get mayBeLarge(): boolean {
    return this.#unit.commitBudget.mayBeLarge;
  }

  /**
   * Whether the running unit of work may use its full limits on steps and bytes. It is false for a command that may use only what
   * is left of the commit budget.
   */
  get isWhole(): boolean {
    return this.#unit.isWhole;
  }

  /** Whether the commit budget is spent, so that work that can wait for the next commit should do so. */
  get isSpent(): boolean {
    return this.#unit.commitBudget.isSpent;
  }

  /**
   * Whether the commands of this commit have used up their limit on the total size of the large records that they read
   * (`readBytesPerCommit`).
   */
  get hasReadAll(): boolean {
    return this.#unit.commitBudget.readBytes <= 0;
  }

  /** The bytes of large records that the finished commands of this commit have read, including those of background work. */
  get usedReadBytes(): number {
    return this.#config.readBytesPerCommit - this.#unit.commitBudget.readBytes;
  }

  /**
   * Treats the last command as the "large" command of this commit, which is the one command of each commit that may exceed the
   * commit budget. After this call, no further command of the commit may exceed the budget.
   */
  countAsLarge(): void {
    this.#unit.commitBudget.mayBeLarge = false;
  }

  /** Charges the commit budget for a record that the machine has read for a command, but outside of the command's unit of work. */
  chargeDiskReadOutside(bytes: number): void {
    this.#unit.commitBudget.readBytes -= bytes;
  }

  /**
   * Starts a unit of work with its own meter, which lasts until `end`. A command always gets enough steps and bytes to store its
   * own arguments (`words`), unless the commit has far exceeded its budget.
   */
  begin(budgetClass: BudgetClass, limit: StepLimit, words: readonly ByteString[] = NO_WORDS): void {
    const outer = this.#unit;
    const { commitBudget } = outer;
    const meter = new UnitBudget(this, budgetClass, limit, outer, commitBudget);
    this.#unit = this.#meter = meter;
    this.#grant(meter, words);
    let bytes = this.#config.allocatedBytesPerCommand;
    // The units inside a command share its heap. Hooks finish what the commands of their commit have begun.
    if (outer.budgetClass !== "background") bytes = Math.max(0, outer.tally!.bytesLeft);
    else if (budgetClass === "background")
      bytes = Math.min(ALLOCATION_MAX, bytes + this.#backgroundBytes + commitBudget.allocatedBytes);
    // The records of a commit stay in the heap until its end. A command that needs their memory is postponed.
    else if (budgetClass === "query" || !meter.isWhole)
      bytes = Math.max(Math.floor(ALLOCATION_SHARE_MIN * bytes), bytes - commitBudget.usedBytes);
    this.#beginTally(meter, bytes);
  }

  /** The bytes that background work may read, write and allocate in addition, because the cluster allows large values. */
  get #backgroundBytes(): number {
    return BACKGROUND_ELEMENTS * Math.max(0, this.#config.commandBytesMax - DEFAULT_CONFIG.commandBytesMax);
  }

  /** Calls `run`, whose background work may allocate `bytes` more than usual. The caller must bound `bytes` to fit the heap. */
  withAllocation(bytes: number, run: () => void): void {
    const { commitBudget } = this.#unit;
    commitBudget.allocatedBytes += bytes;
    try {
      run();
    } finally {
      commitBudget.allocatedBytes -= bytes;
    }
  }

  #beginTally(meter: UnitBudget, bytes: number): void {
    meter.tally = new Tally(meter, OPS_PER_STEP * (meter.stepsGranted + FREE_STEPS), bytes);
  }

  /**
   * Stops the automatic counters of a unit of work, and returns the steps that the unit costs. These are the steps that its code
   * has charged explicitly or, if that is more, the equivalent of its counted function calls and loop iterations.
   */
  #endTally(meter: UnitBudget): number {
    const tally = meter.tally!;
    tally.end();
    // Work beyond the limit was refused before it was done.
    const charged = meter.stepsGranted - (meter.steps > 0 ? meter.steps : 0);
    // A module can charge fractions and negative numbers. Their rounding error in `stepsUsed` would depend on the last restart.
    const declared = Math.max(0, Math.ceil(charged));
    this.counts = { ops: this.counts.ops + tally.ops, bytes: this.counts.bytes + tally.bytes };
    meter.commitBudget.allocatedBytes += tally.bytes;
    if (!this.#countersDecide) return declared;
    const counted = Math.min(meter.stepsGranted, Math.floor(tally.ops / OPS_PER_STEP) - FREE_STEPS);
    if (counted <= declared) return declared;
    this.hasCounterDecided = true;
    if (tally.exceeded === undefined) uncounted(() => allowGlobals(() => this.onCostRaised?.(declared, counted)));
    return counted;
  }

  /**
   * Handles a unit of work that has exceeded a limit of the automatic counters, on work (`ops`) or on allocated memory
   * (`bytes`). Returns the error that stops the unit, or undefined if those limits are not enforced in this commit.
   */
  counterExceeded(counter: Counter, limit: StepLimit): OverBudget | undefined {
    const isStopped = this.#countersDecide;
    this.hasCounterDecided ||= isStopped;
    allowGlobals(() => this.onCounterExceeded?.(counter, isStopped));
    if (!isStopped) return undefined;
    const { allocatedBytesPerCommand } = this.#config;
    return new OverBudget(
      counter === "ops" ? limit.exceeded(limit.steps) : errors.commandAllocation.reply(allocatedBytesPerCommand),
    );
  }

  /** The automatic counters of the running code's function calls, loop iterations and allocated memory. */
  get tally(): Tally {
    return this.#meter.tally!;
  }

  #grant(meter: UnitBudget, words: readonly ByteString[]): void {
    const config = this.#config;
    const { budgetClass, commitBudget, limit } = meter;
    if (budgetClass === "background") {
      const recordBytes = Math.max(config.recordBytesPerCommand, DEFAULT_CONFIG.recordBytesPerCommand);
      const bytes = recordBytes + this.#backgroundBytes + commitBudget.usedBytes;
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

  /** Ends the running unit of work, and charges its steps and bytes to the commit budget. */
  end(): void {
    const meter = this.#unit;
    const { passive, commitBudget } = meter;
    this.#unit = this.#meter = meter.parent!;
    const steps = this.#endTally(meter) + (passive?.extraSteps ?? 0);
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
   * Checks that the running command may start a nested unit of work that gets its own full limits, such as the commands of a
   * vote. Throws in two cases:
   *
   * - The commit budget was already spent when the command began. The command is then postponed.
   * - The command's earlier nested units have together used as much as a commit budget. The command then fails.
   */
  checkCommitBudget(): void {
    const command = this.#outermostCommand;
    if (command?.isLate === true) throw new OverBudget(POSTPONED);
    if (command?.inner?.isSpent === true) throw new OverBudget(errors.tooMuchInnerWork.reply());
  }

  /**
   * Calls `run` with a separate meter that has the step limit `limit`, and returns its result. `run` must not change any record.
   */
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

  /**
   * Returns the steps and bytes that one passive feed has used to record the changes of the running unit of work. `rank` is the
   * position of the feed among those of its database.
   */
  usedByCapture(rank: number): Cost {
    return this.#unit.passive?.byRank[rank] ?? NO_COST;
  }

  /**
   * Calls `run` with a separate meter. It is for a passive feed, which must not make the running unit of work fail. `rank` is the
   * position of the feed among those of its database.
   *
   * `most` limits the steps and bytes that `run` may use; omit it only for work of a fixed size. If `run` needs more, the method
   * returns undefined, and the caller must undo the changes that `run` has made.
   *
   * The work is charged to the commit budget and to the payers. If the commit budget is too small for it, the running unit of
   * work is postponed to a later commit.
   */
  runPassive<T>(rank: number, most: Cost | undefined, run: () => T): T | undefined {
    const outer = this.#meter;
    const { isWhole } = this.#unit;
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
      const readSteps = Math.floor((bytes - meter.readBytes) / READ_BYTES_PER_STEP);
      const usedSteps = this.#endTally(meter) + readSteps;
      const usedBytes = bytes - Math.max(0, meter.bytes);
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

  /**
   * Runs a part of the running command as a trial: afterwards, all step and byte counts are restored, as if that part had not
   * run.
   */
  rehearse<T>(run: () => T): T {
    const unit = this.#unit;
    const { counts, grownBytes, passiveSteps, recordBytes, stepsUsed } = this;
    const command = this.#outermostCommand!;
    const kept = { ...unit };
    const keptCommitBudget = { ...unit.commitBudget };
    const { inner } = command;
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

  /**
   * Charges for reading a large record from the disk. It does so whether or not the record was cached, so that all replicas
   * charge the same.
   */
  chargeDiskRead(key: ByteString, bytes: number): void {
    const meter = this.#meter;
    this.recordBytes += bytes;
    meter.readBytes -= bytes;
    const max = this.#config.readBytesPerCommit;
    if (meter.readBytes < 0)
      throw new OverBudget(meter.readBytesGranted < max ? POSTPONED : errors.commandReadBytes.reply(max));
    // The kernel's reads between units of work may depend on its caches.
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

  /**
   * Charges the running unit of work for reading a large record from the disk. It charges nothing if this commit or query has
   * read the record before, because the record is then in the cache.
   */
  chargeDiskReadOnce(key: ByteString, bytes: number): void {
    if (this.bytesRead(key) === 0) this.chargeDiskRead(key, bytes);
  }

  /**
   * Returns the size of the record with this key, if it is a large record and the current commit or query has already read it.
   * Otherwise returns 0.
   */
  bytesRead(key: ByteString): number {
    return this.#meter.commitBudget.records?.get(key) ?? 0;
  }

  unpack(values = 1): void {
    const unpaid = this.#meter.unpaidValues + values;
    this.#meter.unpaidValues = unpaid % UNPACKED_PER_STEP;
    this.step(Math.floor(unpaid / UNPACKED_PER_STEP));
  }

  /**
   * Charges the size of a script against the commit's limit for scripts, once per commit and script. It charges for compiling the
   * script even if this replica has it cached, so that all replicas charge the same.
   */
  useScript({ size: bytes, source }: ScriptHandle): void {
    const meter = this.#meter;
    const scripts = (meter.commitBudget.scripts ??= new ByteSet());
    if (scripts.has(source)) return;
    if (bytes > meter.scriptBytes) {
      const mayFitLater = meter.scriptBytesGranted < SCRIPT_BYTES_MAX && bytes <= SCRIPT_BYTES_MAX;
      throw new OverBudget(mayFitLater ? POSTPONED : errors.commandScriptBytes.reply(SCRIPT_BYTES_MAX));
    }
    // The cache of a replica forgets its scripts when it is full, so each of them may be compiled again.
    if (scripts.size >= COMPILED_MAX) scripts.clear();
    scripts.add(source);
    meter.scriptBytes -= bytes;
  }

  /**
   * Charges the steps and memory for writing a record. `isRewrite` says that the unit of work has written the record before; that
   * costs fewer steps, because only the last value is hashed and stored.
   */
  write(bytes: number, isRewrite = false): void {
    this.recordBytes += bytes;
    this.#hold(bytes + RECORD_BYTES);
    if (isRewrite) this.step(REWRITE_STEPS + Math.floor(bytes / REWRITTEN_BYTES_PER_STEP));
    else this.step(WRITE_STEPS + Math.ceil(bytes / BYTES_PER_STEP));
  }

  /**
   * Gives back to the running unit of work the memory that it was charged for writing a record of `bytes` bytes. Call it when
   * that version of the record is no longer kept in memory, because a later write has replaced it.
   */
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
   * Charges the memory of a small record that the kernel has read, because a cache or a substring can keep the record in memory.
   *
   * The caller must use the returned string instead of `record`. The store makes a new string for each read, but a record is
   * charged only once. So for a repeated read, the method returns the string of the first read, and only one copy stays in
   * memory.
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
