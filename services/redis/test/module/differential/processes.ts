// Applies the same steps in two processes that differ in all that must not change a result, and compares what they return.
import { execFile } from "node:child_process";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import type { MachineConfig } from "@quorate/machine";
import { build } from "esbuild";
import { esbuildPlugin as countedModules } from "../../../../../scripts/counted.mjs";

export type Step =
  | { readonly kind: "command" | "query"; readonly words: readonly string[]; readonly user?: string }
  | { readonly kind: "digest" };

export interface Job {
  /** Each run begins with an empty machine. */
  readonly runs: readonly (readonly Step[])[];
  readonly config: Partial<MachineConfig>;
  readonly cacheBytes: number;
  /** All runs are applied twice, and only the second time counts. */
  readonly warmsUp: boolean;
}

type Work = Pick<Job, "config" | "runs">;

interface Variant extends Pick<Job, "cacheBytes" | "warmsUp"> {
  readonly node: string;
  readonly flags: readonly string[];
  readonly isMinified: boolean;
}

/** Half of 864 KiB, the default on arm64. The default on x64 is 984 KiB. */
const HALF_STACK = "--stack-size=432";

/** Half of the smallest heap that a replica may have, no optimized code, and hardly a cache. Each process has another hash seed. */
export const INTERPRETED: Variant = {
  node: process.execPath,
  flags: ["--jitless", HALF_STACK, "--max-old-space-size=256"],
  isMinified: false,
  cacheBytes: 16 * 1024,
  warmsUp: false,
};

/** `QUORATE_OTHER_NODE` is the path of another version of Node.js. */
export const OPTIMIZED: Variant = {
  node: process.env["QUORATE_OTHER_NODE"] ?? process.execPath,
  // Without a second thread, code is optimized at the same point on a busy machine.
  flags: ["--no-concurrent-recompilation"],
  isMinified: true,
  cacheBytes: 128 * 1024 * 1024,
  warmsUp: true,
};

export const withHalfStack = (variant: Variant): Variant => ({ ...variant, flags: [...variant.flags, HALF_STACK] });

/** From the root of the workspace: a campaign runs this file from a bundle in another directory. */
const PROGRAM = "services/redis/test/module/differential/apply-steps.ts";

/** Returns a line for each step. If the machine throws, the last line begins with "the replica stops". */
export async function applyIn(
  { cacheBytes, flags, isMinified, node, warmsUp }: Variant,
  { config, runs }: Work,
): Promise<readonly string[]> {
  const directory = await mkdtemp(join(tmpdir(), "quorate-differential-"));
  const [program, input, output] = [join(directory, "run.mjs"), join(directory, "job"), join(directory, "lines")];
  try {
    await build({
      entryPoints: [PROGRAM],
      nodePaths: ["node_modules"],
      outfile: program,
      bundle: true,
      format: "esm",
      platform: "node",
      target: "node20",
      conditions: ["@quorate/source"],
      plugins: [countedModules],
      minify: isMinified,
    });
    await writeFile(input, JSON.stringify({ cacheBytes, config, runs, warmsUp } satisfies Job));
    await promisify(execFile)(node, [...flags, program, input, output]);
    return JSON.parse(await readFile(output, "utf8")) as string[];
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

export interface Comparison {
  /** Of the first process. */
  readonly lines: readonly string[];
  /** The first difference or internal error of each run. */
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
