// The applier under random waits, pauses inside commits, and snapshots that replace the state at any of those moments.
import * as fc from "fast-check";
import { describe, expect, it, vi } from "vitest";
import { Applier } from "../../src/apply/applier.ts";
import { Backlog } from "../../src/apply/backlog.ts";
import { READ_BYTES } from "../../src/apply/stored-blocks.ts";
import { DEFAULT_RULES, DEFAULT_TUNING, type Tuning } from "../../src/options.ts";
import { type CommitPoint, EngineCommit } from "../../src/order/commit.ts";
import type { Progress } from "../../src/ports.ts";
import { Backpressure } from "../../src/propose/backpressure.ts";

const WAITS = ["lost-disk", "fatal-work", "vouchers", "snapshot", "log-replay"] as const;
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

const COMMIT_BYTES = 3000;

interface Setup {
  readonly tuning?: Partial<Tuning>;
  readonly roomBytes?: number;
  /** The time that a commit takes. */
  readonly commitMs?: number;
}

/** Returns an applier with a real backlog. Each commit has one block, its own round, and one millisecond of log time. */
function openApplier(machine: Machine, { commitMs = 0, roomBytes = Number.POSITIVE_INFINITY, tuning }: Setup = {}) {
  const backlog = new Backlog(DEFAULT_TUNING.blockBytesMax);
  const backpressure = new Backpressure();
  const core = {
    ...{ backlog, backpressure, rules: DEFAULT_RULES, committee: { window: 1 }, dag: { members: 1, top: 0 } },
    committer: { point: pointAt(0), needed: [] as unknown[], unorderedBytes: 0 },
    isNeeded: true,
    applied(count: number) {
      backlog.take(count);
      if (backlog.commits.length <= 1) backpressure.release();
    },
    trim: vi.fn(),
  };
  const clock = { idleMs: 0, now: (): number => clock.idleMs + commitMs * machine.index };
  const ports = {
    ...{ machine, loop: clock, roomBytes: () => roomBytes, applied: vi.fn(), discarded: vi.fn() },
    shortcut: { applied: vi.fn(), weightPerMs: 0 },
    vouchers: { mayApply: () => machine.wait !== "vouchers" },
    lacksAnswers: () => machine.wait === "lost-disk",
    isReplacingState: () => machine.wait === "snapshot",
    isBridge: () => false,
  };
  const block = {
    size: COMMIT_BYTES,
    commands: 1,
    get bytes() {
      return machine.wait === "log-replay" ? undefined : new Uint8Array(0);
    },
  };
  const derive = (count: number): void => {
    for (let left = count; left > 0; left--) {
      const index = (core.dag.top = Math.max(core.dag.top, machine.index) + 1);
      const commit = new EngineCommit({ ...pointAt(index), time: index }, [block as never], false);
      backlog.add(commit);
      backpressure.derived(commit.weight, core.isNeeded, clock.now());
    }
  };
  const applier = new Applier(core as never, { ...DEFAULT_TUNING, ...tuning }, ports as never);
  return { applier, backlog, backpressure, clock, core, derive, ports, run: () => applier.run(clock.now()) };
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
    const { applier, backlog, derive, run } = openApplier(machine);
    for (const { event, progress, wait } of steps) {
      Object.assign(machine, { progress, wait });
      if (event === "commit") derive(1);
      else if (event === "run") {
        const mustWait = backlog.commits.length > 0 && !machine.isInCommit && wait !== undefined;
        expect(run()).toBe(backlog.commits.length > 0 && applier.wait === undefined);
        if (mustWait) expect(applier.wait).toBe(wait);
      } else {
        interruptedCount += Number(machine.isInCommit);
        Object.assign(machine, { index: machine.index + backlog.take().length + 1, isInCommit: false });
        applier.continueAfter(pointAt(machine.index));
      }
      expect([applier.point.index, applier.isWorking]).toEqual([machine.index, machine.isInCommit]);
      if (backlog.commits.length === 0 || machine.isInCommit) expect(applier.wait).toBeUndefined();
      expect(backlog.bytes).toBe(COMMIT_BYTES * backlog.commits.length);
    }
  });
  await fc.assert(property);
  expect(interruptedCount).toBeGreaterThan(0);
});

