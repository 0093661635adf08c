// One member applies commits much more slowly than the others make them, and then the cluster needs that member.
import type { Millis } from "@quorate/core";
import type { TimedFault } from "../../fault/fault.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { randomSlowScenario } from "../random-slow-members.ts";
import { defineScenario, equalStakes, type Scenario, type Violation } from "../scenario.ts";
import { expectEvents, expectNote, keepWriting } from "./expect.ts";

const SLOW = 2;
const WRITER = 1;
const VALUE = "v".repeat(1_000);
const BLOCK_BYTES_MAX = 20_000;
const DEATH_MS: Millis = 3_000;
const END_MS: Millis = 7_000;
const SAMPLE_MS: Millis = 10;

const slowdown = (commitMs: Millis): TimedFault => ({
  at: 0,
  fault: { verb: "slow", member: SLOW, factor: 1, iterationMs: 0, syncMs: 0, commitMs, forMs: 10 * END_MS },
});
const DEATH: TimedFault = { at: DEATH_MS, fault: { verb: "crash", member: 0, power: false } };

const noteLargest = (run: ScenarioRun, name: string, value: number): void =>
  run.note(name, Math.max(value, run.notes.get(name) ?? 0));

/** Writes through a quick member, and notes the longest time between two replies, and the writes before and after the death. */
function write(run: ScenarioRun, repliedAt: Millis, keys = 1, count = 0): void {
  // The first writes of a new epoch show the pause before it.
  const { epoch } = run.world.replicas[WRITER]!.machine.membership;
  if (run.now >= run.scenario.chaosMs[0]) return;
  run.note("last epoch under load", epoch);
  if (epoch > 0 && run.world.replicas[WRITER]!.runtime!.status().round > 100) return;
  run.submit(WRITER, ["SET", `large ${count % keys}`, VALUE + run.clients.unique()], () => {
    const period = run.now < run.clientsAt + DEATH_MS ? "writes before" : "writes afterwards";
    run.note(period, (run.notes.get(period) ?? 0) + 1);
    noteLargest(run, "longest pause", run.now - repliedAt);
    write(run, run.now, keys, count + 1);
  });
}

function watchBacklog(run: ScenarioRun): void {
  const status = run.world.replicas[SLOW]!.runtime?.status();
  if (status !== undefined) {
    noteLargest(run, "bytes in memory", status.blockBytes);
    noteLargest(run, "largest backlog", status.backlogBytes);
    run.note(run.now < run.clientsAt + DEATH_MS ? "backlog at the death" : "last backlog", status.backlogBytes);
    noteLargest(run, "reported as not voting", Number(run.now > 1_000 && !canVote(run)));
  }
  if (run.now < run.scenario.chaosMs[0]) run.after(SAMPLE_MS, () => watchBacklog(run));
}

const canVote = ({ world }: ScenarioRun): boolean =>
  world.replicas[WRITER]!.runtime?.status().members[SLOW]?.canVote === true;

const keepsWriting = (run: ScenarioRun): readonly Violation[] => [
  ...expectNote(run, "longest pause", { most: 1_000 }),
  ...expectNote(run, "bytes in memory", { most: 2 * BLOCK_BYTES_MAX }),
  ...expectNote(run, "writes afterwards", { least: 40 }),
];

/** A write takes less than a third of this time. */
const COMMIT_MS: Millis = 25;
const TUNING = { blockBytesMax: BLOCK_BYTES_MAX, bulkBytesMax: 10_000, keepAliveMs: 100 };

const slowSpare = defineScenario({
  name: "slow-spare",
  about: "a member keeps voting with a backlog in its log, and that backlog shrinks when another member has died",
  delays: { kind: "constant", ms: 3 },
  noticeMs: [20, 50],
  tuning: TUNING,
  workload: { ...DEFAULT_WORKLOAD, clients: 1, thinkMs: 200 },
  faults: [slowdown(COMMIT_MS), DEATH],
  chaosMs: [END_MS, END_MS],
  pauseMsMax: 1_000,
  script(run) {
    run.after(200, () => write(run, run.now));
    watchBacklog(run);
  },
  check: (run) => [
    ...keepsWriting(run),
    ...expectNote(run, "backlog at the death", { least: 5 * BLOCK_BYTES_MAX }),
    ...expectNote(run, "last backlog", { most: 0.9 * run.notes.get("backlog at the death")! }),
    ...expectNote(run, "reported as not voting", { most: 0 }),
  ],
});

/** Five members have a window of 32 rounds. One slow member dies, and the quorum then needs another one, which is six times too slow. */
const windowInDebt: Scenario = {
  ...randomSlowScenario(183),
  name: "window-in-debt",
  about: "writes continue although one commit needs a whole window of blocks from a member without credit",
};

const BACKLOG_BYTES_MAX = 200_000;

const shortcut: Scenario = {
  ...slowSpare,
  name: "shortcut",
  about: "a slow member shortens its backlog by snapshots before it is full, and votes while it copies them",
  tuning: { ...TUNING, backlogBytesMax: BACKLOG_BYTES_MAX, chunkBytes: 256 },
  faults: [
    slowdown(COMMIT_MS),
    // Members count from the slow one, so this is member 0.
    {
      at: DEATH_MS,
      fault: {
        verb: "aim",
        event: "snapshot-chosen",
        times: 1,
        faults: [{ at: 0, fault: { verb: "crash", member: 1, power: false } }],
      },
    },
  ],
  check: (run) => [
    ...keepsWriting(run),
    ...expectEvents(run, "shortcut-taken", 2),
    ...expectNote(run, "largest backlog", { most: BACKLOG_BYTES_MAX - 1 }),
    ...expectNote(run, "reported as not voting", { most: 0 }),
  ],
};

