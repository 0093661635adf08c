// Rolling upgrades: replicas of two builds run together, some return to the old build, and a raise is tried all the time.
import { type Build, decodeCommand, decodeUtf8, isRejection, LEVEL_MAX, type Level } from "@quorate/core";
import { supportOf } from "@quorate/machine";
import { lists, registers } from "../machine/exercises/data.ts";
import { levels, limits, NEXT_LEVEL, tallyOf } from "../machine/exercises/levels.ts";
import { type MachineWorkloadOptions, machineWorkload } from "../machine/machine-workload.ts";
import { createRng } from "../rng.ts";
import type { ScenarioRun } from "../run/scenario-run.ts";
import { DEFAULT_WORKLOAD, type Workload } from "../workload/workload.ts";
import { FIRST_BUILD, NEXT_BUILD, PATCH_BUILD } from "../world/builds.ts";
import type { Replica } from "../world/replica.ts";
import { expectEvents, expectNote, expectThat, when } from "./named/expect.ts";
import { randomMemberScenario } from "./random-members.ts";
import { type RandomOptions, randomScenario } from "./random-scenario.ts";
import { install, installTogether, isReady, keepCuring, keepForcing } from "./runbook.ts";
import { defineScenario, type Scenario, type Violation } from "./scenario.ts";

const RAISE = ["LEVEL.RAISE", NEXT_LEVEL];
const RAISE_EVERY_MS = 25;
const REPLAY_EVERY_MS = 50;
const CURE_AFTER_MS = 4_000;

export function upgradeWorkload(options: MachineWorkloadOptions = {}): Workload {
  const exercises = [registers, lists, levels, levels, ...(options.countsDiffer === true ? [limits] : [])].map(
    (of) => ({ of, weight: 1 }),
  );
  return machineWorkload({ exercises, modulesOf: (build) => [tallyOf(build)], ...options });
}

const isRaised = ({ replicas }: ScenarioRun): boolean => replicas.some(({ machine }) => machine.level === NEXT_LEVEL);

/**
 * Repeats the command `LEVEL.RAISE` until the cluster's feature level has risen. If an initial member has not been upgraded by
 * then, it records "raised early", which fails the scenario.
 */
function keepRaising(run: ScenarioRun): void {
  const rng = run.world.rng.fork("raises");
  const attempt = (): void => {
    if (isRaised(run)) {
      // A member that has joined since the raise got the new build when the old one stopped.
      const initialMembers = run.nemesis.operator.roster.members.filter(
        ({ number }) => number < run.scenario.stakes.length,
      );
      if (initialMembers.some(({ number }) => !run.notes.has(`upgraded ${number}`))) run.note("raised early", 1);
    } else if (run.open) {
      run.submit(rng.pick(run.replicas).self, RAISE);
      run.after(RAISE_EVERY_MS, attempt);
    }
  };
  attempt();
}

/**
 * Runs a replay attack on the `LEVEL.SUPPORT` commands, with which replicas report the feature level that they support. It copies
 * these commands from the log, and keeps resubmitting each through the member whose block contained it. If one is accepted twice,
 * it records "replayed", which fails the scenario.
 */
function keepReplaying(run: ScenarioRun): void {
  const rng = run.world.rng.fork("replays");
  const accepted = new Map<string, { readonly author: number; readonly words: readonly string[] }>();
  run.recorder.onCommit = ({ blocks, replies }) => {
    for (const [place, { author, payload }] of blocks.entries())
      for (const [at, bytes] of payload.entries()) {
        const command = replies[place]![at]!.kind === "simple" ? decodeCommand(bytes) : undefined;
        if (command === undefined || isRejection(command)) continue;
        const words = command.words.map((word) => decodeUtf8(word) ?? "");
        if (words[0] !== "LEVEL.SUPPORT") continue;
        if (accepted.has(words.join())) run.note("replayed", 1);
        accepted.set(words.join(), { author, words });
      }
  };
  const attempt = (): void => {
    const report = accepted.size === 0 ? undefined : rng.pick([...accepted.values()]);
    if (report !== undefined) run.submit(report.author, report.words);
    if (run.open && !isRaised(run)) run.after(REPLAY_EVERY_MS, attempt);
  };
  attempt();
}

/**
 * Returns whether a running replica has yet to report the highest feature level that it supports to the cluster. A replica is not
 * ready until that report has been committed.
 */