it("the applier discards the commits after the last one of the epoch", () => {
  const machine = Object.assign(new Machine(), { isSealed: true });
  const { applier, backlog, core, derive, ports, run } = openApplier(machine);
  derive(5);
  machine.index = 2;
  expect(run()).toBe(false);
  expect([ports.applied, ports.discarded, core.trim].map(({ mock }) => mock.calls.length)).toEqual([2, 3, 1]);
  expect([applier.point.index, backlog.commits.length]).toEqual([2, 0]);
});

it("the applier ends an iteration after a commit that took several, so that reads can run", () => {
  const machine = Object.assign(new Machine(), { progress: "working" });
  const { derive, run } = openApplier(machine as Machine);
  derive(3);
  run();
  machine.progress = "done";
  expect([run(), machine.index, run(), machine.index]).toEqual([true, 1, false, 3]);
});

describe("a member with thousands of commits to apply", () => {
  const COMMITS = 4000;

  function openBehind(setup: Setup = {}) {
    const machine = new Machine();
    const opened = openApplier(machine, { commitMs: 1, ...setup });
    opened.derive(COMMITS);
    return { ...opened, machine };
  }

  it("applies them in slices of 20 ms, and measures their time including that between the slices", () => {
    const { backlog, clock, machine, ports, run } = openBehind();
    const weight = backlog.commits[0]!.weight;
    expect([run(), machine.index]).toEqual([true, 20]);
    clock.idleMs += 7;
    run();
    machine.wait = "vouchers";
    run();
    clock.idleMs += 1000;
    machine.wait = undefined;
    run();
    expect(ports.shortcut.applied.mock.calls).toEqual([20, 27, 0, 20].map((ms) => [Math.min(ms, 20) * weight, ms]));
  });

  it("reports the missed rounds only during a return, which ends when the usual number waits", () => {
    const { applier, backlog, run } = openBehind();
    applier.noteDistance(DEFAULT_RULES.gcDepth / 2);
    expect(applier.missedRounds).toBe(0);
    applier.noteDistance(DEFAULT_RULES.gcDepth / 2 + 1);
    run();
    expect(applier.missedRounds).toBe(COMMITS - 20);
    for (; applier.isReturning; applier.noteDistance(0)) run();
    expect(backlog.commits.length).toBe(240);
  });

  it("lets a quorum that needs it make two commits for every three that it applies", () => {
    const { backlog, backpressure, clock, derive, machine, run } = openBehind();
    let made = 0;
    while (machine.index < COMMITS / 2) {
      expect(run()).toBe(true);
      for (backpressure.madeBlock(clock.now()); backpressure.allowedAt <= clock.now(); made++) derive(1);
    }
    expect(made / machine.index).toBeCloseTo(2 / 3, 2);
    expect(backlog.commits.length).toBeLessThan(COMMITS);
  });

  it("keeps that pace while it copies a shortcut, and ends it with the copy", () => {
    const { backlog, backpressure, clock, derive, machine, ports, run } = openBehind();
    machine.wait = "snapshot";
    ports.shortcut.weightPerMs = backlog.commits[0]!.weight / 10;
    run();
    for (let made = 0; made < 100; made++) {
      backpressure.madeBlock(clock.now());
      derive(1);
      clock.idleMs = backpressure.allowedAt;
      run();
    }
    expect([machine.index, Math.round(clock.now())]).toEqual([0, 1500]);
    machine.wait = "log-replay";
    run();
    backpressure.madeBlock(clock.now());
    derive(1);
    expect(backpressure.allowedAt).toBe(clock.now() + 250);
  });

  it("rests after a slice only while a busy quorum needs it, and while it has credit", () => {
    const { applier, backpressure, clock, core, derive, run } = openBehind();
    const restMs = (): number => Math.max(0, applier.restsUntil - clock.now());
    run();
    expect(restMs()).toBe(0);
    backpressure.heardAt = clock.now();
    run();
    expect(restMs()).toBe(40);
    core.isNeeded = false;
    expect(restMs()).toBe(0);
    core.isNeeded = true;
    derive(100);
    expect(restMs()).toBe(0);
  });

  it("owes nothing for the commits that the other members have made without it", () => {
    const { backpressure, core, derive, run } = openBehind();
    run();
    core.isNeeded = false;
    derive(COMMITS);
    run();
    expect(backpressure.allowedAt).toBe(Number.NEGATIVE_INFINITY);
  });

  it.each([
    { wait: "log-replay", isOn: true },
    { wait: "vouchers", isOn: false },
    { wait: "snapshot", isOn: false },
  ] as const)("slows its blocks down during the wait $wait: $isOn", ({ isOn, wait }) => {
    const { backpressure, machine, run } = openBehind();
    machine.wait = wait;
    run();
    expect(backpressure.isOn).toBe(isOn);
  });

  it("slows its blocks down while it waits for its disk", () => {
    const { applier, backpressure, machine, run } = openBehind();
    machine.progress = "waiting";
    expect([run(), applier.wait, backpressure.isOn]).toEqual([false, "state-flush", true]);
  });

  const BYTES = COMMITS * COMMIT_BYTES;
  it.each([
    { tuning: { backlogBytesMax: BYTES + 1 }, drops: false },
    { tuning: { backlogBytesMax: BYTES }, drops: true },
    { tuning: { blockBytesMax: BYTES / 2 }, roomBytes: 1, drops: false },
    { tuning: { blockBytesMax: BYTES / 2 }, roomBytes: 0, drops: true },
    { tuning: { blockBytesMax: BYTES / 2 + 1 }, roomBytes: 0, drops: false },
  ])("drops blocks with $tuning and $roomBytes bytes on its disk: $drops", ({ drops, ...setup }) => {
    expect(openBehind(setup).applier.dropsBlocks).toBe(drops);
  });

  it("counts only the rounds after its last applied commit against the limit of headers", () => {
    const { applier, core, run } = openBehind();
    core.dag.members = 33;
    for (let slice = 0; slice < 2; slice++) run();
    expect(applier.dropsBlocks).toBe(false);
  });

  it("takes one read of unordered blocks, however small the memory for blocks is", () => {
    const { applier, core } = openApplier(new Machine(), { tuning: { blockBytesMax: 0 } });
    Object.assign(core.committer, { needed: [{}], unorderedBytes: READ_BYTES });
    expect(applier.dropsBlocks).toBe(false);
    core.committer.unorderedBytes += 1;
    expect(applier.dropsBlocks).toBe(true);
  });

  it("does not count an idle time after its backlog as work", () => {
    const { backlog, clock, derive, ports, run } = openBehind();
    while (backlog.commits.length > 0) run();
    ports.shortcut.applied.mockClear();
    clock.idleMs += 60_000;
    derive(1);
    run();
    expect(ports.shortcut.applied).not.toHaveBeenCalled();
  });

  it("drops blocks if their headers alone take too much memory, but not without a backlog", () => {
    const { applier, backlog, core } = openBehind();
    core.dag.members = 32;
    expect(applier.dropsBlocks).toBe(false);
    core.dag.members = 33;
    expect(applier.dropsBlocks).toBe(true);
    backlog.take();
    expect(applier.dropsBlocks).toBe(false);
    core.committer.needed = [{}];
    expect(applier.dropsBlocks).toBe(true);
  });

  it.each([true, false])(
    "applies commits during a copy only if its backlog is full and a quorum needs it: %s",
    (isNeeded) => {
      const { applier, core, machine, ports, run } = openBehind({ tuning: { backlogBytesMax: BYTES } });
      Object.assign(ports, { isReplacingState: () => true });
      core.isNeeded = isNeeded;
      run();
      expect(machine.index > 0).toBe(isNeeded);
      run();
      expect(applier.wait).toBe("snapshot");
    },
  );
});
