// Patch releases: a build with the same feature level and other counts is installed and removed (safety.md, rules 31 and 32).
import type { AuthorIndex, Build } from "@quorate/core";
import type { LogRecord } from "@quorate/engine";
import { decodeMessage, encodeFrame, encodeMessage, HEADS, SKIP_STATUS } from "@quorate/engine/internals";
import { byteString, DEFAULT_CONFIG } from "@quorate/machine";
import { registers } from "../machine/exercises/data.ts";
import { tallyOf } from "../machine/exercises/levels.ts";
import type { Words } from "../machine/words.ts";
import type { ScenarioRun } from "../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../workload/workload.ts";
import { FIRST_BUILD, PATCH_BUILD } from "../world/builds.ts";
import { FAST_DISK } from "../world/disk.ts";
import { withDefect } from "./fatal-work.ts";
import { expectEvents, expectNote, expectThat, when } from "./named/expect.ts";
import { install, installTogether, isReady, keepCuring, keepForcing, type Stop, stop } from "./runbook.ts";
import { defineScenario, type Scenario } from "./scenario.ts";
import { upgradeWorkload } from "./upgrade.ts";

/** A command that the counters of all builds stop. */
const TOO_LARGE = ["tally.fill", DEFAULT_CONFIG.allocatedBytesPerCommand + 1, 0];
const BYZANTINE = { stakes: [1, 1, 1, 1], fault: { crash: 0, byzantine: 1 } };
const LIGHT_LOAD = { ...DEFAULT_WORKLOAD, clients: 2, thinkMs: 100 };
/** The parts of a scenario in which only the script exceeds a limit, and a crash loses the last second of the state. */
const SCRIPTED: Partial<Scenario> = {
  uses: upgradeWorkload({ countsDiffer: true, exercises: [{ of: registers, weight: 1 }] }),
  survivesFatalWork: true,
  workload: LIGHT_LOAD,
  disk: { ...FAST_DISK, flushEveryMs: 1_000 },
};

/** Waits until all replicas are ready with the counts of `build`, and notes whether the counters then stop a command. */
function noteCounters(run: ScenarioRun, build: Build, name: string, then: () => void = () => undefined): void {
  const isInForce = () => run.replicas.every((one) => isReady(one) && one.machine.countsInForce === build.counts);
  when(run, isInForce, () =>
    run.submit(0, [...TOO_LARGE, run.clients.unique()], ({ kind }) => {
      run.note(name, Number(kind === "error"));
      then();
    }),
  );
}

function roll(run: ScenarioRun, build: Build, then: () => void, member = 0): void {
  const replica = run.replicas[member]!;
  replica.crash();
  install(run, replica, build);
  run.after(200, () => replica.start());
  when(
    run,
    () => isReady(replica),
    () => (member + 1 < run.replicas.length ? roll(run, build, then, member + 1) : then()),
  );
}

const rollingPatch = (name: string, parts: Partial<Scenario>): Scenario =>
  defineScenario({
    name,
    about: "a patch is rolled in and out beside commands at the limit, and the counters return each time",
    uses: upgradeWorkload({ countsDiffer: true }),
    survivesFatalWork: true,
    workload: LIGHT_LOAD,
    chaosMs: [12_000, 12_000],
    script(run) {
      const rollBack = () => roll(run, FIRST_BUILD, () => noteCounters(run, FIRST_BUILD, "stopped after the rollback"));
      roll(run, PATCH_BUILD, () => noteCounters(run, PATCH_BUILD, "stopped after the patch", rollBack));
    },
    check: (run) => ["patch", "rollback"].flatMap((step) => expectNote(run, `stopped after the ${step}`, { least: 1 })),
    ...parts,
  });

const refusedThenPatched = (name: string, how: Stop): Scenario =>
  defineScenario({
    name,
    about:
      "all members crash after a counter has stopped a command: the patch waits until the earlier build has run again",
    ...SCRIPTED,
    chaosMs: [10_000, 10_000],
    script(run) {
      run.submit(0, TOO_LARGE, () => installTogether(run, PATCH_BUILD, how));
      run.after(5_999, () => run.note("promises", run.recorder.traceEvents.counts.get("skip-promised") ?? 0));
      run.after(6_000, () => installTogether(run, FIRST_BUILD));
      run.after(8_000, () => installTogether(run, PATCH_BUILD));
      run.after(8_001, () => noteCounters(run, PATCH_BUILD, "stopped"));
    },
    check: (run) => [
      ...expectEvents(run, "counts-lacking", 3),
      ...expectNote(run, "promises", { most: 0 }),
      ...expectNote(run, "stopped", { least: 1 }),
    ],
  });

