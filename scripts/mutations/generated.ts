// Tries generated mutants of one source file, and prints those that the given tests do not notice.
//
// Each test file first runs once without a mutant, which shows the expressions that it evaluates. A mutant then runs only against
// the files that evaluate its expression, one file at a time, until one fails.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Copy, describeResult, type Result } from "./copy.ts";
import { type Mutant, withMutant, withProbes } from "./mutants.ts";

export interface Trial {
  readonly file: string;
  readonly mutants: readonly Mutant[];
  /** Each entry is one run of Vitest: a path, optionally followed by `#` and a pattern for the titles of its tests. */
  readonly tests: readonly string[];
  readonly scale: string;
}

interface MeasuredTest {
  readonly words: readonly string[];
  readonly durationMs: number;
  /** The names of the mutants whose expression the test evaluates. */
  readonly reached: ReadonlySet<string>;
  tried: number;
  noticed: number;
}

/** A mutant counts as noticed if a test takes this many times its usual time, and `SLACK_MS` more. */
const SLOWDOWN_MAX = 3;
const SLACK_MS = 20_000;

async function measure(copy: Copy, { file, mutants, scale }: Trial, test: string): Promise<MeasuredTest> {
  const [path = "", pattern] = test.split(/#(.*)/);
  const words = pattern === undefined ? [path] : [path, "-t", pattern];
  const log = join(copy.directory, "reached.txt");
  writeFileSync(log, "");
  const began = performance.now();
  const probed = withProbes(copy.read(file), mutants, log);
  const result = await copy.withChange(file, probed, () => copy.test({ words, scale }));
  if (result.kind !== "passed")
    throw new Error(`Without a mutant, ${test} ${describeResult(result)}. Repair it first.`);
  const durationMs = performance.now() - began;
  const reached = new Set(readFileSync(log, "utf8").match(/.+/g));
  console.log(`${test} reaches ${reached.size} of ${mutants.length} mutants in ${Math.round(durationMs / 1000)} s`);
  return { words, durationMs, reached, tried: 0, noticed: 0 };
}

/** Estimates the time that a test needs for each mutant that it notices. */
function costOf({ durationMs, noticed, tried }: MeasuredTest): number {
  return (durationMs * (tried + 2)) / (noticed + 1);
}

async function firstFailure(copy: Copy, tests: readonly MeasuredTest[], scale: string): Promise<Result> {
  for (const test of [...tests].sort((left, right) => costOf(left) - costOf(right))) {
    const result = await copy.test({ words: test.words, scale, timeoutMs: SLOWDOWN_MAX * test.durationMs + SLACK_MS });
    test.tried++;
    if (result.kind === "passed") continue;
    test.noticed++;
    return result;
  }
  return { kind: "passed" };
}

/** Prints the result of each mutant, and returns whether the tests noticed all of them. */
export async function tryMutants(copy: Copy, trial: Trial): Promise<boolean> {
  const { file, mutants, scale } = trial;
  const source = copy.read(file);
  const tests: MeasuredTest[] = [];
  for (const test of trial.tests) tests.push(await measure(copy, trial, test));
  const survivors: string[] = [];
  for (const mutant of mutants) {
    const reaching = tests.filter(({ reached }) => reached.has(mutant.name));
    const result = await copy.withChange(file, withMutant(source, mutant), () => firstFailure(copy, reaching, scale));
    if (result.kind === "passed") survivors.push(mutant.name);
    const verdict = reaching.length === 0 ? "SURVIVES, because no test reaches it" : describeResult(result);
    const change = `${source.slice(mutant.start, mutant.end)}  ->  ${mutant.to}`.replace(/\s*\n\s*/g, " ");
    console.log(`${mutant.name}  ${change}  ${verdict.split("\n")[0]}`);
  }
  console.log(`${mutants.length - survivors.length} of ${mutants.length} mutants fail a test`);
  if (survivors.length > 0) console.log(`To try the survivors again, add: --only ${survivors.join(",")}`);
  return survivors.length === 0;
}
