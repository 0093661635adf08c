// Scenarios that check when a replica reports a stall, and so is not ready: only if the cluster cannot commit, and only until it
// can commit again.
import type { Millis } from "@quorate/core";
import { STALL_CHECK_MS, STALL_MS, StallWatch } from "@quorate/engine";
import { BEHAVIOURS } from "../../adversary/adversary.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectNote, expectThat } from "./expect.ts";

const LONG_MS: Millis = STALL_MS + 10_000;
const NO_CLIENTS = { ...DEFAULT_WORKLOAD, clients: 0 };

const count = (run: ScenarioRun, name: string): void => run.note(name, (run.notes.get(name) ?? 0) + 1);

/**
 * Runs a `StallWatch`, which detects that a replica's commands are not being committed, for each honest replica, as a real
 * process does. It records the reported stalls for the scenario's check. The replicas must not restart meanwhile.
 */
function watch(run: ScenarioRun): void {
  for (const { clock, machine, runtime } of run.replicas) {
    const stallWatch = new StallWatch({ supervisor: runtime!, machine, now: () => clock.monotonic });
    let wasStalled = false;
    const check = (): void => {
      stallWatch.run();
      if (stallWatch.isStalled !== wasStalled) count(run, wasStalled ? "ended stalls" : "stalls");
      if (stallWatch.isStalled && !wasStalled) run.note("stalled at", run.now - run.clientsAt);
      if (runtime!.availability === "overloaded") count(run, "overloaded checks");
      wasStalled = stallWatch.isStalled;
      run.after(STALL_CHECK_MS, check);
    };
    check();
  }
}

const expectNoStall = ({ notes }: ScenarioRun) =>
  expectThat(!notes.has("stalls"), "no-progress", "a replica has reported a stall");

const stallAndRecovery = defineScenario({
  name: "stall-and-recovery",
  about:
    "the links stay up, but no block arrives: the replica with a command reports one stall, which ends without a client",
  workload: NO_CLIENTS,
  faults: [
    { at: 500, fault: { verb: "hold", from: [1, 2] } },
    { at: LONG_MS, fault: { verb: "release", from: [1, 2] } },
  ],
  chaosMs: [LONG_MS + 3_000, LONG_MS + 3_000],
  script(run) {
    watch(run);
    run.after(600, () => run.submit(0, ["SET", "a", 1]));
  },
  check: (run) => [
    ...expectNote(run, "stalls", { least: 1, most: 1 }),
    ...expectNote(run, "stalled at", { least: 600 + STALL_MS, most: 600 + STALL_MS + 2 * STALL_CHECK_MS }),
    ...expectNote(run, "ended stalls", { least: 1 }),
  ],
});

const refusedCommand = defineScenario({
  name: "no-stall-after-refusal",
  about: "a command waits for a quorum and is refused: after the return of the quorum, a tick prevents a false stall",
  workload: NO_CLIENTS,
  noticeMs: [20, 20],
  faults: [
    { at: 500, fault: { verb: "partition", groups: [[0], [1, 2]] } },
    { at: 5_000, fault: { verb: "heal" } },
  ],
  chaosMs: [LONG_MS, LONG_MS],
  script(run) {
    watch(run);
    run.after(900, () => run.submit(0, ["SET", "a", 1], () => run.note("replies", 1)));
  },
  check: (run) => [
    ...expectNoStall(run),
    ...expectThat(!run.notes.has("replies"), "no-progress", "the command was not refused"),
    ...expectThat(run.recorder.highest === 1, "no-progress", `${run.recorder.highest} commits instead of one tick`),
  ],
});

const idle = defineScenario({
  name: "no-stall-when-idle",
  about: "an idle cluster reports no stall, and makes no commit for the watch",
  workload: NO_CLIENTS,
  chaosMs: [LONG_MS, LONG_MS],
  script(run) {
    watch(run);
    // The command waits during one check.
    run.after(STALL_CHECK_MS - 5, () => run.submit(0, ["SET", "a", 1]));
  },
  check: (run) => [
    ...expectNoStall(run),
    ...expectThat(run.recorder.highest === 1, "no-progress", `${run.recorder.highest} commits instead of one`),
  ],
});

const overload = defineScenario({
  name: "no-stall-in-overload",
  about: "clients send more than slow disks can commit: commands wait all the time, and no replica reports a stall",
  workload: NO_CLIENTS,
  rules: { payloadBytesMax: 2_000 },
  tuning: { waitingBytesMax: 20_000 },
  faults: [0, 1, 2].map((member) => ({
    at: 0,
    fault: { verb: "slow", member, factor: 1, iterationMs: 0, syncMs: 2_000, forMs: LONG_MS },
  })),
  chaosMs: [LONG_MS, LONG_MS],
  script(run) {
    const flood = (): void => {
      for (const member of [0, 1, 2]) run.submit(member, ["SET", "a", `${run.clients.unique()}`.padEnd(1_000)]);
      if (run.open) run.after(50, flood);
    };
    watch(run);
    flood();
  },
  check: (run) => [...expectNoStall(run), ...expectNote(run, "overloaded checks", { least: 90 })],
});

const byzantine = BEHAVIOURS.map((behaviour) =>
  defineScenario({
    name: `no-stall-by-${behaviour}`,
    about: `one Byzantine member of four with the behaviour ${behaviour} makes no replica report a stall`,
    stakes: equalStakes(4),
    fault: { crash: 0, byzantine: 1 },
    adversaries: { members: [3], behaviours: [behaviour] },
    // Long delays keep the number of rounds small.
    delays: { kind: "constant", ms: 100 },
    workload: NO_CLIENTS,
    chaosMs: [LONG_MS, LONG_MS],
    script(run) {
      // Each honest member always has a waiting command. So only commits keep its watch from reporting a stall.
      const write = (member: number): void => {
        count(run, "writes");
        if (run.open) run.submit(member, ["SET", "a", run.clients.unique()], () => write(member));
      };
      watch(run);
      run.after(1_000, () => [0, 1, 2].forEach(write));
    },
    check: (run) => [...expectNoStall(run), ...expectNote(run, "writes", { least: 30 })],
  }),
);

export const STALLS: readonly Scenario[] = [stallAndRecovery, refusedCommand, idle, overload, ...byzantine];
