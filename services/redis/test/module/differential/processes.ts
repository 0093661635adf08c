// Applies the same steps in two processes, and compares the results. The processes differ in every setting that must not affect a
// result.
import { execFile } from "node:child_process";
import { mkdtempDisposable, readFile, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import type { MachineConfig } from "@quorate/machine";
import { build } from "esbuild";
import { esbuildPlugin as countedModules } from "../../../../../scripts/build/counted.ts";

export type Step =
  | { readonly kind: "command" | "query"; readonly words: readonly string[]; readonly user?: string }
  | { readonly kind: "digest" };

export interface Job {
  /**
   * The test sequences that the process runs. Each item of a sequence is a command, a query or a request for the digest. Each
   * sequence starts on an empty state machine.
   */
  readonly runs: readonly (readonly Step[])[];
  readonly config: Partial<MachineConfig>;
  readonly cacheBytes: number;
  /** Whether the process warms up first: it runs all test sequences twice, and reports only the results of the second pass. */
  readonly warmsUp: boolean;
}

type Work = Pick<Job, "config" | "runs">;

interface Variant extends Pick<Job, "cacheBytes" | "warmsUp"> {
  readonly node: string;
  readonly flags: readonly string[];
  readonly isMinified: boolean;
}

/** The Node.js flag that sets the stack to half of 864 KiB, the default on arm64. The default on x64 is 984 KiB. */
const HALF_STACK = "--stack-size=432";

/**
 * The settings for one of the two processes that run the same commands and must get the same results. This process has the fewest
 * resources: no optimized code, a tiny cache, half of the default stack, and half of the smallest heap that a replica may have.
 * In addition, V8 seeds its hash tables differently in each process.
 */
export const INTERPRETED: Variant = {
  node: process.execPath,
  flags: ["--jitless", HALF_STACK, "--max-old-space-size=256"],
  isMinified: false,
  cacheBytes: 16 * 1024,
  warmsUp: false,
};

/**
 * The settings for one of the two processes that run the same commands and must get the same results. This process has minified
 * and optimized code, and a large cache. It runs on another version of Node.js if `TEST_OTHER_NODE` gives its path.
 */
export const OPTIMIZED: Variant = {
  node: process.env["TEST_OTHER_NODE"] ?? process.execPath,
  // Without a second thread, code is optimized at the same point on a busy machine.
  flags: ["--no-concurrent-recompilation"],
  isMinified: true,
  cacheBytes: 128 * 1024 * 1024,
  warmsUp: true,
};

export const withHalfStack = (variant: Variant): Variant => ({ ...variant, flags: [...variant.flags, HALF_STACK] });

/**
 * The path of the program that runs the test's commands in a child process. It is relative to the root of the repository, not to
 * this file, because a campaign runs this file from a bundle in another directory.
 */
const PROGRAM = "services/redis/test/module/differential/apply-steps.ts";

/**
 * Runs sequences of commands and queries on a state machine in a child process with the given settings. Returns one line of
 * output for each item of a sequence. If the state machine throws, the last line begins with "the replica stops".
 */
export async function applyIn(
  { cacheBytes, flags, isMinified, node, warmsUp }: Variant,
  { config, runs }: Work,
): Promise<readonly string[]> {
  await using directory = await mkdtempDisposable(join(tmpdir(), "quorate-differential-"));
  const program = join(directory.path, "run.mjs");
  const input = join(directory.path, "job");
  const output = join(directory.path, "lines");
  await build({
    entryPoints: [PROGRAM],
    nodePaths: ["node_modules"],
    outfile: program,
    bundle: true,
    format: "esm",
    platform: "node",
    target: "node26",
    conditions: ["@quorate/source"],
    plugins: [countedModules],
    minify: isMinified,
  });
  await writeFile(input, JSON.stringify({ cacheBytes, config, runs, warmsUp } satisfies Job));
  await promisify(execFile)(node, [...flags, program, input, output]);
  return JSON.parse(await readFile(output, "utf8")) as string[];
}

export interface Comparison {
  /** The output of the first of the two compared processes, with one line for each command, query or digest. */
  readonly lines: readonly string[];
  /**
   * For each sequence of commands that had a problem, the first difference between the two processes, or the first internal
   * error.
   */
  readonly problems: readonly { readonly run: number; readonly text: string }[];
}

const BROKEN = /^the replica stops|failed and was not applied/;

export async function compareProcesses(job: Work, other = OPTIMIZED, one = INTERPRETED): Promise<Comparison> {
  const outcomes = await Promise.allSettled([applyIn(one, job), applyIn(other, job)]);
  const [lines, others] = outcomes.map((outcome) => {
    if (outcome.status === "rejected") throw outcome.reason;
    return outcome.value;
  }) as [readonly string[], readonly string[]];
  const problems: { run: number; text: string }[] = [];
  let first = 0;
  for (const [run, steps] of job.runs.entries()) {
    if (first >= Math.min(lines.length, others.length)) break;
    const at = steps.findIndex((_, at) => lines[first + at] !== others[first + at] || BROKEN.test(lines[first + at]!));
    if (at >= 0) problems.push({ run, text: describe(steps[at]!, at, lines[first + at]!, others[first + at]!) });
    first += steps.length;
  }
  return { lines, problems };
}

function describe(step: Step, at: number, one: string, other: string): string {
  const words = step.kind === "digest" ? "" : step.words.map((word) => word.slice(0, 4000)).join(" ");
  return `step ${at}, ${step.kind} ${words.slice(0, 5000)}\nfirst process: ${one}\nsecond process: ${other}`;
}
