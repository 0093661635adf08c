// Bull and bee-queue tell the client that sends a job about its result. Producers and workers use different replicas.
import { startCluster } from "@quorate/test-kit/cluster";
import BeeQueue from "bee-queue";
import Bull from "bull";
import { expect, it } from "vitest";

const numbers = Array.from({ length: 100 }, (_, number) => number + 1);
const doubled = numbers.map((number) => 2 * number);
/** A listener for `error` events that does nothing. Without a listener, a lost connection would crash the process. */
const ignore = (): void => undefined;

it("bull and bee-queue report the results of jobs", async () => {
  const cluster = await startCluster({ redis: {} });
  const at = (index: number) => ({ host: "127.0.0.1", port: cluster.redisPort(index) });

  const sender = new Bull<number>("bull", { redis: at(0) });
  const processor = new Bull<number>("bull", { redis: at(1) });
  for (const queue of [sender, processor]) queue.on("error", ignore).setMaxListeners(0);
  void processor.process(5, async ({ data }) => 2 * data);
  const jobs = await Promise.all(numbers.map((number) => sender.add(number)));
  expect(await Promise.all(jobs.map((job) => job.finished()))).toEqual(doubled);
  await Promise.all([sender.close(), processor.close()]);

  const producer = new BeeQueue<number>("bee", { redis: at(0) });
  const worker = new BeeQueue<number>("bee", { redis: at(1) });
  for (const queue of [producer, worker]) queue.on("error", ignore);
  void worker.process(5, async ({ data }) => 2 * data);
  const results = numbers.map(
    (number) =>
      new Promise((resolve, reject) => {
        const job = producer.createJob(number);
        job.on("succeeded", resolve);
        job.on("failed", reject);
        job.save().catch(reject);
      }),
  );
  expect(await Promise.all(results)).toEqual(doubled);
  await Promise.all([producer.close(), worker.close()]);
});
