// Rules 11 to 13 of docs/safety.md: each false field of a proposal, with each combination of its flags and its previous block.

import { product } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { Block, withSignatures } from "../../src/dag/block.ts";
import { type Draft, ScriptedCluster } from "./scripted-cluster.ts";

const ROUND = 4;
const OTHERS = [2, 3, 4, 5];
const BOTH = [false, true];

/** Returns a cluster before `ROUND`. The last block of member 1 is in round `last`, and votes for the block of member 2. */
function clusterWith(last: number, isSigned: boolean): ScriptedCluster {
  const cluster = new ScriptedCluster({ byzantine: true, stakes: [1, 1, 1, 1, 1, 1] });
  for (let round = 1; round < ROUND; round++) {
    const parents = round === 1 ? [] : OTHERS;
    for (const author of OTHERS) cluster.sendBlock(author, round, { parents });
    if (round !== last) continue;
    const block = cluster.proposal(1, round, { parents, previous: 0, votes: [2] });
    if (isSigned) expect(cluster.signs(1, block)).toBe(true);
    cluster.send(1, cluster.certified(block));
  }
  return cluster;
}

const CASES = product({ recovered: BOTH, tick: BOTH, checkpoint: BOTH, previous: [0, ROUND - 2, ROUND - 1] });

describe.each(CASES)("with a proposal of %j, a member", (fields) => {
  const { previous, recovered } = fields;
  const isConsecutive = previous === ROUND - 1;
  const parents = isConsecutive ? [1, 2, 3, 4] : OTHERS;
  // A member signs no recovered block directly after one that it has signed, but a quorum of others may have signed that one.
  const create = () => clusterWith(previous, !(recovered && isConsecutive));
  const propose = (cluster: ScriptedCluster, change: Draft = {}) =>
    cluster.proposal(1, ROUND, { ...fields, parents, ...change });
  const falseFields: readonly Draft[] = [
    { parents: parents.slice(0, -1) },
    { parents: [0, ...parents] },
    { votes: [5] },
    { weakParents: [{ author: 0, round: 1 }] },
    { time: 2 ** 40 },
    { parents: OTHERS, previous: 1 },
    ...(previous > 0 ? [{ previousDigest: new Uint8Array(32).fill(1) }, { previousDigest: new Uint8Array(32) }] : []),
    ...(previous > 0 && !recovered ? [{ parents: OTHERS, previous: 0 }] : []),
    ...(isConsecutive ? [{ parents: [1, 3, 4, 5] }] : []),
  ];

  it("signs only the first copy that has no false field and comes from its author", () => {
    const cluster = create();
    expect(falseFields.filter((change) => cluster.signs(1, propose(cluster, change)))).toEqual([]);
    expect([2, 1].map((from) => cluster.signs(from, propose(cluster)))).toEqual([false, true]);
    expect(cluster.signs(1, propose(cluster, { time: 2 }))).toBe(false);
  });

  it("accepts the block only with the signatures of a quorum for exactly these fields", () => {
    const cluster = create();
    const block = cluster.certified(propose(cluster), OTHERS);
    const flags = (["recovered", "tick", "checkpoint"] as const).map((flag) => ({ [flag]: !fields[flag] }));
    const forged = [...flags, { time: 2 }, { votes: [5] }].map((change) =>
      withSignatures(new Block(propose(cluster, change), 6).content, new Block(block, 6).signatures),
    );
    // Each block goes to a new member, because a member drops all frames of a sender after a false signature.
    const isAccepted = (bytes: Uint8Array): boolean => {
      const receiver = create();
      receiver.send(2, bytes);
      return receiver.head(1) === ROUND;
    };
    expect([...forged, cluster.certified(propose(cluster), OTHERS.slice(1)), block].filter(isAccepted)).toEqual([
      block,
    ]);
  });
});
