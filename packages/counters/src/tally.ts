// The two counters that counted code decrements, and the limits that the kernel puts on them.
//
// An op is a call, a pass of a loop, or comparable work: about 4 ns. Bytes are estimates of what V8 allocates on a 64-bit machine. They
// include garbage, because the size of the live objects differs between replicas. No count depends on a clock or on the real heap.
import { savePositions, setPositions } from "./positions.ts";

export type Counter = "ops" | "bytes";

/**
 * The highest limit on allocated bytes that a piece of work may have. It keeps the byte counter a 32-bit integer, like the work
 * counter, so that counted code can test both at once with `(ops | bytes) < 0`.
 */
export const ALLOCATION_MAX: number = 2 ** 31 - 1;
const SLICE_OPS = 2 ** 30;
/**
 * The first portion of its work limit that a piece of work gets, in ops of about 4 ns: about 50 ms. When it is used up,
 * `TallyHost.long` is called to report that the work takes long.
 */
const FIRST_SLICE_OPS = 12_800_000;

/**
 * The work, in ops of about 4 ns, and the bytes of memory that the running code may still use. Counted code decrements both
 * numbers, and calls the function `empty` if one is negative.
 */
export const counters: Record<Counter, number> = { ops: SLICE_OPS, bytes: ALLOCATION_MAX };

/**
 * The object that counts the work and memory of the running unit of work. Outside of a unit of work it is undefined, and counted
 * code runs without limits.
 */
let running: Tally | undefined;

export const runningTally = (): Tally | undefined => running;

export interface TallyHost {
  /**
   * Called when the running code exceeds its limit on work (`ops`) or on memory (`bytes`). Returns the error that stops the
   * code, or undefined if the code may continue beyond its limits.
   */
  exceeded(counter: Counter): Error | undefined;
  /**
   * Called to report that the running code is taking a long time. The code gets its work limit in portions, and this function is
   * called each time that a portion is used up. The function's own work is not charged.
   */
  long(): void;
}

/**
 * Counts the work, in ops of about 4 ns, and the allocated bytes of the counted code that runs between the constructor and
 * `end`. Tallies can nest: the outer one pauses while the inner one runs.
 */
export class Tally {
  readonly host: TallyHost;
  /** The limit that was exceeded first: `ops` for work, or `bytes` for memory. Undefined if none was exceeded. */
  exceeded: Counter | undefined = undefined;
  /**
   * The error that has stopped the code at a limit. Once it is set, counted code throws it again at each function call and loop
   * iteration, so the code cannot catch it and continue.
   */
  error: Error | undefined = undefined;
  /** The work that the counted code has done, in ops of about 4 ns. Valid after `end`. */
  ops = 0;
  /** The peak number of bytes that the counted code had allocated. Valid after `end`. */
  bytes = 0;
  /**
   * The allocated bytes that outlive the command that has allocated them, such as those of written records. When a nested command
   * (one that another command runs) ends, these bytes are not refunded.
   */
  heldBytes = 0;
  /**
   * The result of `mark` at the last call of `keepAll`. A mark is a number of bytes that are left, so a later mark is a lower
   * number.
   */
  keptMark: number = ALLOCATION_MAX;
  /**
   * Whether the unit of work has run code whose strings may take two bytes for each character. If so, each character is charged
   * as two bytes from then on.
   */
  hasWideText = false;
  /**
   * Whether the unit of work has written to an array so far beyond its end that V8 may keep the array in a hash table. Such
   * arrays are slower, so array operations are charged more from then on.
   */
  hasSparseArrays = false;
  private readonly opsMax: number;
  private readonly bytesMax: number;
  /**
   * The part of the work limit that the running code has received so far, in ops of about 4 ns. The code receives its limit in
   * portions, each of which is put into the global object `counters`.
   */
  private grantedOps: number;
  private readonly outer = running;
  private readonly outerOps = counters.ops;
  private readonly outerBytes = counters.bytes;
  private readonly outerPositions = savePositions();

