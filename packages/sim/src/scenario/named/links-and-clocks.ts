// Scenarios with late frames, partitions and wrong clocks.
import { staysDown } from "../../fault/ending.ts";
import type { TimedFault } from "../../fault/fault.ts";
import { readMostly } from "../../machine/exercises/data.ts";
import { expiringKeys } from "../../machine/exercises/deadlines.ts";
import { machineWorkload } from "../../machine/machine-workload.ts";
import { replyValue, wordsOf } from "../../machine/words.ts";
import { createRng } from "../../rng.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { WALL_EPOCH_MS } from "../../world/clock.ts";
import { randomFaults } from "../random-faults.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectNote, expectThat, noteWrite, when } from "./expect.ts";

const lateFrames: Scenario = defineScenario({
  name: "late-frames",
  about:
    "the frames of one member arrive late, some too late to be ordered: every command is applied once, everywhere alike",
  stakes: equalStakes(5),
  fault: { crash: 2, byzantine: 0 },
  rules: { gcDepth: 32, weakDepth: 16, checkpointCommits: 16 },
  workload: { ...DEFAULT_WORKLOAD, clients: 10, rawShare: 0.7, thinkMs: 1, timeoutMs: 1_500 },
  faults: [130, 130, 1_000, 130].flatMap((lastsMs, nth) => [
    { at: 300 + 1_200 * nth, fault: { verb: "hold" as const, from: [nth] } },
    { at: 300 + 1_200 * nth + lastsMs, fault: { verb: "release" as const, from: [nth] } },
  ]),
  chaosMs: [5_000, 20_000],
  rounds: 150,
});

const halves: Scenario = defineScenario({
  name: "split-in-halves",
  about: "four members are partitioned two and two for 30 s: no half commits, and then all go on at once",
  stakes: equalStakes(4),
  fault: { crash: 1, byzantine: 0 },
  workload: { ...DEFAULT_WORKLOAD, clients: 4, thinkMs: 20 },
  faults: [
    {
      at: 1_000,
      fault: {
        verb: "partition",
        groups: [
          [0, 1],
          [2, 3],
        ],
      },
    },
    { at: 31_000, fault: { verb: "heal" } },
  ],
  chaosMs: [36_000, 36_000],
  script: (run) => {
    run.after(1_500, () => run.note("commits by then", run.recorder.highest));
    run.after(30_990, () => {
      run.note("commits while partitioned", run.recorder.highest - run.notes.get("commits by then")!);
      when(
        run,
        () => run.recorder.highest > run.notes.get("commits by then")!,
        () => run.note("first commit after, in ms", run.now - run.clientsAt - 31_000),
      );
    });
  },
  check: (run) => [
    ...expectNote(run, "commits while partitioned", { most: 0 }),
    ...expectNote(run, "first commit after, in ms", { most: 1_500 }),
  ],
});

const staleRead: Scenario = defineScenario({
  name: "stale-read",
  about: "clients of members that were partitioned, paused and restarted never read an old value",
  stakes: equalStakes(5),
  fault: { crash: 2, byzantine: 0 },
  workload: {
    ...DEFAULT_WORKLOAD,
    clients: 8,
    keys: 1,
    thinkMs: 2,
    roam: 0.5,
  },
  uses: machineWorkload({ exercises: [{ of: readMostly, weight: 1 }] }),
  faults: Array.from({ length: 8 }, (_, nth) => nth).flatMap((nth) => [
    {
      at: 200 + nth * 500,
      fault: {
        verb: "partition" as const,
        groups: [
          [nth % 5, (nth + 1) % 5],
          [(nth + 2) % 5, (nth + 3) % 5, (nth + 4) % 5],
        ],
      },
    },
    { at: 350 + nth * 500, fault: { verb: "pause" as const, member: (nth + 2) % 5 } },
    { at: 450 + nth * 500, fault: { verb: "heal" as const } },
    { at: 500 + nth * 500, fault: { verb: "resume" as const, member: (nth + 2) % 5 } },
    { at: 560 + nth * 500, fault: { verb: "crash-at" as const, member: nth % 5, action: 5, restartMs: 30 } },
  ]),
  chaosMs: [4_500, 20_000],
});

