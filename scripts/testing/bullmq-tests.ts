// Runs BullMQ's own tests against a cluster. Its npm package does not contain them, so they come from a clone of its repository.
//
//   npm run test:bullmq -- CLONE [--replicas N] [--kills] [--proxy] [FILE ...]
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { endScope, isFree, startProcess } from "@quorate/test-kit";
import { hasHaproxy, startHaproxy } from "@quorate/test-kit/haproxy";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { startProxy } from "@quorate/test-kit/proxy";
import { RollingKills } from "@quorate/test-kit/rolling-kills";

const USAGE = "use: npm run test:bullmq -- CLONE [--replicas N] [--kills] [--proxy] [FILE ...]";
/** The port for BullMQ's tests. It is the default port of Redis, because most of the tests cannot use another port. */
const PORT = 6379;
/**
 * The Vitest flags for every run of BullMQ's test suite. Its tests of child processes are excluded because they use no Redis
 * server. Vitest's cache is off because it would change the order of the test files between runs.
 */
const FLAGS = ["--no-file-parallelism", "--no-cache", "--exclude", "tests/child*"];
/**
 * The additional Vitest flags for a run of BullMQ's test suite during which replicas are killed. Each test gets three attempts,
 * because a killed server makes some of these tests fail with real Redis too. Tests that use fake timers are excluded, because
 * the Redis client needs real timers to reconnect.
 */
const FLAGS_WITH_KILLS = [
  ...["--retry", "2", "--exclude", "tests/job_scheduler.*"],
  ...["--testNamePattern", "^(?!.*auto job removal)"],
];

function refuse(problem: string): never {
  console.error(`test:bullmq: ${problem}`);
  process.exit(2);
}

function readArguments() {
  try {
    const options = {
      replicas: { type: "string", default: "3" },
      kills: { type: "boolean", default: false },
      proxy: { type: "boolean", default: false },
    } as const;
    return parseArgs({ options, allowPositionals: true });
  } catch (error) {
    return refuse(`${(error as Error).message}; ${USAGE}`);
  }
}

const { positionals, values } = readArguments();
const [given = refuse(`the clone of BullMQ is missing; ${USAGE}`), ...files] = positionals;
const clone = resolve(process.env["INIT_CWD"] ?? ".", given);
const vitest = join(clone, "node_modules/vitest/vitest.mjs");
const replicas = Number(values.replicas);
const replicasMin = values.kills ? 3 : 1;
if (!Number.isInteger(replicas) || replicas < replicasMin)
  refuse(`--replicas is ${values.replicas}; use a whole number from ${replicasMin}`);
if (!existsSync(vitest) || !existsSync(join(clone, "src/scripts/index.ts")))
  refuse(`${clone} is not a prepared clone of BullMQ; install its dependencies and run its script "pretest"`);
if (values.kills && !values.proxy && !hasHaproxy) refuse("--kills needs HAProxy; install it, or add --proxy");
if (!(await isFree(PORT))) refuse(`port ${PORT} is in use; stop that server, because the tests would change its data`);

try {
  const isDirect = !values.kills && !values.proxy;
  const cluster = await startProcessCluster({ replicas, ...(isDirect && { firstRedisPort: PORT }) });
  const kills = new RollingKills(cluster, [...Array(replicas).keys()]);
  if (values.proxy) await startProxy(cluster, { port: PORT });
  else if (values.kills) await startHaproxy(cluster, PORT);
  if (values.kills) kills.start();
  const flags = values.kills ? [...FLAGS, ...FLAGS_WITH_KILLS] : FLAGS;
  const env = { ...process.env, REDIS_HOST: "127.0.0.1", REDIS_PORT: String(PORT) };
  const tests = startProcess([process.execPath, vitest, "run", ...flags, ...files], {
    cwd: clone,
    env,
    stdio: "inherit",
  });
  const [code] = await once(tests, "exit");
  await kills.stop();
  console.log(`replicas: ${replicas}, kills: ${kills.count}`);
  // The declared steps must cover ordinary commands, because they are the only limit during an upgrade.
  const decisions = await cluster.counterDecisions();
  if (decisions > 0) console.error(`test:bullmq: the counters have changed the cost of ${decisions} commands`);
  process.exitCode = decisions > 0 ? 1 : (code ?? 1);
} finally {
  await endScope();
}
process.exit();
