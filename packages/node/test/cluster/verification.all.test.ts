// Which starts verify the whole state against its hash.
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { waitUntil } from "@quorate/test-kit";
import { expect, it, onTestFinished } from "vitest";
import { createLocalCluster, type LocalCluster, type StartOptions } from "../../src/run/local-cluster.ts";
import { write } from "../power/requests.ts";

/** Returns a stopped replica whose state is too large to be verified at each start. */
async function stoppedReplica(): Promise<LocalCluster> {
  const cluster = await createLocalCluster({ replicas: 1 });
  onTestFinished(() => cluster.close());
  for (const key of ["a", "b", "c"]) await write(cluster.replica(0), `SETRANGE ${key} 6000000 x`);
  await cluster.stop(0);
  return cluster;
}

const markOf = (cluster: LocalCluster): string => join(cluster.directoryOf(0), "state-1.opening");

async function verifies(cluster: LocalCluster, options: StartOptions = {}): Promise<boolean> {
  const steps: string[] = [];
  await cluster.start(0, { ...options, onStep: (step) => steps.push(step) });
  return steps.includes("verify");
}

it("a kill before the replica has read all records causes no verification, and the setting does", async () => {
  const cluster = await stoppedReplica();
  for (let kills = 0; kills < 2; kills++) {
    let mark = "";
    await cluster.start(0, {
      onStep: (step) => void (step === "state" && (mark = readFileSync(markOf(cluster), "latin1"))),
    });
    await cluster.stop(0);
    // The file that a kill at that step leaves.
    writeFileSync(markOf(cluster), mark);
    expect(await verifies(cluster)).toBe(false);
    await cluster.stop(0);
  }
  expect(await verifies(cluster, { verifiesState: true })).toBe(true);
});

it("after a reboot, each start verifies the state until one has finished that", async () => {
  const cluster = await stoppedReplica();
  const bootId = "another boot";
  let markAtKill = "";
  const fail = (step: string): void => {
    if (step !== "state") return;
    markAtKill = readFileSync(markOf(cluster), "latin1");
    throw new Error("the start ends here");
  };
  await expect(cluster.start(0, { bootId, onStep: fail })).rejects.toThrow("the start ends here");
  // A failed start leaves the same file as a killed one.
  expect(readFileSync(markOf(cluster), "latin1")).toBe(markAtKill);
  expect(await verifies(cluster, { bootId })).toBe(true);
  await waitUntil(() => !readdirSync(cluster.directoryOf(0)).includes("state-1.opening"));
  await cluster.stop(0);
  expect(await verifies(cluster, { bootId })).toBe(false);
});

it("a start that ends directly after its log has recorded a reboot leaves the verification to the next start", async () => {
  const cluster = await stoppedReplica();
  const bootId = "another boot";
  const fail = (step: string): void => {
    if (step === "log") throw new Error("the start ends here");
  };
  await expect(cluster.start(0, { bootId, onStep: fail })).rejects.toThrow("the start ends here");
  expect(await verifies(cluster, { bootId })).toBe(true);
});

it.runIf(process.platform === "linux")("the marker file of a start needs no block of a full disk", async () => {
  const cluster = await stoppedReplica();
  const blocks: number[] = [];
  await cluster.start(0, {
    onStep: (step) => void (step === "state" && blocks.push(statSync(markOf(cluster)).blocks)),
  });
  const empty = join(cluster.directoryOf(0), "empty");
  writeFileSync(empty, "");
  expect(blocks).toEqual([statSync(empty).blocks]);
});
