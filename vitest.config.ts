import { availableParallelism } from "node:os";
import { configDefaults, defineConfig } from "vitest/config";
import { Progress } from "./packages/test-kit/src/progress.ts";
import { atScale } from "./packages/test-kit/src/scale.ts";
import { SkippedTests } from "./packages/test-kit/src/skipped-tests.ts";
import { TestOrder } from "./packages/test-kit/src/test-order.ts";
import { TestTimes } from "./packages/test-kit/src/test-times.ts";
import { vitePlugin as countedModules } from "./scripts/build/counted.ts";

/** The test files for code that does no I/O. */
const PURE = [
  "packages/{core,engine,evm,lua,machine,sim}/{src,test}/**/*.test.ts",
  "services/*/{src,test}/module/**/*.test.ts",
];
/**
 * The test files for code without I/O that keep a CPU busy for a long time at the scales `all` and `long`. They run as a separate
 * Vitest project. The list is empty in `npm test`.
 */
const COMPUTED = atScale("all")
  ? ["packages/sim/test/*.test.ts", ...PURE.map((pattern) => pattern.replace(".test.ts", ".all.test.ts"))]
  : [];
/**
 * The time budget in seconds for each package's quick test files, on an idle machine with two cores. Packages that are
 * not listed have 15 s. Up to four files run at a time.
 */
const BUDGETS = {
  "packages/client": 45,
  "packages/engine": 25,
  "packages/machine": 30,
  "packages/node": 90,
  "packages/replica": 45,
  "packages/sim": 65,
  "services/http": 25,
  "services/redis": 105,
};
/**
 * The additional Vitest reporters, which list the skipped tests and the durations of the tests. Their output is for maintainers,
 * so they run only in the CI, or if `TEST_SKIPS` or `TEST_TIMES` is set.
 */
const details =
  process.env["CI"] || process.env["TEST_SKIPS"] || process.env["TEST_TIMES"]
    ? [new SkippedTests(process.env["TEST_SKIPS"]), new TestTimes(atScale("all") ? undefined : BUDGETS)]
    : [];
const KIT = "packages/test-kit/src";
/** The files that this run skips. `npm test` skips the files named `*.all.test.ts`. */
const exclude = [...configDefaults.exclude, ...(atScale("all") ? [] : ["**/*.all.test.ts"])];

const loadedByNode = {
  // Node loads the modules: Vitest's loader looks up each import at each use, which costs long runs a sixth of their time.
  experimental: { viteModuleRunner: false, nodeLoader: false },
  execArgv: ["--single-threaded-gc", "--import", new URL("scripts/loader.mjs", import.meta.url).href],
};
const pure = { ...loadedByNode, setupFiles: [`${KIT}/low-priority.ts`] };
/**
 * In `npm test`, the files without I/O run after the others, in at most one worker for each core. They never wait, and each further
 * worker would load and optimise the same code again.
 */
const quickPure = { ...loadedByNode, maxWorkers: Math.min(4, availableParallelism()), sequence: { groupOrder: 1 } };

export default defineConfig({
  plugins: [countedModules],
  // The workspace runs from source; Vitest resolves packages on the server side.
  ssr: { resolve: { conditions: ["@quorate/source"] } },
  test: {
    testTimeout: 300_000,
    hookTimeout: 60_000,
    // The default of one second is too short for a busy machine.
    expect: { poll: { timeout: 30_000 } },
    pool: "forks",
    // There are more workers than cores, because a test that waits for replicas leaves its core to another test.
    maxWorkers: 4,
    sequence: { sequencer: TestOrder },
    // Files of a worker share its process and modules: loading the replica for each file took a tenth of the time.
    isolate: false,
    globalSetup: [`scripts/testing/global-setup.ts`],
    setupFiles: [`${KIT}/setup.ts`],
    // Vitest's reporter comes last, so that a run ends with its result.
    reporters: atScale("all") ? [...details, "default"] : [new Progress(), ...details, "minimal"],
    // Simulated runs allocate gigabytes and keep megabytes: a large nursery saves a fifth of their time.
    // Quick tests end before the inlining of large functions pays for its compilation.
    execArgv: ["--max-semi-space-size=64", ...(atScale("all") ? [] : ["--max-inlined-bytecode-size=30"])],
    projects: [
      {
        extends: true,
        test: {
          ...(atScale("all") ? {} : loadedByNode),
          name: "replicas",
          include: ["{packages,services}/*/{src,test}/**/*.test.ts", "{bench,examples,scripts}/**/*.test.ts"],
          exclude: [...exclude, ...PURE],
        },
      },
      {
        extends: true,
        test: {
          ...(atScale("all") ? pure : quickPure),
          name: "pure",
          include: PURE,
          exclude: [...exclude, ...COMPUTED],
        },
      },
      {
        extends: true,
        test: {
          ...pure,
          name: "computed",
          include: COMPUTED,
          exclude,
          // Each file gets a new process. Otherwise V8 optimises shared code for the file that ran first, and a later file that
          // runs for minutes takes up to twice as long.
          isolate: true,
          // The timeouts are long, because these files get only the CPU time that the tests of replicas leave.
          testTimeout: 1_800_000,
          hookTimeout: 600_000,
        },
      },
    ],
  },
});
