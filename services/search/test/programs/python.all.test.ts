// Programs in Python against real replicas. They are installed from PyPI into `.campaign`.
// The file `.python-version` selects Python 3.14, because RedisVL and `langgraph-checkpoint-redis` do not support 3.15.
import { execFile } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { temporaryDirectory, WITH_LARGE_PROGRAMS } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { beforeAll, expect, it } from "vitest";
import { REDIS_PY_REASONS } from "./reasons.ts";

const HERE = import.meta.dirname;
const HOME = join(HERE, "../../../../.campaign/search-python");
const PYTHON = join(HOME, "bin/python");
const REDIS_PY = "8.2.1";
const SOURCES = join(HOME, `redis-${REDIS_PY}`);
const timeout = 1_200_000;

async function run(program: string, args: readonly string[], cwd = HERE): Promise<string> {
  const env = { ...process.env, PYTHONDONTWRITEBYTECODE: "1", TMPDIR: temporaryDirectory("python") };
  return (await promisify(execFile)(program, args, { cwd, env, timeout, maxBuffer: 2 ** 28 })).stdout;
}

const urlOf = (cluster: ProcessCluster, index: number): string => `redis://127.0.0.1:${cluster.redisPort(index)}`;

beforeAll(async () => {
  if (!existsSync(PYTHON)) await run("python3.14", ["-m", "venv", HOME]);
  await run(PYTHON, ["-m", "pip", "install", "--quiet", "--requirement", "requirements.txt"]);
  if (existsSync(SOURCES)) return;
  // Only the source package has the tests.
  await run(PYTHON, ["-m", "pip", "download", "--no-deps", "--no-binary", "redis", `redis==${REDIS_PY}`], HOME);
  await run("tar", ["xzf", `${SOURCES}.tar.gz`], HOME);
}, timeout);

it.runIf(WITH_LARGE_PROGRAMS)(
  "a LangGraph program resumes through another replica after its replica was killed",
  { timeout },
  async () => {
    const cluster = await startProcessCluster();
    expect(await run(PYTHON, ["graph.py", urlOf(cluster, 0), "start"])).toBe("['draft']\n");
    await cluster.kill(0);
    expect(await run(PYTHON, ["graph.py", urlOf(cluster, 1), "resume"])).toBe(
      "['draft', 'approved', 'ship']\ncheckpoints: 5\n[{'city': 'Delft'}]\nafter deletion: 0\n",
    );
  },
);

it.runIf(WITH_LARGE_PROGRAMS)("RedisVL runs filtered vector queries and its semantic cache", { timeout }, async () => {
  const output = await run(PYTHON, ["vectors.py", urlOf(await startProcessCluster(), 0)]);
  expect(output).toMatch(/hash: 5 filters give.*json: 5 filters give.*cache: \['Paris'\] \[\]/s);
});

const SUITES = [2, 3].flatMap((protocol) => [["json", protocol, 44] as const, ["search", protocol, 55] as const]);

it.runIf(WITH_LARGE_PROGRAMS).each(SUITES)(
  "each of redis-py's %s tests in RESP%i passes or has a reason, and at least %i pass",
  { timeout },
  async (suite, protocol, least) => {
    const url = urlOf(await startProcessCluster(), 0);
    const report = join(temporaryDirectory("pytest"), "report.xml");
    // Without the option, the client uses RESP3 with its default settings.
    const options = [
      `--redis-url=${url}`,
      `--redis-mod-url=${url}`,
      `--junit-xml=${report}`,
      ...(protocol === 2 ? ["--protocol=2"] : []),
    ];
    const pytest = [
      "-m",
      "pytest",
      `tests/test_${suite}.py`,
      "-p",
      "no:cacheprovider",
      "--tb=short",
      "--timeout=120",
      ...options,
    ];
    const output = await run(PYTHON, pytest, SOURCES).catch((error: { stdout: string }) => error.stdout);
    // A test with parameters counts once, and passes if all its cases do.
    const passes = new Map<string, boolean>();
    for (const [, name, end] of readFileSync(report, "utf8").matchAll(/<testcase [^>]*?\bname="(\w+)[^>]*?(\/?)>/g))
      passes.set(name!, (passes.get(name!) ?? true) && end === "/");
    const hasReason = (name: string): boolean => REDIS_PY_REASONS.some(([pattern]) => pattern.test(name));
    const passed = [...passes.values()].filter(Boolean).length;
    console.info(`redis-py, ${suite}, RESP${protocol}: ${passed} of ${passes.size} tests pass`);
    expect(
      [...passes].filter(([name, passed]) => !passed && !hasReason(name)),
      output.slice(-20_000),
    ).toEqual([]);
    expect(passed).toBeGreaterThanOrEqual(least);
  },
);
