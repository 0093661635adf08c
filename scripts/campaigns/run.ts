// Runs the long campaigns in slices, two at a time. Each finished slice is recorded under `.campaign`, so a campaign that was
// stopped continues there. A campaign runs as a bundle, and its results belong to that bundle: after a change to the code
// that it runs, it starts again; edits during the run have no effect on it.
//
//   npm run test:long                       all tests at their largest size, then all campaigns and the soak: hours
//   npm run test:long -- simulator          one campaign (--help lists them)
//   npm run test:long -- simulator --to 500 its first 500 seeds
//   npm run test:long -- votes --from 9000  as many seeds as usual, from seed 9000 on
//   npm run test:long -- programs           the test files with "programs" in their paths
//   npm run test:long -- soak               real clusters with all features under faults; --mode, --minutes, --seed, --canary
import { spawn } from "node:child_process";
import { createHash, randomInt } from "node:crypto";
import { once } from "node:events";
import { appendFileSync, existsSync, mkdirSync, readFileSync, truncateSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { parseArgs } from "node:util";
import { build } from "esbuild";
import { bundleOptions } from "../build/bundle.ts";
import * as campaigns from "./campaigns.ts";
import { countedKernelOptions } from "./counted-kernel.ts";
import { type Finished, finishedOf, leftOf, planSlices, readSeed, type Slice, sumCounts } from "./slices.ts";

const root = join(import.meta.dirname, "../..");
const WORKERS = 2;
const CAMPAIGNS: Readonly<Record<string, campaigns.Campaign>> = campaigns;

/**
 * Runs a campaign for the given range of seeds, which is divided into slices that each run in their own process. Slices whose
 * results an earlier run has saved are not run again. Returns the results of all slices.
 */
async function runCampaign(
  name: string,
  { size }: campaigns.Campaign,
  { from, to }: Slice,
): Promise<readonly Finished[]> {
  const program = await bundle(name);
  const record = join(dirname(program), "finished.jsonl");
  const plan = planSlices(to, size, from);
  const known = readFinished(record);
  const left = leftOf(plan, known);
  const total = left.length;
  const start = Date.now();
  const worker = async (): Promise<void> => {
    for (let slice = left.shift(); slice !== undefined; slice = left.shift()) {
      const result = await runSlice(program, slice);
      known.push(result);
      // A slice whose process died is tried again in the next run.
      if (!result.died) appendFileSync(record, `${JSON.stringify(result)}\n`);
      for (const problem of result.problems) console.log(`${name}: ${problem}`);
      const minutes = ((Date.now() - start) * (total / (total - left.length) - 1)) / 60_000;
      console.error(`${name}: ${slice.to} of ${to}, about ${minutes.toFixed(0)} min left`);
    }
  };
  await Promise.all(Array.from({ length: WORKERS }, worker));
  return finishedOf(plan, known);
}

/**
 * Bundles a program that runs the campaign `name` for a range of seeds, and returns its path. The name of the program's folder
 * contains a hash of its code, so the results that are saved in that folder are reused only for the same code.
 */
async function bundle(name: string): Promise<string> {
  const contents = `import { ${name} } from "./campaigns.ts";
    const [from, to] = process.argv.slice(2).map(Number);
    console.log(JSON.stringify(await ${name}.run(from, to)));`;
  const { outputFiles } = await build({
    ...(CAMPAIGNS[name]!.countsKernel ? countedKernelOptions() : bundleOptions()),
    stdin: { contents, resolveDir: import.meta.dirname },
    minifyWhitespace: true,
    outfile: "run.mjs",
    write: false,
  });
  const code = outputFiles.find(({ path }) => path.endsWith(".mjs"))!;
  const folder = join(
    root,
    ".campaign",
    `${name}-${createHash("sha256").update(code.contents).digest("hex").slice(0, 16)}`,
  );
  mkdirSync(folder, { recursive: true });
  for (const { contents, path } of outputFiles)
    writeFileSync(join(folder, path.endsWith(".map") ? "run.mjs.map" : "run.mjs"), contents);
  return join(folder, "run.mjs");
}

function readFinished(path: string): Finished[] {
  if (!existsSync(path)) return [];
  const lines = readFileSync(path, "utf8").split("\n");
  // Without a line end, the last line was cut off when the run was stopped.
  const torn = lines.pop() ?? "";
  if (torn !== "") truncateSync(path, Buffer.byteLength(lines.map((line) => `${line}\n`).join("")));
  return lines.map((line) => JSON.parse(line) as Finished);
}

/**
 * Runs a campaign's program for one range of seeds in a separate process, and resolves with the result. With separate processes,
 * two ranges can run in parallel, and a crash loses the results of only one range.
 */
function runSlice(program: string, { from, to }: Slice): Promise<Finished & { readonly died?: true }> {
  const start = Date.now();
  // Runs allocate gigabytes and keep megabytes: a large nursery saves a fifth of the time. The other core is busy with another
  // slice, so parallel garbage collection gains nothing. Only the exploration needs the large heap.
  const flags = [
    "--max-semi-space-size=32",
    "--max-old-space-size=4096",
    "--single-threaded-gc",
    "--enable-source-maps",
  ];
  const child = spawn(process.execPath, [...flags, program, String(from), String(to)], {
    cwd: root,
    stdio: ["ignore", "pipe", "inherit"],
  });
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => {
    output += text;
  });
  return new Promise((resolve) => {
    child.on("close", (status, signal) => {
      const slice = { from, to, seconds: (Date.now() - start) / 1000 };
      const line = output.trim().split("\n").at(-1) ?? "";
      if (status === 0 && line.startsWith("{")) resolve({ ...slice, ...(JSON.parse(line) as campaigns.SliceResult) });
      else
        resolve({ ...slice, counts: {}, problems: [`slice ${from}-${to} ended with ${status ?? signal}`], died: true });
    });
  });
}

