// The own tests of Redis OM 0.4.7, and those of node-redis 5.8.3 for search and JSON. Their npm packages do not contain them, so
// they come from clones. docs/reference/search.md has the commands.
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { isFree, startProcess, temporaryDirectory } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { NODE_REDIS_REASONS, REDIS_OM_REASONS, type Reasons } from "./reasons.ts";

const REDIS_OM = process.env["TEST_REDIS_OM_CLONE"];
const NODE_REDIS = process.env["TEST_NODE_REDIS_CLONE"];
/** The port for the tests of Redis OM. It is the default port of Redis, because the tests cannot use another port. */
const PORT = 6379;
const timeout = 1_200_000;

interface VitestReport {
  readonly testResults: { assertionResults: { fullName: string; status: string; failureMessages: string[] }[] }[];
}

type MochaReport = Record<"passes" | "failures", { fullTitle: string; err: { message: string } }[]>;

/** Runs a test runner in `cwd`, and returns the report that it has written to the path that `argumentsFor` gets. */
async function reportOf<Report>(cwd: string, argumentsFor: (path: string) => readonly string[]): Promise<Report> {
  const folder = temporaryDirectory("suite");
  const path = join(folder, "report.json");
  const env = { PATH: process.env["PATH"], TMPDIR: folder };
  const command = [process.execPath, ...argumentsFor(path)];
  await once(startProcess(command, { cwd, env, stdio: ["ignore", "ignore", "inherit"] }), "exit");
  return JSON.parse(readFileSync(path, "utf8"));
}

const unexplained = (failures: readonly string[], reasons: Reasons): readonly string[] =>
  failures.filter((failure) => !reasons.some(([pattern]) => pattern.test(failure)));

it.skipIf(REDIS_OM === undefined)("each functional test of Redis OM passes or has a reason", { timeout }, async () => {
  expect(await isFree(PORT), `port ${PORT} is in use, and the tests would change the data of that server`).toBe(true);
  const cluster = await startProcessCluster({ firstRedisPort: PORT });
  const { testResults } = await reportOf<VitestReport>(REDIS_OM!, (path) => [
    ...["node_modules/vitest/vitest.mjs", "run", "--dir=spec/functional", "--reporter=json", `--outputFile=${path}`],
  ]);
  const tests = testResults.flatMap(({ assertionResults }) => assertionResults);
  const failures = tests.flatMap((test) =>
    test.status === "passed" ? [] : `${test.fullName}: ${test.failureMessages}`,
  );
  console.info(`Redis OM: ${tests.length - failures.length} tests pass, and ${failures.length} fail`);
  expect(unexplained(failures, REDIS_OM_REASONS)).toEqual([]);
  expect(tests.length - failures.length).toBeGreaterThanOrEqual(92);
  expect(await cluster.counterDecisions()).toBe(0);
});

it.skipIf(NODE_REDIS === undefined).each([
  ["json", 70],
  ["search", 165],
])("each of node-redis's %s tests passes or has a reason, and at least %i pass", { timeout }, async (suite, least) => {
  const cluster = await startProcessCluster();
  // The tests start Redis with Docker. This file replaces that module by one that returns the port of a replica.
  const setup = join(temporaryDirectory("setup"), "setup.cjs");
  const dockers = JSON.stringify(resolve(NODE_REDIS!, "packages/test-utils/dist/lib/dockers.js"));
  const exports = `{ spawnRedisServer: async () => ({ port: ${cluster.redisPort(0)} }) }`;
  writeFileSync(setup, `require.cache[require.resolve(${dockers})] = { loaded: true, exports: ${exports} };`);
  const { passes, failures } = await reportOf<MochaReport>(join(NODE_REDIS!, "packages", suite), (path) => [
    ...["../../node_modules/mocha/bin/mocha.js", "--require=tsx", `--require=${setup}`, "--timeout=60000", "--exit"],
    ...["--reporter=json", `--reporter-option=output=${path}`, "--redis-version=7.4.2", "lib/**/*.spec.ts"],
  ]);
  console.info(`node-redis, ${suite}: ${passes.length} tests pass, and ${failures.length} fail`);
  const texts = failures.map(({ fullTitle, err }) => `${fullTitle}: ${err.message}`);
  expect(unexplained(texts, NODE_REDIS_REASONS)).toEqual([]);
  expect(passes.length).toBeGreaterThanOrEqual(least);
  expect(await cluster.counterDecisions()).toBe(0);
});
