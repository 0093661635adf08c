import { configDefaults, defineConfig } from "vitest/config";
import { atScale } from "./packages/test-kit/src/scale.ts";
import { SkippedTests } from "./packages/test-kit/src/skipped-tests.ts";
import { TestOrder } from "./packages/test-kit/src/test-order.ts";
import { TestTimes } from "./packages/test-kit/src/test-times.ts";
import { vitePlugin as countedModules } from "./scripts/counted.mjs";

/** Code without I/O. */
const PURE = [
  "packages/{core,engine,evm,lua,machine,sim}/{src,test}/**/*.test.ts",
  "services/*/{src,test}/module/**/*.test.ts",
];
/** Of these, the files that compute for long at the larger sizes. */
const COMPUTED = atScale("all")
  ? ["packages/sim/test/*.test.ts", ...PURE.map((pattern) => pattern.replace(".test.ts", ".all.test.ts"))]
  : [];
/**
 * Seconds that the files of a package may take in `npm test`, on an idle machine with two cores. Other packages have 15 s.
 * Four files run at a time, so the run takes a quarter of the sum.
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
const KIT = "packages/test-kit/src";
/** Files that `npm test` leaves out say so in their names. */
const exclude = [...configDefaults.exclude, ...(atScale("all") ? [] : ["**/*.all.test.ts"])];

const pure = {
  // Node loads the modules: Vitest's loader looks up each import at each use, which costs long runs a sixth of their time.
  experimental: { viteModuleRunner: false, nodeLoader: false },
  execArgv: ["--single-threaded-gc", "--import", new URL("scripts/loader.mjs", import.meta.url).href],
  setupFiles: [`${KIT}/low-priority.ts`],
};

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
    // More than cores: a test that waits for replicas leaves its core to another.
    maxWorkers: 4,
    sequence: { sequencer: TestOrder },
    // Files of a worker share its process and modules: loading the replica for each file took a tenth of the time.
    isolate: false,
    globalSetup: [`${KIT}/global-setup.mjs`],
    setupFiles: [`${KIT}/setup.ts`],
    reporters: [
      "default",
      new SkippedTests(process.env["TEST_SKIPS"]),
      new TestTimes(atScale("all") ? undefined : BUDGETS),
    ],
    // Simulated runs allocate gigabytes and keep megabytes: a large nursery saves a fifth of their time.
    execArgv: ["--max-semi-space-size=64"],
    projects: [
      {
        extends: true,
        test: {
          name: "replicas",
          include: ["{packages,services}/*/{src,test}/**/*.test.ts", "{bench,examples,scripts}/**/*.test.ts"],
          exclude: [...exclude, ...PURE],
        },
      },
      { extends: true, test: { ...pure, name: "pure", include: PURE, exclude: [...exclude, ...COMPUTED] } },
      {
        extends: true,
        test: {
          ...pure,
          name: "computed",
          include: COMPUTED,
          exclude,
          // V8 optimises shared code for the file that ran first; a file that then runs for minutes takes up to twice its time.
          isolate: true,
          // These files get the processor time that the tests of replicas leave.
          testTimeout: 1_800_000,
          hookTimeout: 600_000,
        },
      },
    ],
  },
});