const mix: Scenario = defineScenario({
  name: "jepsen-mix",
  about: "registers, lists and transactions during crashes, pauses, partitions, and faults of clocks and disks",
  stakes: equalStakes(5),
  fault: { crash: 2, byzantine: 0 },
  rules: { gcDepth: 128, weakDepth: 64, checkpointCommits: 64 },
  workload: { ...DEFAULT_WORKLOAD, clients: 8, thinkMs: 10 },
  faults: randomFaults({ members: 5, count: 40, withinMs: 18_000, lastsMs: 1_500 }, createRng("jepsen-mix")),
  chaosMs: [20_000, 60_000],
});

/** The amount by which the scenarios set a clock wrong. It is larger than any time to live in the exercises. */
const WRONG_MS = 30_000;

const wrongClock: Scenario = defineScenario({
  name: "wrong-clock",
  about:
    "the clock of one member of three is wrong by half a minute: writes go on, and log time follows the other clocks",
  workload: { ...DEFAULT_WORKLOAD, clients: 6 },
  uses: machineWorkload({ exercises: [{ of: expiringKeys, weight: 1 }] }),
  faults: [
    { at: 500, fault: { verb: "jump", member: 0, by: WRONG_MS } },
    { at: 2_500, fault: { verb: "jump", member: 0, by: -2 * WRONG_MS } },
  ],
  chaosMs: [4_500, 4_500],
  script: (run) => {
    for (let at = 600; at < 4_500; at += 100)
      run.after(at, () => {
        const error = Math.abs(run.world.replicas[1]!.runtime!.logTime - WALL_EPOCH_MS - run.now);
        run.note("log time is wrong by", Math.max(error, run.notes.get("log time is wrong by") ?? 0));
      });
  },
  check: (run) => [
    ...expectNote(run, "log time is wrong by", { most: 500 }),
    ...expectThat(run.operations > 500, "no-progress", `only ${run.operations} operations`),
  ],
});

const allClocksWrong: Scenario = defineScenario({
  name: "all-clocks-wrong",
  about: "all clocks are ahead for some time and then right again, four times: writes go on",
  workload: { ...DEFAULT_WORKLOAD, clients: 4 },
  faults: wrongTogether(3),
  chaosMs: [14_000, 14_000],
  script: (run) => {
    run.note("longest pause", 0);
    let operations = 0;
    let since = run.now;
    const look = (): void => {
      if (run.operations > operations) [operations, since] = [run.operations, run.now];
      run.note("longest pause", Math.max(run.notes.get("longest pause")!, run.now - since));
      if (run.now < run.clientsAt + 14_000) run.after(10, look);
    };
    look();
  },
  check: (run) => expectNote(run, "longest pause", { most: 500 }),
});

const allClocksWrongByzantine: Scenario = {
  ...allClocksWrong,
  name: "all-clocks-wrong-byzantine",
  about: "the same with signed blocks: those that are under way when the clocks go back are signed",
  stakes: equalStakes(4),
  fault: { crash: 0, byzantine: 1 },
  faults: wrongTogether(4),
};

const DAY_MS = 86_400_000;

/**
 * Performs a linearizable read at a member, and records the number that it returns as the measurement `name`, for the scenario's
 * check.
 */
function noteRead(run: ScenarioRun, name: string, member: number, words: readonly string[]): void {
  run.world.replicas[member]!.read(wordsOf(words), (answer) => {
    if (answer.kind === "reply") run.note(name, Number(replyValue(answer.reply)));
  });
}

const logTimeAhead = (run: ScenarioRun, member: number): number =>
  run.world.replicas[member]!.runtime!.logTime - WALL_EPOCH_MS - run.now;

