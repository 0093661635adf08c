// The counters protect a replica only if no built-in function takes far more time or memory than its price.
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import * as prices from "@quorate/counters/prices";
import { temporaryDirectory } from "@quorate/test-kit";
import { build } from "esbuild";
import { expect, it } from "vitest";
import { instrument } from "../src/index.ts";
import { CLASSES, ELEMENT_BYTES, FUNCTIONS, METHODS } from "../src/table.ts";
import type { Measured } from "./measure-prices.ts";
import { PRICE_CASES, sourceOf } from "./price-cases.ts";

/**
 * The highest CPU time that the test allows for a built-in function per unit of work (op) that is counted for it. The time is
 * given in iterations of a reference loop. The worst known inputs take about a third of this limit, whereas a function whose work
 * is not counted is off by a factor of hundreds.
 */
const TIME_MAX = 24;
/**
 * The highest ratio that the test allows between the real memory of a built-in function's result and the bytes that the
 * allocation counter charges for it. For comparison, a replica's heap has 1.25 bytes for each byte that a command may allocate,
 * plus 192 MiB.
 */
const MEMORY_MAX = 1.5;

/** Compiles cases with guards, which only add to their time. The cases of float arrays then count as refused, but still run. */
const guarded = (source: string, hasByteStrings = false): string =>
  instrument(source, { file: "cases.js", hasByteStrings, onRefusals() {} }).code;

it("each entry of the table and each price has a case", () => {
  const source = `export const all = [${PRICE_CASES.map(sourceOf).join(",\n")}];`;
  const code = instrument(source, { file: "cases.js", hasGuards: false }).code + guarded(source);
  const isConstant = (name: string): boolean => /^(undefined|Infinity|NaN|Symbol\.iterator|\w+\.[A-Z]\w*)$/.test(name);
  const missing = [
    ...[...METHODS.keys()].filter((name) => !source.includes(`.${name}(`)),
    ...[...FUNCTIONS.keys()].filter((name) => !isConstant(name) && !new RegExp(`[^.\\w]${name}\\b`).test(source)),
    ...[...ELEMENT_BYTES.keys(), ...CLASSES].filter((name) => !source.includes(`new ${name}(`)),
    ...Object.keys(prices).filter((name) => !new RegExp(`\\$prices\\.${name}\\b`).test(code)),
  ];
  expect(missing).toEqual([]);
});

it("the counts explain the processor time and the memory of each case", async () => {
  const [narrow, wide] = [true, false].map((hasByteStrings) => {
    const source = PRICE_CASES.map((each, at) => `const run${at} = ${sourceOf(each)};`).join("\n");
    const code = guarded(source, hasByteStrings);
    return `(() => { ${code.replace(/^import .*?;/, "")} return [${PRICE_CASES.map((_, at) => `run${at}`)}]; })()`;
  });
  const cases = PRICE_CASES.map(
    ([input], at) => `[() => ${input}, ${input.includes("\\u") ? "wide" : "narrow"}[${at}]]`,
  );
  const contents = `import * as $prices from "@quorate/counters/prices";
    import { measureAll } from "./measure-prices.ts";
    const [narrow, wide] = [${narrow}, ${wide}];
    console.log(JSON.stringify(measureAll([${cases}])));`;
  const outfile = join(temporaryDirectory("prices"), "measure.mjs");
  const stdin = { contents, resolveDir: import.meta.dirname };
  await build({ stdin, outfile, bundle: true, format: "esm", conditions: ["@quorate/source"], logLevel: "error" });
  const { stdout } = await promisify(execFile)(process.execPath, ["--expose-gc", "--single-threaded", outfile]);
  const measured = (JSON.parse(stdout) as Measured[]).map((each, at) => ({ ...each, case: PRICE_CASES[at] }));
  expect(measured).toHaveLength(PRICE_CASES.length);
  expect(measured.filter(({ memory, time }) => !(time <= TIME_MAX && memory <= MEMORY_MAX))).toEqual([]);
});
