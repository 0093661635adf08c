// Scenarios with faults in the middle of a recovery, a snapshot transfer or the withdrawal of a proposal. All members are honest.
import type { AuthorIndex } from "@quorate/core";
import { DETOUR } from "@quorate/engine/internals";
import type { TimedFault } from "../../fault/fault.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { FAST_DISK } from "../../world/disk.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import {
  expectEvents,
  expectNote,
  expectThat,
  keepWriting,
  noteWrite,
  rebootAt,
  undecidedRoundOf,
  when,
} from "./expect.ts";

const NO_CLIENTS = { ...DEFAULT_WORKLOAD, clients: 0 };
const A = 0;
const B = 1;
const C = 2;

/** Restarts a replica gracefully, so that its log keeps all records. */
function restart(run: ScenarioRun, member: AuthorIndex): void {
  const replica = run.world.replicas[member]!;
  replica.disk.sync(() => {
    replica.crash();
    replica.start();
  });
}

/**
 * Creates a scenario with the members A, B and C, in which C restarts twice during its recovery from a lost disk. First, B and C
 * acknowledge a write while A is down. Then B stops, C loses its disk, and A starts. C must not finish its recovery before B is
 * back, because only B still has that write.
 */
function restartsDuringRecovery(
  parts: Pick<Scenario, "name" | "about"> & Partial<Scenario>,
  before: readonly TimedFault[],
): Scenario {
  return defineScenario({
    workload: NO_CLIENTS,
    faults: [
      ...before,
      { at: 2_500, fault: { verb: "crash", member: A, power: false } },
      { at: 2_800, fault: { verb: "crash", member: B, power: false } },
      { at: 2_800, fault: { verb: "wipe", member: C, restartMs: 10 } },
      { at: 2_810, fault: { verb: "restart", member: A } },
      { at: 7_000, fault: { verb: "restart", member: B } },
    ],
    chaosMs: [9_000, 9_000],
    script: (run) => {
      for (let nth = 0; nth < 20; nth++) run.after(1_000 + 50 * nth, () => run.submit(C, ["SET", "x", nth]));
      run.after(2_600, () => noteWrite(run, B, "acknowledged after"));
      for (const at of [3_500, 6_000]) run.after(at, () => restart(run, C));
      run.after(6_500, () => run.submit(A, ["SET", "y", 1]));
      const isRecovering = () => Number(run.world.replicas[C]!.runtime?.availability === "recovering");
      run.after(6_900, () => run.note("recovers while B is down", isRecovering()));
      run.after(8_000, () => noteWrite(run, C, "write after the recovery"));
    },
    check: (run) => [
      ...expectNote(run, "acknowledged after", { most: 200 }),
      ...expectNote(run, "recovers while B is down", { least: 1 }),
      ...expectNote(run, "write after the recovery", { most: 200 }),
    ],
    ...parts,
  });
}

const restartDuringSecondRecovery = restartsDuringRecovery(
  {
    name: "restart-during-second-recovery",
    about: "a member fetches its block from an earlier recovery and restarts: it still waits for the missing member",
  },
  [{ at: 100, fault: { verb: "wipe", member: C, restartMs: 10 } }],
);

const restartReplaysCheckpoint = restartsDuringRecovery(
  {
    name: "restart-replays-checkpoint",
    about: "a recovering member replays checkpoints at a restart, and restarts again: it still waits",
    rules: { checkpointCommits: 8 },
    disk: { ...FAST_DISK, flushEveryMs: 2_000 },
  },
  [],
);

function isolate({ nemesis }: ScenarioRun, away: AuthorIndex): void {
  nemesis.apply({ verb: "heal" });
  nemesis.apply({ verb: "partition", groups: [[away], [A, B, C].filter((member) => member !== away)] });
}

/**
 * Creates a scenario in which first member C and then member A is cut off from the others. C is away for more than `gcDepth`
 * rounds. A is away for 300 rounds, and has blocks of its own that no other member has received. Meanwhile, a checkpoint lets B
 * and C delete rounds that A still holds. `end` is called to end the partition.
 */
