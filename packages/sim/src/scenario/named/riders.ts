// Members that lose power before their rider is durable.
import type { AuthorIndex } from "@quorate/core";
import { BLOCK_KIND } from "@quorate/engine";
import { riderOf } from "@quorate/engine/internals";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectEvents, expectNote, keepWriting, noteWrite } from "./expect.ts";

const DISK = { syncMs: 2, syncTailMs: 0, flushEveryMs: 50 };
const QUIET = {
  delays: { kind: "constant", ms: 1 },
  disk: DISK,
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
} as const;
const CRASH_AT = 510;

/** Makes member 0 the lone writer. It then sends a rider, and crashes during the sync. The member `deaf` gets no blocks from then on. */
function forgetRider(run: ScenarioRun, deaf: AuthorIndex, gets = (_frame: Uint8Array) => false): void {
  const { network, replicas } = run.world;
  const { disk } = replicas[0]!;
  for (const at of [200, 300, 400]) run.after(at, () => noteWrite(run, 0, `write at ${at}`));
  run.after(CRASH_AT - 10, () => {
    disk.losesUnsynced = true;
    disk.model = { ...DISK, syncMs: 50 };
    network.tamper = (frame, _, to) => (to === deaf && frame[0] === BLOCK_KIND && !gets(frame) ? undefined : frame);
    run.submit(0, ["SET", "forgotten", 1]);
  });
  run.after(CRASH_AT, () => {
    run.note("commits ahead", replicas[1]!.index - replicas[0]!.index);
    replicas[0]!.crash();
    disk.model = DISK;
  });
}

function hearAgain(run: ScenarioRun): void {
  run.world.network.tamper = (frame) => frame;
}

const riderForgotten = defineScenario({
  ...QUIET,
  name: "rider-forgotten",
  about:
    "the others commit a rider that its member forgets; it makes another block in that round, and gets the same commits",
  faults: [{ at: CRASH_AT + 1, fault: { verb: "restart", member: 0 } }],
  chaosMs: [4_000, 4_000],
  script(run) {
    forgetRider(run, 0);
    run.after(1_000, () => noteWrite(run, 0, "after"));
    run.after(1_300, () => hearAgain(run));
  },
  check: (run) => [
    ...expectNote(run, "commits ahead", { least: 1 }),
    ...expectNote(run, "after", {}),
    ...expectEvents(run, "rider-returned", 1),
  ],
});

const riderFromLog = defineScenario({
  ...QUIET,
  name: "rider-from-log",
  about:
    "a member lacks only the last rider of a stopped member, and gets it after that rider has left the others' memory",
  stakes: equalStakes(5),
  fault: { crash: 2, byzantine: 0 },
  rules: { gcDepth: 24, weakDepth: 4 },
  chaosMs: [4_000, 4_000],
  script(run) {
    const { replicas } = run.world;
    forgetRider(run, 4, (frame) => frame[2]! < replicas.length);
    run.after(600, () => run.after(300, keepWriting(run, [1])));
    run.after(1_000, () => hearAgain(run));
    run.after(3_900, () => run.note("commits behind", replicas[1]!.index - replicas[4]!.index));
  },
  check: (run) => [
    ...expectNote(run, "commits behind", { most: 0 }),
    ...expectEvents(run, "blocks-from-log", 1),
    ...expectEvents(run, "snapshot-restored", 0, 0),
  ],
});

const riderAfterRestarts = defineScenario({
  ...riderFromLog,
  name: "rider-after-restarts",
  about: "a member lacks only the last rider of a stopped member, and gets it from members that have restarted since",
  rules: { ...riderFromLog.rules, checkpointCommits: 8 },
  script(run) {
    // A real block log keeps old records for a while, so no snapshot is needed.
    for (const { disk } of run.world.replicas) disk.forget = () => undefined;
    riderFromLog.script!(run);
  },
  faults: [1, 2, 3].map((member) => ({ at: 970 + member, fault: { verb: "reboot", member } })),
});

const riderCommittedIndirectly = defineScenario({
  ...QUIET,
  name: "rider-committed-indirectly",
  about:
    "only one member votes for a forgotten rider; an anchor commits it, and its member gets the same commits later",
  faults: [{ at: 2_500, fault: { verb: "restart", member: 0 } }],
  chaosMs: [4_000, 4_000],
  script(run) {
    const { replicas } = run.world;
    forgetRider(run, 2, (frame) => frame[2] !== riderOf(0, replicas.length));
    // This write makes member 2 pass both rounds in which it could vote for the rider.
    run.after(600, () => noteWrite(run, 2, "after"));
    run.after(1_000, () => hearAgain(run));
    run.after(2_400, () => {
      const riders = replicas.slice(1).flatMap(({ runtime }) => runtime!.graph(1).flatMap((round) => round.riders));
      const indirect = riders.filter(({ author, isOrdered, slot }) => author === 0 && isOrdered && slot === "indirect");
      run.note("indirect commits", indirect.length);
    });
  },
  check: (run) => [
    ...expectNote(run, "indirect commits", { least: 2 }),
    ...expectNote(run, "after", {}),
    ...expectEvents(run, "rider-returned", 1),
  ],
});

export const RIDERS: readonly Scenario[] = [riderForgotten, riderCommittedIndirectly, riderFromLog, riderAfterRestarts];
