// The program that counts the work of the loads. `counts.ts` bundles and starts it. It prints the counts of the named loads, or
// of all loads, as JSON.
import { readFileSync } from "node:fs";
import { type Profiler, Session } from "node:inspector/promises";
import { GCProfiler, getHeapStatistics } from "node:v8";
import type { Counts } from "./counts.ts";
import { LOADS, type Load, LoadRun } from "./loads.ts";

/**
 * Matches the source files that the benchmark leaves out when it counts function calls: the benchmark itself, the simulator, the
 * test kit, and libraries. The first three are not part of a replica. Libraries are left out because the many calls of small
 * functions in the Keccak hash would outnumber all other calls.
 */
const STAND_INS = /^(bench|packages\/(sim|test-kit))\/|node_modules/;
const TOY_CRYPTO = "packages/sim/src/world/toy-crypto.ts";

/**
 * The source files that were bundled into this running script, each with the offset at which its code begins. They are found by
 * the comment with the file's name that the bundler puts before the code of each file.
 */
const files = [...readFileSync(new URL(import.meta.url), "utf8").matchAll(/^\/\/ (\S+\.[cm]?[jt]s)$/gm)];

// Stop the clock and the timers, so that the counts of the servers do not depend on how busy the machine is.
performance.now = () => 0;
Object.assign(globalThis, { setTimeout: () => ({ unref: () => undefined }) });

const session = new Session();
session.connect();
await session.post("Profiler.enable");
await session.post("Profiler.startPreciseCoverage", { callCount: true });

/**
 * Returns the file, the name and the call count of each function, counted since the previous call of `takeCalls`. Trailing digits
 * are removed from the names, because the bundler appends digits to names that several files use.
 */
async function takeCalls() {
  const { result } = await session.post("Profiler.takePreciseCoverage");
  const functions = result.find(({ url }) => url === import.meta.url)!.functions;
  return functions.map(({ functionName, ranges: [whole] }: Profiler.FunctionCoverage) => ({
    file: files.findLast(({ index }) => index <= whole!.startOffset)?.[1] ?? "",
    name: functionName.replace(/\d+$/, ""),
    count: whole!.count,
  }));
}

/**
 * Returns the number of bytes that `run` allocates, measured as the growth of the heap and of the buffers. That is exact only
 * without a garbage collection, so this function throws if one occurs.
 */
async function bytesAllocatedBy(run: () => Promise<void>): Promise<number> {
  const used = (): number => getHeapStatistics().used_heap_size + process.memoryUsage().arrayBuffers;
  const collections = new GCProfiler();
  gc!();
  collections.start();
  const before = used();
  await run();
  const bytes = used() - before;
  if (collections.stop().statistics.length > 0) throw new Error("a load allocates too much; give it fewer operations");
  return bytes;
}

async function count(load: Load): Promise<Counts> {
  const running = new LoadRun(load);
  const { network, replicas } = running.world;
  const sum = (values: readonly number[]): number => values.reduce((all, each) => all + each, 0);
  const totals = () => ({ frames: network.frames, syncs: sum(replicas.map(({ runtime }) => runtime!.counters.syncs)) });
  await running.run();
  await takeCalls();
  const before = totals();
  const bytes = await bytesAllocatedBy(() => running.run());
  const calls = await takeCalls();
  const after = totals();
  const callsOf = (file: string, name: string): number =>
    sum(calls.filter((each) => each.file === file && each.name === name).map(({ count }) => count));
  const signed = callsOf(TOY_CRYPTO, "sign");
  const each = (total: number): number =>
    Number((total / load.members / load.clients / load.operations).toPrecision(4));
  return {
    calls: each(sum(calls.filter(({ file }) => !STAND_INS.test(file)).map(({ count }) => count))),
    bytes: each(bytes),
    frames: each(after.frames - before.frames),
    syncs: each(after.syncs - before.syncs),
    signed: each(signed),
    checked: each(callsOf(TOY_CRYPTO, "signature") - signed + callsOf("bench/counts/loads.ts", "recoverOnce")),
    hashes: each(callsOf(TOY_CRYPTO, "hash") + callsOf("packages/evm/src/bytes.ts", "keccak")),
  };
}

const counts: Record<string, Counts> = {};
for (const name of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(LOADS))
  counts[name] = await count(LOADS[name]!);
console.log(JSON.stringify(counts));