const isSilent = ({ nemesis }: ScenarioRun, { isUp, machine, self }: Replica): boolean =>
  isUp && !nemesis.isGone(self) && machine.levelToReport(self) !== undefined;

const expectTrueReports = (run: ScenarioRun): readonly Violation[] => [
  ...expectThat(!run.notes.has("raised early"), "safety", "the level has risen before all members were upgraded"),
  ...expectThat(!run.notes.has("replayed"), "safety", "a report of a level has counted twice"),
  ...expectThat(
    run.abandoned !== undefined || !run.replicas.some((one) => isSilent(run, one)),
    "no-progress",
    "a replica has not reported its level",
  ),
];

const expectRaise = (run: ScenarioRun): readonly Violation[] =>
  expectThat(isRaised(run), "no-progress", "the level has not risen");

export function randomUpgradeScenario(seed: number | string, options: RandomOptions = {}): Scenario {
  const rng = createRng(seed).fork("upgrade");
  const byzantine = options.byzantine ?? Number(options.replicas === undefined && rng.chance(1 / 3));
  // No rule of upgrades needs a large cluster, and one such run takes as long as twenty small ones.
  const least = 3 * byzantine + 2 * (options.crash ?? 0) + 1;
  const size = { replicas: Math.max(least, rng.pick([3, 3, 4, 5, 6])), byzantine };
  const cluster = (rng.chance(0.4) ? randomMemberScenario : randomScenario)(seed, { ...size, ...options });
  const { chaosMs, ending, spares, stakes } = cluster;
  const target = rng.pick([PATCH_BUILD, NEXT_BUILD]);
  // The last install of each replica is an upgrade. A rollback can come after the raise.
  const drawInstalls = () =>
    Array.from({ length: rng.pick([1, 1, 3]) }, () => Math.round(rng.next() * chaosMs[0] * 0.8))
      .sort((a, b) => a - b)
      .map((at, step) => ({ at, build: step % 2 === 0 ? target : FIRST_BUILD, isClean: rng.chance(0.5) }));
  const together = rng.chance(0.4) ? drawInstalls() : [];
  const singly = Array.from({ length: together.length > 0 ? 0 : stakes.length + spares }, drawInstalls);
  // With all the usual faults, a member is nearly always missing, and the members would rarely skip their counters.
  const isCalm = rng.chance(0.5);
  return {
    ...cluster,
    name: "upgrade",
    survivesFatalWork: true,
    about: "everything is drawn from the seed, and the replicas change between two builds",
    uses: upgradeWorkload({ countsDiffer: rng.chance(0.7) }),
    faults: cluster.faults.filter(({ fault }) => !isCalm || fault.verb === "change" || rng.chance(0.2)),
    ending: isCalm
      ? { fates: [] }
      : { ...ending, progressMs: ending.progressMs && ending.progressMs + 4 * CURE_AFTER_MS },
    script(run) {
      for (const { at, build, isClean } of together)
        run.after(at, () => installTogether(run, build, isClean ? "reboot" : "kill"));
      for (const [member, installs] of singly.entries())
        for (const { at, build } of installs) run.after(at, () => install(run, run.world.replicas[member]!, build));
      if (target === NEXT_BUILD && byzantine === 0) keepRaising(run);
      keepReplaying(run);
      keepCuring(run, CURE_AFTER_MS);
      keepForcing(run);
    },
    check: expectTrueReports,
  };
}

const reportOf = ({ replicas }: ScenarioRun, member: number): Level => supportOf(replicas[0]!.machine.levels, member);

const rollingUpgrade = defineScenario({
  name: "rolling-upgrade",
  about: "three members are upgraded under load; one returns to the old build, and withdraws its report",
  survivesFatalWork: true,
  uses: upgradeWorkload(),
  script(run) {
    const [a, b, c] = run.replicas as readonly [Replica, Replica, Replica];
    keepRaising(run);
    keepReplaying(run);
    run.after(200, () => install(run, b, NEXT_BUILD));
    run.after(400, () => install(run, c, NEXT_BUILD));
    run.after(700, () => install(run, c, FIRST_BUILD));
    run.after(1_000, () => install(run, a, NEXT_BUILD));
    run.after(1_400, () => {
      run.note("report after the rollback", reportOf(run, c.self));
      install(run, c, NEXT_BUILD);
    });
  },
  check: (run) => [
    ...expectTrueReports(run),
    ...expectNote(run, "report after the rollback", { least: LEVEL_MAX, most: LEVEL_MAX }),
    ...expectRaise(run),
  ],
});

