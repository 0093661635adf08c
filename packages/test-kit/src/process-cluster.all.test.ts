import { expect, it } from "vitest";
import { beginScope, endScope } from "./clean-up.ts";
import { startProcessCluster } from "./process-cluster.ts";

it("a restarted replica ends with its cluster, not with the test that restarted it", async () => {
  beginScope();
  const cluster = await startProcessCluster({ replicas: 1 });
  beginScope();
  await cluster.kill(0);
  await cluster.start(0);
  await endScope();
  expect.soft(cluster.process(0).signalCode).toBeNull();
  await endScope();
  expect(cluster.process(0).signalCode).toBe("SIGKILL");
});
