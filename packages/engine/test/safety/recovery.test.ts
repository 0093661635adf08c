// Rules 18 and 19 of docs/safety.md: what a member does after it has lost its disk.
import { describe, expect, it } from "vitest";
import { FRONTIER, FRONTIER_REQUEST, RECOVERY, RECOVERY_REQUEST } from "../../src/frame-kinds.ts";
import { ScriptedCluster, type Setup } from "./scripted-cluster.ts";

/** Returns a cluster in which member 0 has lost its disk, and has then received the other members' blocks of rounds 1 to 5. */
function afterLoss(setup?: Setup): ScriptedCluster {
  const cluster = new ScriptedCluster(setup);
  cluster.restart("lost-disk");
  cluster.sendRounds(1, 5);
  return cluster;
}

function reply(cluster: ScriptedCluster, from: number, round: number): void {
  cluster.send(from, { kind: RECOVERY, round, rounds: cluster.committee.members.map(() => 0) });
}

/** Sends member 0 a read barrier request and a recovery request, and returns how many of the two it answers. */
function answers(cluster: ScriptedCluster): number {
  const count = (): number => cluster.messages(FRONTIER).length + cluster.messages(RECOVERY).length;
  const before = count();
  cluster.send(1, { kind: FRONTIER_REQUEST, id: 1 });
  cluster.send(1, { kind: RECOVERY_REQUEST, round: 0 });
  return count() - before;
}

describe("a member that has lost its disk", () => {
  it.each<[string, Setup, readonly number[], number]>([
    ["crash mode", {}, [5, 2], 8],
    ["crash mode, if the highest round is the last answer", {}, [2, 5], 8],
    ["Byzantine mode", { byzantine: true }, [2, 5, 3], 9],
  ])("leaves out the rounds in which it could contradict itself in %s", (_, setup, rounds, first) => {
    const cluster = afterLoss(setup);
    for (const [at, round] of rounds.entries()) reply(cluster, at + 1, round);
    cluster.sendRounds(6, 10);
    expect(cluster.ownBlocks[0]).toMatchObject({ round: first, recovered: true });
  });

  it.each<[string, Setup, readonly number[]]>([
    ["crash mode", {}, [1, 1]],
    ["Byzantine mode", { byzantine: true }, [1, 2, 2]],
    ["a committee with unequal stakes", { stakes: [3, 1, 1, 1, 3] }, [1, 2, 3]],
  ])("makes no block before a read quorum of other members has answered in %s", (_, setup, members) => {
    const cluster = afterLoss(setup);
    for (const member of members) reply(cluster, member, 5);
    cluster.sendRounds(6, 12);
    expect(cluster.ownRounds).toEqual([]);
  });

  it("counts the answer of a member whose link has broken since", () => {
    const cluster = afterLoss();
    reply(cluster, 2, 5);
    cluster.runtime.linkDown(2);
    reply(cluster, 1, 5);
    cluster.sendRounds(6, 10);
    expect(cluster.ownRounds[0]).toBe(8);
  });

  it("answers no barrier and no recovery until its first new block is durable", () => {
    const cluster = afterLoss();
    expect(answers(cluster)).toBe(0);
    for (const member of [1, 2]) reply(cluster, member, 5);
    expect(answers(cluster)).toBe(0);
    cluster.holdsSyncs = true;
    cluster.sendRounds(6, 8);
    expect([cluster.runtime.status().isWriting, answers(cluster), cluster.runtime.availability]).toEqual([
      true,
      0,
      "recovering",
    ]);
    cluster.holdsSyncs = false;
    cluster.run();
    expect(answers(cluster)).toBe(2);
  });

  it("does not end its recovery with a sync for a signature", () => {
    const cluster = afterLoss({ byzantine: true });
    for (const member of cluster.others) reply(cluster, member, 5);
    cluster.sendRounds(6, 7);
    expect([cluster.signs(1, cluster.proposal(1, 8)), answers(cluster)]).toEqual([true, 0]);
  });

  it.each(["asks", "waits for its round", "writes its first block"])(
    "asks again if it restarts while it %s",
    (step) => {
      const cluster = afterLoss();
      if (step !== "asks") for (const member of [1, 2]) reply(cluster, member, 5);
      cluster.holdsSyncs = true;
      if (step === "writes its first block") cluster.sendRounds(6, 8);
      cluster.holdsSyncs = false;
      cluster.restart("power-loss");
      cluster.sendRounds(1, 12);
      expect([cluster.ownRounds, answers(cluster)]).toEqual([[], 0]);
    },
  );

  it("does not end its recovery with an old own block that another member sends", () => {
    const cluster = afterLoss();
    cluster.send(1, cluster.proposal(0, 3, { previous: 0, recovered: true }));
    cluster.restart("kill");
    cluster.sendRounds(6, 12);
    expect([cluster.head(0), cluster.ownRounds, answers(cluster)]).toEqual([3, [], 0]);
  });

  it("does not end its recovery with a forged copy of the block that it writes", () => {
    const cluster = afterLoss();
    for (const member of [1, 2]) reply(cluster, member, 5);
    cluster.holdsSyncs = true;
    cluster.sendRounds(6, 7);
    cluster.send(1, cluster.proposal(0, 8, { previous: 0, recovered: true }));
    expect([answers(cluster), cluster.runtime.availability]).toEqual([0, "recovering"]);
  });

  it("signs nothing before it has the answers", () => {
    const cluster = afterLoss({ byzantine: true });
    expect(cluster.signs(1, cluster.proposal(1, 6))).toBe(false);
  });

  it.each([false, true])(
    "signs no block of a round in which it may have signed another one; with a restart: %s",
    (restarts) => {
      const cluster = afterLoss({ byzantine: true });
      for (const member of cluster.others) reply(cluster, member, 5);
      if (!restarts) expect(cluster.signs(1, cluster.proposal(1, 6, { time: 2 }))).toBe(false);
      cluster.sendRounds(6, 9);
      if (restarts) cluster.restart("power-loss");
      cluster.sendRounds(6, 9);
      // The member may have signed a block of round 6, over which this proposal would pass.
      expect(cluster.signs(2, cluster.proposal(2, 10, { parents: [1, 3], previous: 5 }))).toBe(false);
      expect(cluster.signs(3, cluster.proposal(3, 6, { time: 2 }))).toBe(false);
      expect(cluster.signs(1, cluster.proposal(1, 10))).toBe(true);
    },
  );
});