const stall = defineScenario({
  name: "stall-without-shortcut",
  about: "a quick member applies its backlog after one commit has stalled, and so keeps its clients",
  delays: { kind: "constant", ms: 3 },
  noticeMs: [20, 50],
  commitMs: [3, 3, 3],
  workload: { ...DEFAULT_WORKLOAD, clients: 1, thinkMs: 1_000 },
  faults: [
    {
      at: 500,
      fault: { verb: "slow", member: SLOW, factor: 1, iterationMs: 0, syncMs: 0, commitMs: 2_500, forMs: 12 },
    },
  ],
  chaosMs: [4_500, 4_500],
  script: (run) => run.after(200, () => keepWriting(run, [0, WRITER, SLOW])),
  check: (run) => expectEvents(run, "shortcut-wanted", 0, 0),
});

const cut: Scenario = {
  ...stall,
  name: "cut-without-shortcut",
  about: "a quick member applies its backlog after it was cut off for seconds, although none of its commands waits",
  faults: [
    { at: 500, fault: { verb: "partition", groups: [[0, WRITER], [SLOW]] } },
    { at: 3_500, fault: { verb: "heal" } },
  ],
  script: (run) => run.after(200, () => keepWriting(run, [0, WRITER])),
};

/** The quick members reach each other only through the slow one. Its votes cannot slow them down, so its backlog fills during a copy. */
const slowBridge: Scenario = {
  ...slowSpare,
  name: "slow-bridge",
  about: "writes continue while the member between the ends of a dead link copies a snapshot with a full backlog",
  tuning: { ...TUNING, backlogBytesMax: BACKLOG_BYTES_MAX, chunkBytes: 2048, snapshotBytesPerSecond: 10_000 },
  faults: [slowdown(60), { at: 1_400, fault: { verb: "cut", ends: [0, WRITER], isOneWay: false } }],
  script: (run) => run.after(200, () => write(run, run.now, 60)),
  check: (run) => [...expectEvents(run, "backlog-full", 1), ...expectNote(run, "longest pause", { most: 1_000 })],
};

const replacement = (change: "replace" | "spare"): readonly TimedFault[] => [
  { ...DEATH, at: 1_700 },
  { at: 1_800, fault: { verb: "change", change, member: 0 } },
];

const waitForBacklog = (change: "replace" | "spare"): Scenario => ({
  ...slowSpare,
  name: `${change}-waits-for-backlog`,
  about: "a new member gets the seat of a dead one only when the slow member can sign the last state within seconds",
  spares: 1,
  faults: [slowdown(COMMIT_MS), ...replacement(change)],
  ending: { fates: [{ member: 0, fate: "down" }] },
  chaosMs: [2 * END_MS, 2 * END_MS],
  check: (run) => [
    ...expectEvents(run, "change-delayed", 1),
    ...expectEvents(run, "epoch-started", 3),
    ...expectNote(run, "longest pause", { most: 3_000 }),
    ...expectNote(run, "last epoch under load", { least: 1 }),
  ],
});

const replace = waitForBacklog("replace");

export const SLOW_MEMBERS: readonly Scenario[] = [
  slowSpare,
  { ...slowSpare, name: "slow-spare-byzantine", stakes: equalStakes(4), fault: { crash: 0, byzantine: 1 } },
  {
    ...slowSpare,
    name: "slow-spare-in-window",
    about: `${slowSpare.about}, with a window`,
    window: 9,
    tuning: { ...TUNING, roundMs: 3 },
  },
  shortcut,
  {
    ...slowSpare,
    name: "restart-with-backlog",
    about: "a member restarts with a backlog that takes longer than a start may, and votes before it has applied it",
    faults: [slowdown(100), { at: 800, fault: { verb: "reboot", member: SLOW } }, { ...DEATH, at: END_MS }],
    chaosMs: [END_MS + 2_000, END_MS + 2_000],
    check: (run) => expectNote(run, "longest pause", { most: 1_000 }),
  },
  {
    ...slowSpare,
    name: "full-backlog",
    about: "a member whose backlog is full stops voting and says so, and the others continue",
    tuning: { ...TUNING, backlogBytesMax: BLOCK_BYTES_MAX },
    faults: [slowdown(COMMIT_MS)],
    check: (run) => [
      ...keepsWriting(run),
      ...expectEvents(run, "backlog-full", 1),
      ...expectNote(run, "largest backlog", { most: 3 * BLOCK_BYTES_MAX }),
      ...expectNote(run, "reported as not voting", { least: 1 }),
    ],
  },
  slowBridge,
  {
    ...slowBridge,
    name: "slow-bridge-byzantine",
    stakes: equalStakes(4),
    fault: { crash: 0, byzantine: 1 },
    faults: [slowdown(60), { at: 2_000, fault: { verb: "cut", ends: [0, WRITER], isOneWay: false } }],
    chaosMs: [END_MS + 2_000, END_MS + 2_000],
  },
  windowInDebt,
  stall,
  cut,
  replace,
  waitForBacklog("spare"),
  {
    ...replace,
    name: "replace-after-long-copy",
    about: "a dead member is replaced under load, although a shortcut of the slow member takes seconds",
    tuning: { ...TUNING, chunkBytes: 2048, snapshotBytesPerSecond: 35_000 },
    faults: [slowdown(4 * COMMIT_MS), ...replacement("replace")],
    chaosMs: [3 * END_MS, 3 * END_MS],
    script: (run) => run.after(200, () => write(run, run.now, 30)),
    check: (run) => [...replace.check!(run), ...expectEvents(run, "shortcut-taken", 1)],
  },
];