function movingPartition(
  parts: Pick<Scenario, "name" | "about"> & Partial<Scenario>,
  end: (run: ScenarioRun) => void,
): Scenario {
  return defineScenario({
    delays: { kind: "even", from: 1, to: 2 },
    noticeMs: [5, 10],
    rules: { checkpointCommits: 1_024 },
    tuning: { bulkBytesMax: 10_000 },
    workload: NO_CLIENTS,
    chaosMs: [6_000, 6_000],
    script: (run) => {
      // A detour would give C the blocks of A that it must lack.
      run.world.network.tamper = (frame) => (frame[0] === DETOUR ? undefined : frame);
      const stop = keepWriting(run, [A, A, B]);
      const comeBack = () => {
        const { restores } = run.recorder;
        end(run);
        run.after(500, stop);
        run.after(500, () => run.note("snapshots of A", run.recorder.restores - restores));
      };
      const move = () => {
        // The held frames of A are lost when its links break.
        run.world.network.hold(A);
        run.after(10, () => {
          isolate(run, A);
          run.world.network.release(A);
        });
        when(run, () => undecidedRoundOf(run, B) > 1_200, comeBack);
      };
      run.after(50, () => isolate(run, C));
      when(run, () => undecidedRoundOf(run, B) > 900, move);
    },
    ...parts,
  });
}

const partitionMoves = movingPartition(
  {
    name: "partition-moves",
    about: "a partition moves from one member to another: the second member needs no snapshot, and the logs agree",
    // C takes a snapshot, and makes no block in the rounds that it missed.
    rules: { checkpointCommits: 128 },
    check: (run) => expectNote(run, "snapshots of A", { most: 0 }),
  },
  ({ nemesis }) => nemesis.apply({ verb: "heal" }),
);

const snapshotKeepsOwnBlocks = movingPartition(
  {
    name: "snapshot-keeps-own-blocks",
    about: "a member takes a snapshot while only one other member has its newest blocks: the logs agree",
    check: (run) => expectNote(run, "snapshots of A", { least: 1 }),
  },
  // B fetches the newest blocks of A, and sends the snapshot. Then A reaches only C, which lacks these blocks.
  (run) => {
    const { network } = run.world;
    const { restores } = run.recorder;
    network.block(A, B, false);
    const turnToC = () => {
      network.block(A, B, true);
      network.block(A, C, false);
      run.after(200, () => network.block(A, B, false));
    };
    when(run, () => run.recorder.restores > restores, turnToC);
  },
);

/**
 * A scenario in which a proposal gets its certificate just after its author has given up waiting for signatures, and has
 * withdrawn it. Its command must still be applied only once. The window for this race is about one message delay, so the scenario
 * tries twelve moments around the withdrawal.
 */
const withdrawnAndOrdered = defineScenario({
  name: "withdrawn-and-ordered",
  about: "a proposal gets its certificate just after its author withdrew it: its command is applied once",
  stakes: equalStakes(4),
  fault: { crash: 0, byzantine: 1 },
  rules: { gcDepth: 16, weakDepth: 8 },
  delays: { kind: "even", from: 10, to: 12 },
  workload: NO_CLIENTS,
  chaosMs: [25_000, 25_000],
  script: (run) => {
    for (let nth = 0; nth < 12; nth++)
      run.after(200 + 2_000 * nth, () => {
        run.world.network.hold(A);
        noteWrite(run, A, `write ${nth}`);
        run.after(30, () => {
          const { round } = run.world.replicas[A]!.runtime!.status();
          run.after(1_000, keepWriting(run, [B]));
          const release = () => run.after(4 * nth, () => run.world.network.release(A));
          when(run, () => undecidedRoundOf(run, A) >= round + 7, release);
        });
      });
  },
  check: (run) => Array.from({ length: 12 }, (_, nth) => expectNote(run, `write ${nth}`, { most: 1_900 })).flat(),
});

const withdrawnKeepsOrder = defineScenario({
  name: "withdrawn-keeps-order",
  about: "a proposal is withdrawn while a later command waits: the two commands are applied in their order",
  stakes: equalStakes(4),
  fault: { crash: 0, byzantine: 1 },
  rules: { gcDepth: 32, weakDepth: 16 },
  workload: NO_CLIENTS,
  faults: [
    { at: 100, fault: { verb: "hold", from: [A] } },
    { at: 700, fault: { verb: "release", from: [A] } },
  ],
  chaosMs: [3_000, 3_000],
  script: (run) => {
    run.after(1_000, keepWriting(run, [B, C]));
    run.after(101, () => noteWrite(run, A, "first"));
    run.after(150, () => noteWrite(run, A, "second"));
  },
  check: (run) => [...expectNote(run, "first", { most: 2_000 }), ...expectNote(run, "second", { most: 2_000 })],
});

