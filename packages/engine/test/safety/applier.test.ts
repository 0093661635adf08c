// The applier under random waits, pauses inside commits, and snapshots that replace the state at any of those moments.
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { Applier } from "../../src/apply/applier.ts";
import { DEFAULT_RULES, DEFAULT_TUNING } from "../../src/options.ts";
import type { CommitPoint } from "../../src/order/commit.ts";
import type { Progress } from "../../src/ports.ts";
import { Backpressure } from "../../src/propose/backpressure.ts";

const WAITS = ["lost-disk", "fatal-work", "vouchers", "snapshot"] as const;
const nothing = (): undefined => undefined;
const pointAt = (index: number): CommitPoint => ({ index, round: index }) as CommitPoint;

/** A state machine whose next step the test chooses. */
class Machine {
  index = 0;
  isInCommit = false;
  wait: (typeof WAITS)[number] | undefined;
  progress: Progress = "done";

  waitOf(): string | undefined {
    return this.wait === "fatal-work" ? this.wait : undefined;
  }

  apply({ index }: CommitPoint): Progress {
    expect(index).toBe(this.index + 1);
    if (!this.isInCommit) expect(this.wait).toBeUndefined();
    // Only a commit that has not begun waits for the disk.
    const progress = this.isInCommit && this.progress === "waiting" ? "working" : this.progress;
    this.isInCommit = progress === "working";
    if (progress === "done") this.index = index;
    return progress;
  }
}

function openApplier(machine: Machine) {
  const commits: { index: number; point: CommitPoint }[] = [];
  const core = {
    commits,
    committer: { point: pointAt(0) },
    dag: { bytes: 0 },
    backpressure: { allowedAt: 0, applied: nothing, release: nothing, fallsBehind: nothing },
    applied: (count: number) => commits.splice(0, count),
    trim: nothing,
  };
  const ports = {
    machine,
    loop: { now: () => 0 },
    vouchers: { mayApply: () => machine.wait !== "vouchers" },
    lacksAnswers: () => machine.wait === "lost-disk",
    isReplacingState: () => machine.wait === "snapshot",
    applied: nothing,
  };
  return { applier: new Applier(core as never, DEFAULT_TUNING, ports as never), commits };
}

it("commits begin in order and never during a wait, and the applier knows where the state is", async () => {
  const step = fc.record({
    event: fc.constantFrom("commit", "commit", "run", "run", "run", "snapshot"),
    wait: fc.option(fc.constantFrom(...WAITS), { nil: undefined, freq: 2 }),
    progress: fc.constantFrom<Progress>("done", "working", "waiting"),
  });
  let interruptedCount = 0;
  const property = fc.property(fc.array(step, { minLength: 30 }), (steps) => {
    const machine = new Machine();
    const { applier, commits } = openApplier(machine);
    for (const { event, progress, wait } of steps) {
      Object.assign(machine, { progress, wait });
      const index = machine.index + commits.length + 1;
      if (event === "commit") commits.push({ index, point: pointAt(index) });
      else if (event === "run") applier.run(0);
      else {
        interruptedCount += Number(machine.isInCommit);
        Object.assign(machine, { index, isInCommit: false });
        commits.length = 0;
        applier.continueAfter(pointAt(index));
      }
      expect([applier.point.index, applier.isWorking]).toEqual([machine.index, machine.isInCommit]);
      if (commits.length === 0 || machine.isInCommit) expect(applier.wait).toBeUndefined();
    }
  });
  await fc.assert(property);
  expect(interruptedCount).toBeGreaterThan(0);
});

describe("a member with thousands of commits to apply", () => {
  const COMMITS = 4000;
  const COMMIT_BYTES = 3000;

  /** Returns an applier for which each commit takes a millisecond. */
  function openBehind(missedBytesMax: number) {
    const machine = new Machine();
    const commits = Array.from({ length: COMMITS }, (_, at) => {
      return { index: at + 1, time: at, point: pointAt(at + 1), blocks: [{ size: COMMIT_BYTES }] };
    });
    const dag = { members: 1, top: COMMITS, bytes: COMMITS * COMMIT_BYTES };
    const core = {
      ...{ commits, dag, committer: { point: pointAt(0) }, rules: DEFAULT_RULES, backpressure: new Backpressure() },
      committee: { window: 1 },
      applied: (count: number) => commits.splice(0, count),
      trim: () => (dag.bytes = commits.length * COMMIT_BYTES),
    };
    const ports = {
      ...{ machine, loop: { now: () => machine.index }, vouchers: { mayApply: () => true } },
      ...{ lacksAnswers: nothing, isReplacingState: nothing, applied: nothing },
    };
    return { applier: new Applier(core as never, { ...DEFAULT_TUNING, missedBytesMax }, ports as never), core };
  }

  it("applies all of them at once unless it is returning", () => {
    const { applier, core } = openBehind(DEFAULT_TUNING.missedBytesMax);
    applier.run(0);
    expect(core.commits).toHaveLength(0);
  });

  it.each([
    { missedBytesMax: 0, waiting: 256 },
    { missedBytesMax: 1000 * (COMMIT_BYTES + 1024), waiting: 1000 },
    { missedBytesMax: DEFAULT_TUNING.missedBytesMax, waiting: COMMITS - 20 },
  ])("lets $waiting wait within $missedBytesMax bytes if it is returning", ({ missedBytesMax, waiting }) => {
    const { applier, core } = openBehind(missedBytesMax);
    applier.noteDistance(COMMITS);
    applier.run(0);
    expect([core.commits.length, applier.missedRounds]).toEqual([waiting, waiting]);
  });

  it("makes fewer blocks than it applies rounds, and has returned when only the usual number waits", () => {
    const { applier, core } = openBehind(DEFAULT_TUNING.missedBytesMax);
    let blocks = 0;
    for (applier.noteDistance(COMMITS); applier.isReturning; applier.noteDistance(0)) {
      applier.run(0);
      for (; core.backpressure.allowedAt <= 0 && blocks < COMMITS; blocks++) core.backpressure.madeBlock(0);
    }
    expect(core.commits.length).toBeLessThanOrEqual(256);
    expect(blocks).toBe((COMMITS - core.commits.length) / 2);
  });
});