it("a member answers a recovery with its proposal, whose certificate the lost disk may have had", () => {
  const cluster = new ScriptedCluster({ byzantine: true });
  cluster.sendBlock(1, 1);
  cluster.send(2, { kind: RECOVERY_REQUEST, round: 0 });
  expect([cluster.head(0), cluster.messages(RECOVERY)[0]?.round]).toEqual([0, 1]);
});

it("a member that gets an own block which its block log lacks begins a recovery", () => {
  const cluster = new ScriptedCluster();
  cluster.post(1, cluster.proposal(0, 1));
  expect(answers(cluster)).toBe(0);
  cluster.sendRounds(1, 5);
  expect([cluster.runtime.availability, cluster.ownRounds]).toEqual(["recovering", []]);
});

it("a member that has lost its disk applies no commit before a read quorum has answered", () => {
  const cluster = new ScriptedCluster();
  cluster.restart("lost-disk");
  cluster.sendRounds(1, 5, { tick: true });
  reply(cluster, 1, 5);
  expect(cluster.machine.index).toBe(0);
  reply(cluster, 2, 5);
  expect(cluster.machine.index).toBeGreaterThan(0);
});

it("a member whose stake is a quorum returns to its event loop while it makes rounds for a recovery", () => {
  const cluster = new ScriptedCluster({ stakes: [3, 1, 1] });
  cluster.instantSyncs = 1000;
  for (let frames = 0; frames < 10; frames++) cluster.send(1, { kind: RECOVERY_REQUEST, round: 1_000_000 });
  expect(cluster.head(0)).toBeGreaterThan(4);
  expect(cluster.instantSyncs).toBeGreaterThan(0);
});
