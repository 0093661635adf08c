// A larger Byzantine-tolerant cluster as real processes.
import { scaled } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { Writers } from "@quorate/test-kit/writers";
import { expect, it } from "vitest";

const KILLED = [
  [0, 4, 9],
  [1, 5, 8],
];
/** The number of acknowledged writes that the test waits for before it goes on to kill or restart the next members. */
const WRITES = scaled({ small: 30, all: 30, long: 300 });

it("ten validators lose no write while three are killed, return, and replace three others in the quorum", {
  timeout: 900_000,
}, async () => {
  const cluster = await startProcessCluster({ replicas: 10, byzantine: 3, readyMs: 180_000 });
  const writers = new Writers(cluster, 20);
  for (const killed of KILLED) {
    await writers.progress(WRITES);
    for (const replica of killed) writers.excused.add(replica);
    await Promise.all(killed.map((replica) => cluster.kill(replica)));
    await writers.progress(WRITES);
    await Promise.all(killed.map((replica) => cluster.start(replica)));
  }
  await writers.progress(WRITES);
  expect(await writers.finish()).toEqual([]);
  expect(cluster.serving).toHaveLength(10);
});
