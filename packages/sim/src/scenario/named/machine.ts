// Locks, timers, sessions and time limits of the machine during faults.
import type { Reply } from "@quorate/machine";
import { changes } from "../../machine/exercises/changes.ts";
import { accounts, lists, once } from "../../machine/exercises/data.ts";
import { timers } from "../../machine/exercises/deadlines.ts";
import { locks } from "../../machine/exercises/leases.ts";
import { machineWorkload } from "../../machine/machine-workload.ts";
import { errorCode, numberOf, replyValue, wordsOf } from "../../machine/words.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { WALL_EPOCH_MS } from "../../world/clock.ts";
import { defineScenario, equalStakes, type Scenario, type Violation } from "../scenario.ts";
import { expectNote, expectThat, when } from "./expect.ts";

const DELTA_MS = 10;
/**
 * The longest delay after which a due deadline, such as a timer or the end of a lease, must have taken effect: half a second,
 * plus the time for some rounds.
 */
const LATE_MS = 500 + 10 * DELTA_MS;
const IDLE = { ...DEFAULT_WORKLOAD, clients: 0 };
const NO_EXERCISE = machineWorkload({ exercises: [] });

/** Runs a read command directly on the local state of a member, and returns the reply as a plain value. */
function query(
  run: ScenarioRun,
  member: number,
  ...words: readonly (string | number)[]
): ReturnType<typeof replyValue> {
  const answer = run.world.replicas[member]!.machine.query(wordsOf(words), 0);
  return "reply" in answer ? replyValue(answer.reply) : null;
}

/**
 * Returns a callback that records the reply to a command as the measurement `name`, for the scenario's check. It records the
 * reply's number, 1 for OK, or -1 for an error.
 */
function noteReply(run: ScenarioRun, name: string): (reply: Reply) => void {
  return (reply) => run.note(name, errorCode(reply) === undefined ? (numberOf(reply) ?? 1) : -1);
}

function guarded(run: ScenarioRun): readonly unknown[] {
  return run.replicas.map(({ self }) => JSON.stringify(query(run, self, "LRANGE", "guarded", 0, -1)));
}

const idleHandOver: Scenario = defineScenario({
  name: "idle-hand-over",
  about: "a lock goes to the first client in the queue when its lease ends, on every member of an idle cluster",
  workload: IDLE,
  uses: NO_EXERCISE,
  chaosMs: [5_000, 5_000],
  script(run) {
    run.after(1_000, () => {
      const from = run.now;
      run.submit(0, ["LOCK.TRY", "server", "first", 2_000], noteReply(run, "first"));
      run.after(100, () => run.submit(1, ["LOCK.WAIT", "server", "second", 60_000, 60_000]));
      run.after(200, () => run.submit(2, ["LOCK.WAIT", "server", "third", 60_000, 60_000]));
      for (const { self } of run.replicas) {
        const holder = (): string => JSON.stringify(query(run, self, "LOCK.HOLDER", "server"));
        when(
          run,
          () => holder().includes("second"),
          () => run.note(`hand-over on replica ${self} after`, run.now - from),
        );
        run.after(3_500, () => run.note(`wrong holder on replica ${self}`, holder().includes("third") ? 1 : 0));
      }
    });
  },
  check: (run) =>
    run.replicas.flatMap(({ self }) => [
      ...expectNote(run, `hand-over on replica ${self} after`, { least: 2_000, most: 2_000 + LATE_MS }),
      ...expectNote(run, `wrong holder on replica ${self}`, { most: 0 }),
    ]),
});

/**
 * Returns a scenario script in which the holder of a lock sends a write through a member that `begin` has just paused or delayed.
 * While the write is stuck, the lock expires, and another client gets it and writes. The scenario's faults then release the stuck
 * write, which must be refused.
 */
