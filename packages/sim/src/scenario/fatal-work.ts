// Work that ends replicas: any set of them fails at a unit, while the usual faults hit the members that agree on a skip.
import type { AuthorIndex, CommitIndex, Millis } from "@quorate/core";
import type { TraceEvent } from "@quorate/engine";
import { defineModule, type Machine } from "@quorate/machine";
import type { Fault, TimedFault } from "../fault/fault.ts";
import type { ExerciseFactory } from "../machine/exercise.ts";
import { lists, registers } from "../machine/exercises/data.ts";
import { type MachineWorkloadOptions, machineWorkload } from "../machine/machine-workload.ts";
import { isSkipped, type Words } from "../machine/words.ts";
import { createRng, type Rng } from "../rng.ts";
import type { ScenarioRun } from "../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../workload/workload.ts";
import type { Replica } from "../world/replica.ts";
import { expectEvents, expectNote, expectThat, when } from "./named/expect.ts";
import { inOrder } from "./random-faults.ts";
import { randomMemberScenario } from "./random-members.ts";
import { type RandomOptions, randomScenario } from "./random-scenario.ts";
import { forceSkip, keepForcing, stuckMembers } from "./runbook.ts";
import { defineScenario, equalStakes, type Scenario } from "./scenario.ts";

/** How the work ends a replica: with an error that the replica can record, or like a full heap, without a trace. */
type Ending = "error" | "death";

/** Decides whether the command `fatal.run ID` ends a replica now. */
export type Defect = (id: number, replica: Replica) => Ending | undefined;

const RESTART_MS: Millis = 30;
/** The number of commands with a defect in one run. Each costs all replicas a restart. */
const DEFECTS_MAX = 3;

/** The parts of a scenario whose replicas have the module `fatal`. */
export function withDefect(
  defect: (run: ScenarioRun) => Defect,
  script: (run: ScenarioRun) => void,
  exercises: readonly ExerciseFactory[] = [],
  options: Pick<MachineWorkloadOptions, "countsDiffer" | "modulesOf"> = {},
): Pick<Scenario, "script" | "survivesFatalWork" | "uses"> {
  let end: (id: number, machine: Machine) => void = () => undefined;
  let newest: { machine?: Machine };
  return {
    survivesFatalWork: true,
    uses: machineWorkload({
      ...options,
      exercises: [registers, registers, lists, ...exercises].map((of) => ({
        of,
        weight: 1,
      })),
      modulesOf(build) {
        const own = (newest = {} as typeof newest);
        const run = (state: { set(key: string, value: number): void }, [id]: readonly string[]): string => {
          state.set("last", Number(id));
          end(Number(id), own.machine!);
          return "done";
        };
        return [defineModule({ name: "fatal", commands: { run } }), ...(options.modulesOf?.(build) ?? [])];
      },
      prepare: (machine) => void (newest.machine = machine),
    }),
    script(run) {
      const decide = defect(run);
      end = (id, machine) => {
        const replica = run.world.replicas.find((each) => each.machine === machine);
        const ending = replica && decide(id, replica);
        if (ending === undefined) return;
        const isHonest = run.replicas.includes(replica!);
        const restart = () =>
          isHonest ? run.nemesis.restart(replica!, RESTART_MS) : run.after(RESTART_MS, () => replica!.start());
        replica!.failAtWork(ending, restart);
      };
      script(run);
    },
  };
}

const SIZES = [3, 3, 4, 4, 4, 5, 5, 6, 7];
const MARKS: readonly TraceEvent[] = ["skip-promised", "skip-proposed", "skip-proposed", "skip-decided"];

