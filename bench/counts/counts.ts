// Counts the work of writes, reads and transfers. Time is virtual and V8 only interprets, so the counts repeat on a busy machine.
import { execFile } from "node:child_process";
import { mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { inOnePiece } from "../../scripts/build/bundle.ts";
import { esbuildPlugin as countedModules } from "../../scripts/build/counted.ts";
import { ROOT } from "../cluster/bundle.ts";

/** The work that one client operation, such as a write, causes on one member. Each figure is the mean over all members. */
export interface Counts {
  /** The number of JavaScript function calls, without those of Node.js, of libraries and of the simulator. */
  readonly calls: number;
  /** The number of bytes allocated in the heap and in buffers, including the allocations of the simulator. */
  readonly bytes: number;
  /** The number of frames sent. */
  readonly frames: number;
  readonly syncs: number;
  /** The number of block signatures created. */
  readonly signed: number;
  /** The number of signatures verified, of both blocks and transactions. */
  readonly checked: number;
  /** The number of hashes computed: those for blocks and signatures, and Keccak hashes. */
  readonly hashes: number;
}

export interface CountsOfLoads {
  /**
   * The version of V8 that produced the counts. The sizes of objects depend on it. All releases of one major version of Node.js
   * have the same V8 version.
   */
  readonly v8: string;
  readonly loads: Readonly<Record<string, Counts>>;
}

export interface CountOptions {
  /** The names of the loads to count. Default: all loads. */
  readonly loads?: readonly string[];
  /**
   * A function that modifies the source text of the program under measurement before it runs, so that a test can add a regression
   * on purpose.
   */
  readonly plant?: (code: string) => string;
}

const FILE = new URL("counts.json", import.meta.url);
const RISE_MAX = 0.05;
/**
 * The Node.js flags that make the counts of calls and allocations repeatable. They turn V8's optimizing compilers off, because
 * optimized code allocates less, and the moment at which code gets optimized depends on the host. They also make the heap large
 * enough for a load to run without a garbage collection, which would distort the count of allocated bytes.
 */
// biome-ignore format: a list of flags
const FLAGS = [
  "--no-opt", "--no-maglev", "--no-sparkplug", "--single-threaded", "--no-flush-bytecode", "--no-memory-reducer", "--no-incremental-marking",
  "--expose-gc", "--min-semi-space-size=128", "--max-semi-space-size=128", "--initial-old-space-size=512", "--max-old-space-size=1024",
];

export async function countLoads({ loads = [], plant = (code) => code }: CountOptions = {}): Promise<CountsOfLoads> {
  // The bundle goes into this folder because native packages resolve from there.
  const home = join(ROOT, "packages/node/.run");
  mkdirSync(home, { recursive: true });
  using folder = mkdtempDisposableSync(join(home, "counter-"));
  const outfile = join(folder.path, "counter.mjs");
  await inOnePiece(ROOT, "bench/counts/counter.ts", {
    outfile,
    absWorkingDir: ROOT,
    // An older target would turn class fields into calls.
    target: "esnext",
    sourcemap: false,
    plugins: [countedModules],
    external: ["lmdb"],
    banner: {
      js: 'import { createRequire as requireOf } from "node:module"; const require = requireOf(import.meta.url);',
    },
  });
  writeFileSync(outfile, plant(readFileSync(outfile, "utf8")));
  const { stdout } = await promisify(execFile)(process.execPath, [...FLAGS, outfile, ...loads], { env: {} });
  return { v8: process.versions.v8.split(".", 2).join("."), loads: JSON.parse(stdout) };
}

export const recordedCounts = (): CountsOfLoads => JSON.parse(readFileSync(FILE, "utf8"));

/**
 * Compares the counts of work, such as calls and allocated bytes, with the recorded baseline. Returns a message for each count
 * that is more than 5 % above its baseline. A count that has fallen to 0 is reported too, because it means that the benchmark no
 * longer measures that kind of work.
 */
export function excessOf(counted: CountsOfLoads, recorded: CountsOfLoads): string[] {
  return Object.entries(counted.loads).flatMap(([load, counts]) =>
    (Object.keys(counts) as (keyof Counts)[]).flatMap((name) => {
      const now = counts[name];
      const before = recorded.loads[load]?.[name] ?? 0;
      if (name === "bytes" && counted.v8 !== recorded.v8) return [];
      return now > before * (1 + RISE_MAX) || (now === 0 && before > 0)
        ? [`${load}: ${name} ${now}, recorded ${before}`]
        : [];
    }),
  );
}

/**
 * Counts the work per operation, such as calls, allocations and syncs, for each load. Saves the counts in counts.json as the new
 * baseline, and returns them as table rows.
 */
export async function benchCounts(): Promise<object[]> {
  const counted = await countLoads();
  writeFileSync(FILE, `${JSON.stringify(counted, undefined, 2)}\n`);
  return Object.entries(counted.loads).map(([load, counts]) => ({ load, ...counts }));
}
