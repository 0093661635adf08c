// Measures the time and the memory of counted functions, divided by their counts. It needs `--expose-gc`, and a small heap, because it
// collects the garbage twice for each function.
import { Tally } from "@quorate/counters";

type Run = (input?: unknown, at?: number) => unknown;

export interface Measured {
  /**
   * The measured CPU time of a piece of counted code, divided by the units of work (ops) that its counters have recorded. The
   * time is given in iterations of a reference loop, so that it does not depend on the speed of the CPU.
   */
  readonly time: number;
  /**
   * The bytes of memory that a piece of counted code really keeps alive, divided by the bytes that its allocation counter has
   * recorded.
   */
  readonly memory: number;
}

/**
 * The minimum work in one measurement of an expression. The expression is repeated until its counters have recorded this many
 * units of work (ops), or `BYTES_MIN` allocated bytes.
 */
const OPS_MIN = 200_000;
const BYTES_MIN = 2 * 2 ** 20;
const PASSES = 1_000_000;
/**
 * The overhead of the measuring loop for each run of the measured expression, in ops, the unit of the work counter. The loop
 * calls the expression and keeps its result. `DRIVER_BYTES` is the corresponding overhead in allocated bytes.
 */
const DRIVER_OPS = 8;
const DRIVER_BYTES = 20;
/**
 * The allowance for noise in a measurement of memory. V8's own objects, such as compiled code, change the heap by less than this.
 */
const NOISE_BYTES = 2 ** 18;
/**
 * The allowance for garbage collection when this measurement compares CPU time with counted work. For each this many allocated
 * bytes, it adds one op (the unit of the work counter) to the counted work. That covers the time in which the garbage collector
 * copies the results that stay alive. A replica does not count that time as work, but its limit on a command's allocations bounds
 * it.
 */
const COLLECTED_BYTES_PER_OP = 32;
/**
 * The measured CPU time per counted unit of work (`Measured.time`) that is accepted without a second measurement. A higher result
 * may be caused by noise, so the expression is then measured again.
 */
const TIME_ENOUGH = 6;
const ATTEMPTS_MAX = 6;

function microseconds(run: () => void): number {
  const before = process.cpuUsage();
  run();
  const { system, user } = process.cpuUsage(before);
  return user + system;
}

let state = 1;
/**
 * Runs the reference loop with which the CPU times of counted code are compared. One iteration takes as long as one unit of
 * counted work (an op) should take: twelve CPU cycles, which cannot overlap because each operation depends on the previous one.
 */
function calibrationLoop(): void {
  let value = state;
  for (let pass = 0; pass < PASSES; pass++)
    value = Math.imul(Math.imul(Math.imul(value ^ pass, value) ^ pass, value) ^ pass, value) | 1;
  state = value;
}

const calibrate = (): number => Math.min(...[1, 2, 3].map(() => microseconds(calibrationLoop))) / PASSES;

function liveBytes(): number {
  gc!();
  // V8 frees the memory of buffers after the collection.
  if (process.memoryUsage().arrayBuffers > NOISE_BYTES) gc!();
  const { arrayBuffers, heapUsed } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

/** Forces V8 to flatten a concatenated string, which V8 otherwise delays until the string is first read. */
function flatten(value: unknown): void {
  if (typeof value === "string") value.charCodeAt(0);
}

function repeat(run: Run, input: unknown, results: unknown[]): { bytes: number; ops: number; used: number } {
  const tally = new Tally({ exceeded: (counter) => new Error(`too many ${counter}`), long() {} }, 2 ** 40, 2 ** 30);
  const used = microseconds(() => {
    for (let at = 0; at < results.length; at++) flatten((results[at] = run(input, at)));
  });
  tally.end();
  return { bytes: tally.bytes, ops: tally.ops, used };
}

/**
 * Measures the CPU time of the counted function `run` per unit of work (op) that its counters record. Returns that time, and
 * how often one attempt called the function. It makes several attempts and uses the fastest, because V8 still compiles the
 * function during the first ones.
 */
function timeOf(run: Run, input: unknown, pass: number): readonly [time: number, runs: number] {
  let runs = 1;
  let best = Number.POSITIVE_INFINITY;
  for (let attempts = 0; attempts < ATTEMPTS_MAX && best > TIME_ENOUGH;) {
    const { bytes, ops, used } = repeat(run, input, new Array(runs).fill(undefined));
    const paid = ops + bytes / COLLECTED_BYTES_PER_OP + DRIVER_OPS * runs;
    const isLong = paid >= OPS_MIN || bytes >= BYTES_MIN || (used > 16 * pass * OPS_MIN && attempts++ > 0);
    if (!isLong) runs *= 2;
    else [best, attempts] = [Math.min(best, used / pass / paid), attempts + 1];
  }
  return [best, runs];
}

function memoryOf(run: Run, makeInput: Run, runs: number): number {
  const held = { input: makeInput(), results: new Array(runs).fill(undefined) };
  for (const each of Array.isArray(held.input) ? held.input.slice(0, 2).flat() : [held.input]) flatten(each);
  const before = liveBytes();
  const { bytes } = repeat(run, held.input, held.results);
  const grown = liveBytes() - before;
  // This use keeps the input and the results alive until here.
  held.results.length = 0;
  return grown / (bytes + DRIVER_BYTES * runs + NOISE_BYTES);
}

export function measureAll(cases: readonly (readonly [makeInput: Run, run: Run])[]): Measured[] {
  const pass = calibrate();
  return cases.map(([makeInput, run]) => {
    const [time, runs] = timeOf(run, makeInput(), pass);
    return { time, memory: memoryOf(run, makeInput, runs) };
  });
}