function blow(replicas: number, pauseMs: Millis, rng: Rng): readonly TimedFault[] {
  const member = rng.chance(0.6) ? 0 : rng.integer(replicas);
  const at = rng.pick([0, 0, 1, 15]);
  const restartMs = Math.round(rng.next() * pauseMs);
  const later = (fault: Fault): TimedFault => ({ at: at + restartMs, fault });
  return rng.pick<readonly TimedFault[]>([
    [{ at, fault: { verb: "wipe", member, restartMs } }],
    [{ at, fault: { verb: "corrupt", member, restartMs } }],
    [{ at, fault: { verb: "crash-at", member, action: 1 + rng.integer(6), restartMs } }],
    [{ at, fault: { verb: "crash", member, power: true } }, later({ verb: "restart", member })],
    [{ at, fault: { verb: "hold", from: [member] } }, later({ verb: "release", from: [member] })],
    [{ at, fault: { verb: "blackout", restartMs } }],
  ]);
}

/** Returns faults that hit the members while they agree on a skip. */
export function aimsAtAgreement(replicas: number, chaosMs: Millis, rng: Rng): readonly TimedFault[] {
  return Array.from({ length: rng.integer(4) }, (): TimedFault => {
    const faults = blow(replicas, chaosMs / 4, rng);
    return { at: 0, fault: { verb: "aim", event: rng.pick(MARKS), times: 1 + rng.integer(2), faults } };
  });
}

/** Returns an exercise that sends fatal commands and timers until `untilMs`. It adds the defect of each one to `defects`. */
export function fatalCommands(
  defects: Map<number, Defect>,
  untilMs: Millis,
  draw: (rng: Rng) => Defect,
): ExerciseFactory {
  return (context) => {
    const counts = { "fatal commands skipped": 0, "fatal commands finished": 0 };
    return {
      counts,
      *run(client) {
        if (defects.size >= DEFECTS_MAX || context.closing || context.now > untilMs || !client.rng.chance(0.5)) return;
        const id = context.unique();
        defects.set(id, draw(client.rng.fork(`defect ${id}`)));
        const isTimer = client.rng.chance(0.25);
        const words: Words = [...(isTimer ? ["TIMER.SET", `timer:${id}`, 5] : []), "fatal.run", id];
        const result = yield* client.command(words, { raw: client.drawRaw() });
        if (!isTimer && result.kind !== "unknown")
          counts[result.kind === "reply" ? "fatal commands finished" : "fatal commands skipped"]++;
      },
    };
  };
}

export function randomFatalScenario(seed: number | string, options: RandomOptions = {}): Scenario {
  const rng = createRng(seed).fork("fatal");
  // The agreement has no rule that needs a large cluster, and one such run takes as long as twenty small ones.
  const size =
    options.byzantine === undefined && options.crash === undefined ? { replicas: rng.fork("size").pick(SIZES) } : {};
  const cluster = (rng.chance(0.4) ? randomMemberScenario : randomScenario)(seed, { ...size, ...options });
  const { chaosMs, ending, spares, stakes } = cluster;
  const replicas = stakes.length + spares;
  const aims = aimsAtAgreement(replicas, chaosMs[0], rng);
  // With all the usual faults, a member is nearly always missing, and the operator would decide each skip.
  const isCalm = rng.chance(0.5);
  const faults = cluster.faults.filter(({ fault }) => !isCalm || fault.verb === "change" || rng.chance(0.2));
  const doomed = new Set<CommitIndex>();
  const defects = new Map<number, Defect>();
  return {
    ...cluster,
    name: "fatal",
    about: "everything is drawn from the seed, and some commands and timers end some of the replicas",
    faults: inOrder([...aims, ...faults]),
    // The probes have a bound that does not include the wait for the operator.
    ending: isCalm ? { fates: [] } : { ...ending, progressMs: undefined },
    ...withDefect(
      () => (id, replica) => (doomed.has(replica.index + 1) ? "error" : defects.get(id)?.(id, replica)),
      (run) => {
        doomed.clear();
        defects.clear();
        keepForcing(run, doomed);
      },
      [fatalCommands(defects, chaosMs[0], (each) => randomDefect(replicas, each))],
    ),
  };
}

