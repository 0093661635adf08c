// A member keeps voting while its commits wait for the state, and a snapshot replaces only those commits (safety.md, rule 37).
import { describe, expect, it } from "vitest";
import { HEADS, WANT } from "../../src/frame-kinds.ts";
import type { CommitPoint, EngineCommit } from "../../src/order/commit.ts";
import { ScriptedCluster, type Setup } from "./scripted-cluster.ts";

const ROUNDS = 30;
const BLOCK_BYTES = 10_000;
const LARGE = { commands: 1, commandBytes: BLOCK_BYTES } as const;
const TUNING = { appliedBytesMax: 0, blockBytesMax: 4 * BLOCK_BYTES };

const digestsOf = ({ machine }: ScriptedCluster): readonly string[] => machine.commits.map(({ digest }) => digest);
const pointOf = ({ machine }: ScriptedCluster, index: number): CommitPoint =>
  (machine.commits[index - 1] as EngineCommit).point;

function afterWrites(setup: Setup, progress: "done" | "waiting"): ScriptedCluster {
  const cluster = new ScriptedCluster({ ...setup, tuning: { ...TUNING, ...setup.tuning } });
  cluster.machine.progress = progress;
  cluster.sendRounds(1, ROUNDS, LARGE);
  return cluster;
}

function resume(cluster: ScriptedCluster): void {
  cluster.machine.progress = "done";
  cluster.runtime.stateDurable(0);
  cluster.run(1000);
}

function restore(cluster: ScriptedCluster, point: CommitPoint): void {
  cluster.machine.index = point.index;
  cluster.runtime.restored(point, [], 0);
}

describe.each([{ byzantine: false }, { byzantine: true }])("a member with byzantine $byzantine", (setup) => {
  const quick = afterWrites(setup, "done");

  it("takes all blocks while its state waits, and later reads their commands from its log", () => {
    const cluster = afterWrites(setup, "waiting");
    const { backlogBytes, blockBytes, commitIndex, members } = cluster.runtime.status();
    expect([commitIndex, members[0]!.canVote]).toEqual([quick.machine.index, true]);
    expect(backlogBytes).toBeGreaterThan(ROUNDS * BLOCK_BYTES);
    expect(blockBytes).toBeLessThanOrEqual(TUNING.blockBytesMax);
    resume(cluster);
    expect(digestsOf(cluster)).toEqual(digestsOf(quick));
    expect(cluster.machine.payloads).toEqual(quick.machine.payloads);
  });

  it("applies only the commits after a snapshot of its backlog, without any further block", () => {
    const cluster = afterWrites(setup, "waiting");
    restore(cluster, pointOf(quick, 20));
    expect(cluster.runtime.status()).toMatchObject({ commitIndex: quick.machine.index, isRestoring: false });
    resume(cluster);
    expect(digestsOf(cluster)).toEqual(digestsOf(quick).slice(20));
  });

  it("continues after that snapshot and a loss of power", () => {
    const cluster = afterWrites(setup, "waiting");
    restore(cluster, pointOf(quick, 20));
    cluster.sendRounds(ROUNDS + 1, ROUNDS + 1);
    cluster.runtime.stateDurable(20);
    cluster.machine.progress = "done";
    cluster.restart("kill");
    cluster.run(1000);
    expect(digestsOf(cluster).slice(0, quick.machine.index - 20)).toEqual(digestsOf(quick).slice(20));
  });

  it("drops its backlog if a snapshot has another log", () => {
    const cluster = afterWrites(setup, "waiting");
    const point = pointOf(quick, 20);
    restore(cluster, { ...point, digestLow: point.digestLow ^ 1 });
    expect(cluster.runtime.status()).toMatchObject({ backlogBytes: 0, commitIndex: 20 });
  });
});

describe("a member", () => {
  it("reports the outcome of its own commands in the skipped commits as unknown, and keeps the later ones", () => {
    const cluster = new ScriptedCluster({ stakes: [3, 1, 1] });
    const outcomes: string[] = [];
    cluster.machine.progress = "waiting";
    for (const name of ["first", "second"]) {
      cluster.runtime.submit(Uint8Array.of(1), { fail: (outcome) => outcomes.push(`${name} ${outcome}`) });
      cluster.run();
    }
    const twin = new ScriptedCluster({ stakes: [3, 1, 1] });
    twin.submit();
    expect(cluster.runtime.status().commitIndex).toBe(2);
    restore(cluster, pointOf(twin, 1));
    resume(cluster);
    expect([outcomes, cluster.machine.index, cluster.runtime.status().waitingBytes]).toEqual([["first unknown"], 2, 0]);
  });

  it("hands only the commits in its memory over to the end of the epoch", () => {
    const { commits } = afterWrites({}, "waiting").runtime.handOver();
    expect(commits.length).toBeGreaterThan(0);
    expect(commits.length).toBeLessThan(ROUNDS);
    for (const [at, { blocks, index }] of commits.entries())
      expect([index, blocks[0]!.payload.length]).toEqual([at + 1, BLOCK_BYTES + 4]);
  });

  it("stops voting at the limit of its backlog, says so, and asks for no blocks until it has room", () => {
    const cluster = afterWrites({ tuning: { backlogBytesMax: 10 * BLOCK_BYTES } }, "waiting");
    cluster.run(1000);
    expect(cluster.head(1)).toBeLessThan(10);
    expect([cluster.runtime.status().isBacklogFull, cluster.messages(HEADS).at(-1)!.voter.canVote]).toEqual([
      true,
      false,
    ]);
    expect(cluster.messages(WANT)).toEqual([]);
    resume(cluster);
    expect(cluster.messages(HEADS).at(-1)!.voter).toEqual({ canVote: true, backlogMs: 0 });
  });
});
