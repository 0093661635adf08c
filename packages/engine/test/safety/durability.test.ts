// Rules 15 and 17 of docs/safety.md: nothing counts before it is durable, and the block log deletes nothing that a restart needs.
import { describe, expect, it } from "vitest";
import { decodeCheckpoint } from "../../src/apply/checkpoints.ts";
import { FETCH, RECOVERY, RECOVERY_REQUEST, WANT } from "../../src/frame-kinds.ts";
import { ScriptedCluster } from "./scripted-cluster.ts";

const SHORT_LOG = { gcDepth: 8, weakDepth: 4, checkpointCommits: 4 };
const TICK = { tick: true };

/** The newest checkpoint in the block log. */
const newestCheckpoint = ({ committee, records }: ScriptedCluster) =>
  records.flatMap(({ bytes }) => decodeCheckpoint(bytes, committee.members.length) ?? []).at(-1)!;

describe("an own block", () => {
  it("neither leaves nor votes before it is durable", () => {
    const cluster = new ScriptedCluster();
    cluster.holdsSyncs = true;
    cluster.sendBlock(1, 1, TICK);
    expect([cluster.ownRounds, cluster.runtime.logTime]).toEqual([[], 0]);
    cluster.finishSync();
    expect(cluster.ownRounds).toEqual([1]);
  });

  it("waits for the next sync if it was made during a sync", () => {
    const cluster = new ScriptedCluster();
    cluster.holdsSyncs = true;
    cluster.sendRounds(1, 3);
    cluster.finishSync();
    expect(cluster.ownRounds).toEqual([1]);
    cluster.finishSync();
    expect(cluster.ownRounds.length).toBeGreaterThan(1);
  });

  it("is not sent from the block log or from memory before it is durable", () => {
    const cluster = new ScriptedCluster();
    cluster.holdsSyncs = true;
    cluster.submit();
    cluster.send(1, { kind: WANT, rounds: [0, 0, 0], position: 1, parts: 1 });
    cluster.send(1, { kind: FETCH, blocks: [{ author: 0, round: 1 }] });
    expect([cluster.records.length, cluster.ownRounds]).toEqual([1, []]);
  });

  it("that a killed process has written counts only after a sync", () => {
    const cluster = new ScriptedCluster();
    cluster.holdsSyncs = true;
    cluster.submit();
    cluster.restart("kill");
    expect(cluster.head(0)).toBe(0);
    cluster.finishSync();
    cluster.run();
    expect(cluster.head(0)).toBe(1);
  });

  it("stands in the block log behind the blocks for which it votes", () => {
    const cluster = new ScriptedCluster();
    cluster.sendBlock(1, 1);
    cluster.restart("power-loss");
    expect([cluster.head(0), cluster.head(1)]).toEqual([1, 1]);
  });
});

describe("the block log", () => {
  it.each([
    ["the state on the disk is older than the newest checkpoint", 10, false, false],
    ["the newest checkpoints are not durable", 1_000, true, false],
    ["the newest checkpoints were appended during the last sync", 1_000, true, true],
  ])("keeps the blocks from which a restart derives its commits when %s", (_, durableIndex, holdsSyncs, endsSync) => {
    const cluster = new ScriptedCluster({ rules: SHORT_LOG });
    cluster.sendRounds(1, 15, TICK);
    cluster.holdsSyncs = holdsSyncs;
    cluster.sendRounds(16, 40, TICK);
    if (endsSync) cluster.finishSync();
    const commits = cluster.machine.commits.splice(0).map(({ digest }) => digest);
    const index = Math.min(durableIndex, cluster.machine.index);
    cluster.runtime.stateDurable(index);
    cluster.holdsSyncs = false;
    cluster.machine.index = index;
    cluster.restart("power-loss");
    // The blocks of the others after the last own block were not synced.
    cluster.sendRounds(15, 40, TICK);
    expect(cluster.runtime.status().commitIndex).toBeGreaterThanOrEqual(commits.length);
    const again = cluster.machine.commits.slice(0, commits.length - index);
    expect(again.map(({ digest }) => digest)).toEqual(commits.slice(index));
  });

  it("keeps the round of the last own block after it has deleted that block", () => {
    const cluster = new ScriptedCluster({ byzantine: true, rules: SHORT_LOG });
    cluster.sendRounds(1, 30, TICK);
    expect(newestCheckpoint(cluster).ownRound).toBeGreaterThan(20);
    const checkpoints = cluster.records.filter(({ bytes }) => decodeCheckpoint(bytes, 4) !== undefined);
    cluster.records = checkpoints;
    cluster.restart("kill");
    expect(cluster.runtime.status().round).toBe(newestCheckpoint(cluster).ownRound);
  });

  // The signature lies below, at and above the horizon of a checkpoint.
  it.each([1, 2, 3, 4, 5, 6])("keeps the last signature for an author that is silent after round %i", (signed) => {
    const rules = { ...SHORT_LOG, checkpointCommits: 16 };
    const cluster = new ScriptedCluster({ byzantine: true, rules, stakes: [1, 1, 1, 1, 1, 1] });
    const parents = [1, 2, 3, 4];
    const proposal = (round: number, recovered: boolean) =>
      cluster.proposal(5, round, { parents: round === 1 ? [] : parents, previous: 0, recovered });
    let round = 1;
    // The restart comes directly after the deletion, because each later checkpoint would append the signature again.
    for (; (cluster.records[0]?.round ?? 0) <= signed; round++) {
      expect(round).toBeLessThan(30);
      if (round === signed) expect(cluster.signs(5, proposal(round, false))).toBe(true);
      const draft = { ...TICK, parents: round === 1 ? [] : parents };
      // The sync of this signature also makes the newest checkpoint durable.
      cluster.send(1, cluster.proposal(1, round, draft));
      for (const author of parents) cluster.sendBlock(author, round, draft);
      cluster.runtime.stateDurable(cluster.machine.index);
    }
    cluster.restart("kill");
    // Without the flag, the proposal states that its author has made no block before.
    expect([false, true].map((recovered) => cluster.signs(5, proposal(round, recovered)))).toEqual([false, true]);
  });

  it("keeps the round of the last own block in the checkpoint of a snapshot, which empties the DAG", () => {
    const cluster = new ScriptedCluster({ rules: SHORT_LOG });
    const ahead = new ScriptedCluster({ rules: SHORT_LOG });
    cluster.sendRounds(1, 3, TICK);
    ahead.sendRounds(1, 30, TICK);
    const { round } = cluster.runtime.status();
    cluster.machine.index = ahead.machine.index;
    cluster.runtime.restored(ahead.runtime.statePoint!, [], 0);
    cluster.run();
    expect(newestCheckpoint(cluster)).toMatchObject({ ownRound: round, point: { index: ahead.machine.index } });
  });

  it("keeps the record of a recovery that has not ended", () => {
    const cluster = new ScriptedCluster({ rules: SHORT_LOG });
    // The member applies commits only after these answers. They name blocks that never arrive, so the recovery does not end.
    const answer = (): void => {
      for (const member of cluster.others)
        cluster.send(member, { kind: RECOVERY, round: 99, rounds: cluster.committee.members.map(() => 0) });
    };
    cluster.restart("lost-disk");
    answer();
    cluster.sendRounds(1, 30, TICK);
    cluster.restart("kill");
    answer();
    cluster.runtime.stateDurable(cluster.machine.index);
    expect(cluster.records[0]!.position).toBeGreaterThan(1);
    cluster.restart("power-loss");
    expect([cluster.runtime.availability, cluster.messages(RECOVERY_REQUEST).length > 0]).toEqual(["recovering", true]);
  });
});
