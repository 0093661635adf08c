// Compares the etcd API of three replicas with three members of etcd, through etcd's Go client. The runs of both alternate.
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import type { Findings } from "../../packages/sim/src/cli/experiment.ts";
import { type Members, startEtcd, startQuorate } from "../../services/etcd/test/programs/clusters.ts";
import { ETCD_VERSION, load } from "../../services/etcd/test/programs/tools.ts";
import { alternate, cellsOf, type Figures, inScope, inTurns, mediansOf, withCpu } from "./turns.ts";

type Run = (urls: readonly string[], ...words: readonly (number | string)[]) => Promise<Figures>;

const STARTS = [startQuorate, startEtcd];
/**
 * The requests of the 64 callers, and the number of connections that they share. Few connections favour Quorate, whose one thread
 * then handles many requests for each read of a socket.
 */
const RATES = ["put", "txn", "range"].flatMap((request) =>
  [3, 48].map((connections) => [request, connections] as const),
);
const LIST_KEYS = 100_000;
const LIST_BYTES = 1024;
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
function withSystems<Result>(use: (systems: readonly Members[]) => Promise<Result>): Promise<Result> {
  return inScope(async () => use(await Promise.all(STARTS.map((start) => start()))));
}

/** Returns one URL for each connection. The load generator opens a client for each. */
const spread = (urls: readonly string[], connections: number): string[] =>
  Array.from({ length: connections }, (_, at) => urls[at % urls.length]!);

const sum = (results: readonly Figures[], name: string): number => results.reduce((all, each) => all + each[name]!, 0);

async function rates(run: Run, runs: number, systems: readonly Members[]): Promise<object[]> {
  const rows: object[] = [];
  for (const [request, connections] of RATES) {
    console.error(`${request}, ${connections} connections`);
    const contenders = systems.map(({ pids, urls }, at) => ({
      hasJit: at === 0,
      run: (ms: number) =>
        withCpu(pids, async () => {
          const { requests = 0, seconds = 0 } = await run(spread(urls, connections), "rate", request, ms / 1000);
          return { count: requests, perSecond: requests / seconds };
        }),
    }));
    const [own, peer] = await inTurns(contenders, runs);
    rows.push({
      request: `${request}, ${connections} connections`,
      ...cellsOf("Quorate", own!),
      ...cellsOf("etcd", peer!),
    });
  }
  return rows;
}

/**
 * Kills one member of Quorate or of etcd, and measures for how long requests pause, how many watch events are lost, and how many
 * leases end. Each run starts new members and kills the last one, which in etcd is the leader.
 */
async function kills(run: Run, runs: number): Promise<object[]> {
  const results = await alternate(STARTS, runs, (start) =>
    inScope(async () => {
      const { pids, urls } = await start();
      return await run(urls.slice(0, -1), "kill", pids.at(-1)!);
    }),
  );
  return results.map((each, at) => ({
    system: at === 0 ? "Quorate" : "etcd",
    "pause, ms": Math.round(mediansOf(each)["pauseMs"]!),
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
      const results = await alternate(systems, runs, async ({ urls }) => {
        if (kind === "compact") await run(urls, "revisions", REVISIONS);
        return await run(urls, "beside", kind);
      });
      const [own, peer] = results.map(mediansOf);
      rows.push({
        work,
        "longest write, ms": Math.round(own!["pauseMs"]!),
        "etcd: longest write, ms": Math.round(peer!["pauseMs"]!),
        "duration, ms": kind === "none" ? "" : Math.round(own!["tookMs"]!),
        "etcd: duration, ms": kind === "none" ? "" : Math.round(peer!["tookMs"]!),
      });
      console.error(rows.at(-1));
    }
    return rows;
  });
}
