// A replica at a distant site catches up over links of 100 Mbit/s, while the other members continue to write.
import type { Millis } from "@quorate/core";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { FAST_DISK } from "../../world/disk.ts";
import { megabits } from "../../world/network.ts";
import { defineScenario, type Scenario } from "../scenario.ts";
import { expectEvents, expectNote, noteWrite, when } from "./expect.ts";

const ROUND_TRIP_MS: Millis = 276;
const VALUE = "v".repeat(50_000);
const VALUES_PER_MB = 20;
/**
 * The maximum lag at which a replica counts as caught up. Even a replica that is up to date lacks the commits of about one round
 * trip.
 */
const LAG_MS_MAX: Millis = 3 * ROUND_TRIP_MS;

export interface DistantLoad {
  readonly stateMb: number;
  readonly writtenMbPerSecond: number;
  /** The time within which the distant replica must have caught up, counted from the moment at which it returns or joins. */
  readonly withinMs: Millis;
}

function distant(far: number, parts: Pick<Scenario, "name" | "about"> & Partial<Scenario>): Scenario {
  const places = [0, 1, 2, 3].map((member) => Number(member === far));
  const oneWay = ROUND_TRIP_MS / 2;
  const matrix = [
    [5, oneWay],
    [oneWay, 5],
  ];
  return defineScenario({
    delays: { kind: "places", places, matrix, jitter: 0.01 },
    bandwidth: megabits(100),
    disk: { ...FAST_DISK, flushEveryMs: 2_000 },
    workload: { ...DEFAULT_WORKLOAD, clients: 0 },
    calmMs: 0,
    ...parts,
  });
}

/**
 * Returns the time that the scenario gives the members to write the initial data, before the distant replica goes down or joins.
 */
const fillMs = ({ stateMb }: DistantLoad): Millis => 500 + 100 * stateMb;

/**
 * Writes `load.stateMb` of data, and then keeps overwriting it until `isDone` returns true. `isDone` is polled only after
 * `fromMs`. The time from then until it returns true is recorded as the measurement "caught up after".
 */
function writeUntil(run: ScenarioRun, load: DistantLoad, fromMs: Millis, isDone: () => boolean): void {
  const keys = load.stateMb * VALUES_PER_MB;
  const write = (nth: number): void => {
    if (run.notes.has("caught up after") || run.mustAnswer) return;
    run.submit(nth % 2, ["SET", `key${nth % keys}`, `${nth}${VALUE}`]);
    run.after(1_000 / VALUES_PER_MB / (nth < keys ? 10 : load.writtenMbPerSecond), () => write(nth + 1));
  };
  write(0);
  run.after(fromMs, () => {
    const since = run.now;
    when(run, isDone, () => run.note("caught up after", run.now - since));
  });
}

export function distantMember(load: DistantLoad, awayMs: Millis, snapshots: number): Scenario {
  const far = 2;
  const backAt = fillMs(load) + awayMs;
  return distant(far, {
    name: "distant-member",
    about: `a member at ${ROUND_TRIP_MS} ms was away, and the others write ${load.writtenMbPerSecond} MB/s: it catches up`,
    faults: [
      { at: fillMs(load), fault: { verb: "crash", member: far, power: false } },
      { at: backAt, fault: { verb: "restart", member: far } },
    ],
    chaosMs: [backAt + load.withinMs, backAt + load.withinMs],
    script(run) {
      const { replicas } = run.world;
      writeUntil(run, load, backAt, () => replicas[0]!.machine.time - replicas[far]!.machine.time < LAG_MS_MAX);
    },
    check: (run) => [
      ...expectNote(run, "caught up after", { most: load.withinMs }),
      ...expectEvents(run, "snapshot-restored", snapshots, snapshots),
    ],
  });
}

export function distantLearner(load: DistantLoad): Scenario {
  const joinsAt = fillMs(load);
  return distant(3, {
    name: "distant-learner",
    about: `a learner at ${ROUND_TRIP_MS} ms joins while the members write ${load.writtenMbPerSecond} MB/s`,
    spares: 1,
    faults: [{ at: joinsAt, fault: { verb: "change", change: "add", member: 0 } }],
    chaosMs: [joinsAt + load.withinMs, joinsAt + load.withinMs],
    script: (run) => writeUntil(run, load, joinsAt, () => run.nemesis.operator.roster.members.length > 3),
    check: (run) => expectNote(run, "caught up after", { most: load.withinMs }),
  });
}

const distantRecovery = distant(2, {
  name: "distant-recovery",
  about:
    "a distant member loses its disk, and epochs are short: the rounds that the others make for it do not outrun it",
  rules: { weakDepth: 4, epochRounds: 12, gcDepth: 64 },
  faults: [{ at: 500, fault: { verb: "wipe", member: 2, restartMs: 10 } }],
  chaosMs: [8_000, 8_000],
  script: (run) => run.after(6_000, () => noteWrite(run, 2, "write")),
  check: (run) => [
    ...expectNote(run, "write", { most: 4 * ROUND_TRIP_MS }),
    ...expectEvents(run, "recovery-started", 1, 1),
  ],
});

export const DISTANT: readonly Scenario[] = [
  distantRecovery,
  distantMember({ stateMb: 2, writtenMbPerSecond: 4, withinMs: 8_000 }, 2_000, 0),
  distantLearner({ stateMb: 8, writtenMbPerSecond: 3, withinMs: 8_000 }),
];
