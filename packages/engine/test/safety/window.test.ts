// The rules of docs/safety.md for an epoch with a window: each distance holds exactly, and not one round more or less.
import { describe, expect, it } from "vitest";
import { FRONTIER_REQUEST, RECOVERY } from "../../src/frame-kinds.ts";
import { DEFAULT_RULES } from "../../src/options.ts";
import { rulesOfEpoch } from "../../src/window/window.ts";
import { ScriptedCluster } from "./scripted-cluster.ts";

const WINDOW = 3;

describe("with a window, a member", () => {
  /** Returns a cluster in which member 0 makes no block, member 2 has one in round 1, and member 1 one in each round of the window. */
  function afterOneWindow(): ScriptedCluster {
    const cluster = new ScriptedCluster({ window: WINDOW });
    cluster.restart("lost-disk");
    cluster.sendBlock(2, 1);
    for (let round = 1; round <= WINDOW; round++) cluster.sendBlock(1, round, { parents: round > 1 ? [1] : [] });
    return cluster;
  }
  const oldParent = { parents: [1], weakParents: [{ author: 2, round: 1 }] };

  it("accepts a block whose parents are a quorum within the window, and none whose quorum is one round older", () => {
    const cluster = afterOneWindow();
    for (const round of [WINDOW + 1, WINDOW + 2]) cluster.sendBlock(1, round, oldParent);
    expect(cluster.head(1)).toBe(WINDOW + 1);
  });

  it("counts an author once, even if a block names its previous block twice", () => {
    const cluster = new ScriptedCluster({ stakes: [1, 1, 1, 1, 1], window: WINDOW });
    cluster.restart("lost-disk");
    cluster.sendBlock(2, 1);
    for (let round = 1; round <= WINDOW; round++) cluster.sendBlock(1, round, { parents: round > 1 ? [1] : [] });
    cluster.sendBlock(2, WINDOW + 1, { ...oldParent, previous: 1 });
    expect(cluster.head(2)).toBe(1);
  });

  it("accepts no block without a parent in the round directly before", () => {
    const cluster = afterOneWindow();
    cluster.sendBlock(2, WINDOW + 1, { parents: [], previous: 1, weakParents: [{ author: 1, round: WINDOW - 1 }] });
    expect(cluster.head(2)).toBe(1);
  });

  it("accepts no block that votes within its round", () => {
    const cluster = new ScriptedCluster({ window: WINDOW });
    cluster.sendBlock(2, 1);
    cluster.sendBlock(1, 1, { votes: [2] });
    expect(cluster.head(1)).toBe(0);
  });

  it("makes the blocks of one window without any other member, and no further one", () => {
    const cluster = new ScriptedCluster({ window: WINDOW });
    cluster.submit({ mayRide: true });
    cluster.run(500);
    expect([cluster.ownRounds, cluster.sentRiders]).toEqual([[1, 2, 3], []]);
  });

  it("returns three windows above the highest answer after it has lost its disk", () => {
    const cluster = new ScriptedCluster({ window: WINDOW });
    cluster.restart("lost-disk");
    cluster.sendRounds(1, 2);
    for (const member of cluster.others) cluster.send(member, { kind: RECOVERY, round: 2, rounds: [0, 2, 2] });
    cluster.sendRounds(3, 2 + 4 * WINDOW);
    expect(cluster.ownBlocks[0]).toMatchObject({ round: 2 + 3 * WINDOW, recovered: true });
  });

  it("recovers again if another member has one of its blocks less than a wave below its first new round", () => {
    const recoversAgain = (round: number): boolean => {
      const cluster = new ScriptedCluster({ window: WINDOW });
      cluster.restart("lost-disk");
      cluster.sendRounds(1, 2);
      for (const member of cluster.others) cluster.send(member, { kind: RECOVERY, round: 2, rounds: [0, 2, 2] });
      cluster.sendRounds(3, round - 1);
      cluster.send(1, cluster.proposal(0, round, { previous: 0 }));
      cluster.sendRounds(round, 2 + 4 * WINDOW);
      return cluster.ownBlocks.length === 0;
    };
    expect([2 + WINDOW, 3 + WINDOW].map(recoversAgain)).toEqual([false, true]);
  });
});

describe("with a window, a read without answers to its barrier", () => {
  /** Member 0 has its block of round 1 when the read begins, and then makes one in round 2. The slot of member 1 comes first. */
  function reading() {
    const cluster = new ScriptedCluster({ window: 2 });
    cluster.sendRounds(1, 1);
    const read = { isAnswered: false, ready: () => void (read.isAnswered = true), fail: () => undefined };
    cluster.runtime.read(read);
    cluster.run();
    expect([cluster.ownRounds, cluster.messages(FRONTIER_REQUEST).length > 0]).toEqual([[1], true]);
    return { cluster, read };
  }

  it("passes when a quorum has voted for a newer own block, and not for an older one", () => {
    const { cluster, read } = reading();
    cluster.sendRounds(2, 2, { parents: [0, 1, 2] });
    expect(read.isAnswered).toBe(false);
    cluster.sendBlock(1, 3, { parents: [0, 1, 2] });
    expect(read.isAnswered).toBe(true);
  });

  it("waits until all slots before that of its own block are passed", () => {
    const { cluster, read } = reading();
    // In the rounds 4 to 7, the slots of the members 1 and 2 precede that of member 0.
    cluster.sendRounds(2, 3);
    cluster.sendBlock(1, 4);
    cluster.sendBlock(1, 5, { parents: [1], weakParents: [{ author: 2, round: 3 }] });
    cluster.send(1, cluster.proposal(1, 6, { parents: [0, 1] }));
    expect([cluster.ownRounds.at(-1), read.isAnswered]).toEqual([6, false]);
    cluster.sendBlock(2, 4);
    expect(read.isAnswered).toBe(true);
  });
});

it("the limits that count rounds stay as they are for one open round, and grow with the window", () => {
  expect(rulesOfEpoch(DEFAULT_RULES, { window: 1 })).toEqual(DEFAULT_RULES);
  const stretched = { gcDepth: 4096, weakDepth: 2048, slotDrop: 64, slotRegain: 1024 };
  expect(rulesOfEpoch(DEFAULT_RULES, { window: 16 })).toEqual({ ...DEFAULT_RULES, ...stretched });
  expect(rulesOfEpoch({ ...DEFAULT_RULES, epochRounds: 10 }, { window: 16 }).epochRounds).toBe(160);
});
