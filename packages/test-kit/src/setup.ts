// Runs before each test file (`setupFiles`): fixes the seed and registers the clean-ups. Hooks that are registered first run
// last, so the resources that the test kit started still exist during a test's own clean-ups.
import { existsSync, readFileSync } from "node:fs";
import * as fc from "fast-check";
import { afterAll, beforeEach, type RunnerTestFile } from "vitest";
import { beginScope, endScope } from "./clean-up.ts";
import { SEED } from "./seed.ts";

fc.configureGlobal({ seed: SEED });

/** Returns the CPU time of this process. On Linux, it includes the child processes that have exited. */
function cpuMs(): number {
  const { system, user } = process.cpuUsage();
  const stat = existsSync("/proc/self/stat") ? readFileSync("/proc/self/stat", "latin1") : "";
  // `cutime` and `cstime`, in ticks of 10 ms.
  const ticks = stat.slice(stat.lastIndexOf(")")).split(" ").slice(14, 16);
  return ticks.reduce((sum, count) => sum + 10 * Number(count), (system + user) / 1000);
}

/**
 * The timeout of a clean-up, which equals that of a test. A clean-up may delete an installed clone of the repository, which has
 * 35,000 files and takes more than a minute while other tests keep the disk busy.
 */
const CLEAN_UP_MS = 300_000;

const startMs = cpuMs();
let file: RunnerTestFile | undefined;

beforeEach(({ onTestFinished, task }) => {
  file = task.file;
  beginScope();
  onTestFinished(endScope, CLEAN_UP_MS);
});

afterAll(async () => {
  await endScope();
  if (file !== undefined) file.meta.cpuMs = cpuMs() - startMs;
}, CLEAN_UP_MS);
