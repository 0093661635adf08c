// Clients that are configured for Sentinel find a replica, and another one when that stops.
import { atEnd, waitUntil } from "@quorate/test-kit";
import { type Cluster, startCluster } from "@quorate/test-kit/cluster";
import { Redis } from "ioredis";
import { createSentinel } from "redis";
import { beforeAll, describe, expect, it } from "vitest";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ redis: {} });
});

const at = (index: number) => ({ host: "127.0.0.1", port: cluster.redisPort(index) });
/** A listener for `error` events that does nothing. Without a listener, a lost connection would crash the process. */
const ignore = (): void => undefined;

describe("clients that are configured for Sentinel", () => {
  const sentinels = () => [0, 1, 2].map(at);

  it("ioredis finds a replica, and another one when that stops", async () => {
    const redis = new Redis({ sentinels: sentinels(), name: "any", sentinelRetryStrategy: () => 50 });
    atEnd(() => redis.disconnect());
    redis.on("error", ignore);
    await redis.set("a", "1");
    await cluster.stop(0);
    await expect.poll(() => redis.get("a"), { timeout: 20_000 }).toBe("1");
    await cluster.start(0);
    await cluster.serves(0);
  });

  it("ioredis leaves an isolated replica while it waits for an element", async () => {
    const worker = new Redis({ sentinels: sentinels(), name: "workers", sentinelRetryStrategy: () => 50 });
    const observer = new Redis(at(0));
    const producer = new Redis(at(1));
    atEnd(() => [worker, observer, producer].forEach((client) => void client.disconnect()));
    worker.on("error", ignore);
    await worker.ping();
    expect(worker.stream.remotePort).toBe(cluster.redisPort(0));
    const popped = worker.blpop("jobs", 0);
    await waitUntil(async () => (await observer.info("clients")).includes("blocked_clients:1"), "the worker to block");
    observer.disconnect();
    cluster.links.isolate(0);
    await producer.rpush("jobs", "one");
    expect(await popped).toEqual(["jobs", "one"]);
    cluster.links.rejoin(0);
    await cluster.ready();
  });

  it("redis finds a replica", async () => {
    const client = await createSentinel({ name: "any", sentinelRootNodes: sentinels() }).on("error", ignore).connect();
    atEnd(() => client.destroy());
    await client.set("b", "2");
    expect(await client.get("b")).toBe("2");
  });
});