class UsageError extends Error {}

/**
 * Runs the tests that match `filters`, or all tests if there is no filter. They run at the scale `long`, with a new seed, and may
 * download and run large third-party programs. Returns whether they passed.
 */
async function runTests(filters: readonly string[]): Promise<boolean> {
  const vitest = join(root, "node_modules/vitest/vitest.mjs");
  const env = {
    ...process.env,
    TEST_SCALE: "long",
    TEST_LARGE_PROGRAMS: "1",
    TEST_SEED: process.env["TEST_SEED"] || String(randomInt(1e9)),
  };
  const printSeed = (): void => console.log(`To repeat these tests, set TEST_SEED=${env.TEST_SEED}`);
  printSeed();
  const child = spawn(process.execPath, [vitest, "run", ...filters], { cwd: root, stdio: "inherit", env });
  const [status] = await once(child, "exit");
  printSeed();
  return status === 0;
}

const SOAK_MODES = ["crash", "byzantine"];
const SOAK_MINUTES = "20";

/** Runs the soak test in the given mode, or by default in crash mode and Byzantine mode in parallel. Returns whether it passed. */
async function runSoak(options: {
  mode?: string;
  minutes?: string;
  seed?: string;
  canary?: boolean;
}): Promise<boolean> {
  const { canary, minutes = SOAK_MINUTES, mode } = options;
  if (mode !== undefined && !SOAK_MODES.includes(mode))
    throw new UsageError(`--mode is "${mode}"; use ${SOAK_MODES.join(" or ")}`);
  if (!(Number(minutes) >= 1)) throw new UsageError(`--minutes takes a number from 1, not "${minutes}"`);
  const seed = String(seedOption("seed", options.seed) ?? randomInt(1e9));
  const program = [...process.execArgv, join(root, "packages/node/test/soak/main.ts")];
  const ends = (mode === undefined ? SOAK_MODES : [mode]).map((each) => {
    const words = [...program, each, minutes, seed, ...(canary === true ? ["canary"] : [])];
    return once(spawn(process.execPath, words, { cwd: root, stdio: ["ignore", "inherit", "inherit", "ipc"] }), "exit");
  });
  return (await Promise.all(ends)).every(([status]) => status === 0);
}

function seedOption(name: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const seed = readSeed(text);
  if (seed === undefined) throw new UsageError(`--${name} takes a whole number such as 20000, not "${text}"`);
  return seed;
}

async function main(): Promise<number> {
  const { positionals, values } = parseArgs({
    allowPositionals: true,
    options: {
      from: { type: "string" },
      to: { type: "string" },
      help: { type: "boolean" },
      mode: { type: "string" },
      minutes: { type: "string" },
      seed: { type: "string" },
      canary: { type: "boolean" },
    },
  });
  if (values.help === true) {
    for (const [name, { about, to }] of Object.entries(CAMPAIGNS))
      console.log(`${name.padEnd(12)} ${about} (0 to ${to})`);
    console.log(`${"soak".padEnd(12)} all features under faults (--mode, --minutes ${SOAK_MINUTES}, --seed, --canary)`);
    return 0;
  }
  const from = seedOption("from", values.from) ?? 0;
  const to = seedOption("to", values.to);
  if (to !== undefined && to <= from) throw new UsageError(`--to is ${to}; use a larger seed than the first, ${from}`);
  const all = positionals.length === 0;
  const filters = positionals.filter((name) => name !== "soak" && !Object.hasOwn(CAMPAIGNS, name));
  // The tests run first, so that a mistyped name is reported immediately.
  let passed = !(all || filters.length > 0) || (await runTests(filters));
  for (const [name, campaign] of Object.entries(CAMPAIGNS)) {
    if (!all && !positionals.includes(name)) continue;
    const count = to === undefined ? campaign.to : to - from;
    const seeds = campaign.isList ? { from: 0, to: Math.min(count, campaign.to) } : { from, to: from + count };
    const slices = await runCampaign(name, campaign, seeds);
    const counts = sumCounts(slices);
    const problems = [...slices.flatMap((slice) => slice.problems), ...(campaign.check?.(counts) ?? [])];
    const minutes = slices.reduce((total, { seconds }) => total + seconds, 0) / 60 / WORKERS;
    console.log(`\n## ${name}: ${campaign.about}\n\n${campaign.report(counts)}`);
    console.log(`- minutes on two cores: ${minutes.toFixed(0)}\n`);
    console.log(problems.length === 0 ? "passed\n" : `${problems.length} problems:\n${problems.join("\n")}\n`);
    passed &&= problems.length === 0;
  }
  if (all || positionals.includes("soak")) passed = (await runSoak(values)) && passed;
  return passed ? 0 : 1;
}

try {
  process.exitCode = await main();
} catch (error) {
  const { code, message } = error as NodeJS.ErrnoException;
  console.error(`test:long: ${message}`);
  process.exitCode = error instanceof UsageError || code?.startsWith("ERR_PARSE_ARGS") ? 2 : 1;
}
