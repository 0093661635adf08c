// Measures the time and the memory of counted functions, divided by their counts. It needs `--expose-gc`, and a small heap, because it
// collects the garbage twice for each function.
import { Tally } from "@quorate/counters";

type Run = (input?: unknown, at?: number) => unknown;

export interface Measured {
  /** The processor time of a tick, in passes of the calibration loop. */
  readonly time: number;
  /** The live memory for each counted byte. */
  readonly memory: number;
}

/** A case repeats until it has used this many ticks or bytes. */
const TICKS_MIN = 200_000;
const BYTES_MIN = 2 * 2 ** 20;
const PASSES = 1_000_000;
/** To call a case, and to keep its result. */
const DRIVER_TICKS = 8;
const DRIVER_BYTES = 20;
/** V8's own objects, such as compiled code, change the heap by less. */
const NOISE_BYTES = 2 ** 18;
/** The collector copies the results that stay alive. The limit of bytes bounds that time. */
const COLLECTED_BYTES_PER_TICK = 32;
/** A case with a higher ratio runs again. */
const TIME_ENOUGH = 6;
const ATTEMPTS_MAX = 6;

function microseconds(run: () => void): number {
  const before = process.cpuUsage();
  run();
  const { system, user } = process.cpuUsage(before);
  return user + system;
}

let state = 1;
/** A pass stands for a tick: twelve cycles, each of which waits for the one before it. */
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

/** V8 joins the parts of a text at its first read. */
function flatten(value: unknown): void {
  if (typeof value === "string") value.charCodeAt(0);
}

function repeat(run: Run, input: unknown, results: unknown[]): { bytes: number; ticks: number; used: number } {
  const tally = new Tally({ exceeded: (counter) => new Error(`too many ${counter}`), long() {} }, 2 ** 40, 2 ** 30);
  const used = microseconds(() => {
    for (let at = 0; at < results.length; at++) flatten((results[at] = run(input, at)));
  });
  tally.end();
  return { bytes: tally.bytes, ticks: tally.ticks, used };
}

/** V8 compiles during the first attempts, so the fastest attempt counts. Returns its ratio, and the number of its runs. */
function timeOf(run: Run, input: unknown, pass: number): readonly [time: number, runs: number] {
  let [runs, best] = [1, Number.POSITIVE_INFINITY];
  for (let attempts = 0; attempts < ATTEMPTS_MAX && best > TIME_ENOUGH; ) {
    const { bytes, ticks, used } = repeat(run, input, new Array(runs).fill(undefined));
    const paid = ticks + bytes / COLLECTED_BYTES_PER_TICK + DRIVER_TICKS * runs;
    const isLong = paid >= TICKS_MIN || bytes >= BYTES_MIN || (used > 16 * pass * TICKS_MIN && attempts++ > 0);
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
