// Crashes at every point between writes, power failures, and lost disks.

import { RECOVERY } from "@quorate/engine/internals";
import type { TimedFault } from "../../fault/fault.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectNote, expectThat, keepWriting, noteWrite, when } from "./expect.ts";

const SLOW_DISK = { syncMs: 4, syncTailMs: 4, flushEveryMs: 20 };

/**
 * Returns `count` faults that crash the members in turn. In the first pass over the members, each crashes at its next action (a
 * disk write, a sync, a sent frame or a commit). In each further pass, it crashes one action later.
 */
function crashesAtEveryPoint(members: number, count: number): readonly TimedFault[] {
  return Array.from({ length: count }, (_, nth) => ({
    at: 60 * nth,
    fault: { verb: "crash-at", member: nth % members, action: 1 + Math.floor(nth / members), restartMs: 15 },
  }));
}

const crashPoints: Scenario = defineScenario({
  name: "crash-points",
  about: "processes crash before each write, sync, frame and commit in turn",
  disk: SLOW_DISK,
  workload: { ...DEFAULT_WORKLOAD, clients: 6 },
  faults: crashesAtEveryPoint(3, 150),
  chaosMs: [9_500, 20_000],
});

const crashPointsByzantine: Scenario = defineScenario({
  name: "crash-points-byzantine",
  about: "the same with signed blocks: no honest member looks like a Byzantine one",
  stakes: equalStakes(4),
  fault: { crash: 0, byzantine: 1 },
  disk: SLOW_DISK,
  faults: crashesAtEveryPoint(4, 150),
  chaosMs: [9_500, 20_000],
});

const powerLoss: Scenario = defineScenario({
  name: "power-loss",
  about: "all members lose power six times while clients write: no acknowledged write is lost",
  stakes: equalStakes(5),
  fault: { crash: 2, byzantine: 0 },
  disk: SLOW_DISK,
  workload: { ...DEFAULT_WORKLOAD, clients: 6, thinkMs: 1 },
  faults: [300, 900, 1_500, 2_300, 2_350, 3_100].map((at) => ({ at, fault: { verb: "blackout", restartMs: 40 } })),
  chaosMs: [4_000, 20_000],
  rounds: 100,
});

const lostDiskOfThree: Scenario = defineScenario({
  name: "lost-disk-of-three",
  about: "a member acknowledges a write and goes down, and its only voter loses its disk: the other two wait for it",
  disk: { syncMs: 0, syncTailMs: 0, flushEveryMs: 50 },
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  chaosMs: [9_000, 9_000],
  faults: [
    { at: 990, fault: { verb: "partition", groups: [[0, 1], [2]] } },
    { at: 1_200, fault: { verb: "crash", member: 0, power: false } },
    { at: 1_210, fault: { verb: "wipe", member: 1, restartMs: 50 } },
    { at: 1_400, fault: { verb: "heal" } },
    { at: 6_000, fault: { verb: "restart", member: 0 } },
  ],
  script: (run) => {
    run.after(1_000, () => run.submit(0, ["SET", "x", 1], () => run.note("acknowledged at", run.now - run.clientsAt)));
    run.after(2_000, () =>
      run.submit(2, ["SET", "y", 1], () => run.note("second history at", run.now - run.clientsAt)),
    );
    run.after(5_900, () =>
      run.note("still recovering", run.world.replicas[1]!.runtime?.availability === "recovering" ? 1 : 0),
    );
    run.after(8_900, () => run.note("recovered", run.world.replicas[1]!.runtime?.availability === "ready" ? 1 : 0));
  },
  check: (run) => [
    ...expectNote(run, "acknowledged at", { most: 1_200 }),
    ...expectNote(run, "still recovering", { least: 1 }),
    ...expectNote(run, "recovered", { least: 1 }),
    ...(run.notes.has("second history at") ? expectNote(run, "second history at", { least: 6_000 }) : []),
    ...(run.recorder.applied.some(({ command }) => command === "SET x 1")
      ? []
      : [{ kind: "safety" as const, text: "the acknowledged write is lost" }]),
  ],
});

