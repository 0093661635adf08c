// Rules 11 to 13 and 16 of docs/safety.md: which proposals a member signs, and which certificates it accepts.
import { describe, expect, it } from "vitest";
import { Block, withoutSignatures, withSignatures } from "../../src/dag/block.ts";
import { encodeSignatures } from "../../src/dag/certificate.ts";
import { type Draft, ScriptedCluster } from "./scripted-cluster.ts";

/**
 * Returns a Byzantine-mode cluster in which round 1 is complete. Member 0 has signed the block of member 1, which votes for the
 * block of member 2.
 */
function afterFirstRound(stakes = [1, 1, 1, 1, 1, 1]): ScriptedCluster {
  const cluster = new ScriptedCluster({ byzantine: true, stakes });
  for (const author of cluster.others.slice(1)) cluster.sendBlock(author, 1);
  const first = cluster.proposal(1, 1, { votes: [2] });
  expect(cluster.signs(1, first)).toBe(true);
  cluster.send(1, cluster.certified(first));
  return cluster;
}

describe("a member", () => {
  it("signs a proposal that keeps the rules", () => {
    const cluster = afterFirstRound();
    expect(cluster.signs(1, cluster.proposal(1, 2, { parents: [1, 2, 3, 4] }))).toBe(true);
  });

  it.each<[string, number, Draft]>([
    ["is a second one in its round", 1, { time: 2 }],
    ["lacks a quorum of parents", 2, { parents: [1, 2, 3] }],
    ["does not repeat the votes of the block before", 2, { parents: [1, 3, 4, 5] }],
    ["passes over the author's last block", 2, { parents: [2, 3, 4, 5], previous: 0 }],
    [
      "has the flag recovered directly after the last block",
      2,
      { parents: [2, 3, 4, 5], previous: 0, recovered: true },
    ],
    ["has a false digest of the block before", 2, { previousDigest: new Uint8Array(32).fill(1) }],
    ["references a block that has no certificate", 2, { parents: [0, 1, 2, 3, 4] }],
    ["votes for a block that has no certificate", 2, { votes: [2] }],
  ])("signs no proposal that %s", (_, round, draft) => {
    const cluster = afterFirstRound();
    expect(cluster.signs(1, cluster.proposal(1, round, draft))).toBe(false);
  });

  // A mask of members has one word for each 32 of them, and round 1 has no parents. Each check must hold at those edges too.
  it.each([
    [6, 1, false],
    [6, 2, false],
    [6, 3, true],
    [34, 1, false],
  ])("checks the votes in a committee of %i, in round %i, with the flag recovered: %s", (members, round, recovered) => {
    for (const voted of [2, members - 1]) {
      const cluster = new ScriptedCluster({ byzantine: true, stakes: Array.from({ length: members }, () => 1) });
      cluster.sendRounds(1, round - 1);
      const voting = cluster.proposal(1, round, {
        votes: [voted],
        ...(recovered && { recovered, previous: 0, parents: cluster.others.slice(1) }),
      });
      expect(cluster.signs(1, voting)).toBe(false);
      for (const author of cluster.others.slice(1)) cluster.sendBlock(author, round);
      expect(cluster.hasSigned(voting)).toBe(true);
      cluster.send(1, cluster.certified(voting));
      const parents = cluster.others.filter((member) => member !== voted);
      expect(cluster.signs(1, cluster.proposal(1, round + 1, { parents }))).toBe(false);
      expect(cluster.signs(1, cluster.proposal(1, round + 1))).toBe(true);
    }
  });

  it.each([false, true])("checks the parents of a proposal after a gap, with the flag recovered: %s", (recovered) => {
    const cluster = new ScriptedCluster({ byzantine: true, stakes: [1, 1, 1, 1, 1, 1] });
    for (const author of [2, 3, 4, 5]) cluster.sendBlock(author, 1);
    const signs = (parents: readonly number[]) =>
      cluster.signs(1, cluster.proposal(1, 2, { parents, previous: 0, recovered }));
    expect([signs([2, 3, 4]), signs([2, 3, 4, 5])]).toEqual([false, true]);
  });

  it("signs no proposal with a weak parent that has no certificate", () => {
    const cluster = new ScriptedCluster({ byzantine: true });
    cluster.sendRounds(1, 2);
    expect(cluster.signs(1, cluster.proposal(1, 3, { weakParents: [{ author: 0, round: 1 }] }))).toBe(false);
    expect(cluster.signs(1, cluster.proposal(1, 3))).toBe(true);
  });

  it("signs no proposal that another member sends in the author's name", () => {
    const cluster = afterFirstRound();
    const proposal = cluster.proposal(1, 2);
    expect([cluster.signs(2, proposal), cluster.signs(1, proposal)]).toEqual([false, true]);
  });

  it("signs only one of two proposals of a round that arrive together", () => {
    const cluster = afterFirstRound();
    const twins = [1, 2].map((time) => cluster.proposal(1, 2, { time }));
    for (const twin of twins) cluster.post(1, twin);
    cluster.run();
    expect(twins.map((twin) => cluster.hasSigned(twin))).toEqual([true, false]);
  });

  it("sends a signature only after its record is durable, even if the author asks again", () => {
    const cluster = afterFirstRound();
    const first = cluster.proposal(1, 2);
    const second = cluster.proposal(2, 2);
    cluster.holdsSyncs = true;
    expect([cluster.signs(1, first), cluster.signs(1, first), cluster.signs(2, second)]).toEqual([false, false, false]);
    // This sync began before the second record was appended.
    cluster.finishSync();
    expect([cluster.hasSigned(first), cluster.hasSigned(second)]).toEqual([true, false]);
  });

  it("signs no second block of a round after a restart", () => {
    const cluster = afterFirstRound();
    const [first, second] = [1, 2].map((time) => cluster.proposal(1, 2, { time }));
    expect(cluster.signs(1, first!)).toBe(true);
    cluster.restart("power-loss");
    expect([cluster.signs(1, second!), cluster.signs(1, first!)]).toEqual([false, true]);
  });

  it.each([
    ["four of six stake", [1, 2, 3], 1],
    ["three of six stake", [1, 2, 4], 0],
  ])("accepts a certificate with %s only if that is a quorum", (_, signers, head) => {
    const cluster = new ScriptedCluster({ byzantine: true, stakes: [1, 1, 1, 2, 1] });
    cluster.send(2, cluster.certified(cluster.proposal(1, 1), signers));
    expect(cluster.head(1)).toBe(head);
  });

  it("accepts no certificate with a false signature", () => {
    const cluster = new ScriptedCluster({ byzantine: true });
    const block = cluster.certified(cluster.proposal(1, 1));
    cluster.send(2, block.with(-3, block.at(-3)! ^ 1));
    expect(cluster.head(1)).toBe(0);
  });

  it("accepts no certificate whose signatures it has checked for another block", () => {
    const cluster = new ScriptedCluster({ byzantine: true });
    cluster.holdsSyncs = true;
    const signed = cluster.proposal(1, 1);
    const forged = cluster.proposal(2, 1);
    cluster.send(1, signed);
    for (const member of cluster.others) cluster.send(member, cluster.signature(member, signed));
    const moved = (member: number) => ({
      ...cluster.signature(member, forged),
      signature: cluster.signature(member, signed).signature,
    });
    const signatures = encodeSignatures(new Map(cluster.others.map((member) => [member, moved(member)])));
    cluster.send(2, withSignatures(new Block(forged, 4).content, signatures));
    expect([cluster.head(1), cluster.head(2)]).toEqual([1, 0]);
  });

  it("makes a certificate only from valid signatures of a quorum", () => {
    const cluster = new ScriptedCluster({ byzantine: true });
    const proposal = cluster.proposal(1, 1);
    cluster.send(1, proposal);
    cluster.send(1, cluster.signature(1, proposal));
    cluster.send(3, cluster.signature(1, proposal));
    expect(cluster.head(1)).toBe(0);
    cluster.send(2, cluster.signature(2, proposal));
    expect(cluster.head(1)).toBe(1);
  });

  it("counts a signature only for the blocks that it lists", () => {
    const cluster = new ScriptedCluster({ byzantine: true });
    cluster.holdsSyncs = true;
    const proposals = [1, 2].map((author) => cluster.proposal(author, 1));
    for (const [at, proposal] of proposals.entries()) cluster.send(at + 1, proposal);
    cluster.post(1, cluster.signature(1, ...proposals));
    for (const signer of [2, 3]) cluster.post(signer, cluster.signature(signer, proposals[0]!));
    cluster.run();
    expect([cluster.head(1), cluster.head(2)]).toEqual([1, 0]);
  });

  it("accepts no block without signatures on the word of a forged successor in a slot that it has filled", () => {
    const cluster = new ScriptedCluster({ byzantine: true, stakes: [1, 1, 1, 1, 1, 1] });
    const parents = [2, 3, 4, 5];
    for (const round of [1, 2])
      for (const author of parents) cluster.sendBlock(author, round, round > 1 ? { parents } : {});
    cluster.sendBlock(1, 3, { parents, previous: 0, recovered: true });
    const forged = cluster.proposal(1, 2, { parents, previous: 0 });
    cluster.certified(forged);
    const { length } = cluster.records.filter(({ round }) => round === 2);
    cluster.send(2, withoutSignatures(new Block(forged, 6)));
    cluster.send(2, cluster.certified(cluster.proposal(1, 3), [2]));
    expect(cluster.records.filter(({ round }) => round === 2).length).toBe(length);
  });

  it.each([
    ["the block that the next certificate proves", 1, 1],
    ["another block of that round", 2, 0],
  ])("accepts %s without signatures only if its digest matches", (_, time, head) => {
    const cluster = new ScriptedCluster({ byzantine: true });
    for (const author of [2, 3]) cluster.sendBlock(author, 1);
    cluster.certified(cluster.proposal(1, 1));
    cluster.send(2, withoutSignatures(new Block(cluster.proposal(1, 1, { time }), 4)));
    expect(cluster.head(1)).toBe(0);
    cluster.send(2, cluster.certified(cluster.proposal(1, 2)));
    expect(cluster.head(1)).toBe(2 * head);
  });
});