const blocksBelowHorizon = defineScenario({
  name: "blocks-below-horizon",
  about: "the blocks of a member fall below the horizon one after the other: each command is answered, and in order",
  rules: { gcDepth: 16, weakDepth: 8 },
  workload: NO_CLIENTS,
  faults: [
    { at: 100, fault: { verb: "hold", from: [A] } },
    { at: 1_000, fault: { verb: "release", from: [A] } },
  ],
  script: (run) => {
    run.after(1_500, keepWriting(run, [B, C]));
    for (let nth = 0; nth < 4; nth++) run.after(110 + 40 * nth, () => noteWrite(run, A, `write ${nth}`));
  },
  check: (run) => [0, 1, 2, 3].flatMap((nth) => expectNote(run, `write ${nth}`, { most: 1_500 })),
});

const disksReplacedInTurn = defineScenario({
  name: "disks-replaced-in-turn",
  about:
    "all logs begin with a snapshot when the last disk is replaced: the members report the gap, and send a snapshot",
  rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 },
  disk: { ...FAST_DISK, segmentRecords: 300 },
  workload: NO_CLIENTS,
  faults: [A, B, C].map((member) => ({ at: 2_000 + 2_000 * member, fault: { verb: "wipe", member, restartMs: 10 } })),
  chaosMs: [9_000, 9_000],
  script: (run) => {
    run.after(1_500, keepWriting(run, [A, B]));
    run.after(5_500, () => restart(run, A));
    run.after(8_000, () => noteWrite(run, C, "write at the last member"));
  },
  check: (run) => expectNote(run, "write at the last member", { most: 200 }),
});

/**
 * Creates a scenario with seven members in Byzantine mode, in which member 1 recovers from a lost disk while member 0 is away.
 * Then member 0 returns and two other members crash, so that a quorum needs both member 0 and member 1. `leave` and `comeBack`
 * are the faults that take member 0 away and bring it back.
 */
function signerAfterLostDisk(name: string, about: string, [leave, comeBack]: readonly TimedFault["fault"][]): Scenario {
  return defineScenario({
    name,
    about,
    stakes: equalStakes(7),
    fault: { crash: 1, byzantine: 1 },
    workload: NO_CLIENTS,
    faults: [
      { at: 500, fault: leave! },
      { at: 1_000, fault: { verb: "wipe", member: 1, restartMs: 10 } },
      { at: 2_000, fault: { verb: "crash", member: 5, power: false } },
      { at: 2_000, fault: { verb: "crash", member: 6, power: false } },
      { at: 2_000, fault: comeBack! },
    ],
    chaosMs: [5_000, 5_000],
    script: (run) => {
      run.after(2_500, keepWriting(run, [2]));
      run.after(3_000, () => noteWrite(run, 2, "write with five members"));
    },
    check: (run) => expectNote(run, "write with five members", { most: 1_000 }),
  });
}

const signerMeetsOldChain = signerAfterLostDisk(
  "recovered-signer-old-chain",
  "a member returns whose chain ended before another member's recovery: the two form a quorum with three others",
  [
    { verb: "crash", member: 0, power: false },
    { verb: "restart", member: 0 },
  ],
);

const signerMeetsOldProposal = signerAfterLostDisk(
  "recovered-signer-old-proposal",
  "a proposal arrives that a recovered member cannot sign: its author withdraws it, and the cluster continues",
  [
    { verb: "hold", from: [0] },
    { verb: "release", from: [0] },
  ],
);

/**
 * A scenario in which a member is paused for 20 s, and then reads the keep-alives that have waited during the pause, just before
 * its links break. The member must not mistake the pause for the usual delay of messages.
 */
const longPause = defineScenario({
  name: "long-pause",
  about: "a member that was paused for long does not take the pause for the usual delay of messages",
  stakes: equalStakes(4),
  fault: { crash: 0, byzantine: 1 },
  workload: NO_CLIENTS,
  faults: [
    { at: 2_000, fault: { verb: "pause", member: A } },
    { at: 22_000, fault: { verb: "resume", member: A } },
    { at: 22_001, fault: { verb: "partition", groups: [[A], [1, 2, 3]] } },
    { at: 22_500, fault: { verb: "heal" } },
  ],
  chaosMs: [120_000, 120_000],
  script: (run) => run.after(22_002, () => noteWrite(run, A, "write after the pause")),
  check: (run) => expectNote(run, "write after the pause", { most: 3_000 }),
});

