// Real processes with the default limits. One member is far behind, and the other two are killed while the cluster is idle.
// The last write went through r1, so the vote that decided it was only in the memory of r1 when r1 flushed its state.
import { cpSync, existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { RespClient, waitUntil } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";

const R1 = 0;
const R2 = 1;
const R3 = 2;
const ALL = [R1, R2, R3];
const WAIT_MS = 120_000;
const LARGE = "x".repeat(1_000_000);

const dataOf = (cluster: ProcessCluster, index: number): string => join(cluster.directoryOf(index), "data");
const copyOf = (cluster: ProcessCluster, index: number): string => join(cluster.directoryOf(index), "after-outage");

/** Copies a data directory, except for its lock, which is a socket and cannot be copied. */
const copy = (from: string, to: string): void =>
  cpSync(from, to, { recursive: true, filter: (path) => path !== join(from, "lock") });

async function call(cluster: ProcessCluster, index: number, ...words: readonly string[]): Promise<string> {
  const client = await RespClient.connect(cluster.redisPort(index));
  try {
    return await client.run(...words);
  } finally {
    client.close();
  }
}

async function isFlushed(cluster: ProcessCluster, index: number): Promise<boolean> {
  const answer = await fetch(`${cluster.httpUrl(index)}/v1/status`);
  const { commitIndex, storage } = (await answer.json()) as { commitIndex: number; storage: { flushedIndex: number } };
  return storage.flushedIndex === commitIndex;
}

/**
 * Kills the replica r3, and writes until r1 and r2 have deleted the first segment of their block logs, so that r3 is too far
 * behind to catch up from blocks. This needs both many rounds and much data: a segment is deleted when it is 512 rounds older
 * than a checkpoint, and a checkpoint is written after 64 MiB of blocks.
 */
async function leaveBehind(cluster: ProcessCluster): Promise<void> {
  const client = await RespClient.connect(cluster.redisPort(R1));
  const set = async (key: string, value: string) => expect(await client.run("SET", key, value)).toBe("OK");
  const hasFirstSegment = (index: number) => existsSync(join(dataOf(cluster, index), "log-1", "0000000001.log"));
  await set("first", "1");
  await cluster.kill(R3);
  for (let count = 0; count < 10; count++) await set("large", LARGE);
  for (let count = 0; count < 560; count++) await set("small", String(count));
  for (let count = 0; count < 200 && [R1, R2].some(hasFirstSegment); count++) await set("large", LARGE);
  await set("last", "acknowledged");
  client.close();
  for (const index of [R1, R2]) await waitUntil(() => isFlushed(cluster, index), "the last flush", WAIT_MS);
  expect([R1, R2].filter(hasFirstSegment)).toEqual([]);
}

it("a quorum recovers from an outage if it needs a member that is far behind", { timeout: 600_000 }, async () => {
  const cluster = await startProcessCluster({ readyMs: WAIT_MS });
  await leaveBehind(cluster);
  // A replica that sees a link end syncs its log, so both processes freeze first.
  for (const index of [R1, R2]) cluster.process(index).kill("SIGSTOP");
  await Promise.all([cluster.kill(R1), cluster.kill(R2)]);
  for (const index of ALL) copy(dataOf(cluster, index), copyOf(cluster, index));

  for (const [r2, started] of [
    ["down", [R1, R3]],
    ["empty", ALL],
    ["back", ALL],
  ] as const) {
    for (const index of ALL) {
      rmSync(dataOf(cluster, index), { recursive: true });
      if (index !== R2 || r2 !== "empty") copy(copyOf(cluster, index), dataOf(cluster, index));
    }
    // No client sends a command before all replicas are ready.
    await Promise.all(started.map((index) => cluster.start(index)));
    for (const index of started) expect(await call(cluster, index, "GET", "last"), r2).toContain("acknowledged");
    for (const index of started) expect(await call(cluster, index, "SET", "after", r2), r2).toBe("OK");
    await Promise.all(started.map((index) => cluster.kill(index)));
  }
});
