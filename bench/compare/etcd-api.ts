// Compares the etcd API of three replicas with three members of etcd, through etcd's Go client. The runs of both alternate.
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { beginScope, endScope } from "@quorate/test-kit";
import type { Findings } from "../../packages/sim/src/cli/experiment.ts";
import { type Members, startEtcd, startQuorate } from "../../services/etcd/test/programs/clusters.ts";
import { ETCD_VERSION, load } from "../../services/etcd/test/programs/tools.ts";
import { medianOf } from "../cluster/median.ts";
import { warmUntilSteady } from "../cluster/steady.ts";
import { cpuMicros } from "./compare.ts";

type Figures = Readonly<Record<string, number>>;
type Run = (urls: readonly string[], ...words: readonly (number | string)[]) => Promise<Figures>;

/**
 * The duration of one run of a load, both in the warm-up and in the measurement of its rate. The warm-up repeats the run until
 * the CPU time stops falling, so with shorter runs it could end while Node.js is still optimizing the code.
 */
const SECONDS = 5;
/** The short warm-up of the first row, which shows new replicas. */
const EARLY_SECONDS = 20;
const STARTS = [startQuorate, startEtcd];
const [LIST_KEYS, LIST_BYTES] = [100_000, 1024];
const REVISIONS = 500_000;
const LARGE_WORK = {
  none: "none",
  list: `list ${LIST_KEYS.toLocaleString("en")} keys of 1 KiB`,
  revoke: "revoke a lease with 10,000 keys",
  delete: "delete a prefix with 120,000 keys",
  compact: `compact ${REVISIONS.toLocaleString("en")} revisions`,
};

function loadRunner(): Run {
  const program = load();
  return async (urls, ...words) =>
    JSON.parse((await promisify(execFile)(program, [urls.join(","), ...words.map(String)])).stdout);
}

/** Starts Quorate and etcd, calls `use` with both in this order, and stops them afterwards. */
async function withSystems<Result>(use: (systems: readonly Members[]) => Promise<Result>): Promise<Result> {
  beginScope();
  try {
    return await use(await Promise.all(STARTS.map((start) => start())));
  } finally {
    await endScope();
  }
}

/** Measures the systems alternately, `runs` times each. Returns the results by system, and then by run. */
async function alternate<System>(
  systems: readonly System[],
  runs: number,
  measure: (system: System) => Promise<Figures>,
) {
  const results = systems.map((): Figures[] => []);
  for (let run = 0; run < runs; run++)
    for (const [at, system] of systems.entries()) results[at]!.push(await measure(system));
  return results as [Figures[], Figures[]];
}

const median = (results: readonly Figures[], name: string): number => medianOf(results.map((each) => each[name]!));
const sum = (results: readonly Figures[], name: string): number => results.reduce((all, each) => all + each[name]!, 0);

async function rates(run: Run, runs: number, systems: readonly Members[]): Promise<object[]> {
  const rows: object[] = [];
  for (const kind of ["put", "put", "txn", "range"]) {
    const isEarly = rows.length === 0;
    const measure = async ({ pids, urls }: Members) => {
      const used = (): number => cpuMicros({ pidOf: (index) => pids[index]! }, pids.length);
      const before = used();
      const { requests = 0, seconds = 0 } = await run(urls, "rate", kind, SECONDS);
      return { rate: requests / seconds, cpu: (used() - before) / requests };
    };
    for (const system of systems)
      if (isEarly) await run(system.urls, "rate", kind, EARLY_SECONDS);
      else await warmUntilSteady(async () => (await measure(system)).cpu);
    const [own, peer] = await alternate(systems, runs, measure);
    rows.push({
      request: isEarly ? `${kind}, after ${EARLY_SECONDS} s` : kind,
      "requests/s": Math.round(median(own, "rate")),
      "etcd: requests/s": Math.round(median(peer, "rate")),
      ratio: medianOf(own.map(({ rate }, at) => rate! / peer[at]!["rate"]!)).toFixed(2),
      "CPU µs": Math.round(median(own, "cpu")),
      "etcd: CPU µs": Math.round(median(peer, "cpu")),
    });
  }
  return rows;
}

/**
 * Kills one member of Quorate or of etcd, and measures for how long requests pause, how many watch events are lost, and how many
 * leases end. Each run starts new members and kills the last one, which in etcd is the leader.
 */
async function kills(run: Run, runs: number): Promise<object[]> {
  const results = await alternate(STARTS, runs, async (start) => {
    beginScope();
    try {
      const { pids, urls } = await start();
      return await run(urls.slice(0, -1), "kill", pids.at(-1)!);
    } finally {
      await endScope();
    }
  });
  return results.map((each, at) => ({
    system: at === 0 ? "Quorate" : "etcd",
    "pause, ms": Math.round(median(each, "pauseMs")),
    "lost events": sum(each, "lostEvents"),
    "ended leases": sum(each, "endedLeases"),
  }));
}

export async function benchEtcdApi(runs: number): Promise<Findings> {
  const run = loadRunner();
  const tables = { rates: await withSystems((systems) => rates(run, runs, systems)), kill: await kills(run, runs) };
  return { tables, notes: [`etcd ${ETCD_VERSION}`] };
}

export function benchEtcdLargeWork(runs: number): Promise<object[]> {
  const run = loadRunner();
  return withSystems(async (systems) => {
    for (const { urls } of systems) await run(urls, "fill", LIST_KEYS, LIST_BYTES);
    const rows: object[] = [];
    for (const [kind, work] of Object.entries(LARGE_WORK)) {
      const [own, peer] = await alternate(systems, runs, async ({ urls }) => {
        if (kind === "compact") await run(urls, "revisions", REVISIONS);
        return await run(urls, "beside", kind);
      });
      rows.push({
        work,
        "longest write, ms": Math.round(median(own, "pauseMs")),
        "etcd: longest write, ms": Math.round(median(peer, "pauseMs")),
        "duration, ms": kind === "none" ? "" : Math.round(median(own, "tookMs")),
        "etcd: duration, ms": kind === "none" ? "" : Math.round(median(peer, "tookMs")),
      });
      console.error(rows.at(-1));
    }
    return rows;
  });
}