const rollbackDuringRaise = defineScenario({
  name: "rollback-during-raise",
  about: "a member is down for its rollback while the level rises: the old build stops at that commit",
  uses: upgradeWorkload(),
  script(run) {
    const last = run.replicas.at(-1)!;
    for (const { self } of run.replicas) run.after(100 * self, () => install(run, run.replicas[self]!, NEXT_BUILD));
    const isReported = (): boolean => run.replicas.every(({ self }) => reportOf(run, self) === NEXT_LEVEL);
    when(run, isReported, () => {
      last.crash();
      install(run, last, FIRST_BUILD);
      keepRaising(run);
      run.after(400, () => last.start());
    });
  },
  check: (run) => [
    ...expectRaise(run),
    ...expectThat(run.replicas.at(-1)!.build === NEXT_BUILD, "no-progress", "the old build has not stopped"),
  ],
});

const otherCounts = defineScenario({
  name: "upgrade-with-other-counts",
  about: "the counters of the old build stop commands while a member is down for its upgrade, and after its rollback",
  uses: upgradeWorkload({ countsDiffer: true }),
  script(run) {
    const [a, b, c] = run.replicas as readonly [Replica, Replica, Replica];
    const installLater = (replica: Replica, build: Build): void => {
      replica.crash();
      install(run, replica, build);
      run.after(300, () => replica.start());
    };
    const steps = [
      [a, NEXT_BUILD],
      [a, FIRST_BUILD],
      [b, NEXT_BUILD],
      [c, NEXT_BUILD],
      [a, NEXT_BUILD],
    ] as const;
    const take = (step: number): void => {
      const [replica, build] = steps[step]!;
      installLater(replica, build);
      when(
        run,
        () => isReady(replica),
        () => (step + 1 < steps.length ? take(step + 1) : keepRaising(run)),
      );
    };
    run.after(100, () => take(0));
  },
  chaosMs: [9_000, 9_000],
  check: (run) => [
    ...expectTrueReports(run),
    ...expectRaise(run),
    ...expectThat(run.recorder.restores > 0, "no-progress", "no member has needed a snapshot"),
  ],
});

const observersUpgrade = defineScenario({
  name: "observers-upgrade",
  about:
    "two tiers of observers are upgraded before the members, and one returns to the old build: both report their level",
  spares: 2,
  uses: upgradeWorkload(),
  faults: (["observe", "feed"] as const).map((change) => ({ at: 0, fault: { verb: "change", change, member: 0 } })),
  script(run) {
    const [feeder, fed] = run.replicas.slice(-2) as [Replica, Replica];
    keepReplaying(run);
    run.after(500, () => [feeder, fed].map((observer) => install(run, observer, NEXT_BUILD)));
    when(
      run,
      () => reportOf(run, feeder.self) === NEXT_LEVEL,
      () => install(run, feeder, FIRST_BUILD),
    );
  },
  check: expectTrueReports,
});

const THIRD_BUILD = { level: NEXT_LEVEL + 1, counts: "4".repeat(16) };

const lostDiskAtThirdLevel = defineScenario({
  name: "lost-disk-after-two-raises",
  about: "a member loses its disk, and its build no longer runs the level of the first commits: it copies a snapshot",
  survivesFatalWork: true,
  workload: { ...DEFAULT_WORKLOAD, clients: 1, thinkMs: 100 },
  script(run) {
    const raise = (build: Build, then: () => void): void => {
      installTogether(run, build, "clean");
      when(
        run,
        () => run.replicas.every(isReady),
        () => run.submit(0, ["LEVEL.RAISE", build.level], () => run.after(50, then)),
      );
    };
    run.after(100, () =>
      raise(NEXT_BUILD, () => raise(THIRD_BUILD, () => run.nemesis.apply({ verb: "wipe", member: 2, restartMs: 10 }))),
    );
  },
  check: (run) => [
    ...expectEvents(run, "snapshot-restored", 1),
    ...expectThat(
      run.replicas.every(({ machine }) => machine.level === THIRD_BUILD.level),
      "no-progress",
      "a member lacks the level",
    ),
  ],
});

export const UPGRADES: readonly Scenario[] = [
  lostDiskAtThirdLevel,
  rollingUpgrade,
  rollbackDuringRaise,
  otherCounts,
  observersUpgrade,
];
