// Epochs with a window of open rounds (safety.md, "Windows").
import type { AuthorIndex, Millis } from "@quorate/core";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { FAST_DISK } from "../../world/disk.ts";
import { defineScenario, equalStakes, regionDelays, type Scenario } from "../scenario.ts";
import { expectEvents, expectNote, expectThat, when } from "./expect.ts";

const NO_CLIENTS = { ...DEFAULT_WORKLOAD, clients: 0 };
const FIVE_REGIONS = {
  stakes: equalStakes(5),
  fault: { crash: 2, byzantine: 0 },
  delays: regionDelays(["virginia", "washington", "dublin", "tokyo", "saopaulo"]),
  window: 16,
};

const statusOf = ({ world }: ScenarioRun, member: AuthorIndex = 0) => world.replicas[member]!.runtime!.status();
const ownersOf = (run: ScenarioRun): number => statusOf(run).members.filter(({ ownsSlots }) => ownsSlots).length;

/** Lets each member write 25 times a second until `untilMs`. */
function writeEverywhere(run: ScenarioRun, untilMs: Millis): void {
  for (const { self } of run.replicas)
    for (let at = 7 * self; at < untilMs; at += 40) run.after(at, () => run.submit(self, ["SET", "key", at]));
}

const lostBlocks = defineScenario({
  name: "window-lost-with-disk",
  about: "a member fills the window with blocks that no other member gets, and then loses its disk",
  window: 4,
  workload: NO_CLIENTS,
  faults: [
    { at: 3000, fault: { verb: "hold", from: [0] } },
    { at: 3400, fault: { verb: "wipe", member: 0, restartMs: 50 } },
    { at: 3410, fault: { verb: "release", from: [0] } },
  ],
  ending: { fates: [], progressMs: 5000 },
  chaosMs: [5000, 5000],
  script(run) {
    for (const at of [500, 3001]) run.after(at, () => run.submit(0, ["SET", "key", at]));
  },
  check: (run) => expectEvents(run, "recovery-ended", 1),
});

const idle = defineScenario({
  name: "window-idle",
  about: "five distant members keep their slots while they write, and make no round soon after their last write",
  ...FIVE_REGIONS,
  workload: NO_CLIENTS,
  chaosMs: [9000, 9000],
  script(run) {
    writeEverywhere(run, 3000);
    run.after(3000, () => run.note("owners", ownersOf(run)));
    run.after(5000, () => run.note("round", statusOf(run).round));
  },
  check: (run) => [
    ...expectThat(run.notes.get("owners") === 5, "no-progress", "a punctual member has lost its slots"),
    ...expectThat(run.notes.get("round") === statusOf(run).round, "no-progress", "the idle cluster makes rounds"),
  ],
});

const lateMember = defineScenario({
  name: "window-late-member",
  about:
    "a member whose blocks are always late, but within the window, loses its slots, and regains them when it is punctual",
  ...FIVE_REGIONS,
  workload: NO_CLIENTS,
  faults: [{ at: 0, fault: { verb: "slow", member: 0, factor: 1, iterationMs: 0, syncMs: 75, forMs: 4000 } }],
  chaosMs: [16_500, 16_500],
  script(run) {
    writeEverywhere(run, 4000);
    for (let at = 4000; at < 16_000; at += 250) run.after(at, () => run.submit((at / 250) % 5, ["SET", "key", at]));
    run.after(4000, () => run.note("owners", ownersOf(run)));
  },
  check: (run) => [
    ...expectThat(run.notes.get("owners") === 4, "no-progress", "the late member has kept its slots"),
    ...expectThat(ownersOf(run) === 5, "no-progress", "the punctual member has not regained its slots"),
  ],
});

const deadline = defineScenario({
  name: "window-deadline",
  about: "log time passes a deadline at once, although the members always have blocks that wait for a sync",
  window: 8,
  delays: { kind: "constant", ms: 20 },
  disk: { ...FAST_DISK, syncMs: 15 },
  workload: NO_CLIENTS,
  chaosMs: [3000, 3000],
  script(run) {
    const { machine } = run.world.replicas[0]!;
    // The rounds continue for a second after the commands of two writers.
    for (const member of [0, 1]) run.after(1000, () => run.submit(member, ["SET", `key${member}`, 1, "PX", 300]));
    run.after(1300, () => {
      const since = run.now;
      const { nextDeadline } = machine;
      const isPassed = (): boolean => machine.time >= nextDeadline! || !run.open;
      when(run, isPassed, () => run.note("late", run.now - since));
    });
  },
  check: (run) => expectNote(run, "late", { most: 300 }),
});

const changes = defineScenario({
  name: "window-changes",
  about: "the operator opens, narrows and closes the window under load, while members restart and lose their disks",
  faults: [
    { at: 200, fault: { verb: "window", rounds: 16 } },
    { at: 230, fault: { verb: "wipe", member: 1, restartMs: 50 } },
    { at: 1800, fault: { verb: "window", rounds: 2 } },
    { at: 1850, fault: { verb: "blackout", restartMs: 50 } },
    { at: 2600, fault: { verb: "window", rounds: 1 } },
  ],
  ending: { fates: [], progressMs: 5000 },
  chaosMs: [6000, 6000],
  workload: { ...DEFAULT_WORKLOAD, thinkMs: 50 },
  check: (run) => [
    ...expectThat(run.nemesis.operator.changes === 3, "no-progress", "a change of the window is missing"),
    ...expectEvents(run, "recovery-ended", 1),
  ],
});

export const WINDOWS: readonly Scenario[] = [lostBlocks, idle, lateMember, deadline, changes];
