// Programs that run as processes. Those in Python, Ruby and Go are Debian's packages, because their versions are known.

import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { atEnd, freePorts, startProcess } from "@quorate/test-kit";
import { expect } from "vitest";
import type { Program, Run } from "./program.ts";
import { begin } from "./tools.ts";

const SOURCES = join(import.meta.dirname, "processes/");
const PYTHON = "/usr/bin/python3";
const EXPORTER = "prometheus-redis-exporter";
/**
 * The number of seconds after which a test program sends again the jobs that have no result yet. `quiet` applies to a cluster
 * without faults, and `killed` while replicas are being killed.
 */
const PATIENCE = { quiet: 60, killed: 10 };

interface Sources {
  readonly name: string;
  /** A command line that succeeds if the program is installed. */
  readonly probe: readonly string[];
  readonly worker?: readonly string[];
  readonly client: readonly string[];
  /** The number of jobs that the program runs at the same time. */
  readonly concurrency: number;
  output(run: Run): object;
}

const doubled = ({ count }: Run): object => ({ results: Array.from({ length: count }, (_, number) => 2 * number) });

const PROCESSES: readonly Sources[] = [
  ...["bull", "bee-queue"].map((name) => ({
    name,
    probe: [process.execPath, "--version"],
    worker: [process.execPath, "node_jobs.mjs", name, "worker"],
    client: [process.execPath, "node_jobs.mjs", name],
    concurrency: 4,
    output: doubled,
  })),
  {
    name: "Celery",
    probe: [PYTHON, "-c", "import celery, redis"],
    worker: [PYTHON, "-m", "celery", "-A", "celery_jobs", "worker", "--pool", "threads", "--concurrency", "4"],
    client: [PYTHON, "celery_jobs.py"],
    concurrency: 4,
    output: doubled,
  },
  {
    name: "rq",
    probe: [PYTHON, "-c", "import rq"],
    worker: [PYTHON, "-m", "rq.cli", "worker"],
    client: [PYTHON, "rq_jobs.py"],
    concurrency: 1,
    output: doubled,
  },
  {
    name: "Sidekiq",
    probe: ["sidekiq", "--version"],
    worker: ["sidekiq", "--require", "./sidekiq_jobs.rb", "--concurrency", "4"],
    client: ["ruby", "sidekiq_jobs.rb"],
    concurrency: 4,
    output: doubled,
  },
  {
    name: "locks of redis-py",
    probe: [PYTHON, "-c", "import redis"],
    client: [PYTHON, "locks.py"],
    concurrency: 1,
    output: ({ count }) => ({ number: count }),
  },
];

const environmentOf = ({ url }: Run): NodeJS.ProcessEnv => ({
  ...process.env,
  REDIS_URL: url,
  RQ_REDIS_URL: url,
  PYTHONPATH: SOURCES,
  PYTHONDONTWRITEBYTECODE: "1",
});

/**
 * Returns a test for a third-party program that runs in its own processes. The test starts the program's worker process, if it
 * has one, and runs its client process until all jobs have results.
 */
const processProgram = ({ client, concurrency, name, output, worker }: Sources): Program => ({
  name,
  async run(run) {
    if (worker !== undefined) supervise(worker, environmentOf(run));
    const settings = {
      JOBS: String(run.count),
      PAUSE: String((run.workMs * concurrency) / run.count / 1000),
      PATIENCE: String(run.isQuiet ? PATIENCE.quiet : PATIENCE.killed),
    };
    const [program = "", ...args] = client;
    const { stdout } = await begin(program, args, "", { cwd: SOURCES, env: { ...environmentOf(run), ...settings } })
      .ended;
    const { again = 0, ...result } = JSON.parse(stdout) as { readonly again?: number };
    expect(result).toEqual(output(run));
    if (run.isQuiet) expect(again).toBe(0);
    else if (again > 0) console.log(`${name}: ${again} of ${run.count} jobs were sent again`);
  },
});

/**
 * Runs a worker process until the end of the test, and restarts it whenever it exits, because some workers exit when they lose
 * their connection.
 */
function supervise(command: readonly string[], env: NodeJS.ProcessEnv): void {
  let isEnding = false;
  let restart: NodeJS.Timeout | undefined;
  atEnd(() => {
    isEnding = true;
    // The clean-up of each worker runs before this one, and the end of a worker sets the timer.
    clearTimeout(restart);
  });
  const start = (): void => {
    const child = startProcess(command, { cwd: SOURCES, env });
    child.once("exit", () => {
      if (!isEnding) restart = setTimeout(start, 500);
    });
  };
  start();
}

const exporter: Program = {
  name: "redis_exporter",
  async run({ url, workMs }) {
    const [port] = await freePorts(1);
    const address = `127.0.0.1:${port}`;
    startProcess([EXPORTER, "-redis.addr", url, "-web.listen-address", address, "-export-client-list"]);
    const metrics = async (): Promise<string> => {
      const response = await fetch(`http://${address}/metrics`).catch(() => undefined);
      return (await response?.text()) ?? "";
    };
    const isComplete = (text: string): boolean =>
      [/^redis_up 1$/m, /^redis_exporter_last_scrape_error\{err=""\} 0$/m, /^redis_db_keys\{db="db0"\} \d+$/m].every(
        (line) => line.test(text),
      );
    const end = performance.now() + workMs;
    do await expect.poll(async () => isComplete(await metrics()), { timeout: 20_000 }).toBe(true);
    while (performance.now() < end);
  },
};

const isInstalled = ([program = "", ...args]: readonly string[]): boolean => spawnSync(program, args).status === 0;

export function processPrograms(): readonly (Program & { readonly isMissing: boolean })[] {
  const all = [
    ...PROCESSES.map((sources) => ({ probe: sources.probe, program: processProgram(sources) })),
    { probe: [EXPORTER, "--version"], program: exporter },
  ];
  return all.map(({ probe, program }) => ({ ...program, isMissing: !isInstalled(probe) }));
}
