// Job queues, adapters of socket.io, rate limits, locks and stores for Node.js, with their default settings as far as possible.
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { atEnd, pause } from "@quorate/test-kit";
import { createAdapter } from "@socket.io/redis-adapter";
import { createAdapter as createStreamsAdapter } from "@socket.io/redis-streams-adapter";
import { Queue, QueueEvents, Worker } from "bullmq";
import { Redis } from "ioredis";
import { RedisStore } from "rate-limit-redis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import Redlock from "redlock";
import { Server } from "socket.io";
import { io } from "socket.io-client";
import { expect } from "vitest";
import { LIBRARIES } from "./libraries.ts";
import { Load } from "./load.ts";
import type { Program, Run } from "./program.ts";

const HOST = "127.0.0.1";
const CONCURRENCY = 4;
const POLL = { timeout: 60_000 };
/**
 * How long the clean-up after a test waits for the outstanding replies of a Redis connection. The wait is limited because a
 * connection that waits in a blocking command, such as BLPOP, gets no further replies.
 */
const ANSWERS_MS = 2000;
/** A listener for `error` events that does nothing. Without a listener, a lost connection would crash the process. */
const ignore = (): void => undefined;

/**
 * Returns the duration of one job in ms, chosen so that all `count` jobs together take `workMs` if `concurrency` jobs run at a
 * time.
 */
const durationOf = ({ count, workMs }: Run, concurrency: number): number => (workMs * concurrency) / count;

const numbersOf = ({ count }: Run): readonly number[] => Array.from({ length: count }, (_, number) => number + 1);

function connect({ url }: Run): Redis {
  const redis = new Redis(url);
  redis.on("error", ignore);
  atEnd(async () => {
    // The adapters of socket.io do not handle errors of their own commands, so these must be answered first.
    await Promise.race([redis.ping().catch(ignore), pause(ANSWERS_MS)]);
    redis.disconnect();
  });
  return redis;
}

/** Retries an action until it succeeds or the timeout passes. The action must be safe to apply twice. */
async function insist<T>(action: () => Promise<T>): Promise<T> {
  for (const end = performance.now() + POLL.timeout; ;) {
    try {
      return await action();
    } catch (error) {
      if (performance.now() > end) throw error;
      await pause(100);
    }
  }
}

const bullmq: Program = {
  name: "bullmq",
  async run(run) {
    const { hostname: host, port } = new URL(run.url);
    const connection = { host, port: Number(port), maxRetriesPerRequest: null };
    const name = `${run.prefix}-bullmq`;
    const queue = new Queue(name, { connection });
    // By default, it misses the events before its first read.
    const events = new QueueEvents(name, { connection, lastEventId: "0" });
    events.setMaxListeners(0);
    queue.setMaxListeners(0);
    const runs = new Map<string, number>();
    /**
     * The ids of the jobs that ran too often. BullMQ may run a job once, and once more for each failed attempt and for each time
     * that it has found the job stalled.
     */
    const repeated: string[] = [];
    const worker = new Worker<number>(
      name,
      async ({ attemptsMade, data, id = "", name: kind, stalledCounter }) => {
        const count = (runs.get(id) ?? 0) + 1;
        runs.set(id, count);
        if (count > 1 + attemptsMade + stalledCounter) repeated.push(id);
        await pause(durationOf(run, CONCURRENCY));
        if (kind === "fails once" && attemptsMade === 0) throw new Error("once");
        return 2 * data;
      },
      { connection, concurrency: CONCURRENCY, lockDuration: 5000, stalledInterval: 3000, maxStalledCount: 10 },
    );
    queue.on("error", ignore);
    events.on("error", ignore);
    worker.on("error", ignore);
    await events.waitUntilReady();
    const numbers = numbersOf(run);
    const jobs = await insist(() =>
      queue.addBulk([
        ...numbers.map((data) => ({ name: "double", data, opts: { jobId: `job-${data}` } })),
        { name: "delayed", data: 1000, opts: { jobId: "job-delayed", delay: 100 } },
        { name: "urgent", data: 1001, opts: { jobId: "job-urgent", priority: 1 } },
        { name: "fails once", data: 1002, opts: { jobId: "job-fails", attempts: 2 } },
      ]),
    );
    const results = await Promise.all(jobs.map((job) => job.waitUntilFinished(events)));
    expect(results).toEqual([...numbers, 1000, 1001, 1002].map((number) => 2 * number));
    expect(repeated).toEqual([]);
    const closed = Promise.all([worker, events, queue].map((part) => part.close()));
    // `QueueEvents.close` never resolves if its connection is waiting to reconnect. The same happens with Redis.
    await (run.isQuiet ? closed : Promise.race([closed, pause(ANSWERS_MS)]));
  },
};

async function openSocketServer(run: Run, adapterOf: (run: Run) => Promise<ReturnType<typeof createAdapter>>) {
  const http = createServer();
  await new Promise<void>((resolve) => http.listen(0, HOST, resolve));
  const server = new Server(http, { adapter: await adapterOf(run) });
  atEnd(() => server.close());
  const client = io(`http://${HOST}:${(http.address() as AddressInfo).port}`, { transports: ["websocket"] });
  atEnd(() => client.close());
  return { server, client };
}

