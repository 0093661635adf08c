// Job queues with a backlog, which they move with one script. The tests download Dramatiq, and need these packages of Debian:
// php-cli, php-redis, php-illuminate-queue and php-illuminate-redis.

import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { scaled, temporaryDirectory } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { begin, has, run } from "./tools.ts";

const SOURCES = join(import.meta.dirname, "processes/");
const TEST_MS = 1_200_000;
const DUE_JOBS = scaled({ small: 5_000, all: 5_000, long: 20_000 });
const MESSAGES = scaled({ small: 4_000, all: 4_000, long: 16_000 });
const DRAMATIQ = "dramatiq[redis]==2.2.1";
const LARAVEL_PROBE = "require 'Illuminate/Queue/autoload.php'; require 'Illuminate/Redis/autoload.php'; new Redis();";

const hasLaravel = spawnSync("php", ["-r", LARAVEL_PROBE]).status === 0;
if (!hasLaravel) console.warn("Laravel's queue is not installed: it is not tested");

/** Runs a program with a new cluster, and returns the JSON that it prints. */
async function resultOf(program: string, file: string, settings: Readonly<Record<string, string>>): Promise<unknown> {
  const cluster = await startProcessCluster();
  const env = { ...process.env, ...settings, REDIS_URL: `redis://127.0.0.1:${cluster.redisPort(0)}` };
  return JSON.parse((await begin(program, [file], "", { cwd: SOURCES, env }).ended).stdout);
}

it.runIf(hasLaravel)(
  `Laravel's queue finds ${DUE_JOBS} due jobs`,
  async () => {
    const result = await resultOf("php", "laravel_backlog.php", { JOBS: String(DUE_JOBS) });
    expect(result).toEqual({ job: "App\\Jobs\\SendMail", delayed: 0, ready: DUE_JOBS - 1 });
  },
  TEST_MS,
);

it.runIf(has("python3"))(
  `Dramatiq requeues ${MESSAGES} messages of a worker that stops, and of one that has died`,
  async () => {
    const directory = temporaryDirectory("dramatiq");
    await run("python3", ["-m", "pip", "install", "--target", directory, DRAMATIQ]);
    const result = await resultOf("python3", "dramatiq_backlog.py", { JOBS: String(MESSAGES), PYTHONPATH: directory });
    expect(result).toEqual({ taken: 0, afterStop: MESSAGES, takenAgain: 0, afterDeath: MESSAGES });
  },
  TEST_MS,
);
