// Members whose disks are emptied. Such a member first learns from the others what it may have sent before. If too many
// members lost their disks, none of them starts a new history without the acknowledged writes.
import { renameSync, rmSync, unlinkSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Outcome, RunningReplica } from "@quorate/server";
import { createRng } from "@quorate/sim";
import { pause, scaled, waitUntil } from "@quorate/test-kit";
import { describe, expect, it, onTestFinished } from "vitest";
import { createLocalCluster, type LocalCluster, type LocalClusterOptions } from "../../src/run/local-cluster.ts";
import { FrameChecker } from "./frame-checker.ts";
import { Load } from "./load.ts";
import { read, replyValue, within, wordsOf, write } from "./requests.ts";

const READY_MS = 30_000;

interface Scene {
  readonly cluster: LocalCluster;
  readonly load: Load;
  readonly checker: FrameChecker;
}

async function open(options: LocalClusterOptions): Promise<Scene> {
  const directory = await mkdtemp(join(tmpdir(), "quorate-amnesia-"));
  const checker = new FrameChecker();
  const cluster = await createLocalCluster({ ...options, directory, wrapTransport: checker.wrap });
  onTestFinished(async () => {
    await cluster.close();
    await rm(directory, { recursive: true, force: true });
  });
  checker.watch(cluster);
  return { cluster, load: new Load(cluster, createRng(31)), checker };
}

const empty = (cluster: LocalCluster, index: number): void => {
  rmSync(cluster.directoryOf(index), { recursive: true });
};

const isReady = (replica: RunningReplica | undefined): boolean => replica?.ready().ready === true;

async function underLoad(load: Load, commands: number): Promise<void> {
  const until = load.counts.acknowledged + commands;
  load.begin();
  await waitUntil(() => load.counts.acknowledged >= until);
}

describe.each([
  { name: "three that may crash", replicas: 3, byzantine: 0, atOnce: 1, rounds: scaled({ small: 3, all: 3, long: 5 }) },
  { name: "five that may crash", replicas: 5, byzantine: 0, atOnce: 2, rounds: 2 },
  { name: "four that tolerate one Byzantine member", replicas: 4, byzantine: 1, atOnce: 1, rounds: 3 },
])("$name", ({ atOnce, byzantine, replicas, rounds }) => {
  it("recover members with emptied disks under load, even when these are killed during the recovery", async () => {
    const { cluster, load, checker } = await open({ replicas, byzantine });
    const rng = createRng(replicas * 10 + byzantine);
    let interrupted = 0;
    for (let round = 0; round < rounds; round++) {
      await underLoad(load, 30);
      const victims = rng.shuffle([...cluster.replicas.keys()]).slice(0, atOnce);
      await Promise.all(victims.map((index) => cluster.kill(index)));
      for (const index of victims) {
        empty(cluster, index);
        checker.lost(index);
      }
      for (let times = 1 + rng.integer(3); times > 0; times--) {
        await Promise.all(victims.map((index) => cluster.start(index)));
        // Clients send requests during the recovery too.
        load.begin();
        if (times === 1) break;
        await pause(rng.integer(40));
        const midway = victims.filter((index) => cluster.replica(index).status().mode === "recovering");
        interrupted += midway.length;
        await Promise.all(victims.map((index) => cluster.kill(index)));
        for (const index of victims) {
          empty(cluster, index);
          checker.lost(index);
        }
      }
      await waitUntil(() => cluster.replicas.every(isReady));
      await load.end();
      expect(await load.check([...cluster.replicas.keys()])).toEqual([]);
      expect(checker.problems).toEqual([]);
    }
    expect(load.checkHistory()).toEqual([]);
    expect(interrupted).toBeGreaterThan(0);
    expect(checker.framesWhileRecovering).toBeGreaterThan(rounds);
  });
});

describe("a member that is killed during its recovery", () => {
  it("continues the recovery after each restart", async () => {
    const { cluster, load, checker } = await open({ replicas: 3 });
    await underLoad(load, 40);
    await cluster.kill(1);
    empty(cluster, 1);
    checker.lost(1);
    // Without links, it cannot finish the recovery.
    cluster.links.isolate(1);
    for (let times = 0; times < 4; times++) {
      const back = await cluster.start(1);
      await pause(20);
      expect(back.status().mode).toBe("recovering");
      await cluster.kill(1);
    }
    cluster.links.rejoin(1);
    await cluster.start(1);
    await waitUntil(() => isReady(cluster.replicas[1]));
    await load.end();
    expect(await load.check([0, 1, 2])).toEqual([]);
    expect(checker.problems).toEqual([]);
  });
});

describe("a replica whose quorum needs a recovering member", () => {
  it("is not ready until that member votes again, and names it", async () => {
    const { cluster, load, checker } = await open({ replicas: 3 });
    await underLoad(load, 30);
    await load.end();
    await Promise.all([1, 2].map((index) => cluster.kill(index)));
    empty(cluster, 1);
    checker.lost(1);
    // One reply is too few for the recovery of the second member, but it has a link.
    await cluster.start(1);
    const left = cluster.replica(0);
    await waitUntil(() => left.ready().why.includes("(r2)"));
    expect(left.status()).toMatchObject({ mode: "normal", ready: false, quorum: { reached: true } });
    expect(left.explain().diagnostics[0]).toMatchObject({
      severity: "critical",
      what: expect.stringContaining("1 recovers from a lost disk and does not count yet (r2)"),
    });
    const waiting = write(left, "SET waiting yes");
    await cluster.start(2);
    await waitUntil(() => cluster.replicas.every(isReady));
    expect(replyValue(await waiting)).toBe("OK");
    expect(checker.problems).toEqual([]);
  });
});

