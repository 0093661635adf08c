// The applier under random waits, pauses inside commits, and snapshots that replace the state at any of those moments.
import fc from "fast-check";
import { expect, it } from "vitest";
import { Applier } from "../../src/apply/applier.ts";
import type { CommitPoint } from "../../src/order/commit.ts";
import type { Progress } from "../../src/ports.ts";

const WAITS = ["lost-disk", "fatal-work", "vouchers"] as const;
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
    backpressure: { allowedAt: 0, applied: nothing, release: nothing, waitsForDisk: nothing },
    applied: (count: number) => commits.splice(0, count),
    trim: nothing,
  };
  const ports = {
    machine,
    loop: { now: () => 0 },
    vouchers: { mayApply: () => machine.wait !== "vouchers" },
    lacksAnswers: () => machine.wait === "lost-disk",
    applied: nothing,
  };
  return { applier: new Applier(core as never, 1, ports as never), commits };
}

it("commits begin in order and never during a wait, and the applier knows where the state is", () => {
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
  fc.assert(property);
  expect(interruptedCount).toBeGreaterThan(0);
});