  /**
   * Starts counting the work and the memory of the running code, with the limits `opsMax` and `bytesMax`. `bytesMax` must be at
   * most `ALLOCATION_MAX`.
   */
  constructor(host: TallyHost, opsMax: number, bytesMax: number) {
    this.host = host;
    this.opsMax = opsMax;
    this.bytesMax = bytesMax;
    counters.ops = this.grantedOps = (opsMax < FIRST_SLICE_OPS ? opsMax : FIRST_SLICE_OPS) | 0;
    counters.bytes = bytesMax | 0;
    setPositions();
    running = this;
  }

  /** The bytes that the running work may still allocate. */
  get bytesLeft(): number {
    return this.exceeded === undefined ? counters.bytes : 0;
  }

  /**
   * Tests the limits on work and memory now. Counted code tests them only at function calls and loop iterations, so it can return
   * while it is above a limit. Call this method before using the code's result.
   */
  check(): void {
    if ((counters.ops | counters.bytes) < 0) this.refill(counters.ops, counters.bytes);
  }

  /**
   * Stops counting, and sets `ops` and `bytes` to the work and the memory that were used. If either limit was exceeded, both
   * are set to their limits, so the result does not depend on where exactly the code was stopped.
   */
  end(): void {
    const isWithin = this.exceeded === undefined;
    const allocated = this.bytesMax - counters.bytes;
    this.ops = isWithin ? this.grantedOps - counters.ops : this.opsMax;
    if (!isWithin || allocated > this.bytes) this.bytes = isWithin ? allocated : this.bytesMax;
    counters.ops = this.outerOps;
    counters.bytes = this.outerBytes;
    setPositions(this.outerPositions);
    running = this.outer;
  }

  /**
   * Charges for memory that stays in use after a nested command has ended, such as a written record. A negative size frees such
   * memory. The limit is not tested here, but at the next function call or loop iteration of counted code.
   */
  hold(bytes: number): void {
    if (this.exceeded !== undefined || counters.bytes < 0) return;
    const added = Math.max(bytes, -this.heldBytes);
    this.heldBytes += added;
    counters.bytes = added > counters.bytes ? -1 : (counters.bytes - added) | 0;
  }

  /**
   * Returns a marker for the amount of memory that is charged so far. Call it before a command runs another command. Afterwards,
   * pass the marker to `release` to refund the inner command's memory.
   */
  mark(): number {
    return counters.bytes + this.heldBytes;
  }

  /**
   * Refunds the memory that was allocated by a command that ran inside another command, because the inner command's objects are
   * garbage when it ends. Pass the result that the method `mark` returned before the inner command began. Memory that was passed
   * to `hold` is still in use, and stays charged.
   */
  release(mark: number): void {
    if (this.exceeded !== undefined || counters.bytes < 0) return;
    this.bytes = Math.max(this.bytes, this.bytesMax - counters.bytes);
    counters.bytes = (mark - this.heldBytes) | 0;
    if (this.keptMark < mark) this.keptMark = mark;
  }

  /**
   * Runs a function under the current limits, and then resets the counters, so that the function's work and memory are not
   * charged.
   */
  rehearse<T>(run: () => T): T {
    const own = { ...this };
    const left = { ...counters };
    const positions = savePositions();
    try {
      return run();
    } finally {
      Object.assign(this, own);
      Object.assign(counters, left);
      setPositions(positions);
    }
  }

