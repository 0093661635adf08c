// Runs a piece of JavaScript as counted code.
import { type Counter, Tally } from "@quorate/counters";
import * as prices from "@quorate/counters/prices";
import { instrument } from "../src/index.ts";

export type Run = (...args: unknown[]) => unknown;

/**
 * Instruments a function so that it counts its work, and returns the instrumented function. `source` is the source text of the
 * function, which can use `library` like an installed package.
 */
export function countedFunction(source: string, library?: object): Run {
  const { code } = instrument(`import * as library from "library"; const run = ${source};`, { file: "piece.js" });
  return new Function("$prices", "library", `${code.replace(/^import .*?;/gm, "")} return run;`)(prices, library);
}

export const plainFunction = (source: string): Run => new Function(`return ${source};`)();

export class Exceeded extends Error {}

export interface Counts extends Readonly<Record<Counter, number>> {
  readonly result: unknown;
  readonly exceeded: Counter | undefined;
}

/**
 * Runs a function of counted code, with limits on its work (in ops of the work counter) and on the bytes that it allocates.
 * Returns its result, both counts, and which limit it exceeded, if any.
 */
export function count(run: (tally: Tally) => unknown, opsMax = 2 ** 40, bytesMax = 2 ** 30): Counts {
  const tally = new Tally({ exceeded: () => new Exceeded(), long() {} }, opsMax, bytesMax);
  let result: unknown;
  try {
    result = run(tally);
    tally.check();
  } catch (error) {
    if (!(error instanceof Exceeded)) throw error;
  } finally {
    tally.end();
  }
  return { result, ops: tally.ops, bytes: tally.bytes, exceeded: tally.exceeded };
}
