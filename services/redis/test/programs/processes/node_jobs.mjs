// Bull and bee-queue: `node node_jobs.mjs QUEUE worker` runs the jobs; `node node_jobs.mjs QUEUE` sends them. Both leave errors of
// lost connections without a handler, which ends the worker. It then starts again.
import BeeQueue from "bee-queue";
import Bull from "bull";
import { Redis } from "ioredis";

const url = process.env.REDIS_URL;
const ignore = () => {};
const CONCURRENCY = 4;

/** The factories of the two job queues, by name. Each queue adds a job only once for the same id. */
const queues = {
  bull() {
    const settings = { lockDuration: 5000, stalledInterval: 2000, maxStalledCount: 10 };
    const queue = new Bull("bull", url, { settings });
    queue.on("error", ignore);
    return { add: (jobId, data) => queue.add(data, { jobId }), process: (work) => queue.process(CONCURRENCY, work) };
  },
  "bee-queue"() {
    const queue = new BeeQueue("bee", { redis: { url }, stallInterval: 2000 });
    queue.on("error", ignore);
    return {
      add: (id, data) => queue.createJob(data).setId(id).save(),
      process(work) {
        queue.checkStalledJobs(1000, ignore);
        queue.process(CONCURRENCY, work);
      },
    };
  },
};

const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const [name, role] = process.argv.slice(2);
const queue = queues[name]();
const redis = new Redis(url);
redis.on("error", ignore);

if (role === "worker") {
  queue.process(async ({ data: { key, number, seconds } }) => {
    await pause(1000 * seconds);
    await redis.hset(key, number, 2 * number);
  });
} else {
  process.on("unhandledRejection", ignore);
  const count = Number(process.env.JOBS);
  const seconds = Number(process.env.PAUSE);
  const key = `${name}-results-${process.pid}`;
  const add = (number) =>
    queue.add(`${key}-${number}`, { key, number, seconds }).then(
      () => true,
      () => false,
    );
  for (let number = 0; number < count; number++) while (!(await add(number))) await pause(100);
  while ((await redis.hlen(key)) < count) await pause(50);
  const results = await redis.hgetall(key);
  console.log(JSON.stringify({ results: Array.from({ length: count }, (_, number) => Number(results[number])) }));
  process.exit();
}
