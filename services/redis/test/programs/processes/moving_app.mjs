// An application under load: a queue of BullMQ, a stream with a consumer group, and sessions. It prints each acknowledged write and
// each processed item as a line. Arguments: the options of ioredis as JSON, and the name of this run; `drain` adds nothing.
import { setTimeout as pause } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";

const options = JSON.parse(process.argv[2]);
const run = process.argv[3];
const connect = () => new Redis({ ...options, maxRetriesPerRequest: null }).on("error", () => {});
const redis = connect();

async function repeat(work) {
  for (let count = 0; ; count++, await pause(50)) await work(`${run}-${count}`).catch(() => {});
}

const worker = new Worker("jobs", async ({ id }) => console.log(`done job ${id}`), {
  connection: connect(),
  concurrency: 8,
  // The jobs that an earlier run has left active are taken over soon.
  lockDuration: 1000,
  stalledInterval: 500,
  maxStalledCount: 100,
  drainDelay: 1,
});
worker.on("error", () => {});

await redis.xgroup("CREATE", "events", "readers", "0", "MKSTREAM").catch(() => {});
void repeat(async () => {
  for (const from of ["0", ">"]) {
    const reply = await redis.xreadgroup("GROUP", "readers", "app", "COUNT", 50, "STREAMS", "events", from);
    const entries = reply?.[0][1] ?? [];
    for (const [, [, name]] of entries) console.log(`done event ${name}`);
    if (entries.length > 0) await redis.xack("events", "readers", ...entries.map(([id]) => id));
  }
});

if (run !== "drain") {
  const queue = new Queue("jobs", { connection: connect() }).on("error", () => {});
  void repeat(async (name) => {
    await queue.add("job", {}, { jobId: name, removeOnComplete: 50 });
    console.log(`added job ${name}`);
  });
  void repeat(async (name) => {
    await redis.xadd("events", "*", "name", name);
    console.log(`added event ${name}`);
  });
  void repeat(async (name) => {
    await Promise.all([redis.set(`session:${name}`, 1, "PX", 200), redis.set(`abandoned:${name}`, 1, "PX", 200)]);
    if ((await redis.expire(`session:${name}`, 3600)) === 1) console.log(`added session ${name}`);
  });
}