const lostDiskByzantine: Scenario = defineScenario({
  name: "lost-disk-byzantine",
  about: "a member loses its disk, one member reports false rounds and another knows little: no round is signed twice",
  stakes: equalStakes(6),
  fault: { crash: 1, byzantine: 1 },
  adversaries: { members: [5], behaviours: ["misreport"] },
  faults: [600, 1_600, 2_600, 3_600].flatMap((at, nth): TimedFault[] => [
    { at: at - 80, fault: { verb: "partition", groups: [[nth % 5], [(nth + 2) % 5]] } },
    { at, fault: { verb: "wipe", member: nth % 5, restartMs: 100 } },
    { at: at + 500, fault: { verb: "heal" } },
  ]),
  chaosMs: [5_000, 20_000],
});

/**
 * A scenario in which one member is isolated, and one of the two others loses its disk before the isolated member returns. Then
 * the roles rotate.
 */
const lostDisksInTurn: Scenario = defineScenario({
  name: "lost-disks-in-turn",
  about: "disks are lost one after another during partitions and crashes: no member equivocates",
  disk: { syncMs: 4, syncTailMs: 8, flushEveryMs: 20 },
  workload: { ...DEFAULT_WORKLOAD, clients: 5, thinkMs: 30 },
  faults: Array.from({ length: 24 }, (_, nth) => nth).flatMap((nth): TimedFault[] => {
    const at = 200 + nth * 500;
    const away = nth % 3;
    const lost = (nth + 1) % 3;
    const dead = (nth + 2) % 3;
    return [
      { at, fault: { verb: "hold", from: [away] } },
      { at: at + 7 * (nth % 11), fault: { verb: "wipe", member: lost, restartMs: 1 + 3 * (nth % 7) } },
      { at: at + 7 * (nth % 11) + 1, fault: { verb: "crash", member: dead, power: false } },
      { at: at + 90, fault: { verb: "release", from: [away] } },
      { at: at + 330, fault: { verb: "restart", member: dead } },
    ];
  }),
  chaosMs: [12_500, 30_000],
});

const lostDiskThenFull: Scenario = defineScenario({
  name: "lost-disk-then-full",
  about: "the replacement of a lost disk is full, so that the loss cannot be recorded: it is not forgotten",
  stakes: equalStakes(6),
  fault: { crash: 1, byzantine: 1 },
  workload: { ...DEFAULT_WORKLOAD, clients: 3 },
  faults: [
    { at: 500, fault: { verb: "fill", member: 0, restartMs: 600 } },
    { at: 500, fault: { verb: "wipe", member: 0, restartMs: 200 } },
  ],
  chaosMs: [3_000, 20_000],
  script: (run) => {
    run.after(2_900, () => {
      run.note("starts with a lost disk", run.recorder.starts["lost-disk"]);
      run.note("recovered", run.world.replicas[0]!.runtime?.availability === "ready" ? 1 : 0);
    });
  },
  check: (run) => [
    ...expectNote(run, "starts with a lost disk", { least: 2 }),
    ...expectNote(run, "recovered", { least: 1 }),
  ],
});

/**
 * A scenario in which one member restores a snapshot while another member recovers from a lost disk. The cluster must keep
 * committing.
 *
 * The scenario needs the snapshot to have the same horizon as all members, because only then do the other members validate the
 * first block that follows the restore. For that, the disk must be lost while the slots of the last round are still undecided.
 * The number of writes in `script` is chosen so that this happens.
 */
const snapshotDuringRecovery: Scenario = defineScenario({
  name: "snapshot-during-recovery",
  about: "a key is due when a member takes a snapshot, and another member has lost its disk: the cluster continues",
  rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 8, slotDrop: 1_000 },
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  faults: [
    { at: 200, fault: { verb: "partition", groups: [[0], [1, 2]] } },
    { at: 2_500, fault: { verb: "wipe", member: 1, restartMs: 50 } },
    { at: 3_000, fault: { verb: "heal" } },
  ],
  chaosMs: [7_000, 7_000],
  script: (run) => {
    run.submit(1, ["SET", "due", 1, "PX", 2_700]);
    for (let nth = 0; nth < 62; nth++) run.after(2_495 - 20 * nth, () => run.submit(2, ["SET", "x", nth]));
    run.after(6_000, () => run.submit(2, ["SET", "y", 1], () => run.note("snapshots", run.recorder.restores)));
  },
  check: (run) => expectNote(run, "snapshots", { least: 2 }),
});

