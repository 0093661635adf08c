import { DEFAULT_LIMITS } from "@quorate/core";
import { RespClient } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";

const MIB = 2 ** 20;
const WRITES = 48;

it("a replica frees the records of its log after its start", async () => {
  const nodeFlags = ["--expose-gc", "--import", new URL("heap-probe.mjs", import.meta.url).href];
  const cluster = await startProcessCluster({ replicas: 1, durability: "os", nodeFlags });
  /**
   * Writes for more than `gcDepth` rounds, so that the earlier large blocks fall below the horizon, and the replica needs them
   * only on its disk. Then returns the size of the replica's heap in bytes.
   */
  async function heapAfterRounds(): Promise<number> {
    const client = await RespClient.connect(cluster.redisPort(0));
    for (let round = 0; round <= DEFAULT_LIMITS.gcDepth; round++) await client.run("INCR", "rounds");
    return await new Promise((resolve) =>
      cluster
        .process(0)
        .on("message", ({ bytes, kind }: { bytes: number; kind: string }) => kind === "heap" && resolve(bytes))
        .send({ kind: "heap" }),
    );
  }
  const client = await RespClient.connect(cluster.redisPort(0));
  for (let count = 0; count < WRITES; count++) expect(await client.run("SET", "key", "x".repeat(MIB))).toBe("OK");
  const before = await heapAfterRounds();
  await cluster.stop(0);
  await cluster.start(0);
  expect(((await heapAfterRounds()) - before) / MIB).toBeLessThan(WRITES / 4);
});
