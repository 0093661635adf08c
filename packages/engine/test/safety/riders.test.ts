// Rules 33 to 36 of docs/safety.md. The riders of the members 0, 1 and 2 have the authors 3, 4 and 5.
import { describe, expect, it } from "vitest";
import { hasMember } from "../../src/dag/mask.ts";
import { FETCH, FRONTIER, FRONTIER_REQUEST, HEADS, SYNC_DONE, WANT } from "../../src/frame-kinds.ts";
import { ALL } from "../../src/messages.ts";
import { ScriptedCluster, type Setup } from "./scripted-cluster.ts";

const CLIENT = { mayRide: true };

function afterFirstRound(setup?: Setup): ScriptedCluster {
  const cluster = new ScriptedCluster(setup);
  cluster.sendRounds(1, 1);
  return cluster;
}

/** Returns a cluster whose member 0 has sent a rider in round 2, and waits for its sync. */
function withUnsyncedRider(): ScriptedCluster {
  const cluster = afterFirstRound();
  cluster.holdsSyncs = true;
  cluster.submit(CLIENT);
  return cluster;
}

const applied = ({ machine }: ScriptedCluster) => machine.commits.flatMap(({ blocks }) => blocks);

describe("a member's own rider", () => {
  it("leaves before the sync, and the empty block that lists it leaves afterwards", () => {
    const cluster = withUnsyncedRider();
    expect([cluster.sentRiders, cluster.ownRounds]).toMatchObject([[{ round: 2, commands: 1 }], [1]]);
    cluster.finishSync();
    expect(cluster.ownBlocks[1]).toMatchObject({ round: 2, isEmpty: true, hasRider: true });
  });

  it("is applied only after the sync, and with its ticket, even if the others have committed and returned it", () => {
    const cluster = withUnsyncedRider();
    cluster.sendRounds(2, 2, { votes: [3] });
    cluster.send(1, cluster.sentRiders[0]!.bytes!);
    expect(applied(cluster)).toEqual([]);
    cluster.finishSync();
    expect([applied(cluster).length, cluster.runtime.status().waitingBytes]).toEqual([1, 0]);
  });

  it("is referenced by the next block during its sync", () => {
    const cluster = withUnsyncedRider();
    cluster.submit(CLIENT);
    cluster.sendRounds(2, 3, { commands: 1 });
    cluster.holdsSyncs = false;
    cluster.run();
    expect([cluster.sentRiders.length, cluster.ownBlocks[2]]).toMatchObject([1, { round: 3, commands: 1 }]);
    expect(hasMember(cluster.ownBlocks[2]!.strongParents, 3)).toBe(true);
  });

  it("is not fetched while the blocks of the others wait for its sync", () => {
    const cluster = withUnsyncedRider();
    cluster.sendRounds(2, 2, { votes: [3] });
    cluster.sendRounds(3, 3, { parents: [1, 2, 3] });
    cluster.sendRounds(100, 100);
    expect([cluster.messages(FETCH), cluster.messages(WANT)]).toEqual([[], []]);
    cluster.finishSync();
    expect(cluster.messages(WANT).length).toBe(1);
  });

  it("is not made while an earlier command can still be postponed", () => {
    const cluster = afterFirstRound();
    cluster.machine.progress = "working";
    cluster.submit(CLIENT);
    cluster.sendRounds(2, 2, { votes: [3] });
    cluster.submit(CLIENT);
    cluster.sendRounds(3, 3, { parents: [0, 1, 2, 3] });
    expect([cluster.sentRiders.length, cluster.ownBlocks.some(({ commands }) => commands > 0)]).toEqual([1, true]);
  });

  it("does not follow an empty block that is not durable", () => {
    const cluster = afterFirstRound();
    cluster.holdsSyncs = true;
    cluster.sendRounds(2, 2);
    cluster.submit(CLIENT);
    cluster.sendRounds(3, 3, { commands: 1 });
    cluster.holdsSyncs = false;
    cluster.run();
    expect([cluster.sentRiders, cluster.ownBlocks[2]!.commands]).toEqual([[], 1]);
  });

  it("carries no command of the replica itself", () => {
    const cluster = afterFirstRound();
    cluster.submit();
    expect([cluster.sentRiders, cluster.ownBlocks[1]!.commands]).toEqual([[], 1]);
  });

  it("is not made beside a tick", () => {
    const cluster = afterFirstRound({ rules: { gcDepth: 8, weakDepth: 4 } });
    cluster.sendRounds(2, 2);
    cluster.submit(CLIENT);
    expect([cluster.sentRiders, cluster.ownBlocks[2]]).toMatchObject([[], { commands: 1, tick: true }]);
  });

  it.each(["kill", "power-loss"] as const)("is followed by a flagged block without commands after a %s", (failure) => {
    const cluster = withUnsyncedRider();
    cluster.holdsSyncs = false;
    cluster.restart(failure);
    cluster.submit(CLIENT);
    cluster.sendRounds(1, 3);
    const [first, second] = cluster.ownBlocks;
    expect([first, second]).toMatchObject([{ restarted: true, commands: 0, hasRider: false }, { restarted: false }]);
    expect(cluster.sentRiders.map(({ round }) => round)).toEqual([second!.round]);
  });
});

