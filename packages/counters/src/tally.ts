// The two counters that counted code decrements, and the limits that the kernel puts on them.
//
// A tick is a call, a pass of a loop, or comparable work: about 4 ns. Bytes are estimates of what V8 allocates on a 64-bit machine. They
// include garbage, because the size of the live objects differs between replicas. No count depends on a clock or on the real heap.

export type Counter = "ticks" | "bytes";

/** The highest limit for bytes. Both counters stay 32-bit integers, so that one comparison tests both. */
export const ALLOCATION_MAX: number = 2 ** 31 - 1;
const SLICE_TICKS = 2 ** 30;
/** The first slice of ticks ends after about 50 ms. The host then learns that the work takes long. */
const FIRST_SLICE_TICKS = 12_800_000;

/** What the running code may still use. Counted code decrements both, and calls `empty` if one is negative. */
export const counters: Record<Counter, number> = { ticks: SLICE_TICKS, bytes: ALLOCATION_MAX };

/** Undefined outside of a unit of work. Counted code then runs without limits. */
let running: Tally | undefined;

export const runningTally = (): Tally | undefined => running;

export interface TallyHost {
  /** Returns the error that ends the work, or undefined if the work may exceed its limits. */
  exceeded(counter: Counter): Error | undefined;
  /** The work takes long. The function runs without counters. */
  long(): void;
}

/** Counts one piece of work, from the constructor until `end`. Tallies nest: the outer one pauses meanwhile. */
export class Tally {
  readonly host: TallyHost;
  /** The first counter that has passed its limit. */
  exceeded: Counter | undefined = undefined;
  /** Once it is set, each tick throws this error again. So counted code cannot catch it and continue. */
  error: Error | undefined = undefined;
  /** The ticks of the work. Valid after `end`. */
  ticks = 0;
  /** The most bytes that the work has had allocated at one time. Valid after `end`. */
  bytes = 0;
  /** The bytes that stay in memory after a nested command has ended. */
  heldBytes = 0;
  /** Whether code has run whose strings may take two bytes for each character. */
  hasWideText = false;
  /** Whether the work has left a large gap in an array. V8 keeps such an array in a hash table. */
  hasSparseArrays = false;
  private readonly ticksMax: number;
  private readonly bytesMax: number;
  /** The ticks that `counters` has received so far. */
  private grantedTicks: number;
  private readonly outer = running;
  private readonly outerTicks = counters.ticks;
  private readonly outerBytes = counters.bytes;

  /** `bytesMax` is at most `ALLOCATION_MAX`. */
  constructor(host: TallyHost, ticksMax: number, bytesMax: number) {
    this.host = host;
    this.ticksMax = ticksMax;
    this.bytesMax = bytesMax;
    counters.ticks = this.grantedTicks = (ticksMax < FIRST_SLICE_TICKS ? ticksMax : FIRST_SLICE_TICKS) | 0;
    counters.bytes = bytesMax | 0;
    running = this;
  }

  /** The bytes that the running work may still allocate. */
  get bytesLeft(): number {
    return this.exceeded === undefined ? counters.bytes : 0;
  }

  /** Counted code tests the counters only at its ticks, so call this before the result of the work counts. */
  check(): void {
    if ((counters.ticks | counters.bytes) < 0) this.refill(counters.ticks, counters.bytes);
  }

  /** Ends the work. Work that has exceeded a limit counts as having used both limits, wherever it has stopped. */
  end(): void {
    const isWithin = this.exceeded === undefined;
    const allocated = this.bytesMax - counters.bytes;
    this.ticks = isWithin ? this.grantedTicks - counters.ticks : this.ticksMax;
    if (!isWithin || allocated > this.bytes) this.bytes = isWithin ? allocated : this.bytesMax;
    counters.ticks = this.outerTicks;
    counters.bytes = this.outerBytes;
    running = this.outer;
  }

  /** Counts memory that outlives a nested command, such as a written record. A negative size frees it. The next tick tests the limit. */
  hold(bytes: number): void {
    if (this.exceeded !== undefined || counters.bytes < 0) return;
    const added = Math.max(bytes, -this.heldBytes);
    this.heldBytes += added;
    counters.bytes = added > counters.bytes ? -1 : (counters.bytes - added) | 0;
  }