/** Returns a defect that ends all replicas, a fixed set of them, those that still have their first disk, or any one by chance. */
export function randomDefect(replicas: number, rng: Rng): Defect {
  const endings = Array.from({ length: replicas }, (): Ending => rng.pick(["error", "death"]));
  const share = rng.pick([0.3, 0.7]);
  const hit = endings.map(() => rng.chance(share));
  const fails = rng.pick<(replica: Replica) => boolean>([
    () => true,
    () => true,
    ({ self }) => hit[self]!,
    ({ disk }) => disk.directory === "",
    () => rng.chance(0.8),
  ]);
  return (_, replica) => (fails(replica) ? endings[replica.self] : undefined);
}

/** Sends a command to a member until it gets a reply, and records as `name` whether the cluster has skipped it. */
function noteSkip(run: ScenarioRun, member: AuthorIndex, words: Words, name: string, then?: () => void): void {
  run.submit(member, ["SESSION.OPEN", "TIMEOUT", run.clients.unique(), "TIMEOUT", 600_000], (opened) => {
    const session = { id: opened.kind === "bulk" ? opened.value : "", sequence: 1, acknowledgedUpTo: 0 };
    const attempt = (): void => {
      if (run.notes.has(name)) return;
      run.after(300, attempt);
      const answered = (reply: Parameters<typeof isSkipped>[0]): void => {
        if (run.notes.has(name)) return;
        run.note(name, Number(isSkipped(reply)));
        then?.();
      };
      run.submit(member, words, answered, { session });
    };
    attempt();
  });
}

const SKIPPED = { least: 1 };
const FINISHED = { most: 0 };

function everyReplica(name: string, parts: Partial<Scenario>): Scenario {
  return defineScenario({
    name,
    about: "a command, a command that leaves no trace, and a timer end all replicas, which skip them by themselves",
    ...parts,
    ...withDefect(
      () => (id) => (id === 2 ? "death" : "error"),
      (run) => {
        const timer = () => noteSkip(run, 2, ["TIMER.SET", "job", 5, "fatal.run", 3], "timer");
        const second = () => noteSkip(run, 1, ["fatal.run", 2], "second", timer);
        const repeat = () => noteSkip(run, 2, ["fatal.run", 1], "repeat", second);
        run.after(100, () => noteSkip(run, 0, ["fatal.run", 1], "first", repeat));
      },
    ),
    chaosMs: [3_500, 3_500],
    check: (run) => [
      ...expectNote(run, "first", SKIPPED),
      ...expectNote(run, "repeat", SKIPPED),
      ...expectNote(run, "second", SKIPPED),
      ...expectThat(run.replicas[0]!.machine.stats.suspended === 3, "no-progress", "the work is not suspended"),
      ...expectThat(
        run.recorder.crashes === 4 * run.replicas.length,
        "no-progress",
        `${run.recorder.crashes} restarts`,
      ),
    ],
  });
}

const finishedByOne = defineScenario({
  name: "fatal-for-two-of-three",
  about: "the member that has finished a command is cut off: the others wait for it, and copy its state",
  ...withDefect(
    () => (_, replica) => (replica.self === 0 ? undefined : "error"),
    (run) => {
      const cutOff = (): void => {
        run.nemesis.apply({ verb: "partition", groups: [[0], [1, 2]] });
        run.after(600, () => run.nemesis.apply({ verb: "heal" }));
      };
      run.after(100, () => noteSkip(run, 0, ["fatal.run", 1], "command", () => run.after(20, cutOff)));
    },
  ),
  check: (run) => [
    ...expectNote(run, "command", FINISHED),
    ...expectEvents(run, "skip-proposed", 0, 0),
    ...expectEvents(run, "snapshot-restored", 2),
  ],
});