const lostLogEnd: Scenario = defineScenario({
  name: "lost-log-end",
  about: "members in turn lose the end of their logs although it was synced: they ask the others before they go on",
  workload: { ...DEFAULT_WORKLOAD, clients: 6, thinkMs: 1 },
  faults: Array.from({ length: 12 }, (_, nth) => ({
    at: 300 + 400 * nth,
    fault: { verb: "truncate", member: nth % 3, restartMs: 20 },
  })),
  chaosMs: [5_500, 20_000],
});

const SLOW_FLUSH_MS = 300;

const longFlush: Scenario = defineScenario({
  name: "long-flush",
  about: "one member is dead, and the state disk of another one hangs for eight seconds: the third one still writes",
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  faults: [{ at: 100, fault: { verb: "crash", member: 2, power: false } }],
  chaosMs: [12_000, 12_000],
  script: (run) => {
    const { disk } = run.world.replicas[1]!;
    const { model } = disk;
    run.after(1_000, () => (disk.model = { ...model, unflushedMax: 8, flushMs: 8_000, flushEveryMs: 8_000 }));
    run.after(5_000, () => (disk.model = model));
    run.after(11_000, keepWriting(run, [0]));
    run.after(3_000, () => noteWrite(run, 0, "write during the flush"));
  },
  check: (run) => expectNote(run, "write during the flush", { most: 1_000 }),
});

/**
 * Creates a scenario in which all members but the first have slow disks for their state, which can store only 27 commits per
 * second. A client of the first member writes faster than that. The slow members must still answer their own clients.
 */
function slowStateDisks(parts: Pick<Scenario, "name"> & Partial<Scenario>): Scenario {
  return defineScenario({
    about: "a client of the member with the fastest disk writes without a pause: the other members serve clients too",
    delays: { kind: "constant", ms: 5 },
    workload: { ...DEFAULT_WORKLOAD, clients: 0 },
    faults: [{ at: 20_000, fault: { verb: "crash", member: 2, power: false } }],
    chaosMs: [40_000, 40_000],
    script: (run) => {
      for (const { disk } of run.world.replicas.slice(1))
        disk.model = { ...disk.model, unflushedMax: 8, flushMs: SLOW_FLUSH_MS, flushEveryMs: 60_000 };
      run.after(39_000, keepWriting(run, [0]));
      run.after(8_000, () => noteWrite(run, 1, "write at a slow member"));
      run.after(20_001, () => noteWrite(run, 0, "write after the crash"));
      run.after(28_000, () => noteWrite(run, 1, "write at a slow member after the crash"));
    },
    check: (run) => [
      ...expectNote(run, "write at a slow member", { most: 10_000 }),
      ...expectNote(run, "write after the crash", { most: 2 * SLOW_FLUSH_MS }),
      ...expectNote(run, "write at a slow member after the crash", { most: 10_000 }),
    ],
    ...parts,
  });
}

const LARGE_VALUE = "v".repeat(64 * 1024);

/**
 * Creates a scenario in which a member loses its disk and must copy a large state. The copy takes about 40 s. By then, only the
 * sources of the copy still have the blocks that were made since it began, which the member needs to catch up.
 */
function lostDiskOfLargeState(parts: Pick<Scenario, "name" | "about"> & Partial<Scenario>): Scenario {
  return defineScenario({
    rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 },
    tuning: { chunkBytes: 1400 },
    workload: { ...DEFAULT_WORKLOAD, thinkMs: 50 },
    faults: [{ at: 2_000, fault: { verb: "wipe", member: 0, restartMs: 50 } }],
    chaosMs: [60_000, 60_000],
    script: (run) => {
      const { network, replicas } = run.world;
      for (let nth = 0; nth < 20; nth++) run.submit(1, ["SET", `large${nth}`, LARGE_VALUE]);
      const isCopying = () => replicas[0]!.runtime?.transfer !== undefined;
      when(run, isCopying, () => {
        const { index } = replicas[1]!;
        // Each page of the manifest costs a request.
        network.slow(0, 200);
        const isCopied = () => run.recorder.restores > 0;
        when(run, isCopied, () => {
          network.slow(0, 1);
          run.note("commits during the copy", replicas[1]!.index - index);
        });
      });
      run.after(59_000, () => run.note("recovered", replicas[0]!.runtime?.availability === "ready" ? 1 : 0));
    },
    check: (run) => [
      ...expectNote(run, "commits during the copy", { least: 500 }),
      ...expectNote(run, "recovered", { least: 1 }),
      ...expectThat(run.recorder.restores === 1, "no-progress", `${run.recorder.restores} copies of the state`),
    ],
    ...parts,
  });
}