describe("when more disks are lost than the cluster tolerates", () => {
  it("an emptied member does not recover from a member that lacks the acknowledged write", async () => {
    const { cluster, checker } = await open({ replicas: 3 });
    cluster.links.isolate(2);
    await waitUntil(() => !isReady(cluster.replicas[2]));
    // The first two members have the write, the third does not.
    expect(replyValue(await write(cluster.replica(0), "SET promised yes"))).toBe("OK");
    await Promise.all([cluster.kill(0), cluster.kill(1)]);
    empty(cluster, 1);
    checker.lost(1);
    cluster.links.rejoin(2);
    await cluster.start(1);
    await waitUntil(() => cluster.replica(2).status().quorum.reached);
    const answers: Outcome[] = [];
    // With the link alone, the replica still refuses: it first needs the clock of the other member.
    const ask = (): void =>
      cluster.replica(2).read(wordsOf("GET promised"), (outcome) => {
        if (outcome.kind === "refused" && outcome.reason === "no-quorum") setTimeout(ask, 20);
        else answers.push(outcome);
      });
    ask();
    await pause(1_500);
    expect(cluster.replica(1).status().mode).toBe("recovering");
    expect(answers).toEqual([]);
    await cluster.start(0);
    await waitUntil(() => cluster.replicas.every(isReady));
    for (const replica of cluster.replicas) expect(replyValue(await read(replica!, "GET promised"))).toBe("yes");
    // Reads are retried after a pause, so the older one may be answered last.
    await within(READY_MS, () => answers.length > 0);
    expect(answers.map(replyValue)).toEqual(["yes"]);
    expect(checker.problems).toEqual([]);
  });

  it("two of three: no request is answered until one of them has its data again", async () => {
    const { cluster, load, checker } = await open({ replicas: 3 });
    await underLoad(load, 60);
    await load.end();
    await Promise.all([0, 1, 2].map((index) => cluster.kill(index)));
    const aside = `${cluster.directoryOf(1)}-unmounted`;
    renameSync(cluster.directoryOf(1), aside);
    empty(cluster, 2);
    checker.lost(1);
    checker.lost(2);
    await Promise.all([0, 1, 2].map((index) => cluster.start(index)));
    const answers: Outcome[] = [];
    for (const replica of cluster.replicas) {
      replica?.read(wordsOf("GET count"), (outcome) => answers.push(outcome));
      const notAfter = replica!.now() + 60_000;
      replica?.submit({ words: wordsOf("SET other history"), notAfter, user: "" }, (outcome) => answers.push(outcome));
    }
    await pause(1_500);
    // The member with its data waits for a quorum before it refuses; the others refuse at once.
    expect(answers.length).toBeGreaterThanOrEqual(4);
    expect(answers.filter(({ kind }) => kind !== "refused")).toEqual([]);
    expect(cluster.replicas.map((replica) => replica?.status().mode)).toEqual(["normal", "recovering", "recovering"]);
    expect(checker.problems).toEqual([]);

    await cluster.kill(1);
    empty(cluster, 1);
    renameSync(aside, cluster.directoryOf(1));
    await cluster.start(1);
    await waitUntil(() => cluster.replicas.every(isReady));
    expect(await load.check([0, 1, 2])).toEqual([]);
    // A write that still waited may have been applied: on all members or on none.
    const values = await Promise.all(
      cluster.replicas.map(async (replica) => replyValue(await read(replica!, "GET other"))),
    );
    expect(new Set(values).size).toBe(1);
  });

  it("all of three: no member serves", async () => {
    const { cluster, load, checker } = await open({ replicas: 3 });
    await underLoad(load, 30);
    await load.end();
    await Promise.all([0, 1, 2].map((index) => cluster.kill(index)));
    for (const index of [0, 1, 2]) {
      empty(cluster, index);
      checker.lost(index);
    }
    await Promise.all([0, 1, 2].map((index) => cluster.start(index)));
    await pause(1_000);
    for (const replica of cluster.replicas) {
      expect(await write(replica!, "SET other history")).toMatchObject({ kind: "refused", reason: "recovering" });
      expect(replica?.status()).toMatchObject({ mode: "recovering", round: 0 });
    }
    expect(checker.problems).toEqual([]);
  });
});

describe("an incomplete data directory", () => {
  it("is refused as corrupt without meta.json, and recovers after it is emptied", async () => {
    const { cluster, load, checker } = await open({ replicas: 3 });
    await underLoad(load, 30);
    await cluster.kill(2);
    unlinkSync(join(cluster.directoryOf(2), "meta.json"));
    await expect(cluster.start(2)).rejects.toMatchObject({ code: "corruption" });
    await expect(cluster.start(2, { rebuild: true })).rejects.toMatchObject({ code: "corruption" });
    empty(cluster, 2);
    checker.lost(2);
    const back = await cluster.start(2);
    expect(back.status().mode).toBe("recovering");
    await waitUntil(() => isReady(back));
    await load.end();
    expect(await load.check([0, 1, 2])).toEqual([]);
    expect(checker.problems).toEqual([]);
  });

  it("recovers from the others without its log, and with nothing but meta.json", async () => {
    const { cluster, load, checker } = await open({ replicas: 3 });
    for (const lost of [["log-1"], ["log-2", "state-2"]]) {
      await underLoad(load, 30);
      await cluster.kill(2);
      for (const name of lost) rmSync(join(cluster.directoryOf(2), name), { recursive: true });
      checker.lost(2);
      const back = await cluster.start(2);
      expect(back.status().mode).toBe("recovering");
      await waitUntil(() => isReady(back));
      await load.end();
      expect(await load.check([0, 1, 2])).toEqual([]);
    }
    expect(cluster.replica(2).status().replica.incarnation).toBe(3);
    expect(checker.problems).toEqual([]);
  });
});
