// Members notice a failed Redis server, even if they run none themselves.
import { call } from "@quorate/server";
import { atEnd, RespClient, waitUntil } from "@quorate/test-kit";
import { redisServes } from "@quorate/test-kit/cluster";
import { expect, it } from "vitest";
import { createLocalCluster, openServers } from "../../src/index.ts";

it.each([1, 3])(
  "the subscribers of the only Redis server of %i members stop counting when it ends",
  async (replicas) => {
    const servers: Awaited<ReturnType<typeof openServers>>[number][] = [];
    const cluster = await createLocalCluster({
      replicas,
      async openServers(replica) {
        const redis = replica.name === "r1" ? { listen: { host: "127.0.0.1", port: 0 } } : undefined;
        servers.push(...(await openServers(replica, { redis })));
        return [];
      },
    });
    atEnd(() => cluster.close());
    atEnd(() => servers[0]!.close());
    const port = Number(servers[0]!.address.split(":").at(-1));
    await redisServes(port);
    await (await RespClient.connect(port)).run("SUBSCRIBE", "news");
    const count = () => call(cluster.replica(replicas - 1), "PUBLISH", "news", "1");
    await waitUntil(async () => (await count()) === 1, "the subscriber to count");
    await servers[0]!.close();
    if (replicas > 1) await cluster.stop(0);
    await waitUntil(async () => (await count()) === 0, "the end of the subscriber's share", 30_000);
    expect(await call(cluster.replica(replicas - 1), "SUBSCRIBERS.LIST")).toEqual([]);
  },
  60_000,
);