const skippedThenRolledBack = (name: string, losesDisk: boolean, parts: Partial<Scenario>): Scenario =>
  defineScenario({
    name,
    about:
      "the patch applies a command that the earlier build would have stopped, and all members return to that build",
    ...SCRIPTED,
    chaosMs: [4_000, 4_000],
    script(run) {
      const first = run.replicas[0]!;
      const second = run.replicas[1]!;
      // The crash comes when the block with the command is durable, and no other member has it.
      run.after(600, () => run.submit(0, TOO_LARGE));
      const isWritten = ({ bytes }: LogRecord): boolean => byteString(bytes).includes("tally.fill");
      when(
        run,
        () => first.disk.isSynced && first.disk.records.some(isWritten),
        () => installTogether(run, PATCH_BUILD),
      );
      run.recorder.onCommit = ({ replies }) => {
        if (!replies.flat().some((reply) => reply.kind === "bulk" && reply.value === "filled")) return;
        run.note("applied without counters", Number(run.recorder.traceEvents.counts.has("skip-decided")));
        // No state with this commit is durable yet, so the earlier build must apply the commit again.
        run.after(0, () => {
          installTogether(run, FIRST_BUILD);
          if (losesDisk) run.nemesis.apply({ verb: "wipe", member: second.self, restartMs: 10 });
          run.after(2_000, () => noteCounters(run, FIRST_BUILD, "stopped"));
        });
      };
    },
    check: (run) => ["applied without counters", "stopped"].flatMap((note) => expectNote(run, note, { least: 1 })),
    ...parts,
  });

const invitedPromises = defineScenario({
  name: "invited-promises",
  about:
    "a member claims that it cannot count, and never vouches: the rollback of the second upgraded member ends the wait",
  ...SCRIPTED,
  ...BYZANTINE,
  chaosMs: [5_000, 5_000],
  script(run) {
    const first = run.replicas[0]!;
    const second = run.replicas[1]!;
    install(run, first, PATCH_BUILD);
    run.after(1_500, () => {
      const lie = { appliedIndex: run.recorder.highest, lacksCounts: true, isStuck: true };
      run.world.network.tamper = (frame, from) => {
        const message = from === 3 && frame[0] === HEADS ? decodeMessage(frame, 4) : undefined;
        return message?.kind === HEADS
          ? encodeMessage({ ...message, counters: { ...message.counters, ...lie } })
          : frame;
      };
      install(run, second, PATCH_BUILD);
    });
    run.after(3_000, () => install(run, second, FIRST_BUILD));
  },
});

const interruptedSkip = (name: string, parts: Partial<Scenario>): Scenario =>
  defineScenario({
    name,
    about: "a member loses its disk while all agree to skip the counters: the operator forces that skip",
    ...SCRIPTED,
    chaosMs: [6_000, 6_000],
    script(run) {
      keepForcing(run);
      run.after(500, () => installTogether(run, PATCH_BUILD));
      when(
        run,
        () => run.replicas.every(({ disk }) => disk.skips.length > 0),
        () => {
          run.nemesis.apply({ verb: "wipe", member: 1, restartMs: 10 });
          installTogether(run, FIRST_BUILD);
          run.after(1_500, () => noteCounters(run, FIRST_BUILD, "stopped"));
        },
      );
    },
    check: (run) => expectNote(run, "stopped", { least: 1 }),
    ...parts,
  });

/** Lets the `byzantine` members tell the `invited` members that they wait at the same commit. They never vouch, promise or sign. */
export function invitePromises(
  run: ScenarioRun,
  byzantine: readonly AuthorIndex[],
  invited: readonly AuthorIndex[],
): void {
  run.world.network.tamper = (frame, from, to) => {
    const epoch = run.world.replicas[from]!.runtime?.epoch;
    if (!byzantine.includes(from) || epoch === undefined) return frame;
    if (frame[0] === SKIP_STATUS)
      return encodeFrame({ kind: SKIP_STATUS, epoch: epoch.epoch, applied: 0, reports: [] });
    const message = frame[0] === HEADS ? decodeMessage(frame, epoch.members.length) : undefined;
    if (message?.kind !== HEADS) return frame;
    const counters = {
      appliedIndex: run.world.replicas[to]!.index,
      counterDecidedAt: 0,
      lacksCounts: true,
      isStuck: invited.includes(to),
      skipCount: 0,
    };
    return encodeMessage({ ...message, counters });
  };
}

