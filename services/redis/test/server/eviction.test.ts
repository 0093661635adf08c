import { pause, RespClient, waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { expect, it } from "vitest";

/**
 * How long the cluster must make no commit for the test to consider it idle. Replicas periodically report in a commit which keys
 * were read, for the eviction policy, and this time is longer than the pause between two such reports.
 */
const QUIET_MS = 600;

it("a replica reports reads to the others, and then the cluster is silent", async () => {
  const cluster = await startCluster({ durability: "memory", redis: {} });
  const reader = await RespClient.connect(cluster.redisPort(0));
  const other = await RespClient.connect(cluster.redisPort(1));
  await other.run("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu");
  await other.run("SET", "a", "1");
  const before = await other.run("OBJECT", "FREQ", "a");
  await reader.run("MGET", ...Array<string>(500).fill("a"));
  await waitUntil(async () => (await other.run("OBJECT", "FREQ", "a")) !== before, "the report");
  expect(await other.run("OBJECT", "FREQ", "a")).toMatch(/\b15$/);

  let commits = 0;
  cluster.replicas[1]!.onCommit(() => commits++);
  await waitUntil(async () => {
    commits = 0;
    await pause(QUIET_MS);
    return commits === 0;
  }, "a time without commits");
});
