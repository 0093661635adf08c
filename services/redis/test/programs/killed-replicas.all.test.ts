// Jobs of BullMQ while a replica is killed every five seconds and starts again. The connections find the other replicas by
// themselves, with Sentinel settings.
import { pause, scaled } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { RollingKills } from "@quorate/test-kit/rolling-kills";
import { Queue, Worker } from "bullmq";
import { expect, it } from "vitest";

const JOBS = scaled({ small: 500, all: 500, long: 10_000 });
const TIMEOUT_MS = 1_800_000;
const BATCH = 100;
/**
 * The duration of one job. Together with `CONCURRENCY`, it limits the rate of jobs, so that the test lasts long enough for
 * several replicas to be killed.
 */
const WORK_MS = 100;
const CONCURRENCY = 20;
const QUEUE = "jobs";

it("bullmq completes every job, and repeats only stalled ones, while replicas are killed", {
  timeout: TIMEOUT_MS,
}, async () => {
  const cluster = await startProcessCluster({ replicas: 3 });
  const sentinels = [0, 1, 2].map((index) => ({ host: "127.0.0.1", port: cluster.redisPort(index) }));
  const connection = { sentinels, name: "any", maxRetriesPerRequest: null, sentinelRetryStrategy: () => 100 };
  const ignore = (): void => undefined;
  const runs = new Map<string, number>();
  /**
   * The ids of the jobs that ran too often. BullMQ may run a job once, and once more for each time that it has found the job
   * stalled.
   */
  const repeated: string[] = [];
  const worker = new Worker(
    QUEUE,
    async ({ id = "", stalledCounter }) => {
      const count = (runs.get(id) ?? 0) + 1;
      runs.set(id, count);
      if (count > stalledCounter + 1) repeated.push(id);
      await pause(WORK_MS);
      return id;
    },
    // A job may be under way during more than one kill.
    { connection, concurrency: CONCURRENCY, lockDuration: 5000, stalledInterval: 3000, maxStalledCount: 10 },
  );
  const queue = new Queue(QUEUE, { connection });
  worker.on("error", ignore);
  queue.on("error", ignore);
  const kills = new RollingKills(cluster, [0, 1, 2]);
  kills.start();
  for (let first = 0; first < JOBS; first += BATCH) {
    const ids = Array.from({ length: BATCH }, (_, at) => `job-${first + at}`);
    // A job with the same id is added once, so a failed call can be repeated.
    while (!(await isDone(queue.addBulk(ids.map((jobId) => ({ name: "job", data: {}, opts: { jobId } }))))))
      await pause(100);
  }
  const counts = (): Promise<unknown> => queue.getJobCounts("active", "completed", "failed", "waiting");
  await expect
    .poll(() => counts().catch(String), { timeout: TIMEOUT_MS, interval: 500 })
    .toEqual({ active: 0, completed: JOBS, failed: 0, waiting: 0 });
  await kills.stop();
  expect(await counts()).toEqual({ active: 0, completed: JOBS, failed: 0, waiting: 0 });
  expect(runs.size).toBe(JOBS);
  expect(repeated).toEqual([]);
  const again = [...runs.values()].filter((times) => times > 1).length;
  console.log(`${JOBS} jobs completed and ${kills.count} replicas killed; ${again} stalled jobs ran again`);
  await worker.close();
  await queue.close();
});

const isDone = (action: Promise<unknown>): Promise<boolean> =>
  action.then(
    () => true,
    () => false,
  );