function lateWriter(begin: (run: ScenarioRun) => void): (run: ScenarioRun) => void {
  return (run) => {
    run.after(500, () => {
      run.submit(0, ["LOCK.TRY", "server", "first", 400], (reply) => {
        const token = numberOf(reply) ?? 0;
        run.submit(0, ["FENCE", "server", token, "RPUSH", "guarded", 1], () => {
          begin(run);
          const late = ["FENCE", "server", token, "RPUSH", "guarded", 2];
          run.submit(0, late, noteReply(run, "late write"));
        });
      });
    });
    run.after(700, () => run.submit(1, ["LOCK.WAIT", "server", "second", 30_000, 30_000]));
    run.after(1_600, () =>
      run.submit(1, ["LOCK.WAIT", "server", "second", 30_000, 30_001], (reply) => {
        const token = numberOf(reply.kind === "array" ? reply.items[0] : undefined) ?? 0;
        run.submit(1, ["FENCE", "server", token, "RPUSH", "guarded", 3], noteReply(run, "next holder's write"));
      }),
    );
  };
}

function onlyHolders(run: ScenarioRun): readonly Violation[] {
  return [
    ...expectNote(run, "next holder's write", { least: 1 }),
    ...(run.notes.has("late write") ? expectNote(run, "late write", { most: -1 }) : []),
    ...expectThat(
      guarded(run).every((values) => values === "[1,3]"),
      "safety",
      `the guarded list is ${guarded(run).join(", ")}, expected [1,3]`,
    ),
  ];
}

const fencePaused: Scenario = defineScenario({
  name: "fence-paused",
  about:
    "the replica of a lock holder is paused during a write and resumes when another client has the lock: the write is refused",
  workload: IDLE,
  uses: NO_EXERCISE,
  chaosMs: [4_000, 4_000],
  faults: [{ at: 2_500, fault: { verb: "resume", member: 0 } }],
  script: lateWriter((run) => run.nemesis.apply({ verb: "pause", member: 0 })),
  check: onlyHolders,
});

const fenceOneWay: Scenario = defineScenario({
  name: "fence-one-way",
  about:
    "the replica of a lock holder receives frames, but its own are delayed: its write is ordered after the lease, and refused",
  workload: IDLE,
  uses: NO_EXERCISE,
  chaosMs: [4_000, 4_000],
  faults: [{ at: 2_500, fault: { verb: "release", from: [0] } }],
  script: lateWriter((run) => run.nemesis.apply({ verb: "hold", from: [0] })),
  check: onlyHolders,
});

const sessionAcrossCrashes: Scenario = defineScenario({
  name: "session-across-crashes",
  about: "clients repeat the commands of sessions during crashes: each is applied once",
  stakes: equalStakes(5),
  fault: { crash: 2, byzantine: 0 },
  disk: { syncMs: 4, syncTailMs: 4, flushEveryMs: 20 },
  workload: { ...DEFAULT_WORKLOAD, clients: 6, timeoutMs: 150, roam: 0.3 },
  uses: machineWorkload({ exercises: [{ of: once, weight: 1 }] }),
  faults: Array.from({ length: 60 }, (_, nth) => ({
    at: 120 * nth,
    fault: { verb: "crash-at", member: nth % 5, action: 1 + Math.floor(nth / 5), restartMs: 15 },
  })),
  chaosMs: [7_500, 12_000],
  check: (run) => [
    ...expectThat((run.clients.counts["numbers counted"] ?? 0) > 100, "no-progress", "too few commands were answered"),
    ...expectThat(
      (run.clients.counts["repetitions recognised"] ?? 0) > 100,
      "no-progress",
      "too few commands were repeated",
    ),
  ],
});

const RACES = 24;
const TIMEOUT_MS = 600;