const strandedPromises = defineScenario({
  name: "stranded-promises",
  about:
    "a Byzantine member lets two members promise, and the third finishes with the earlier build: a skip of nothing frees them",
  ...SCRIPTED,
  ...BYZANTINE,
  adversaries: { members: [3], behaviours: [] },
  delays: { kind: "even", from: 20, to: 30 },
  chaosMs: [3_000, 3_000],
  script(run) {
    invitePromises(run, [3], [0, 1]);
    const areLevel = (): boolean => run.replicas.every(({ index }) => index > 5 && index === run.recorder.highest);
    when(run, areLevel, () => installTogether(run, PATCH_BUILD, "clean"));
    keepCuring(run, 1_000);
    keepForcing(run);
  },
  check: (run) => [
    ...expectThat(
      run.interventions.has("a forced skip of nothing") && run.abandoned === undefined,
      "no-progress",
      "no member was freed",
    ),
    ...expectEvents(run, "skip-overrules-state", 0, 0),
    ...expectNoIncident(run),
  ],
});

const expectNoIncident = ({ replicas }: ScenarioRun) =>
  expectThat(
    replicas.every(({ machine }) => machine.stats.skips.count === 0),
    "safety",
    "the members have skipped work",
  );

const oneAhead = (name: string, how: Stop, parts: Partial<Scenario>): Scenario =>
  defineScenario({
    name,
    about: "all members stop while one of them is a commit ahead, and start with a patch: they need no operator",
    ...SCRIPTED,
    chaosMs: [3_000, 3_000],
    script(run) {
      run.after(600, () => {
        run.recorder.onCommit = () => {
          run.recorder.onCommit = () => undefined;
          run.after(0, () => {
            run.note("ahead", run.replicas.filter(({ index }) => index === run.recorder.highest).length);
            installTogether(run, PATCH_BUILD, how);
            noteCounters(run, PATCH_BUILD, "stopped");
          });
        };
      });
    },
    check: (run) => [
      ...expectNote(run, "ahead", { most: 1 }),
      ...expectNote(run, "stopped", { least: 1 }),
      ...expectNoIncident(run),
    ],
    ...parts,
  });

const hastyPatch = defineScenario({
  name: "hasty-byzantine-patch",
  about:
    "three of four members get a patch at once, and the last one goes ahead alone: they reach it when it has the patch too",
  ...SCRIPTED,
  ...BYZANTINE,
  chaosMs: [4_000, 4_000],
  script(run) {
    for (const replica of run.replicas)
      run.after(replica.self < 3 ? 500 : 1_500, () => install(run, replica, PATCH_BUILD));
    noteCounters(run, PATCH_BUILD, "stopped");
  },
  check: (run) => [...expectNote(run, "stopped", { least: 1 }), ...expectNoIncident(run)],
});

/** `words` is the work that ends the first build. */
const repairRolledIn = (name: string, words: (id: number) => Words, parts: Partial<Scenario>): Scenario =>
  defineScenario({
    name,
    about:
      "a defect fires while the first member is down for the patch that repairs it, and keeps firing: no operator helps",
    workload: LIGHT_LOAD,
    chaosMs: [6_000, 6_000],
    ...withDefect(
      () =>
        (_, { build }) =>
          build === FIRST_BUILD ? "error" : undefined,
      (run) => {
        run.after(300, () => {
          stop(run.replicas[0]!, "clean");
          for (const id of [1, 2, 3]) run.submit(1, words(id));
          roll(run, PATCH_BUILD, () => noteCounters(run, PATCH_BUILD, "stopped"));
        });
      },
      [],
      { countsDiffer: true, modulesOf: (build) => [tallyOf(build)] },
    ),
    check: (run) => [...expectEvents(run, "skip-decided", 1), ...expectNote(run, "stopped", { least: 1 })],
    ...parts,
  });
const command = (id: number): Words => ["fatal.run", id];
const timer = (id: number): Words => ["TIMER.SET", `timer:${id}`, 50 * id, ...command(id)];

export const PATCHES: readonly Scenario[] = [
  rollingPatch("rolling-patch", {}),
  rollingPatch("byzantine-patch", BYZANTINE),
  refusedThenPatched("refused-then-patched", "kill"),
  refusedThenPatched("refused-then-rebooted", "power"),
  invitedPromises,
  strandedPromises,
  hastyPatch,
  interruptedSkip("interrupted-counter-skip", {}),
  interruptedSkip("byzantine-interrupted-counter-skip", BYZANTINE),
  skippedThenRolledBack("counter-skip-rolled-back", false, BYZANTINE),
  skippedThenRolledBack("counter-skip-lost-with-disk", true, {}),
  oneAhead("patch-after-reboot", "reboot", {}),
  oneAhead("byzantine-patch-after-reboot", "reboot", BYZANTINE),
  oneAhead("byzantine-patch-after-kill", "kill", BYZANTINE),
  repairRolledIn("repair-rolled-in", command, {}),
  repairRolledIn("repair-of-timers-rolled-in", timer, {}),
  repairRolledIn("byzantine-repair-rolled-in", timer, BYZANTINE),
];