const clockMinority: Scenario = defineScenario({
  name: "clock-minority",
  about:
    "two clocks of five are a year ahead, and one of these members restarts and hears two right clocks last: no key expires",
  stakes: equalStakes(5),
  fault: { crash: 2, byzantine: 0 },
  workload: { ...DEFAULT_WORKLOAD, clients: 2, thinkMs: 200 },
  faults: [
    ...[0, 1].map((member): TimedFault => ({ at: 200, fault: { verb: "jump", member, by: 365 * DAY_MS } })),
    { at: 1_500, fault: { verb: "crash", member: 0, power: false } },
    { at: 1_500, fault: { verb: "hold", from: [3, 4] } },
    { at: 1_600, fault: { verb: "restart", member: 0 } },
    { at: 4_000, fault: { verb: "release", from: [3, 4] } },
  ],
  chaosMs: [5_000, 5_000],
  script: (run) => {
    run.submit(2, ["SET", "session", "1", "EX", "86400"]);
    for (let at = 1_700; at < 4_000; at += 200) run.after(at, () => run.submit(0, ["SET", "at", run.now]));
    run.after(4_500, () => {
      run.note("log time is ahead by", logTimeAhead(run, 2));
      noteRead(run, "keys at a member with a wrong clock", 0, ["EXISTS", "session"]);
    });
  },
  check: (run) => [
    ...expectNote(run, "log time is ahead by", { most: 100 }),
    ...expectNote(run, "keys at a member with a wrong clock", { least: 1 }),
  ],
});

/**
 * Measures how long four things last that should each end after two seconds: a lock, a key with a time to live, a key with a Unix
 * expiry time, and a timer. It creates them, and records each duration for the scenario's check. It polls a replica's state
 * directly, so the measurement causes no commit.
 */
function noteDurations(run: ScenarioRun, name: string): void {
  const since = run.now;
  const note = (kind: string, isOver: () => boolean) => () =>
    when(run, isOver, () => run.note(`${kind} ${name}`, run.now - since));
  const exists = (key: string): boolean => {
    const answer = run.world.replicas[2]!.machine.query(wordsOf(["EXISTS", key + name]), 0);
    return "reply" in answer && replyValue(answer.reply) === 1;
  };
  const unixTime = Math.round(WALL_EPOCH_MS + since + 2_000);
  run.submit(
    2,
    ["LOCK.TRY", `lock${name}`, "owner", 2_000],
    note("lock", () => !exists("lock")),
  );
  run.submit(
    2,
    ["SET", `key${name}`, 1, "PX", 2_000],
    note("key", () => !exists("key")),
  );
  run.submit(
    2,
    ["SET", `unix${name}`, 1, "PXAT", unixTime],
    note("Unix time", () => !exists("unix")),
  );
  run.submit(
    2,
    ["TIMER.SET", name, 2_000, "SET", `timer${name}`, 1],
    note("timer", () => exists("timer")),
  );
}

/** Returns faults that set the clocks of all members but the last ahead by `by` milliseconds, for two seconds. */
function mostAhead(members: number, by: number): readonly TimedFault[] {
  return Array.from({ length: members - 1 }, (_, member): readonly TimedFault[] => [
    { at: 200, fault: { verb: "jump", member, by } },
    { at: 2_200, fault: { verb: "jump", member, by: -by } },
  ]).flat();
}