  /** Call it before a nested command, and pass the result to `release`. */
  mark(): number {
    return counters.bytes + this.heldBytes;
  }

  /** The objects of a nested command are garbage when it ends, so the outer command gets those bytes back. */
  release(mark: number): void {
    if (this.exceeded !== undefined || counters.bytes < 0) return;
    this.bytes = Math.max(this.bytes, this.bytesMax - counters.bytes);
    counters.bytes = (mark - this.heldBytes) | 0;
  }

  /** Runs a function, and then forgets its counts. */
  rehearse<T>(run: () => T): T {
    const [own, left] = [{ ...this }, { ...counters }];
    try {
      return run();
    } finally {
      Object.assign(this, own);
      Object.assign(counters, left);
    }
  }

  /** Gets what the counters would have left, if one of them is negative. Throws, or gives the counters their next slice. */
  refill(ticksLeft: number, bytesLeft: number): void {
    const used = this.grantedTicks - ticksLeft;
    // The negations also catch NaN.
    if (!(bytesLeft >= 0)) this.exceed("bytes");
    else if (!(used <= this.ticksMax)) this.exceed("ticks");
    else if (this.exceeded !== undefined) this.exceed(this.exceeded);
    else {
      const slice = Math.min(SLICE_TICKS, this.ticksMax - used) | 0;
      this.grantedTicks = used + slice;
      counters.ticks = slice;
      counters.bytes = bytesLeft | 0;
      uncounted(() => this.host.long());
    }
  }

  /** Throws, unless the host lets the work exceed its limits. */
  exceed(counter: Counter): void {
    if (this.exceeded === undefined) {
      this.exceeded = counter;
      this.error = uncounted(() => this.host.exceeded(counter));
    }
    counters.ticks = this.error === undefined ? SLICE_TICKS : -1;
    counters.bytes = ALLOCATION_MAX;
    if (this.error !== undefined) throw this.error;
  }
}

function refill(ticksLeft: number, bytesLeft: number): void {
  if (running !== undefined) running.refill(ticksLeft, bytesLeft);
  else {
    counters.ticks = SLICE_TICKS;
    counters.bytes = ALLOCATION_MAX;
  }
}

/** Counted code calls it when a counter is negative. */
export function empty(): void {
  refill(counters.ticks, counters.bytes);
}

/** Counts work of any size, and tests both limits. */
export function charge(ticks: number, bytes: number): void {
  const ticksLeft = counters.ticks - ticks;
  const bytesLeft = counters.bytes - bytes;
  if (ticksLeft >= 0 && bytesLeft >= 0) {
    counters.ticks = ticksLeft | 0;
    counters.bytes = bytesLeft | 0;
  } else refill(ticksLeft, bytesLeft);
}

/**
 * Counts a small amount of work that the build cannot see, such as that of the kernel or of a library. The amount must not depend on a
 * cache. It never throws: the next tick tests the limit.
 */
export function spend(ticks: number): void {
  if (running !== undefined && counters.ticks >= -SLICE_TICKS) counters.ticks -= ticks;
}

/** Counts objects that the build cannot see, such as those of generated code. */
export function allocate(bytes: number): void {
  charge(0, bytes);
}

/** Call it before code whose objects are all garbage at its end, and pass the result to `releaseBytes`. */
export const markBytes = (): number => running?.mark() ?? 0;

/** Returns the bytes that the running work has allocated since the mark. No object of that time may still be in use. */
export function releaseBytes(mark: number): void {
  running?.release(mark);
}

/**
 * Runs a function that no unit of work pays for, and that no limit interrupts. Use it only for a small, bounded amount of work that
 * differs between replicas or must not stop halfway. For a cache, use `cached` of `@quorate/machine`.
 */
export function uncounted<T>(run: () => T): T {
  const tally = running;
  const { bytes, ticks } = counters;
  running = undefined;
  try {
    return run();
  } finally {
    running = tally;
    counters.ticks = ticks;
    counters.bytes = bytes;
  }
}

/** Whether the build has instrumented this function. */
export function isCounted(run: (...args: never[]) => unknown): boolean {
  return /\(--[\w$]+\.ticks ?\| ?[\w$]+\.bytes\)/.test(Function.prototype.toString.call(run));
}
