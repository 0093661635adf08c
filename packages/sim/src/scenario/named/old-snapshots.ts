// A Byzantine member stops voting, and supplies true, old snapshots to the member that the quorum needs.
import type { Millis } from "@quorate/core";
import { decodeCheckpoint } from "@quorate/engine/internals";
import { type OfferedState, offeredState } from "../../adversary/scripted-source.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectEvents, expectNote, keepWriting, noteWrite, undecidedRoundOf, when } from "./expect.ts";
import { REPORT_EVERY_MS, supplySnapshots, VICTIM } from "./faulty-source.ts";

const B = 1;
const CHECKPOINT_COMMITS = 64;
/**
 * The number of rounds before the Byzantine member begins to offer old snapshots. After this many rounds, the first checkpoints,
 * whose snapshots it offers, are more than `gcDepth` rounds old.
 */
const ROUNDS = 800;
/**
 * The time for which the faulty member ignores requests for blocks after it has supplied a snapshot. It is just below the 30 s
 * for which the receiver of a snapshot waits for its source to send the blocks that follow it.
 */
const STALL_MS: Millis = 27_000;

/** Returns a list to which the snapshot of each checkpoint is appended while the run proceeds. */
function collectSnapshots(run: ScenarioRun): readonly OfferedState[] {
  const snapshots: OfferedState[] = [];
  run.recorder.onCommit = ({ index }) => {
    if (index % CHECKPOINT_COMMITS !== 0) return;
    const { disk, machine } = run.replicas.find((replica) => replica.index === index)!;
    const snapshot = machine.snapshot();
    run.after(0, () => {
      const points = disk.records.map((record) => decodeCheckpoint(record.bytes, run.replicas.length)?.point);
      snapshots.push(offeredState(snapshot, { epoch: 0, point: points.find((point) => point?.index === index)! }));
    });
  };
  return snapshots;
}

/**
 * Creates a scenario in which a Byzantine member offers true but old snapshots to a member that restarts far behind. At first,
 * that member cannot reach the honest member B. `lateMs` is the time from its restart until it can.
 */
function oldSnapshots(parts: Pick<Scenario, "name" | "about">, lateMs: Millis): Scenario {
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
    check: (run) => [
      ...expectNote(run, "old offers", { least: 1 }),
      ...expectEvents(run, "snapshot-restored", 1, 1),
      ...expectNote(run, "write", { most: 3_000 }),
    ],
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
            run.note("old offers", 1);
            return snapshots.find(({ claim }) => claim.last > victim.index);
          },
          stalls: () => run.recorder.restores > 0 && run.now < suppliedAt + STALL_MS,
        });
        network.block(B, VICTIM, true);
        // The victim first asks the other honest member for blocks. The faulty member is second.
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
      about:
        "a Byzantine member offers a true, old snapshot, and two members offer a later one: the later one is taken",
    },
    8,
  ),
  oldSnapshots(
    {
      name: "old-snapshots-in-sequence",
      about:
        "a Byzantine member offers true, old snapshots while only one honest member answers: none of them is taken",
    },
    300,
  ),
];
