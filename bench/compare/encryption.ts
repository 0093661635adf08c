// Compares writes on three replicas with encryption at rest and on three replicas without it. The runs of both clusters
// alternate.
import { randomInt } from "node:crypto";
import { makeEncryptionKey } from "@quorate/replica";
import { copyBundle } from "../cluster/bundle.ts";
import { now } from "../cluster/load/clock.ts";
import { RedisClient } from "../cluster/load/redis.ts";
import { cpuMicros, type System, warmUp } from "./compare.ts";
import { writeAll } from "./medium-values.ts";
import { compare, type Run, small, start } from "./versions.ts";

const KEYS = 500_000;
const KEYS_PER_COMMAND = 500;
const VALUE = "v".repeat(100);
const CONNECTIONS = 64;
/**
 * The duration of one measurement of writes to random keys. It is longer than the time between two flushes of the store, so that
 * each measurement includes a flush.
 */
const SCATTERED_MS = 8_000;

export async function benchEncryption(pairs: number): Promise<object[]> {
  const bundle = await copyBundle();
  const systems: System[] = [];
  const rows: object[] = [];
  const measure = async (load: string, run: Run): Promise<void> => {
    rows.push({ load, ...(await compare(systems, run, "without encryption", pairs)) });
    console.error(rows.at(-1));
  };
  try {
    for (const flags of [["--encryption-command", `echo ${makeEncryptionKey()}`], []]) {
      systems.push(await start(bundle.entry, flags));
      await warmUp(systems.at(-1)!);
    }
    await measure("writes, 1 connection", small("write", 1));
    await measure("writes, 64 connections", small("write", CONNECTIONS));
    for (const system of systems) await fill(system);
    await measure("writes to 500,000 keys, 64 connections", writeScattered);
    await measure("writes of 100 KiB", writeAll);
    return rows;
  } finally {
    await Promise.all(systems.map(({ members }) => members.close()));
    bundle.remove();
  }
}

async function fill({ network }: System): Promise<void> {
  const client = new RedisClient(network.members[0]!.redis);
  for (let first = 0; first < KEYS; first += KEYS_PER_COMMAND) {
    const pairs = Array.from({ length: KEYS_PER_COMMAND }, (_, at) => [`wide:${first + at}`, VALUE]);
    const reply = await client.run(["MSET", ...pairs.flat()]);
    if (reply !== "OK") throw new Error(`MSET failed: ${JSON.stringify(reply)}`);
  }
  client.close();
}

/**
 * Measures writes to random keys of a large key space. Most of these writes each change a different node of the tree in which the
 * encrypted state is stored, which is the worst case for encryption.
 */
const writeScattered: Run = async ({ members, network }) => {
  const count = network.members.length;
  const [startedAt, before] = [now(), cpuMicros(members, count)];
  let writes = 0;
  const write = async (_: unknown, at: number): Promise<void> => {
    const client = new RedisClient(network.members[at % count]!.redis);
    for (; now() < startedAt + SCATTERED_MS; writes++) await client.run(["SET", `wide:${randomInt(KEYS)}`, VALUE]);
    client.close();
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, write));
  return { perSecond: (1000 * writes) / (now() - startedAt), cpu: (cpuMicros(members, count) - before) / writes };
};