  /**
   * Handles the case that the work counter or the memory counter has run out. The work limit is handed out in portions: if the
   * limit is not reached yet, this method grants the next portion. If a limit is exceeded, it calls `exceed`, which normally
   * throws. The arguments are the amounts that would be left, of which at least one is negative.
   */
  refill(opsLeft: number, bytesLeft: number): void {
    const used = this.grantedOps - opsLeft;
    // The negations also catch NaN.
    if (!(bytesLeft >= 0)) this.exceed("bytes");
    else if (!(used <= this.opsMax)) this.exceed("ops");
    else if (this.exceeded !== undefined) this.exceed(this.exceeded);
    else {
      const slice = Math.min(SLICE_OPS, this.opsMax - used) | 0;
      this.grantedOps = used + slice;
      counters.ops = slice;
      counters.bytes = bytesLeft | 0;
      uncounted(() => this.host.long());
    }
  }

  /**
   * Records that the limit on work or on memory is exceeded. Throws the error that `TallyHost.exceeded` returns. If that callback
   * returns no error, the code continues without limits.
   */
  exceed(counter: Counter): void {
    if (this.exceeded === undefined) {
      this.exceeded = counter;
      this.error = uncounted(() => this.host.exceeded(counter));
    }
    counters.ops = this.error === undefined ? SLICE_OPS : -1;
    counters.bytes = ALLOCATION_MAX;
    if (this.error !== undefined) throw this.error;
  }
}

function refill(opsLeft: number, bytesLeft: number): void {
  if (running !== undefined) running.refill(opsLeft, bytesLeft);
  else {
    counters.ops = SLICE_OPS;
    counters.bytes = ALLOCATION_MAX;
  }
}

/**
 * Refills the work counter of the running code, or throws if a limit is exceeded. The counter holds only a portion of the work
 * limit at a time, and counted code subtracts from it. Counted code calls this function when the work counter or the memory
 * counter has become negative.
 */
export function empty(): void {
  refill(counters.ops, counters.bytes);
}

/**
 * Charges the running unit of work for any amount of work, in ops of about 4 ns, and of memory. Tests both limits immediately.
 */
export function charge(ops: number, bytes: number): void {
  const opsLeft = counters.ops - ops;
  const bytesLeft = counters.bytes - bytes;
  if (opsLeft >= 0 && bytesLeft >= 0) {
    counters.ops = opsLeft | 0;
    counters.bytes = bytesLeft | 0;
  } else refill(opsLeft, bytesLeft);
}

/**
 * Charges for a small amount of work, in ops of about 4 ns, that happens outside of counted code, such as in the kernel or in a
 * library. The amount must not depend on a cache, because it must be equal on all replicas. This function never throws: counted
 * code tests the limit at its next function call or loop iteration.
 */
export function spend(ops: number): void {
  if (running !== undefined && counters.ops >= -SLICE_OPS) counters.ops -= ops;
}

/** Charges for memory that is allocated outside of counted code, such as by generated code. */
export function allocate(bytes: number): void {
  charge(0, bytes);
}

/**
 * Returns a marker for the amount of memory that is charged so far. Call it before code whose objects are all garbage when it
 * ends. Afterwards, pass the marker to `releaseBytes` to refund their memory.
 */
export const markBytes = (): number => running?.mark() ?? 0;

/**
 * Refunds to the running unit of work the memory that it has allocated since `markBytes` returned `mark`. No object allocated
 * since then may still be in use.
 */
export function releaseBytes(mark: number): void {
  running?.release(mark);
}

/**
 * Runs a function that no unit of work pays for, and that no limit interrupts. Use it only for a small, bounded amount of work that
 * differs between replicas or must not stop halfway. For a cache, use `cached` of `@quorate/machine`.
 */
export function uncounted<T>(run: () => T): T {
  const tally = running;
  const { bytes, ops } = counters;
  running = undefined;
  try {
    return run();
  } finally {
    running = tally;
    counters.ops = ops;
    counters.bytes = bytes;
  }
}

/** Whether the function `run` is counted code, that is, whether the build has inserted counters into it. */
export function isCounted(run: (...args: never[]) => unknown): boolean {
  return /\(--[\w$]+\.ops ?\| ?[\w$]+\.bytes\)/.test(Function.prototype.toString.call(run));
}
