// Prints the time of each package's tests next to its budget, and the slowest files. Times depend on the load of the machine,
// so they never fail a run. If `TEST_TIMES` names a file, the time of every test file is appended to it.
import { appendFileSync } from "node:fs";
import { relative, sep } from "node:path";
import type { Reporter, TestModule } from "vitest/node";

declare module "vitest" {
  interface TaskMeta {
    /** The CPU time that the worker used while it ran this test file, including child processes that have exited. */
    cpuMs?: number;
  }
}

/** The time budget for each package's tests in seconds, keyed by the folder of the package. */
export type Budgets = Readonly<Record<string, number>>;

export interface Time {
  readonly path: string;
  readonly ms: number;
  readonly cpuMs: number;
}

const DEFAULT_BUDGET_SECONDS = 15;
/**
 * The number of slowest test files that the report lists. `quick` applies if the test run has time budgets for the packages, and
 * `larger` otherwise.
 */
const SLOWEST_FILES = { quick: 3, larger: 30 };

export class TestTimes implements Reporter {
  readonly #budgets: Budgets | undefined;

  constructor(budgets: Budgets | undefined) {
    this.#budgets = budgets;
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    const files = modules.map((module) => ({
      path: relative(process.cwd(), module.moduleId).replaceAll(sep, "/"),
      ms: module.diagnostic().duration + module.diagnostic().collectDuration,
      cpuMs: module.meta().cpuMs ?? 0,
    }));
    const record = process.env["TEST_TIMES"];
    if (record) appendFileSync(record, files.map((file) => `${printTime(file)}\n`).join(""));
    if (files.length > SLOWEST_FILES.quick) console.log(printTimes(files, this.#budgets));
  }
}

export function printTimes(files: readonly Time[], budgets: Budgets | undefined): string {
  const packages = byPackage(files).map((time) => {
    if (budgets === undefined) return printTime(time);
    const budget = budgets[time.path] ?? DEFAULT_BUDGET_SECONDS;
    return `${printTime(time).padEnd(46)} budget ${budget} s${time.ms > 1000 * budget ? ", EXCEEDED" : ""}`;
  });
  const count = budgets === undefined ? SLOWEST_FILES.larger : SLOWEST_FILES.quick;
  const slowest = files.toSorted(slowestFirst).slice(0, count).map(printTime);
  return ["Packages:", ...packages, "Slowest files:", ...slowest].join("\n");
}

/** Sums the times of the test files for each package, slowest package first. `bench` and `scripts` count as packages. */
function byPackage(files: readonly Time[]): readonly Time[] {
  const sums = new Map<string, Time>();
  for (const file of files) {
    const path = /^((packages|services)\/)?[^/]+/.exec(file.path)![0];
    const { cpuMs = 0, ms = 0 } = sums.get(path) ?? {};
    sums.set(path, { path, ms: ms + file.ms, cpuMs: cpuMs + file.cpuMs });
  }
  return [...sums.values()].sort(slowestFirst);
}

const slowestFirst = (left: Time, right: Time): number => right.ms - left.ms;

function printTime({ cpuMs, ms, path }: Time): string {
  const seconds = (value: number): string => `${(value / 1000).toFixed(1)} s`;
  return `${seconds(ms).padStart(9)} ${`(CPU ${seconds(cpuMs)})`.padEnd(14)} ${path}`;
}
