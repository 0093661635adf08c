// The proxy in front of two real observers, whose reads need a member.
import { SILENT } from "@quorate/server";
import { atEnd, RespClient, waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { expect, it, vi } from "vitest";
import { RedisProxy } from "../../src/proxy/proxy.ts";
import { afterChecks, ask } from "./open-proxy.ts";

it("the proxy prefers an observer that has caught up, and goes on serving if all observers are slow", async () => {
  const cluster = await startCluster({ replicas: 1, redis: {} });
  const observers = [await cluster.addObserver(), await cluster.addObserver()];
  const addresses = observers.map((index) => ({ host: "127.0.0.1", port: cluster.redisPort(index) }));
  const limits = { checkMs: 50, silenceMs: Infinity, patienceMs: Infinity };
  const proxy = new RedisProxy({ addresses, tls: false, logger: SILENT, limits });
  // The proxy must not find the member.
  vi.spyOn(proxy.cluster, "learn").mockImplementation(() => {});
  const port = await proxy.listen({ host: "127.0.0.1", port: 0 });
  atEnd(() => proxy.close());
  proxy.watch();
  const replicas = [...proxy.cluster.replicas.values()];
  await waitUntil(() => replicas.every(({ hasCaughtUp }) => hasCaughtUp));
  /** Lets the read wait with which an observer measures its lag. */
  const slowDown = async (at: number): Promise<void> => {
    vi.spyOn(cluster.replica(observers[at]!), "read").mockImplementationOnce(() => {});
    await waitUntil(() => replicas[at]!.state === "slow" && !replicas[at]!.hasCaughtUp);
  };

  await slowDown(0);
  await waitUntil(() => replicas[1]!.hasCaughtUp);
  // The reports of a subscriber would cause commits, and an observer that applies commits is not slow.
  const listener = await RespClient.connect(port);
  await ask(listener, "HELLO 3; CLIENT TRACKING ON BCAST");
  expect(replicas.map(({ links }) => links)).toEqual([0, 1]);

  await slowDown(1);
  await afterChecks(proxy, 3);
  expect([proxy.isReady, proxy.counts.switches]).toEqual([true, 0]);
  expect(await ask(await RespClient.connect(port), "INCR n")).toBe(":1");
  expect(await listener.reply()).toBe('>["invalidate" ["n"]]');
  await ask(listener, "SUBSCRIBE news");
  expect(await ask(await RespClient.connect(cluster.redisPort(0)), "PUBLISH news hello")).toBe(":1");
  expect(await listener.reply()).toBe('>["message" "news" "hello"]');
});
