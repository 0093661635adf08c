// The method of all comparisons of `npm run bench -- overview`. Each system is warmed up, and then the systems are measured in
// turns, because the speed of a shared machine changes within minutes.
import { beginScope, endScope } from "@quorate/test-kit";
import { medianOf } from "../cluster/median.ts";
import { warmUntilSteady } from "../cluster/steady.ts";
import { cpuMicros } from "./compare.ts";

/** The duration of a measured run. Replicas write their state every five seconds, so a shorter run could miss that work. */
const MEASURED_MS = 5_000;
const WARM_UP_MS = 4_000;

export type Figures = Readonly<Record<string, number>>;

/** One load on one system. */
export interface Contender {
  /** Whether the system runs on Node.js, which optimizes code only after it has run often. Other systems warm up in one run. */
  readonly hasJit: boolean;
  /** Runs the load for about `ms`. The figures include `perSecond`, and `cpu` as `withCpu` returns it. */
  run(ms: number): Promise<Figures>;
}

/** Calls `use`, and then ends the processes and removes the folders that it has made with the test kit. */
export async function inScope<Result>(use: () => Promise<Result>): Promise<Result> {
  beginScope();
  try {
    return await use();
  } finally {
    await endScope();
  }
}

/**
 * Runs a load, and adds the figure `cpu`: the CPU time of the busiest of the processes, in microseconds for each of the `count`
 * requests. That process would limit a cluster in which each member has its own machine.
 */
export async function withCpu<Result extends { readonly count: number }>(
  pids: readonly number[],
  load: () => Promise<Result>,
): Promise<Result & { readonly cpu: number }> {
  const used = (pid: number): number => cpuMicros({ pidOf: () => pid }, 1);
  const before = pids.map(used);
  const result = await load();
  return { ...result, cpu: Math.max(...pids.map((pid, at) => used(pid) - before[at]!)) / result.count };
}

/** Measures the systems alternately, `runs` times each. Returns the results by system, and then by run. */
export async function alternate<System>(
  systems: readonly System[],
  runs: number,
  measure: (system: System) => Promise<Figures>,
): Promise<Figures[][]> {
  const results = systems.map((): Figures[] => []);
  for (let run = 0; run < runs; run++)
    for (const [at, system] of systems.entries()) results[at]!.push(await measure(system));
  return results;
}

export const mediansOf = (results: readonly Figures[]): Figures =>
  Object.fromEntries(Object.keys(results[0]!).map((name) => [name, medianOf(results.map((each) => each[name]!))]));

/** Warms the contenders up, and measures them in turns. Returns the median of each figure, for each contender. */
export async function inTurns(contenders: readonly Contender[], runs: number): Promise<Figures[]> {
  for (const { hasJit, run } of contenders)
    if (hasJit) await warmUntilSteady(async () => (await run(WARM_UP_MS))["cpu"]!);
    else await run(WARM_UP_MS);
  const results = await alternate(contenders, runs, ({ run }) => run(MEASURED_MS));
  console.error(`  rates: ${results.map((each) => each.map(({ perSecond }) => Math.round(perSecond!))).join("; ")}`);
  return results.map(mediansOf);
}

/** Returns the table cells of one system: its rate, its latencies if the load measures them, and its CPU time. */
export function cellsOf(system: string, { cpu, median, p99, perSecond }: Figures): Record<string, number> {
  return {
    [`${system}: per second`]: Math.round(perSecond!),
    ...(median === undefined ? {} : { [`${system}: median ms`]: median }),
    ...(p99 === undefined ? {} : { [`${system}: p99 ms`]: p99 }),
    [`${system}: CPU µs`]: Math.round(10 * cpu!) / 10,
  };
}
