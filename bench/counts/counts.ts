// Counts the work of writes, reads and transfers. Time is virtual and V8 only interprets, so the counts repeat on a busy machine.
import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { inOnePiece } from "../../scripts/bundle.mjs";
import { esbuildPlugin as countedModules } from "../../scripts/counted.mjs";
import { ROOT } from "../cluster/bundle.ts";

/** The mean of the members, for one operation. */
export interface Counts {
  /** Of functions in JavaScript, without those of Node.js, of libraries and of the simulator. */
  readonly calls: number;
  /** Allocated in the heap and in buffers, also by the simulator. */
  readonly bytes: number;
  /** Sent. */
  readonly frames: number;
  readonly syncs: number;
  /** Signatures of blocks. */
  readonly signed: number;
  /** Signatures of blocks and of transactions. */
  readonly checked: number;
  /** Of blocks and signatures, and Keccak. */
  readonly hashes: number;
}

export interface CountsOfLoads {
  /** The sizes of objects depend on it. All releases of one major version of Node.js have the same. */
  readonly v8: string;
  readonly loads: Readonly<Record<string, Counts>>;
}

export interface CountOptions {
  /** Default: all. */
  readonly loads?: readonly string[];
  /** Changes the bundled program. */
  readonly plant?: (code: string) => string;
}

const FILE = new URL("counts.json", import.meta.url);
const RISE_MAX = 0.05;
/** Optimized code allocates less, from a moment that depends on the machine. The heap has room for a load, so that it needs no collection. */
// biome-ignore format: a list of flags
const FLAGS = [
  "--no-opt", "--no-maglev", "--no-sparkplug", "--single-threaded", "--no-flush-bytecode", "--no-memory-reducer", "--no-incremental-marking",
  "--expose-gc", "--min-semi-space-size=128", "--max-semi-space-size=128", "--initial-old-space-size=512", "--max-old-space-size=1024",
];

export async function countLoads({ loads = [], plant = (code) => code }: CountOptions = {}): Promise<CountsOfLoads> {
  // Native packages are found from there.
  const home = join(ROOT, "packages/node/.run");
  mkdirSync(home, { recursive: true });
  const folder = mkdtempSync(join(home, "counter-"));
  const outfile = join(folder, "counter.mjs");
  try {
    await inOnePiece(ROOT, "bench/counts/counter.ts", {
      outfile,
      absWorkingDir: ROOT,
      // It would turn class fields into calls.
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
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

export const recordedCounts = (): CountsOfLoads => JSON.parse(readFileSync(FILE, "utf8"));

/** The counts that are more than 5 % above the recorded ones. A count that has fallen to 0 is no longer measured, so it is listed too. */
export function excessOf(counted: CountsOfLoads, recorded: CountsOfLoads): string[] {
  return Object.entries(counted.loads).flatMap(([load, counts]) =>
    (Object.keys(counts) as (keyof Counts)[]).flatMap((name) => {
      const [now, before] = [counts[name], recorded.loads[load]?.[name] ?? 0];
      if (name === "bytes" && counted.v8 !== recorded.v8) return [];
      return now > before * (1 + RISE_MAX) || (now === 0 && before > 0)
        ? [`${load}: ${name} ${now}, recorded ${before}`]
        : [];
    }),
  );
}

/** Also records the counts. */
export async function benchCounts(): Promise<object[]> {
  const counted = await countLoads();
  writeFileSync(FILE, `${JSON.stringify(counted, undefined, 2)}\n`);
  return Object.entries(counted.loads).map(([load, counts]) => ({ load, ...counts }));
}
