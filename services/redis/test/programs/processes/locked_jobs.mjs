// BullMQ and Redlock with the options of ioredis in the module that the argument names. Each line of the input becomes a job,
// which counts its word under a lock. The program prints the word and the number of different words so far.
import { createInterface } from "node:readline";
import { pathToFileURL } from "node:url";
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";
import Redlock from "redlock";

const { options } = await import(pathToFileURL(process.argv[2]));
const report = (error) => console.error(error.message);
const connect = () => new Redis(options).on("error", report);
const redis = connect();
const locks = new Redlock([redis], { retryCount: -1 }).on("clientError", report);
const queue = new Queue("words", { connection: connect() }).on("error", report);

async function count({ data: word }) {
  const lock = await locks.lock("words-lock", 3_600_000);
  await redis.sadd("words", word);
  const total = await redis.scard("words");
  await lock.unlock();
  return `${word} ${total}`;
}

new Worker("words", count, { connection: connect() })
  .on("error", report)
  .on("failed", (_, error) => console.log(error.message))
  .on("completed", (_, result) => console.log(result));
for await (const word of createInterface(process.stdin)) await queue.add("count", word);
