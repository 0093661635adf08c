// Commands on a state of large values, on three replicas and on one redis-server that syncs each write.
import { Redis } from "ioredis";
import { copyBundle } from "../cluster/bundle.ts";
import { now, pause } from "../cluster/load/clock.ts";
import { startReplicas } from "../cluster/members.ts";
import { onLoopback } from "../cluster/network.ts";
import { redisVersion } from "../cluster/redis-server.ts";
import { type Running, startOneRedis } from "./systems.ts";
import { inScope } from "./turns.ts";

const STATE_MIB = 1600;
/**
 * The time for which a second client, whose write latency is measured, keeps writing after a command on large values has
 * returned. A replica writes large values to its disk, or deletes them, only after the reply, and this work may also delay the
 * second client.
 */
const AFTER_MS = 2000;
const BETWEEN_MS = 10;

interface Timing {
  readonly tookMs: number;
  /** The latency of the slowest write of another client, during the measured command and shortly after it. */
  readonly otherMs: number;
}

export async function benchLargeValues(valueMib: number): Promise<object[]> {
  const bundle = await copyBundle();
  process.once("exit", bundle.remove);
  const network = await onLoopback(3);
  const members = await startReplicas(network, bundle, 0, valueMib);
  const own = await measure({ network, members }, valueMib);
  const peer =
    redisVersion() === undefined ? undefined : await inScope(async () => measure(await startOneRedis(), valueMib));
  return [...own].map(([command, { otherMs, tookMs }]) => ({
    command,
    ms: tookMs,
    Redis: peer?.get(command)?.tookMs ?? "",
    "longest write of another client, ms": otherMs,
    "on Redis": peer?.get(command)?.otherMs ?? "",
  }));
}

/** Fills a system with large values, and times each kind of command on it. Stops the system afterwards. */
async function measure({ members, network }: Running, valueMib: number): Promise<ReadonlyMap<string, Timing>> {
  const connect = (index: number) => new Redis(network.members[index % network.members.length]!.redis);
  const client = connect(0);
  const other = connect(1);
  const value = Buffer.alloc(valueMib * 2 ** 20, "x");
  const keys = Array.from({ length: Math.floor(STATE_MIB / valueMib) }, (_, nth) => `large:${nth}`);
  const commands: Readonly<Record<string, () => Promise<unknown>>> = {
    PING: () => client.ping(),
    SET: () => client.set("new", value),
    GET: () => client.getBuffer("large:0"),
    EXPIRE: () => client.expire("large:1", 3600),
    "EXISTS of all keys": () => client.exists(keys),
    KEYS: () => client.keys("*"),
    FLUSHALL: () => client.flushall(),
  };
  try {
    for (const key of keys) await client.setrange(key, value.length - 1, "x");
    await pause(3 * AFTER_MS);
    const timings = new Map<string, Timing>();
    for (const [name, run] of Object.entries(commands)) timings.set(name, await time(run, other));
    return timings;
  } finally {
    client.disconnect();
    other.disconnect();
    await members.close();
  }
}

async function time(run: () => Promise<unknown>, other: Redis): Promise<Timing> {
  const timed = async (command: () => Promise<unknown>): Promise<number> => {
    const start = now();
    await command();
    return Math.round(now() - start);
  };
  let until = Number.POSITIVE_INFINITY;
  const longestWrite = async (): Promise<number> => {
    let longest = 0;
    for (; now() < until; await pause(BETWEEN_MS)) longest = Math.max(longest, await timed(() => other.incr("count")));
    return longest;
  };
  const [tookMs, otherMs] = await Promise.all([timed(run).finally(() => (until = now() + AFTER_MS)), longestWrite()]);
  return { tookMs, otherMs };
}