const initialMemberLosesPower = defineScenario({
  name: "initial-member-loses-power",
  about:
    "an initial member has applied a commit, and loses power before it has synced a block: it has written no state, and needs no recovery",
  workload: NO_CLIENTS,
  faults: [
    { at: 0, fault: { verb: "slow", member: C, factor: 1, iterationMs: 0, syncMs: 5_000, forMs: 500 } },
    { at: 500, fault: { verb: "crash", member: C, power: true } },
    { at: 500, fault: { verb: "crash", member: B, power: false } },
    { at: 600, fault: { verb: "restart", member: C } },
  ],
  chaosMs: [3_000, 3_000],
  script: (run) => {
    const { disk } = run.world.replicas[C]!;
    disk.losesUnsynced = true;
    run.submit(A, ["SET", "x", 1]);
    run.after(499, () => {
      run.note("commits in memory", run.world.replicas[C]!.index);
      run.note("commits on the disk", disk.state?.index ?? 0);
    });
    run.after(2_000, () => noteWrite(run, A, "write without the third member"));
  },
  check: (run) => [
    ...expectNote(run, "commits in memory", { least: 1 }),
    ...expectNote(run, "commits on the disk", { most: 0 }),
    ...expectEvents(run, "recovery-started", 0, 0),
    ...expectNote(run, "write without the third member", { most: 200 }),
  ],
});

const restartsAroundSnapshot = defineScenario({
  name: "restarts-around-snapshot",
  about: "a member restarts during a snapshot, and again before it has the blocks since the next one: it catches up",
  rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 },
  faults: [
    rebootAt("snapshot-chosen"),
    rebootAt("snapshot-restored"),
    { at: 50, fault: { verb: "crash", member: C, power: false } },
    { at: 1_200, fault: { verb: "restart", member: C } },
  ],
  check: (run) => [...expectEvents(run, "crash-during-snapshot", 1), ...expectEvents(run, "snapshot-resumed", 1)],
});

const restartAfterWithdrawal = defineScenario({
  name: "restart-after-withdrawal",
  about: "a member withdraws its proposal and restarts before it makes the next one: it writes again",
  stakes: equalStakes(4),
  fault: { crash: 0, byzantine: 1 },
  rules: { gcDepth: 32, weakDepth: 16 },
  workload: NO_CLIENTS,
  faults: [rebootAt("proposal-withdrawn"), { at: 100, fault: { verb: "hold", from: [A] } }],
  chaosMs: [1_500, 1_500],
  calmMs: 1_000,
  script: (run) => {
    run.after(1_500, keepWriting(run, [B, C]));
    run.after(101, () => run.submit(A, ["SET", "withdrawn", 1]));
    run.after(2_000, () => noteWrite(run, A, "write after the restart"));
  },
  check: (run) => [
    ...expectEvents(run, "crash-after-withdrawal", 1),
    ...expectNote(run, "write after the restart", { most: 500 }),
  ],
});

const commandsOvertaken = defineScenario({
  name: "commands-overtaken",
  about: "an own block falls below the horizon, and a later one is ordered: the earlier command is never applied",
  rules: { gcDepth: 16, weakDepth: 8 },
  workload: NO_CLIENTS,
  faults: [{ at: 100, fault: { verb: "hold", from: [A] } }],
  script: (run) => {
    run.after(1_500, keepWriting(run, [B, C]));
    run.after(110, () => {
      const round = undecidedRoundOf(run, B);
      const after = (rounds: number, then: () => void) =>
        when(run, () => undecidedRoundOf(run, B) >= round + rounds, then);
      noteWrite(run, A, "earlier");
      after(12, () => noteWrite(run, A, "later"));
      after(18, () => run.world.network.release(A));
    });
  },
  check: (run) => [
    ...expectEvents(run, "commands-overtaken", 1),
    ...expectThat(!run.notes.has("earlier"), "safety", "the overtaken command was applied"),
    ...expectNote(run, "later", { most: 500 }),
  ],
});

export const TRANSITIONS: readonly Scenario[] = [
  restartDuringSecondRecovery,
  restartReplaysCheckpoint,
  partitionMoves,
  snapshotKeepsOwnBlocks,
  withdrawnAndOrdered,
  withdrawnKeepsOrder,
  blocksBelowHorizon,
  disksReplacedInTurn,
  signerMeetsOldChain,
  signerMeetsOldProposal,
  longPause,
  initialMemberLosesPower,
  restartsAroundSnapshot,
  restartAfterWithdrawal,
  commandsOvertaken,
];
