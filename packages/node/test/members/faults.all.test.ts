// Changes of the members of real processes that are dead, late, killed or without their disks.
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createRng } from "@quorate/sim";
import { pause, RespClient, SEED, scaled, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { Writers } from "@quorate/test-kit/writers";
import { expect, it } from "vitest";

const CONNECTIONS = 16;
const COMMANDS = scaled({ small: 100, all: 100, long: 300 });

/** Starts a replica that was removed from the cluster, and asserts that it exits with code 0 before it is ready. */
async function startRemoved(cluster: ProcessCluster, index: number): Promise<void> {
  await expect(cluster.start(index)).rejects.toThrow(/ended with 0;.*was removed from the cluster/s);
}

it("a dead member is replaced, and learns that when it returns", async () => {
  const cluster = await startProcessCluster();
  const writers = new Writers(cluster, CONNECTIONS);
  await writers.progress(COMMANDS);
  writers.excused.add(2);
  await cluster.kill(2);
  await cluster.replace(2);
  await writers.progress(COMMANDS);
  await startRemoved(cluster, 2);
  // The new member now belongs to each quorum.
  writers.excused.add(0);
  await cluster.kill(0);
  await writers.progress(COMMANDS);
  expect(await writers.finish()).toEqual([]);
});

it("a member that missed five epochs and knows no current key rejoins, and a removed one is told", async () => {
  const cluster = await startProcessCluster({ replicas: 5 });
  const writers = new Writers(cluster, CONNECTIONS);
  await writers.progress(COMMANDS);
  for (const index of [3, 4]) {
    writers.excused.add(index);
    await cluster.kill(index);
  }
  await cluster.remove(4, "FORCE");
  for (const index of [0, 1, 2, 3]) await cluster.rotateKey(index);
  await writers.progress(COMMANDS);
  await cluster.start(3);
  await startRemoved(cluster, 4);
  writers.excused.add(0);
  await cluster.kill(0);
  await writers.progress(COMMANDS);
  expect(await writers.finish()).toEqual([]);
});

it("a member recovers in a later epoch without its disk or without its certificates, and takes part in the next change", async () => {
  const cluster = await startProcessCluster();
  const writers = new Writers(cluster, CONNECTIONS);
  for (const index of [0, 1, 2, 3]) writers.excused.add(index);
  const added = await cluster.replace(0);
  await cluster.rotateKey(1);
  for (const [index, lost] of [
    [1, "data"],
    [added, "data"],
    [2, "data/epochs"],
  ] as const) {
    await writers.progress(COMMANDS);
    await cluster.kill(index);
    rmSync(join(cluster.directoryOf(index), lost), { recursive: true });
    await cluster.start(index);
  }
  await cluster.kill(2);
  await cluster.replace(2);
  await writers.progress(COMMANDS);
  expect(await writers.finish()).toEqual([]);
});

it("no acknowledged write is lost when replicas are killed during changes", async () => {
  const rng = createRng(SEED);
  const cluster = await startProcessCluster();
  const writers = new Writers(cluster, CONNECTIONS);
  for (let round = 0; round < scaled({ small: 2, all: 2, long: 60 }); round++) {
    for (const index of cluster.serving) writers.excused.add(index);
    await writers.progress(COMMANDS);
    const members = rng.shuffle([...cluster.serving]);
    const client = await RespClient.connect(cluster.redisPort(members[0]!));
    const name = `r${members[1]! + 1}`;
    if (round % 3 === 2) {
      // The learner, or a member, is killed around the promotion.
      const index = await cluster.invite("REPLACE", name);
      writers.excused.add(index);
      const starting = cluster.start(index).catch(() => undefined);
      await whenLogged(cluster, index, "restored the state");
      const victim = rng.pick([index, members[0]!]);
      await cluster.kill(victim);
      await Promise.all([starting, cluster.start(victim)]);
      await cluster.retired(members[1]!);
    } else {
      client.send(["MEMBER.SET", name, "ADDRESS", `127.0.0.1:${cluster.peerAddress(members[1]!).port}`]);
      await pause(rng.integer(40));
      const victims = members.slice(0, 1 + rng.integer(3));
      await Promise.all(victims.map((index) => cluster.kill(index)));
      await Promise.all(victims.map((index) => cluster.start(index)));
    }
  }
  await writers.progress(COMMANDS);
  expect(await writers.finish()).toEqual([]);
});

it("a replica joins a cluster that began with a backup, without that file", async () => {
  const source = await startProcessCluster({ replicas: 1 });
  await (await RespClient.connect(source.redisPort(0))).run("SET", "old", "kept");
  const backup = join(temporaryDirectory("backup"), "backup");
  writeFileSync(backup, Buffer.from(await (await fetch(`${source.httpUrl(0)}/v1/backup`)).arrayBuffer()));
  await source.stop(0);
  const cluster = await startProcessCluster({ replicas: 1, backup });
  const added = await cluster.replace(0);
  expect(await (await RespClient.connect(cluster.redisPort(added))).run("GET", "old")).toBe('"kept"');
});

function whenLogged(cluster: ProcessCluster, index: number, text: string): Promise<void> {
  const path = join(cluster.directoryOf(index), "log.jsonl");
  return waitUntil(() => readFileSync(path, "utf8").includes(text), `"${text}" in the log`, 60_000);
}