const lostDiskOfLargeStateCrash: Scenario = lostDiskOfLargeState({
  name: "lost-disk-of-large-state",
  about: "a state takes long to copy, and only its source still has the blocks since then: one copy suffices",
});

const lostDiskOfLargeStateByzantine: Scenario = lostDiskOfLargeState({
  name: "lost-disk-of-large-state-byzantine",
  about: "the same while a Byzantine member reports that it has, or has forgotten, all blocks",
  stakes: equalStakes(6),
  fault: { crash: 1, byzantine: 1 },
  adversaries: { members: [5], behaviours: ["misreport"] },
});

const quorumNeedsLateMember: Scenario = defineScenario({
  name: "quorum-needs-late-member",
  about: "a member needs another one's state, and without it no quorum can make a checkpoint",
  stakes: equalStakes(4),
  fault: { crash: 0, byzantine: 1 },
  rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 },
  faults: [
    { at: 500, fault: { verb: "partition", groups: [[0], [1, 2, 3]] } },
    { at: 3_000, fault: { verb: "crash", member: 3, power: false } },
    { at: 3_000, fault: { verb: "heal" } },
    { at: 9_000, fault: { verb: "restart", member: 3 } },
  ],
  chaosMs: [10_000, 10_000],
  script: (run) =>
    run.after(8_000, () => run.note("recovered", run.world.replicas[0]!.index > 0 ? run.recorder.restores : 0)),
  check: (run) => expectNote(run, "recovered", { least: 1 }),
});

const answerNamesErasedBlock = defineScenario({
  name: "answer-names-erased-block",
  about: "the answers to a recovery name a block that a power loss then erases everywhere: the recovery still ends",
  delays: { kind: "constant", ms: 1 },
  disk: { syncMs: 0.5, syncTailMs: 0, flushEveryMs: 50 },
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  faults: [{ at: 6_000, fault: { verb: "wipe", member: 0, restartMs: 1 } }],
  chaosMs: [12_000, 12_000],
  script(run) {
    const { network, replicas } = run.world;
    const lost = replicas[0]!;
    const { model } = lost.disk;
    for (let nth = 0; nth < 20; nth++)
      run.after(1_000 + 20 * nth, () => run.submit(1, ["SET", `key${nth}`, "v".repeat(nth < 10 ? 10_000 : 1)]));
    // The failing disk is slow. So its last block reaches the others after their last sync.
    run.after(1_400, () => {
      lost.disk.model = { ...model, syncMs: 200 };
      noteWrite(run, 1, "last");
    });
    // The catch-up takes about a second, so it has not reached that block when the others lose power.
    run.after(6_000, () => {
      lost.disk.model = model;
      network.bandwidth = { bytesPerSecond: 100_000, queueBytesMax: 2 ** 24 };
    });
    const answered = new Set<number>();
    network.tamper = (frame, from) => {
      if (frame[0] === RECOVERY) answered.add(from);
      return frame;
    };
    const losePower = (): void => {
      network.bandwidth = undefined;
      for (const other of replicas.slice(1)) {
        other.disk.losesUnsynced = true;
        other.crash();
        other.start();
      }
    };
    when(run, () => answered.size === 2, losePower);
    run.after(11_000, () => run.note("ready", Number(lost.runtime?.availability === "ready")));
  },
  check: (run) => expectNote(run, "ready", { least: 1 }),
});

export const DURABILITY: readonly Scenario[] = [
  crashPoints,
  crashPointsByzantine,
  powerLoss,
  lostDiskOfThree,
  lostDiskByzantine,
  lostDisksInTurn,
  lostDiskThenFull,
  lostDiskOfLargeStateCrash,
  lostDiskOfLargeStateByzantine,
  snapshotDuringRecovery,
  answerNamesErasedBlock,
  lostLogEnd,
  quorumNeedsLateMember,
  longFlush,
  slowStateDisks({ name: "slow-state-disks" }),
  slowStateDisks({ name: "slow-state-disks-byzantine", stakes: equalStakes(4), fault: { crash: 0, byzantine: 1 } }),
];
