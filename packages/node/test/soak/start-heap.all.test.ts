import { readFileSync } from "node:fs";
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

it.runIf(process.platform === "linux")("a start after a kill needs less memory than the log has bytes", async () => {
  const logMib = 400;
  const cluster = await startProcessCluster({ durability: "os", flags: ["--absence-log", "1024"] });
  const peakMib = (): number =>
    Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${cluster.process(0).pid}/status`, "utf8"))![1]) / 1024;
  const emptyMib = peakMib();
  const writer = await RespClient.connect(cluster.redisPort(0));
  // The log keeps all writes for the absent member, however many rounds they take.
  await cluster.kill(2);
  for (let mib = 4; mib <= logMib; mib += 4)
    expect(await writer.run("SET", "key", String(mib).padEnd(4 * MIB))).toBe("OK");
  await cluster.kill(0);
  expect(cluster.diskBytes(0, "log-") / MIB).toBeGreaterThan(logMib);
  await cluster.start(0);
  expect(peakMib() - emptyMib).toBeLessThan(0.75 * logMib);
  const reader = await RespClient.connect(cluster.redisPort(0));
  expect(await reader.run("GETRANGE", "key", "0", "3")).toBe(`"${logMib} "`);
});