const sessionExpiryRace: Scenario = defineScenario({
  name: "session-expiry-race",
  about: "a command is sent twice, through two replicas, when its session expires: it is applied once or never",
  workload: IDLE,
  uses: NO_EXERCISE,
  delays: { kind: "even", from: 1, to: 12 },
  chaosMs: [6_000, 6_000],
  script(run) {
    for (let race = 0; race < RACES; race++) {
      run.after(500 + 100 * race, () => {
        run.submit(0, ["SESSION.OPEN", "TIMEOUT", TIMEOUT_MS + race], (reply) => {
          const session = { id: String(replyValue(reply)), sequence: 1, acknowledgedUpTo: 0 };
          const words = ["HINCRBY", "races", race, 1];
          // Over all races, the send times range from before to after the expiry of the session.
          for (const [member, later] of [[1, -20] as const, [2, 10] as const]) {
            run.after(TIMEOUT_MS + race + later + 4 * (race - RACES / 2), () =>
              run.submit(member, words, noteReply(run, `race ${race} through replica ${member}`), { session }),
            );
          }
        });
      });
    }
  },
  check: (run) => {
    const counts = new Map<number, number>();
    const fields = (query(run, 0, "HGETALL", "races") ?? []) as readonly number[];
    for (let at = 0; at < fields.length; at += 2) counts.set(Number(fields[at]), Number(fields[at + 1]));
    const races = Array.from({ length: RACES }, (_, race) => ({
      count: counts.get(race) ?? 0,
      replies: [1, 2].map((member) => run.notes.get(`race ${race} through replica ${member}`)),
    }));
    const wrong = races.filter(
      ({ count, replies }) => count > 1 || replies.some((reply) => reply === 1) !== (count === 1),
    );
    const ended = races.filter(({ count }) => count === 0).length;
    return [
      ...expectThat(wrong.length === 0, "safety", `the counters do not match the replies: ${JSON.stringify(wrong)}`),
      // Both results must occur, or there was no race.
      ...expectThat(ended > 2 && ended < RACES - 2, "no-progress", `${ended} of ${RACES} sessions ended first`),
    ];
  },
});

const LASTS_MS = 300;

const notAfter: Scenario = defineScenario({
  name: "not-after",
  about: "a write in a delayed block is ordered after its time limit: it is not applied",
  workload: IDLE,
  uses: NO_EXERCISE,
  chaosMs: [4_000, 4_000],
  faults: [
    { at: 500, fault: { verb: "hold", from: [0] } },
    { at: 2_000, fault: { verb: "release", from: [0] } },
  ],
  script(run) {
    run.after(600, () =>
      run.submit(0, ["SET", "ghost", 1], noteReply(run, "ghost"), {
        notAfter: WALL_EPOCH_MS + Math.ceil(run.now) + LASTS_MS,
      }),
    );
    // Other writes advance log time.
    for (let at = 700; at < 3_000; at += 100) run.after(at, () => run.submit(1, ["SET", "other", at]));
  },
  check: (run) => [
    ...expectNote(run, "ghost", { most: -1 }),
    ...run.replicas.flatMap(({ self }) =>
      expectThat(query(run, self, "GET", "ghost") === null, "safety", `replica ${self} applied the late write`),
    ),
  ],
});

const DUE_MS = 1_000;

const timerInPartition: Scenario = defineScenario({
  name: "timer-in-partition",
  about: "a timer is due while there is no quorum: it runs once after the partition, on every member",
  workload: IDLE,
  uses: NO_EXERCISE,
  chaosMs: [6_000, 6_000],
  faults: [
    { at: 1_000, fault: { verb: "partition", groups: [[0], [1], [2]] } },
    { at: 3_000, fault: { verb: "heal" } },
  ],
  script(run) {
    run.after(500, () => {
      run.submit(1, ["TIMER.SET", "alarm", DUE_MS, "RPUSH", "rung", 1], noteReply(run, "set"));
      for (const { self } of run.replicas) {
        when(
          run,
          () => JSON.stringify(query(run, self, "LRANGE", "rung", 0, -1)) !== "[]",
          () => run.note(`ran on replica ${self} at`, run.now - run.clientsAt),
        );
      }
    });
  },
  check: (run) =>
    run.replicas.flatMap(({ self }) => [
      ...expectNote(run, `ran on replica ${self} at`, { least: 3_000, most: 3_000 + 600 + LATE_MS }),
      ...expectThat(
        JSON.stringify(query(run, self, "LRANGE", "rung", 0, -1)) === "[1]",
        "safety",
        `on replica ${self} the timer ran ${JSON.stringify(query(run, self, "LRANGE", "rung", 0, -1))}`,
      ),
    ]),
});

