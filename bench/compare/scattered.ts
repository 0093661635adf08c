// Writes to random keys of a large key space. Most of these writes change another page of the store, so flushes cost much more
// than under a load that repeats a few keys.
import { randomInt } from "node:crypto";
import { now } from "../cluster/load/clock.ts";
import { RedisClient } from "../cluster/load/redis.ts";
import { cpuMicros, type System } from "./compare.ts";

const KEYS_PER_COMMAND = 500;
const VALUE = "v".repeat(100);
const CONNECTIONS = 64;
/** The duration of one measurement. It is longer than the time between two flushes, so that each measurement includes one. */
const MEASURED_MS = 8_000;

async function write(client: RedisClient, words: readonly string[]): Promise<void> {
  const reply = await client.run(words);
  if (reply !== "OK") throw new Error(`${words[0]} failed: ${JSON.stringify(reply)}`);
}

/** Writes each key of `writeScattered` once. */
export async function fillScattered({ network }: System, keys: number): Promise<void> {
  const client = new RedisClient(network.members[0]!.redis);
  for (let first = 0; first < keys; first += KEYS_PER_COMMAND) {
    const pairs = Array.from({ length: KEYS_PER_COMMAND }, (_, at) => [`wide:${first + at}`, VALUE]);
    await write(client, ["MSET", ...pairs.flat()]);
  }
  client.close();
}

/** Writes random keys over 64 connections, and returns the rate and the CPU time of a write in microseconds. */
export async function writeScattered({ members, network }: System, keys: number) {
  const count = network.members.length;
  const startedAt = now();
  const before = cpuMicros(members, count);
  let writes = 0;
  const connection = async (_: unknown, at: number): Promise<void> => {
    const client = new RedisClient(network.members[at % count]!.redis);
    for (; now() < startedAt + MEASURED_MS; writes++) await write(client, ["SET", `wide:${randomInt(keys)}`, VALUE]);
    client.close();
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, connection));
  return { perSecond: (1000 * writes) / (now() - startedAt), cpu: (cpuMicros(members, count) - before) / writes };
}
