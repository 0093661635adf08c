// Measures BullMQ jobs on three replicas, compared with one redis-server that syncs each write.
import { Queue, Worker } from "bullmq";
import { pidsOf, type Running, startOneRedis, startQuorate } from "./systems.ts";
import { cellsOf, inScope, inTurns, withCpu } from "./turns.ts";

/** The number of jobs in one run. With fewer jobs, a run of Redis would mostly measure the start of the worker. */
const JOBS = 5_000;
const BATCH = 100;
/** The number of producers, each of which adds one batch of jobs at a time. */
const PRODUCERS = 4;
const CONCURRENCIES = [50, 1];

export function benchJobs(runs: number): Promise<object[]> {
  return inScope(async () => {
    const systems = [await startQuorate(), await startOneRedis()];
    const rows: object[] = [];
    for (const concurrency of CONCURRENCIES) {
      console.error(`${concurrency} jobs at once`);
      const contenders = systems.map((system, at) => ({
        hasJit: at === 0,
        run: () =>
          withCpu(pidsOf(system), async () => ({ count: JOBS, perSecond: await jobsPerSecond(system, concurrency) })),
      }));
      const [own, peer] = await inTurns(contenders, runs);
      rows.push({ "jobs at once": concurrency, ...cellsOf("Quorate", own!), ...cellsOf("Redis", peer!) });
    }
    return rows;
  });
}

/**
 * Measures the rate of jobs, from adding the first job to completing the last job. The producer and the worker use different
 * replicas.
 */
async function jobsPerSecond({ network }: Running, concurrency: number): Promise<number> {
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