const timerSeen: Scenario = defineScenario({
  name: "timer-seen",
  about: "after a client has read the result of a timer, all later readers see it, through every replica",
  // With these stakes, each member is a read quorum.
  stakes: [2, 3, 3],
  delays: { kind: "even", from: 1, to: 30 },
  workload: IDLE,
  uses: NO_EXERCISE,
  chaosMs: [6_000, 6_000],
  script(run) {
    const rung = wordsOf(["LRANGE", "rung", 0, -1]);
    const count = (reply: Reply): number => (reply.kind === "array" ? reply.items.length : 0);
    for (let at = 500; at < 5_000; at += 90)
      run.after(at, () => run.submit(0, ["TIMER.SET", `t${at}`, 300, "RPUSH", "rung", at]));
    const poll = (): void => {
      const here = run.replicas.map(
        ({ self }) => (query(run, self, "LRANGE", "rung", 0, -1) as readonly unknown[]).length,
      );
      const ahead = here.indexOf(Math.max(...here));
      const behind = here.indexOf(Math.min(...here));
      const again = (): void => {
        if (run.now < run.clientsAt + 5_500) run.after(1, poll);
      };
      if (here[ahead] === here[behind]) {
        again();
        return;
      }
      run.replicas[ahead]!.read(rung, (first) => {
        run.replicas[behind]!.read(rung, (second) => {
          again();
          if (first.kind !== "reply" || second.kind !== "reply") return;
          run.note("readers compared", (run.notes.get("readers compared") ?? 0) + 1);
          if (count(second.reply) < count(first.reply)) run.note("stale", (run.notes.get("stale") ?? 0) + 1);
        });
      });
    };
    poll();
  },
  check: (run) => [
    ...expectNote(run, "readers compared", { least: 20 }),
    ...expectThat(!run.notes.has("stale"), "safety", `${run.notes.get("stale")} later readers saw fewer timers`),
  ],
});

const machineStateTransfer: Scenario = defineScenario({
  name: "machine-state-transfer",
  about: "a member was down for longer than blocks are retained: it fetches the complete state of the machine",
  stakes: equalStakes(4),
  rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 },
  workload: { ...DEFAULT_WORKLOAD, clients: 5, thinkMs: 2 },
  uses: machineWorkload({
    exercises: [lists, accounts, locks, timers, once, changes].map((of) => ({ of, weight: 1 })),
  }),
  faults: [500, 2_000, 3_500].flatMap((at, nth) => [
    { at, fault: { verb: "crash", member: nth, power: false } as const },
    { at: at + 1_200, fault: { verb: "restart", member: nth } as const },
  ]),
  chaosMs: [5_000, 20_000],
  check: (run) => [
    ...expectThat(run.recorder.restores > 0, "no-progress", "no snapshot was fetched"),
    ...expectThat((run.clients.counts["scrubs"] ?? 0) > 4, "no-progress", "too few states were verified"),
  ],
});

const machineCalm: Scenario = defineScenario({
  name: "machine-calm",
  about: "all exercises of the machine without faults",
  workload: { ...DEFAULT_WORKLOAD, clients: 8, thinkMs: 3 },
  uses: machineWorkload(),
  chaosMs: [4_000, 4_000],
});

export const MACHINE: readonly Scenario[] = [
  machineCalm,
  idleHandOver,
  fencePaused,
  fenceOneWay,
  sessionAcrossCrashes,
  sessionExpiryRace,
  notAfter,
  timerInPartition,
  timerSeen,
  machineStateTransfer,
];