describe("the rider of another member", () => {
  it("casts no vote", () => {
    const cluster = afterFirstRound();
    cluster.sendBlock(4, 2, { commands: 1 });
    expect([cluster.runtime.graph(2)[0]!.riders[0]!.votes, applied(cluster)]).toEqual([1, []]);
  });

  it("is a parent of its member's block", () => {
    const cluster = afterFirstRound();
    cluster.sendBlock(1, 2, { votes: [4] });
    expect(cluster.head(1)).toBe(1);
    cluster.sendBlock(4, 2, { commands: 1 });
    expect(cluster.head(1)).toBe(2);
  });

  it.each([
    { restarted: false, round: 2, undecided: 3 },
    { restarted: false, round: 3, undecided: 3 },
    { restarted: true, round: 2, undecided: 2 },
    { restarted: true, round: 3, undecided: 2 },
  ])(
    "is denied by the next block, in round $round, unless it is restarted: $restarted",
    ({ restarted, round, undecided }) => {
      const cluster = afterFirstRound();
      cluster.sendBlock(2, 2);
      cluster.sendBlock(1, round, { restarted, previous: 1, parents: round === 2 ? [1, 2] : [0, 2] });
      expect(cluster.runtime.status().undecidedRound).toBe(undecided);
    },
  );

  it("delays a read if an answering member has voted for it", () => {
    const cluster = afterFirstRound();
    cluster.sendBlock(2, 2, { votes: [4] });
    let seen: number | undefined;
    cluster.runtime.read({ ready: () => void (seen = applied(cluster).length), fail: () => undefined });
    cluster.run();
    cluster.send(2, { kind: FRONTIER, id: cluster.messages(FRONTIER_REQUEST)[0]!.id, round: 2 });
    cluster.sendBlock(4, 2, { commands: 1 });
    cluster.sendBlock(1, 2, { votes: [4] });
    expect(seen).toBe(1);
  });

  it("is requested with its whole round only if it has left the others' memory, and a request has brought no progress", () => {
    const cluster = afterFirstRound();
    cluster.sendBlock(2, 2, { votes: [4] });
    const heads = { ...cluster.messages(HEADS)[0]!, echo: 1, rounds: [0, 1, 900] };
    for (const _ of [1, 2]) {
      cluster.send(2, heads);
      cluster.send(2, { kind: SYNC_DONE, outcome: ALL, position: 0 });
    }
    expect(cluster.messages(WANT).map(({ rounds }) => rounds[2])).toEqual([2, 1]);
  });

  it("is sent to a member that catches up, even if each part has room for only one block", () => {
    const cluster = afterFirstRound({ tuning: { bulkBytesMax: 1 } });
    cluster.sendBlock(5, 2, { commands: 1 });
    cluster.sendBlock(2, 2, { votes: [5] });
    cluster.send(1, { kind: WANT, rounds: [9, 9, 1], position: 0, parts: 1 });
    expect(cluster.sentRiders).toMatchObject([{ author: 5 }]);
  });
});
