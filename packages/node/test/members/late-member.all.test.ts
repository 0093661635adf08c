import { NO_LINK_FAULTS } from "@quorate/replica";
import { RespClient, waitUntil } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import type { ClusterMessage } from "../../src/cli/start/local-faults.ts";

it("a member that has not yet applied an invitation accepts its token", async () => {
  const cluster = await startProcessCluster();
  // The new replica asks the last one.
  const [first, , late] = cluster.serving;
  const links = { ...NO_LINK_FAULTS, isSlow: true };
  cluster.process(late!).send({ kind: "local-cluster", members: [], freePlace: 1, links } satisfies ClusterMessage);
  const client = await RespClient.connect(cluster.redisPort(first!));
  cluster.administer = (words) =>
    waitUntil(async () => !(await client.run(...words)).startsWith("-TRYAGAIN"), "the invitation", 60_000);
  await expect(cluster.invite()).resolves.toBe(3);
});
