// Runs before each test file (`setupFiles`): fixes the seed and registers the clean-ups. Hooks that are registered first run
// last, so a test's own clean-ups still find what the kit started.
import fc from "fast-check";
import { afterAll, beforeEach, type RunnerTestFile } from "vitest";
import { beginScope, endScope } from "./clean-up.ts";
import { SEED } from "./seed.ts";

fc.configureGlobal({ seed: SEED });

const start = process.cpuUsage();
let file: RunnerTestFile | undefined;

beforeEach(({ onTestFinished, task }) => {
  file = task.file;
  beginScope();
  onTestFinished(endScope);
});

afterAll(async () => {
  await endScope();
  const { system, user } = process.cpuUsage(start);
  if (file !== undefined) file.meta.cpuMs = (system + user) / 1000;
});
