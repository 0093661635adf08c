// Members notice a failed Redis server, even if they run none themselves.
import { call } from "@quorate/server";
import { atEnd, RespClient, waitUntil } from "@quorate/test-kit";
import { redisServes } from "@quorate/test-kit/cluster";
import { expect, it } from "vitest";
import { createLocalCluster, openServers } from "../../src/index.ts";

it.each([
  { replicas: 3, fault: "is killed" },
  { replicas: 1, fault: "restarts without it" },
])(
  "the subscribers of the only member with a Redis server stop counting when it $fault",
  async ({ replicas }) => {
    let port: number | undefined;
    const cluster = await createLocalCluster({
      replicas,
      async openServers(replica) {
        const hasServer = replica.name === "r1" && port === undefined;
        const servers = await openServers(
          replica,
          hasServer ? { redis: { listen: { host: "127.0.0.1", port: 0 } } } : {},
        );
        if (hasServer) port = Number(servers[0]!.address.split(":").at(-1));
        return servers;
      },
    });
    atEnd(() => cluster.close());
    await redisServes(port!);
    await (await RespClient.connect(port!)).run("SUBSCRIBE", "news");
    const count = () => call(cluster.replica(replicas - 1), "PUBLISH", "news", "1");
    await waitUntil(async () => (await count()) === 1, "the subscriber to count");
    await cluster.kill(0);
    if (replicas === 1) await cluster.start(0).then(() => cluster.ready());
    await waitUntil(async () => (await count()) === 0, "the end of the subscriber's share", 30_000);
    // A share stays in the list if its server has reported the end of the subscription.
    expect(await call(cluster.replica(replicas - 1), "SUBSCRIBERS.LIST")).toEqual([]);
  },
  60_000,
);