const timeJump: Scenario = defineScenario({
  name: "time-jump",
  about:
    "most clocks are a day ahead for two seconds: afterwards locks, keys and timers last their duration, also after all members restart",
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  faults: [...mostAhead(3, DAY_MS), { at: 40_000, fault: { verb: "blackout", restartMs: 100 } }],
  chaosMs: [58_000, 58_000],
  script: (run) => {
    run.after(2_000, () => run.submit(0, ["SET", "at", run.now]));
    run.after(6_000, () => noteDurations(run, "after the jump"));
    run.after(9_000, () => run.submit(0, ["SET", "long", 1, "PX", 40_000]));
    run.after(43_000, () => noteDurations(run, "after the restart"));
    run.after(48_500, () => noteRead(run, "long keys before their time", 1, ["EXISTS", "long"]));
    run.after(56_000, () => noteRead(run, "long keys after their time", 1, ["EXISTS", "long"]));
    run.after(57_000, () => run.note("log time is ahead by", logTimeAhead(run, 2)));
  },
  check: (run) => [
    ...expectNote(run, "log time is ahead by", { least: DAY_MS - 60_000 }),
    ...["lock", "key", "Unix time", "timer"].flatMap((kind) =>
      ["after the jump", "after the restart"].flatMap((name) =>
        expectNote(run, `${kind} ${name}`, { least: 2_000, most: 2_400 }),
      ),
    ),
    ...expectNote(run, "long keys before their time", { least: 1 }),
    ...expectNote(run, "long keys after their time", { most: 0 }),
  ],
});

const timeJumpByzantine: Scenario = {
  ...timeJump,
  name: "time-jump-byzantine",
  about: "the same with signed blocks: members sign stamps that are a day ahead of their clocks",
  stakes: equalStakes(4),
  fault: { crash: 0, byzantine: 1 },
  faults: [...mostAhead(4, DAY_MS), { at: 40_000, fault: { verb: "blackout", restartMs: 100 } }],
};

const timeReturns: Scenario = defineScenario({
  name: "time-returns",
  about: "log time has jumped three seconds ahead, and meets the clocks again within a minute of writes",
  workload: { ...DEFAULT_WORKLOAD, clients: 1, thinkMs: 500 },
  faults: mostAhead(3, 3_000),
  chaosMs: [60_000, 60_000],
  script: (run) => {
    for (const at of [2_000, 10_000, 59_000])
      run.after(at, () =>
        run.submit(2, ["SET", "at", run.now], () => run.note(`ahead at ${at}`, logTimeAhead(run, 2))),
      );
  },
  check: (run) => [
    ...expectNote(run, "ahead at 10000", { least: 1_500 }),
    ...expectNote(run, "ahead at 59000", { least: -100, most: 0 }),
  ],
});

/**
 * A regression scenario in which a member's clock runs fast during a partition. It reproduces seed 106 of the random scenario
 * `members`.
 */
const fastClockInPartition: Scenario = defineScenario({
  name: "fast-clock-in-partition",
  about: "a clock runs fast in a partition, and two members stay down afterwards: the others sign its blocks at once",
  stakes: [3, 3, 2, 2, 2, 2],
  fault: { crash: 2, byzantine: 3 },
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  faults: [
    { at: 2_000, fault: { verb: "partition", groups: [[0], [1, 2, 3, 4, 5]] } },
    { at: 3_000, fault: { verb: "skew", member: 0, rate: 2 } },
  ],
  ending: staysDown(1, 2),
  chaosMs: [12_000, 12_000],
  calmMs: 3_000,
  script: (run) => {
    run.submit(0, ["SET", "first", 1]);
    run.after(14_000, () => noteWrite(run, 0, "write"));
  },
  check: (run) => expectNote(run, "write", { most: 500 }),
});

function wrongTogether(members: number): readonly TimedFault[] {
  return Array.from({ length: 8 }, (_, nth) => nth).flatMap((nth) =>
    Array.from({ length: members }, (_, member): TimedFault => {
      const by = nth % 2 === 0 ? WRONG_MS : -WRONG_MS;
      return { at: 500 + 1_703 * nth, fault: { verb: "jump", member, by } };
    }),
  );
}

export const LINKS_AND_CLOCKS: readonly Scenario[] = [
  lateFrames,
  halves,
  staleRead,
  mix,
  wrongClock,
  allClocksWrong,
  allClocksWrongByzantine,
  clockMinority,
  fastClockInPartition,
  timeJump,
  timeJumpByzantine,
  timeReturns,
];
