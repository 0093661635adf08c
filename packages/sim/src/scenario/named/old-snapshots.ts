// A Byzantine member stops voting, and supplies true, old snapshots to the member that the quorum needs.
import { concatBytes, type Millis } from "@quorate/core";
import { decodeCheckpoint } from "@quorate/engine/internals";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectMarks, expectNote, keepWriting, noteWrite, undecidedRoundOf, when } from "./expect.ts";
import { REPORT_EVERY_MS, type Snapshot, supplySnapshots, VICTIM } from "./faulty-source.ts";

const B = 1;
const CHECKPOINT_COMMITS = 64;
/** The first checkpoints are then more than `gcDepth` rounds old. */
const ROUNDS = 800;
/** A member waits 30 s for the blocks from the source of its snapshot. */
const STALL_MS: Millis = 27_000;

/** The list grows by the snapshot of each checkpoint. */
function collectSnapshots(run: ScenarioRun): readonly Snapshot[] {
  const snapshots: Snapshot[] = [];
  run.recorder.onCommit = ({ index }) => {
    if (index % CHECKPOINT_COMMITS !== 0) return;
    const { disk, machine } = run.replicas.find((replica) => replica.index === index)!;
    const { digest, pieces } = machine.snapshot();
    const bytes = concatBytes([...pieces]);
    run.after(0, () => {
      const points = disk.records.map((record) => decodeCheckpoint(record.bytes, run.replicas.length)?.point);
      snapshots.push({ point: points.find((point) => point?.index === index)!, digest, bytes });
    });
  };
  return snapshots;
}

/** `lateMs`: the time until the victim reaches B. */
function oldSnapshots(parts: Pick<Scenario, "name" | "about" | "check">, lateMs: Millis): Scenario {
  return defineScenario({
    ...parts,
    stakes: equalStakes(4),
    fault: { crash: 0, byzantine: 1 },
    rules: { checkpointCommits: CHECKPOINT_COMMITS },
    delays: { kind: "constant", ms: 2 },
    noticeMs: [5, 10],
    workload: { ...DEFAULT_WORKLOAD, clients: 0 },
    faults: [{ at: 0, fault: { verb: "crash", member: VICTIM, power: false } }],
    chaosMs: [60_000, 60_000],
    script(run) {
      const { network, replicas } = run.world;
      const victim = replicas[VICTIM]!;
      const snapshots = collectSnapshots(run);
      const stopWriting = keepWriting(run, [B]);
      const attack = (): void => {
        let suppliedAt = Number.NEGATIVE_INFINITY;
        const stop = supplySnapshots(run, {
          round: ROUNDS,
          choose() {
            suppliedAt = run.now;
            return snapshots.find(({ point }) => point.index > victim.index);
          },
          stalls: () => run.recorder.restores > 0 && run.now < suppliedAt + STALL_MS,
        });
        network.block(B, VICTIM, true);
        // The victim first asks the other honest member for blocks. The faulty member is second, and so becomes the source.
        run.after(REPORT_EVERY_MS - 15, () => {
          victim.start();
          run.after(lateMs, () => network.heal());
          noteWrite(run, B, "write");
        });
        when(run, () => run.notes.has("write") || run.mustAnswer, stop);
      };
      when(
        run,
        () => undecidedRoundOf(run, B) > ROUNDS,
        () => {
          stopWriting();
          run.after(1_000, attack);
        },
      );
    },
  });
}

export const OLD_SNAPSHOTS: readonly Scenario[] = [
  oldSnapshots(
    {
      name: "old-snapshot-refused",
      about: "a Byzantine member offers a true, old snapshot, and two members report a later commit: it is refused",
      check: (run) => [...expectMarks(run, "snapshot-refused", 1), ...expectNote(run, "write", { most: 3_000 })],
    },
    8,
  ),
  oldSnapshots(
    {
      name: "old-snapshots-in-sequence",
      about: "a member has taken a true, old snapshot from a Byzantine member: an honest member supplies the next one",
      check: (run) => [...expectMarks(run, "snapshot-restored", 2, 2), ...expectNote(run, "write", { most: 33_000 })],
    },
    300,
  ),
];
