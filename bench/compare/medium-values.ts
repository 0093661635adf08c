// Measures writes of 100 KiB on three replicas, compared with one redis-server that syncs each write. The runs of all systems
// alternate.
import { randomBytes } from "node:crypto";
import { Redis } from "ioredis";
import { now } from "../cluster/load/clock.ts";
import { medianOf } from "../cluster/median.ts";
import { redisVersion } from "../cluster/redis-server.ts";
import { cpuMicros } from "./compare.ts";
import { type Running, startOneRedis, startQuorate } from "./systems.ts";
import { inScope } from "./turns.ts";

const VALUE_BYTES = 100 * 1024;
const CONNECTIONS = 16;
const KEYS = 2000;
const RUNS = 3;

export function benchMediumValues(): Promise<object[]> {
  return inScope(async () => {
    const systems = [await startQuorate(), ...(redisVersion() === undefined ? [] : [await startOneRedis()])];
    // Write every key first, so that the measured writes replace values.
    for (const system of systems) await writeAll(system);
    const runs = systems.map((): Run[] => []);
    for (let run = 0; run < RUNS; run++)
      for (const [at, system] of systems.entries()) runs[at]!.push(await writeAll(system));
    return systems.map((_, at) => ({
      "SET of 100 KiB": at === 0 ? "Quorate" : "Redis",
      "writes/s": Math.round(medianOf(runs[at]!.map(({ perSecond }) => perSecond))),
      "CPU µs/write": Math.round(medianOf(runs[at]!.map(({ cpu }) => cpu))),
    }));
  });
}

interface Run {
  readonly perSecond: number;
  /** The CPU time of all members together, in microseconds per write. */
  readonly cpu: number;
}

/** Writes a value of 100 KiB to each key of the benchmark, and returns the write rate and the CPU time per write. */
export async function writeAll({ members, network }: Running): Promise<Run> {
  const count = network.members.length;
  const value = randomBytes(VALUE_BYTES);
  const clients = Array.from({ length: CONNECTIONS }, (_, at) => new Redis(network.members[at % count]!.redis));
  const startedAt = now();
  const before = cpuMicros(members, count);
  let next = 0;
  try {
    await Promise.all(
      clients.map(async (client) => {
        while (next < KEYS) await client.set(`medium:${next++}`, value);
      }),
    );
  } finally {
    for (const client of clients) client.disconnect();
  }
  return { perSecond: (1000 * KEYS) / (now() - startedAt), cpu: (cpuMicros(members, count) - before) / KEYS };
}