/** A scenario in which the first member finishes a command, and then forgets that. Only an operator may skip the command. */
function forgotten(name: string, about: string, forget: (run: ScenarioRun, replica: Replica) => void): Scenario {
  let isForgotten = false;
  return defineScenario({
    name,
    about,
    disk: { syncMs: 0.3, syncTailMs: 0.05, flushEveryMs: 5_000 },
    ...withDefect(
      () => (_, replica) => (replica.self === 0 && !isForgotten ? undefined : "error"),
      (run) => {
        isForgotten = false;
        const forgetNow = (): void => {
          isForgotten = true;
          forget(run, run.replicas[0]!);
          run.after(1_000, () => run.abandon("a forced skip would lose writes"));
        };
        run.after(100, () => noteSkip(run, 0, ["fatal.run", 1], "command", forgetNow));
      },
    ),
    check: (run) => [...expectEvents(run, "skip-promised", 3), ...expectEvents(run, "skip-proposed", 0, 0)],
  });
}

const lostSignature = defineScenario({
  name: "lost-disk-after-skip-signature",
  about: "a member signs a skip and loses its disk; the work no longer ends it, but it still does not apply that work",
  ...withDefect(
    () => (_, replica) => (replica.disk.directory === "" ? "error" : undefined),
    (run) => {
      const [first] = run.replicas as readonly [Replica];
      const { onEvent } = run.recorder;
      run.recorder.onEvent = (member, event) => {
        onEvent(member, event);
        if (member !== first.self || event !== "skip-proposed" || run.notes.has("lost")) return;
        run.note("lost", 1);
        run.nemesis.apply({ verb: "hold", from: [member] });
        run.after(0, () => {
          run.nemesis.apply({ verb: "wipe", member, restartMs: 10 });
          run.nemesis.apply({ verb: "release", from: [member] });
        });
        run.after(1_000, () => forceSkip(run, stuckMembers(run)[0]?.[1].name ?? "1"));
      };
      run.after(100, () => noteSkip(run, 1, ["fatal.run", 1], "command"));
    },
  ),
  check: (run) => [...expectNote(run, "lost", { least: 1 }), ...expectNote(run, "command", SKIPPED)],
});

const overruled = defineScenario({
  name: "forced-skip",
  about:
    "an operator skips a command that a missing member has finished: that member discards its state when it returns",
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  disk: { syncMs: 0.3, syncTailMs: 0.05, flushEveryMs: 1 },
  ...withDefect(
    () => (_, replica) => (replica.self === 0 ? undefined : "error"),
    (run) => {
      const [first] = run.replicas as readonly [Replica];
      const stop = (): void => {
        first.crash();
        run.recorder.forgetLog(first.self);
        run.after(300, () => forceSkip(run, stuckMembers(run)[0]![1].name));
        run.after(600, () => first.start());
        when(
          run,
          () => run.recorder.traceEvents.counts.has("skip-overrules-state"),
          () => run.recorder.forgetLog(first.self),
        );
      };
      run.submit(0, ["fatal.run", 1], () => run.after(20, stop));
    },
  ),
  check: (run) => [
    ...expectEvents(run, "skip-overrules-state", 1, 1),
    ...expectThat(
      run.replicas.every(({ machine }) => machine.stats.skips.count === 1),
      "safety",
      "a replica has kept the skipped work",
    ),
  ],
});

export const FATAL_WORK: readonly Scenario[] = [
  everyReplica("fatal-work", {}),
  everyReplica("fatal-work-byzantine", { stakes: equalStakes(4), fault: { crash: 0, byzantine: 1 } }),
  finishedByOne,
  forgotten(
    "fatal-after-reply",
    "a member replies, restarts, and then fails at the same work: it remembers its reply",
    (_, first) => {
      first.crash();
      first.start();
    },
  ),
  forgotten(
    "fatal-after-power-loss",
    "a member replies, loses power, and then fails at the same work: it promises nothing",
    (_, first) => {
      first.crash({ silently: true });
      first.start();
    },
  ),
  lostSignature,
  overruled,
];