/**
 * Returns a test program for a Redis adapter of socket.io. It starts two socket.io servers, and checks that each message which
 * one server broadcasts reaches a client of the other. The program sends lost messages again, because the adapters do not.
 */
const socketIo = (name: string, adapterOf: (run: Run) => Promise<ReturnType<typeof createAdapter>>): Program => ({
  name,
  async run(run) {
    const one = await openSocketServer(run, adapterOf);
    const other = await openSocketServer(run, adapterOf);
    const received: number[] = [];
    other.client.on("news", (number: number) => received.push(number));
    await expect.poll(async () => (await one.server.fetchSockets().catch(() => [])).length, POLL).toBe(2);
    for (const number of numbersOf(run)) {
      await pause(durationOf(run, 1));
      do one.server.emit("news", number);
      while (!(await arrives(() => received.includes(number), run)));
    }
    if (run.isQuiet) expect(received).toEqual(numbersOf(run));
  },
});

async function arrives(isThere: () => boolean, { isQuiet }: Run): Promise<boolean> {
  const end = performance.now() + (isQuiet ? POLL.timeout : 1000);
  while (!isThere() && performance.now() < end) await pause(5);
  return isThere();
}

const redisAdapter = socketIo("@socket.io/redis-adapter", async (run) =>
  createAdapter(connect(run), connect(run), { key: run.prefix }),
);

const streamsAdapter = socketIo(
  "@socket.io/redis-streams-adapter",
  async (run) => createStreamsAdapter(connect(run), { streamName: run.prefix, heartbeatInterval: 100 }) as never,
);

/** A test program for rate-limiter-flexible, which counts the requests that two limiters allow together. */
const rateLimiterFlexible: Program = {
  name: "rate-limiter-flexible",
  async run(run) {
    const points = run.count / 2;
    const options = { keyPrefix: run.prefix, points, duration: 600 };
    const limiters = [0, 1].map(() => new RateLimiterRedis({ storeClient: connect(run), ...options }));
    let allowed = 0;
    for (const number of numbersOf(run)) {
      await pause(durationOf(run, 1));
      const refusal = await limiters[number % 2]!.consume("visitor").then(
        () => undefined,
        (reason: unknown) => reason,
      );
      if (refusal === undefined) allowed += 1;
    }
    // A command that is sent again counts twice.
    if (run.isQuiet) expect(allowed).toBe(points);
    else expect(allowed).toBeLessThanOrEqual(points);
    const refusal = insist(() =>
      limiters[0]!.consume("visitor").catch((reason: unknown) => {
        if (reason instanceof Error) throw reason;
        return reason;
      }),
    );
    await expect(refusal).resolves.toMatchObject({ remainingPoints: 0 });
  },
};

const rateLimitRedis: Program = {
  name: "rate-limit-redis",
  async run(run) {
    const redis = connect(run);
    const store = new RedisStore({
      prefix: run.prefix,
      sendCommand: (command: string, ...args: string[]) => redis.call(command, ...args) as Promise<never>,
    });
    void store.init({ windowMs: 600_000 } as Parameters<typeof store.init>[0]);
    const hits: number[] = [];
    for (const _ of numbersOf(run)) {
      await pause(durationOf(run, 1));
      hits.push((await insist(() => store.increment("visitor"))).totalHits);
    }
    expect(hits).toEqual([...new Set(hits)].sort((left, right) => left - right));
    if (run.isQuiet) expect(hits).toEqual(numbersOf(run));
  },
};

/**
 * A test program for Redlock. Holders of the lock increment a number by reading and then writing it, so an increment is lost
 * unless the lock is exclusive.
 */
const redlock: Program = {
  name: "redlock",
  async run(run) {
    const key = `${run.prefix}-number`;
    const left = [...numbersOf(run)];
    const work = async (): Promise<void> => {
      const redis = connect(run);
      const locks = new Redlock([redis], { retryCount: -1, retryDelay: 20 });
      while (left.pop() !== undefined) {
        const lock = await insist(() => locks.acquire([`${run.prefix}-lock`], 30_000));
        const number = Number(await redis.get(key));
        await pause(durationOf(run, 1));
        await redis.set(key, number + 1);
        // If the reply is lost, ioredis sends the command again, and the lock is released already.
        await lock.unlock().catch(ignore);
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, work));
    expect(await connect(run).get(key)).toBe(String(run.count));
  },
};

/**
 * One test program for each library that is a Redis client or a key-value store on top of Redis. Each program writes and reads
 * values, and checks that no acknowledged write is lost.
 */
const stores = LIBRARIES.map(
  (library): Program => ({
    name: library.name,
    async run(run) {
      const port = Number(new URL(run.url).port);
      const load = await Load.open(library, port, run.prefix);
      load.begin();
      await pause(run.workMs);
      await expect.poll(() => load.tally.done, POLL).toBeGreaterThan(run.count);
      await load.end();
      const { lost, twice } = await insist(() => load.check(port));
      expect([lost, load.wrong]).toEqual([[], []]);
      if (run.isQuiet) expect([twice, load.tally.errors.size]).toEqual([0, 0]);
    },
  }),
);

export const NODE_PROGRAMS: readonly Program[] = [
  bullmq,
  redisAdapter,
  streamsAdapter,
  rateLimiterFlexible,
  rateLimitRedis,
  redlock,
  ...stores,
];
