// A rolling restart that waits only for `/readyz`, as Kubernetes does, while clients write and other programs take all cores.
import { availableParallelism } from "node:os";
import { atEnd, endProcess, pause, RespClient, scaled, startProcess, waitUntil } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";

const TEST_MS = 900_000;
/** Only the long run takes the cores, because other tests run beside the shorter one. */
const BUSY_PROGRAMS = scaled({ small: 0, all: 0, long: 2 * availableParallelism() });
const MISSED_BATCHES = scaled({ small: 50, all: 100, long: 600 });
/**
 * After a start, the client writes this many batches as fast as it can, and then pauses after each batch for as long as the
 * batch took. At the full rate, the restarted member may never catch up, because it applies commands no faster than the others.
 */
const FULL_RATE_BATCHES = 2 * MISSED_BATCHES;
const BATCH = 100;
const VALUE = "v".repeat(200);

const isReady = async (cluster: ProcessCluster, index: number): Promise<boolean> =>
  (await fetch(`${cluster.httpUrl(index)}/readyz`).catch(() => undefined))?.ok === true;

async function appliedIndexOf(cluster: ProcessCluster, index: number): Promise<number> {
  return ((await (await fetch(`${cluster.httpUrl(index)}/v1/status`)).json()) as { appliedIndex: number }).appliedIndex;
}

it(
  "a rolling restart that waits only for /readyz loses no quorum",
  async () => {
    const cluster = await startProcessCluster({ readyMs: TEST_MS });
    for (let count = 0; count < BUSY_PROGRAMS; count++) {
      const busy = startProcess([
        process.execPath,
        "-e",
        `for (const end = Date.now() + ${TEST_MS}; Date.now() < end; );`,
      ]);
      atEnd(() => endProcess(busy, "SIGKILL"));
    }
    const errors = new Set<string>();
    const starts: Promise<void>[] = [];
    let keys = 0;
    const writeBatch = async (client: RespClient): Promise<void> => {
      client.send(...Array.from({ length: BATCH }, () => ["SET", `key:${keys++}`, VALUE]));
      for (const reply of await client.replies(BATCH)) if (reply !== "OK") errors.add(reply);
    };
    for (const stopped of [0, 1, 2, 0]) {
      // The member that has just become ready takes the writes, and the quorum needs it.
      const other = (stopped + 2) % 3;
      await cluster.stop(stopped);
      const client = await RespClient.connect(cluster.redisPort(other));
      for (let count = 0; count < MISSED_BATCHES; count++) await writeBatch(client);
      const missedIndex = await appliedIndexOf(cluster, other);
      let isWriting = true;
      const writing = (async () => {
        for (let count = 0; isWriting; count++) {
          const beganAt = performance.now();
          await writeBatch(client);
          if (count >= FULL_RATE_BATCHES) await pause(performance.now() - beganAt);
        }
      })();
      starts.push(cluster.start(stopped));
      await waitUntil(() => isReady(cluster, stopped), `the readiness of r${stopped + 1}`, TEST_MS);
      expect(await appliedIndexOf(cluster, stopped)).toBeGreaterThanOrEqual(missedIndex);
      isWriting = false;
      await writing;
      client.close();
    }
    await Promise.all(starts);
    expect([...errors]).toEqual([]);
  },
  TEST_MS,
);
