// Measures BullMQ jobs and SET on three replicas, compared with one redis-server that syncs each write. The runs of both alternate.
import { spawnSync } from "node:child_process";
import { Queue, Worker } from "bullmq";
import type { Findings } from "../../packages/sim/src/cli/experiment.ts";
import { copyBundle } from "../cluster/bundle.ts";
import { medianOf } from "../cluster/median.ts";
import { Members, startReplicas } from "../cluster/members.ts";
import { type Network, onLoopback } from "../cluster/network.ts";
import { warmUntilSteady } from "../cluster/steady.ts";
import { cpuMicros, measureInTurns, WRITES, warmUp } from "./compare.ts";

/** The number of jobs in one run. With fewer jobs, a run of Redis would mostly measure the start of the worker. */
const JOBS = 5_000;
const BATCH = 100;
/** The number of producers, each of which adds one batch of jobs at a time. */
const PRODUCERS = 4;
const CONCURRENCIES = [1, 10, 50];

export interface System {
  readonly name: string;
  readonly network: Network;
  readonly members: Members;
}

export async function benchJobs(runs: number): Promise<Findings> {
  const bundle = await copyBundle();
  process.once("exit", bundle.remove);
  const network = await onLoopback(3);
  const systems: System[] = [{ name: "Quorate", network, members: await startReplicas(network, bundle) }];
  const version = /v=(\S+)/.exec(String(spawnSync("redis-server", ["--version"]).stdout))?.[1];
  if (version !== undefined) systems.push(await startRedis());
  try {
    for (const system of systems)
      await warmUntilSteady(async () => {
        const used = (): number => cpuMicros(system.members, system.network.members.length);
        const before = used();
        await jobsPerSecond(system, 50);
        return used() - before;
      });
    const rows: object[] = [];
    for (const concurrency of CONCURRENCIES) {
      const rates = systems.map((): number[] => []);
      for (let run = 0; run < runs; run++)
        for (const [at, system] of systems.entries()) rates[at]!.push(await jobsPerSecond(system, concurrency));
      const [own, peer = Number.NaN] = rates.map(medianOf);
      rows.push({
        "jobs at once": concurrency,
        "jobs/s": Math.round(own!),
        Redis: Math.round(peer),
        ratio: medianOf(rates[0]!.map((rate, run) => rate / (rates[1]?.[run] ?? Number.NaN))).toFixed(3),
      });
    }
    return {
      tables: { "": rows, SET: [await sets(systems, runs)] },
      notes: [`Redis ${version ?? "is not installed"}`],
    };
  } finally {
    await Promise.all(systems.map(({ members }) => members.close()));
  }
}

async function sets(all: readonly System[], runs: number): Promise<object> {
  const systems = all.map((system) => ({ ...system, name: "redis" }) as const);
  for (const system of systems) await warmUp(system);
  const load = WRITES.at(-1)!;
  const { medians, ratio } = await measureInTurns(systems, load, runs);
  const [own, peer] = medians.map(({ perSecond }) => Math.round(perSecond));
  return { connections: load.connections, "writes/s": own, Redis: peer, ratio: peer && ratio };
}

export async function startRedis(): Promise<System> {
  const network = await onLoopback(1);
  const { port } = network.members[0]!.redis;
  const members = new Members(network, {
    name: "redis",
    command: (_, folder) => [
      ...["redis-server", "--port", String(port), "--dir", folder],
      ...["--save", "", "--appendonly", "yes", "--appendfsync", "always"],
    ],
    ready: /Ready to accept connections/,
  });
  await members.startAll();
  return { name: "Redis", network, members };
}

/**
 * Measures the rate of jobs, from adding the first job to completing the last job. The producer and the worker use different
 * replicas.
 */
async function jobsPerSecond({ network }: System, concurrency: number): Promise<number> {
  const connection = (index: number) => {
    const { redis } = network.members[index % network.members.length]!;
    return { ...redis, maxRetriesPerRequest: null };
  };
  const queue = new Queue("bench", { connection: connection(0) });
  await queue.waitUntilReady();
  let done = 0;
  const start = performance.now();
  await new Promise<void>((resolve, reject) => {
    const worker = new Worker("bench", async () => {}, { connection: connection(1), concurrency });
    worker.on("error", reject).on("completed", () => {
      if (++done === JOBS) void worker.close().then(resolve, reject);
    });
    let next = 0;
    const produce = async (): Promise<void> => {
      while (next < JOBS) {
        const jobs = Array.from({ length: BATCH }, () => ({ name: "job", data: { number: next++ } }));
        await queue.addBulk(jobs);
      }
    };
    for (let producer = 0; producer < PRODUCERS; producer++) produce().catch(reject);
  });
  const seconds = (performance.now() - start) / 1000;
  await queue.obliterate();
  await queue.close();
  return JOBS / seconds;
}
