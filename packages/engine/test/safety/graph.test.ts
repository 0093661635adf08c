// Rules 1 to 5 of docs/safety.md: which blocks enter the graph, and which blocks a member makes.
import { describe, expect, it } from "vitest";
import { HEADS, SYNC_DONE } from "../../src/frame-kinds.ts";
import { ALL } from "../../src/messages.ts";
import { type Draft, ScriptedCluster } from "./scripted-cluster.ts";

describe("a member", () => {
  it("keeps the first block of an author in a round", () => {
    const cluster = new ScriptedCluster();
    cluster.sendBlock(1, 1);
    const { length } = cluster.records;
    cluster.sendBlock(1, 1, { tick: true });
    expect([cluster.records.length, cluster.machine.index]).toEqual([length, 0]);
  });

  it.each<[string, readonly number[], number]>([
    ["two of five stake", [1, 2], 1],
    ["three of five stake", [1, 3], 2],
  ])("accepts a block whose parents hold %s only if that is a quorum", (_, parents, head) => {
    const cluster = new ScriptedCluster({ stakes: [1, 1, 1, 2] });
    cluster.sendRounds(1, 1);
    cluster.sendBlock(1, 2, { parents });
    expect(cluster.head(1)).toBe(head);
  });

  it.each<[string, Draft]>([
    ["a parent of the round before", { parents: [1, 2, 3, 4] }],
    ["a weak parent", { parents: [1, 2, 3], weakParents: [{ author: 4, round: 1 }] }],
  ])("accepts a block only after %s has arrived", (_, draft) => {
    const cluster = new ScriptedCluster({ stakes: [1, 1, 1, 1, 1] });
    for (const author of [1, 2, 3]) cluster.sendBlock(author, 1);
    for (const author of [1, 2, 3]) cluster.sendBlock(author, 2, { parents: [1, 2, 3] });
    cluster.sendBlock(1, 3, draft);
    expect(cluster.head(1)).toBe(2);
    for (const round of [1, 2]) cluster.sendBlock(4, round);
    expect(cluster.head(1)).toBe(3);
  });

  it("votes only for blocks that it has accepted", () => {
    const cluster = new ScriptedCluster();
    cluster.sendRounds(1, 1);
    cluster.sendBlock(1, 2);
    expect(cluster.membersIn(cluster.ownBlocks[1]!.sameRoundVotes)).toEqual([0, 1]);
  });

  it("accepts a block only after its own lost block, if that is a parent", () => {
    const cluster = new ScriptedCluster();
    cluster.restart("lost-disk");
    cluster.sendRounds(1, 1);
    cluster.sendBlock(1, 2, { parents: [0, 1, 2] });
    expect(cluster.head(1)).toBe(1);
    cluster.send(1, cluster.proposal(0, 1));
    expect(cluster.head(1)).toBe(2);
  });

  it("accepts a block only after the author's previous block has arrived", () => {
    const cluster = new ScriptedCluster();
    cluster.sendBlock(1, 1);
    cluster.sendBlock(1, 2, { parents: [0, 1] });
    cluster.sendBlock(2, 3, { parents: [0, 1], previous: 1 });
    expect(cluster.head(2)).toBe(0);
    cluster.sendBlock(2, 1);
    expect(cluster.head(2)).toBe(3);
  });

  it.each([
    [[1, 2], 1],
    [[0, 1], 2],
  ])("accepts a block with the parents %j only if it repeats the votes of the block before", (parents, head) => {
    const cluster = new ScriptedCluster();
    cluster.sendBlock(2, 1);
    cluster.sendBlock(1, 1, { votes: [0] });
    cluster.sendBlock(1, 2, { parents });
    expect(cluster.head(1)).toBe(head);
  });

  it("reaches the horizon of the others, although it has a late block that they lack", () => {
    const cluster = new ScriptedCluster({ stakes: [1, 3, 3, 1, 1], rules: { gcDepth: 4, weakDepth: 2, slotDrop: 1 } });
    const sendRound = (round: number, draft: Draft = {}): void => {
      for (const author of [1, 2]) cluster.sendBlock(author, round, { parents: round > 1 ? [1, 2] : [], ...draft });
    };
    for (let round = 1; round <= 8; round++) sendRound(round, { tick: round <= 6 });
    cluster.sendBlock(3, 8, { parents: [1, 2], previous: 0, tick: true });
    sendRound(9);
    // The others pass the empty slots of round 9. So they accept this block without its lost parent of round 6, and build on it.
    cluster.sendBlock(4, 8, { parents: [1, 2], previous: 6 });
    sendRound(10, { weakParents: [{ author: 4, round: 8 }] });
    expect([cluster.head(1), cluster.head(2)]).toEqual([10, 10]);
  });

  it.each([
    ["asks for a snapshot if a missing parent lies at the horizon of the others", 6, true],
    ["asks for no snapshot while the others must still have a missing parent", 5, false],
  ])("%s", (_, highest, needsState) => {
    const cluster = new ScriptedCluster({ rules: { gcDepth: 4, weakDepth: 2 } });
    cluster.sendRounds(1, 1);
    cluster.sendBlock(1, 3, { parents: [1, 2] });
    const [heads] = cluster.messages(HEADS);
    for (let turn = 0; turn < 10; turn++) {
      for (const member of cluster.others) cluster.post(member, { ...heads!, echo: 1, rounds: [0, highest, highest] });
      cluster.run(30);
      for (const member of cluster.others) cluster.post(member, { kind: SYNC_DONE, outcome: ALL, position: 0 });
    }
    cluster.run();
    expect(cluster.runtime.needsState).toBe(needsState);
  });

  it("makes no block before the round before has a quorum", () => {
    const cluster = new ScriptedCluster({ stakes: [1, 1, 1, 1, 1] });
    cluster.sendBlock(1, 1);
    cluster.submit();
    expect(cluster.ownRounds).toEqual([1]);
    cluster.sendBlock(2, 1);
    expect(cluster.ownRounds).toEqual([1, 2]);
  });

  it("lists only the blocks of its round that it has, and references them in its next block", () => {
    const cluster = new ScriptedCluster();
    cluster.sendBlock(1, 1);
    cluster.submit();
    const [first, second] = cluster.ownBlocks;
    expect([first!.sameRoundVotes, second!.strongParents].map((mask) => cluster.membersIn(mask))).toEqual([
      [0, 1],
      [0, 1],
    ]);
  });

  it("continues its chain after a restart", () => {
    const cluster = new ScriptedCluster();
    cluster.sendRounds(1, 3);
    cluster.restart("power-loss");
    cluster.submit();
    expect(cluster.ownBlocks[0]).toMatchObject({ round: 4, previous: 3, recovered: false });
  });

  it("keeps a block for which it has voted when a snapshot replaces its state", () => {
    const cluster = new ScriptedCluster({ stakes: [1, 1, 1, 1, 1] });
    cluster.sendBlock(4, 1);
    cluster.runtime.restored(cluster.runtime.statePoint!, [], 0);
    expect(cluster.head(4)).toBe(1);
  });

  it("accepts its own blocks after a snapshot only after their parents", () => {
    // Without memory for applied blocks, a commit releases those that it has covered, and a snapshot then drops them.
    const cluster = new ScriptedCluster({ tuning: { appliedBytesMax: 0 } });
    const point = cluster.runtime.statePoint!;
    cluster.sendRounds(1, 2);
    cluster.sendRounds(3, 3, { tick: true });
    cluster.runtime.restored(point, [], 0);
    cluster.run();
    expect(cluster.head(0)).toBe(1);
    cluster.sendRounds(1, 2);
    expect(cluster.head(0)).toBeGreaterThanOrEqual(3);
  });

  it("makes no block after a snapshot until it has the blocks for which its last block has voted", () => {
    const rules = { gcDepth: 6, weakDepth: 3 };
    const cluster = new ScriptedCluster({ stakes: [1, 1, 1, 1, 1], rules, tuning: { blockBytesMax: 0 } });
    const point = cluster.runtime.statePoint!;
    const parents = [1, 2, 3];
    const blockOf = (author: number, round: number): Uint8Array =>
      cluster.proposal(author, round, round === 1 ? {} : { parents, tick: round === 3 });
    for (let round = 1; round <= 17; round++)
      for (const author of parents) cluster.send(author, blockOf(author, round));
    // The missing parent is below the horizon, but above that of the snapshot.
    cluster.sendBlock(4, 19, { parents: [0, 1, 2], previous: 1 });
    for (const author of parents) cluster.send(author, blockOf(author, 18));
    expect(cluster.membersIn(cluster.ownBlocks.at(-1)!.sameRoundVotes)).toEqual([0, 4]);
    // The horizon stays low while the committer waits for the bytes of the ticks.
    cluster.runtime.restored(point, [], 0);
    cluster.holdsReads = true;
    for (let round = 1; round <= 19; round++)
      for (const author of parents) cluster.send(author, blockOf(author, round));
    cluster.submit();
    expect(cluster.ownRounds.at(-1)).toBe(19);
    cluster.sendBlock(4, 1);
    expect(cluster.membersIn(cluster.ownBlocks.at(-1)!.strongParents)).toEqual([0, 1, 2, 3, 4]);
  });
});
