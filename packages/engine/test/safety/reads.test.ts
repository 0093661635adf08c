// Rules 20, 21 and 23 of docs/safety.md: what a read waits for, and how a member answers the barrier of another one.
import { describe, expect, it } from "vitest";
import { FRONTIER, FRONTIER_REQUEST } from "../../src/frame-kinds.ts";
import { ScriptedCluster, type Setup } from "./scripted-cluster.ts";

const FIVE: Setup = { stakes: [1, 1, 1, 1, 1] };

/**
 * Begins a linearizable read on member 0. In the returned object, `answer` delivers another member's response to the read
 * barrier. `index` is undefined while the read waits, and then becomes the index of the last commit that the read sees.
 */
function beginRead(cluster: ScriptedCluster) {
  const read = { index: undefined as number | undefined, answer };
  cluster.runtime.read({ ready: () => void (read.index = cluster.machine.index), fail: () => undefined });
  cluster.run();
  const { id } = cluster.messages(FRONTIER_REQUEST).at(-1)!;
  function answer(from: number, round: number): void {
    cluster.send(from, { kind: FRONTIER, id, round });
  }
  return read;
}

describe("a read", () => {
  it.each<[string, Setup, readonly number[]]>([
    ["crash mode", FIVE, [1, 2]],
    ["Byzantine mode", { byzantine: true }, [1, 2]],
    ["a committee with unequal stakes", { stakes: [1, 1, 1, 4] }, [1, 2, 3]],
  ])("waits for the answers of a read quorum in %s", (_, setup, members) => {
    const read = beginRead(new ScriptedCluster(setup));
    for (const member of members) {
      expect(read.index).toBeUndefined();
      for (const _repeated of [1, 2]) read.answer(member, 0);
    }
    expect(read.index).toBe(0);
  });

  it("does not use the answers to a barrier that began before it", () => {
    const cluster = new ScriptedCluster();
    const first = beginRead(cluster);
    const second = beginRead(cluster);
    first.answer(1, 0);
    expect([first.index, second.index]).toEqual([0, undefined]);
    first.answer(2, 0);
    expect(second.index).toBeUndefined();
  });

  it("does not join a barrier that has begun", () => {
    const cluster = new ScriptedCluster(FIVE);
    const first = beginRead(cluster);
    first.answer(1, 0);
    const second = beginRead(cluster);
    second.answer(2, 0);
    expect(second.index).toBeUndefined();
  });

  it("waits for the block that an answer names, and for the commit of its history", () => {
    const cluster = new ScriptedCluster(FIVE);
    cluster.holdsSyncs = true;
    const read = beginRead(cluster);
    read.answer(2, 0);
    read.answer(1, 2);
    expect(read.index).toBeUndefined();
    for (const author of cluster.others) cluster.sendBlock(author, 1, { tick: author === 4 });
    cluster.sendBlock(1, 2);
    expect(read.index).toBeUndefined();
    cluster.sendRounds(2, 6);
    expect(read.index).toBe(1);
  });

  it("waits for a block that the named block only lists, and for its commit", () => {
    const cluster = new ScriptedCluster(FIVE);
    cluster.holdsSyncs = true;
    cluster.sendBlock(1, 1, { votes: [4] });
    const read = beginRead(cluster);
    read.answer(2, 0);
    read.answer(1, 1);
    expect(read.index).toBeUndefined();
    cluster.sendBlock(4, 1, { tick: true });
    expect(read.index).toBeUndefined();
    cluster.sendRounds(1, 6);
    expect(read.index).toBe(1);
  });

  it("waits for a block of a low round that has arrived after an unordered block of a higher one", () => {
    const cluster = new ScriptedCluster(FIVE);
    cluster.holdsSyncs = true;
    for (const author of [1, 2, 3]) cluster.sendBlock(author, 1);
    cluster.sendBlock(3, 2, { parents: [1, 2, 3], tick: true });
    cluster.sendBlock(4, 1, { tick: true });
    cluster.sendBlock(1, 2);
    const read = beginRead(cluster);
    read.answer(2, 0);
    read.answer(1, 2);
    expect(read.index).toBeUndefined();
  });

  it("waits for the votes of its own member too", () => {
    const cluster = new ScriptedCluster(FIVE);
    cluster.sendBlock(4, 1, { tick: true });
    const read = beginRead(cluster);
    for (const member of [1, 2]) read.answer(member, 0);
    expect(read.index).toBeUndefined();
  });

  it("waits for the proposal of its own member, whose certificate other members may already have", () => {
    const cluster = new ScriptedCluster({ byzantine: true });
    cluster.sendBlock(1, 1, { tick: true });
    const read = beginRead(cluster);
    for (const member of [2, 3]) read.answer(member, 0);
    expect([cluster.ownRounds, read.index]).toEqual([[1], undefined]);
  });

  it("waits until the state includes the commits that its barrier has found", () => {
    const cluster = new ScriptedCluster();
    cluster.machine.progress = "waiting";
    cluster.sendRounds(1, 3, { tick: true });
    const read = beginRead(cluster);
    read.answer(1, 1);
    expect(read.index).toBeUndefined();
    cluster.machine.progress = "done";
    cluster.runtime.stateDurable(0);
    cluster.run();
    expect(read.index).toBe(cluster.runtime.status().commitIndex);
  });

  // With a later commit, the barrier itself would wait for ever.
  it.each([false, true])(
    "gets no answer from a state that includes the last commit of the epoch; with later commits: %s",
    (tick) => {
      const cluster = new ScriptedCluster();
      cluster.machine.sealedAt = 1;
      const read = beginRead(cluster);
      cluster.sendBlock(1, 1, { tick: true });
      cluster.sendRounds(1, 4, { tick });
      read.answer(1, 1);
      expect([read.index, cluster.machine.index]).toEqual([undefined, 1]);
    },
  );
});

describe("a member answers a barrier", () => {
  const answerOf = (cluster: ScriptedCluster): number | undefined => {
    const before = cluster.messages(FRONTIER).length;
    cluster.send(1, { kind: FRONTIER_REQUEST, id: 1 });
    return cluster.messages(FRONTIER)[before]?.round;
  };

  it("with its newest durable block, even after a restart", () => {
    const cluster = new ScriptedCluster();
    cluster.sendRounds(1, 3);
    expect(answerOf(cluster)).toBe(3);
    cluster.restart("power-loss");
    expect(answerOf(cluster)).toBe(3);
  });

  it("with its proposal, whose certificate other members may already have", () => {
    const cluster = new ScriptedCluster({ byzantine: true });
    cluster.sendBlock(1, 1);
    expect([cluster.head(0), answerOf(cluster)]).toEqual([0, 1]);
    cluster.restart("power-loss");
    expect(answerOf(cluster)).toBe(1);
  });

  it("not at all after a lost disk", () => {
    const cluster = new ScriptedCluster();
    cluster.sendRounds(1, 3);
    cluster.restart("lost-disk");
    expect(answerOf(cluster)).toBeUndefined();
  });
});
