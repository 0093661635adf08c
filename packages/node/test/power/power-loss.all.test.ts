// All replicas lose power at the same time under load, repeatedly. Afterwards every acknowledged write is there, no refused write
// is, and commands of a session were applied once. The same checks must fail with disks that confirm syncs and do not sync.
import { mkdtemp, readdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { nodeFiles } from "@quorate/replica";
import { createRng } from "@quorate/sim";
import { pause, scaled } from "@quorate/test-kit";
import { describe, expect, it, onTestFinished } from "vitest";
import { volatileFiles } from "../../../replica/test/disk/log/volatile-files.ts";
import { StateCopies } from "../../../replica/test/disk/state/state-copies.ts";
import { createLocalCluster, type LocalCluster, type LocalClusterOptions } from "../../src/run/local-cluster.ts";
import { Load } from "./load.ts";
import { POWER_KINDS, runPowerRounds } from "./power-rounds.ts";
import { read, replyValue, within, write } from "./requests.ts";

/** The number of simulated power losses in the test of each cluster configuration, in the order of `POWER_KINDS`. */
const ROUNDS = scaled({ small: [3, 2, 2], all: [3, 2, 2], long: [4, 3, 3] });

describe.each(POWER_KINDS.map((kind, place) => ({ ...kind, place })))("$name", ({ byzantine, place, replicas }) => {
  const seed = place + 1;
  const rounds = ROUNDS[place]!;

  it("keep all acknowledged writes when all of them lose power at once under load", async () => {
    const options = { seed, rounds, indeterminateMin: rounds + 1, replicas, byzantine, commandsMax: 150 };
    const { counts, problems } = await runPowerRounds(options);
    expect(problems).toEqual([]);
    expect(counts["rounds"]).toBeGreaterThanOrEqual(rounds);
    expect(counts["indeterminate"]).toBeGreaterThan(rounds);
  });

  it("keep them too with slow syncs, which cause riders only in crash mode", async () => {
    const { counts, problems } = await runPowerRounds({
      seed,
      rounds,
      replicas,
      byzantine,
      commandsMax: 150,
      syncMs: 3,
    });
    expect(problems).toEqual([]);
    expect(counts["riders"]! > 0).toBe(byzantine === 0);
  });

  it("fail these checks within ten rounds when their disks confirm syncs that they did not do", async () => {
    const faulty = { seed, rounds: 10, replicas, byzantine, ignoreSyncs: true, readyWithinMs: 3_000 };
    const { problems } = await runPowerRounds(faulty);
    expect(problems).not.toEqual([]);
  });
});

describe("a disk that confirms syncs that it did not do", () => {
  it("loses an acknowledged write when all members have such disks", async () => {
    const directory = await mkdtemp(join(tmpdir(), "quorate-power-"));
    onTestFinished(() => rm(directory, { recursive: true, force: true }));
    const disk = volatileFiles(nodeFiles);
    const { cluster } = await loaded({ files: disk, directory });
    disk.ignoreSyncs = true;
    expect(replyValue(await write(cluster.replica(0), "SET promised yes"))).toBe("OK");
    disk.losePower(() => 0);
    await killAll(cluster);
    for (const index of cluster.replicas.keys()) new StateCopies(directory).leave(cluster.directoryOf(index), "gone");
    await Promise.all(cluster.replicas.map((_, index) => cluster.start(index)));
    await cluster.ready();
    expect(replyValue(await read(cluster.replica(0), "GET promised"))).toBe(null);
  });

  // An initial member syncs its first record before it serves. Only a log without that record looks lost at the start.
  it.each([
    { log: "only its first record", isEmptied: false },
    { log: "no record", isEmptied: true },
  ])("loses no write if the log of one member keeps $log", async ({ isEmptied }) => {
    const disk = volatileFiles(nodeFiles);
    const { cluster, load } = await loaded({ files: disk });
    disk.ignoreSyncs = true;
    await underLoad(load, 60);
    // The state is complete, because LMDB wrote it; the log is not.
    expect(await within(60_000, () => cluster.replica(1).status().storage.flushedIndex > 0)).toBe(true);
    disk.losePower(() => 0, cluster.directoryOf(1));
    await cluster.kill(1);
    disk.ignoreSyncs = false;
    const log = join(cluster.directoryOf(1), "log-1");
    if (isEmptied) for (const name of await readdir(log)) await rm(join(log, name));
    const back = await cluster.start(1);
    if (isEmptied) expect(back.status()).toMatchObject({ mode: "recovering", replica: { incarnation: 2 } });
    await load.end();
    await cluster.ready();
    expect(await load.check([0, 1, 2])).toEqual([]);
  });
});

describe("durability os", () => {
  it("keeps all writes when all replicas are killed at once", async () => {
    const { cluster, load } = await loaded({ durability: "os" });
    await underLoad(load, 60);
    await killAll(cluster);
    await load.end();
    await Promise.all(cluster.replicas.map((_, index) => cluster.start(index)));
    await cluster.ready();
    expect(cluster.replicas.map((replica) => replica?.status().replica.incarnation)).toEqual([1, 1, 1]);
    expect(await load.check([0, 1, 2])).toEqual([]);
  });

  it("makes a member recover from the others after its machine lost power", async () => {
    const disk = volatileFiles(nodeFiles);
    const { cluster, load } = await loaded({ durability: "os", files: disk });
    await underLoad(load, 60);
    disk.losePower((bytes) => Math.floor(bytes / 2), cluster.directoryOf(2));
    await cluster.kill(2);
    const back = await cluster.start(2, { bootId: "another" });
    expect(back.status()).toMatchObject({ mode: "recovering", replica: { incarnation: 2 } });
    await load.end();
    await cluster.ready();
    expect(await load.check([0, 1, 2])).toEqual([]);
  });

  it("does not serve after all machines lost power, because acknowledged writes may be lost", async () => {
    const disk = volatileFiles(nodeFiles);
    const { cluster, load } = await loaded({ durability: "os", files: disk });
    await underLoad(load, 60);
    disk.losePower(() => 0);
    await killAll(cluster);
    await load.end();
    await Promise.all(cluster.replicas.map((_, index) => cluster.start(index, { bootId: "another" })));
    await servesNothing(cluster);
  });
});

describe("durability memory", () => {
  it("makes a killed member recover from the others", async () => {
    const { cluster, load } = await loaded({ durability: "memory" });
    for (const index of [0, 1, 2]) {
      await underLoad(load, 40);
      await cluster.kill(index);
      const back = await cluster.start(index);
      expect(back.status().mode).toBe("recovering");
      await load.end();
      await cluster.ready();
      expect(await load.check([0, 1, 2])).toEqual([]);
    }
    expect(load.checkHistory()).toEqual([]);
  });

  it("does not serve after all replicas were killed, because acknowledged writes may be lost", async () => {
    const { cluster, load } = await loaded({ durability: "memory" });
    await underLoad(load, 40);
    await killAll(cluster);
    await load.end();
    await Promise.all(cluster.replicas.map((_, index) => cluster.start(index)));
    await servesNothing(cluster);
  });
});

async function loaded(options: LocalClusterOptions): Promise<{ readonly cluster: LocalCluster; readonly load: Load }> {
  const cluster = await createLocalCluster(options);
  onTestFinished(() => cluster.close());
  return { cluster, load: new Load(cluster, createRng(7)) };
}

/** Starts the load, and waits until this many more commands are acknowledged. The load keeps running. */
async function underLoad(load: Load, commands: number): Promise<void> {
  const until = load.counts.acknowledged + commands;
  load.begin();
  await within(30_000, () => load.counts.acknowledged >= until);
}

async function killAll(cluster: LocalCluster): Promise<void> {
  await Promise.all(cluster.replicas.map((_, index) => cluster.kill(index)));
}

async function servesNothing(cluster: LocalCluster): Promise<void> {
  const replicas = cluster.replicas.map((_, index) => cluster.replica(index));
  await within(5_000, () => replicas.every((replica) => replica.status().quorum.reached));
  await pause(1_000);
  for (const replica of replicas) {
    expect(await read(replica, "GET count")).toMatchObject({ kind: "refused", reason: "recovering" });
    expect(await write(replica, "SET other history")).toMatchObject({ kind: "refused", reason: "recovering" });
    expect(replica.status()).toMatchObject({ mode: "recovering", round: 0, commitIndex: 0 });
  }
}
