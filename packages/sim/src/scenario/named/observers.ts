// Observers in two tiers. The clients of each run use them too, so the checkers cover what they forward.
import type { MemberNumber } from "@quorate/core";
import { decodeFrame, encodeFrame, FOLLOW, isSupervisorFrame, PIECE } from "@quorate/engine/internals";
import type { Fault, TimedFault } from "../../fault/fault.ts";
import { WORKER_EXERCISES } from "../../machine/exercises/workers.ts";
import { machineWorkload } from "../../machine/machine-workload.ts";
import { replyValue, wordsOf } from "../../machine/words.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectNote, expectThat } from "./expect.ts";

type Change = Extract<Fault, { readonly verb: "change" }>["change"];

const change = (at: number, kind: Change, member: MemberNumber = 0): TimedFault => ({
  at,
  fault: { verb: "change", change: kind, member },
});

const expectMark = ({ recorder }: ScenarioRun, mark: string, least: number, most = Number.POSITIVE_INFINITY) =>
  expectNote({ notes: new Map([[mark, 0], ...recorder.marks.counts]) }, mark, { least, most });

/** With three members. */
const [FEEDER, FED] = [3, 4];
const TWO_TIERS = [change(0, "observe"), change(0, "feed")];

const observersServeClients = defineScenario({
  name: "observers-serve-clients",
  about: "clients write and read through two tiers of observers while their links break",
  spares: 2,
  workload: { ...DEFAULT_WORKLOAD, clients: 8 },
  faults: [...TWO_TIERS, { at: 1_500, fault: { verb: "lose", share: 0.002, forMs: 1_000 } }],
  chaosMs: [3_000, 3_000],
});

const observersOutliveMembers = defineScenario({
  name: "observers-outlive-members",
  about: "two tiers of observers serve workers while all members are replaced, the feeder restarts, and is removed",
  spares: 5,
  uses: machineWorkload({ exercises: WORKER_EXERCISES.map((of) => ({ of, weight: 1 })) }),
  faults: [
    ...TWO_TIERS,
    ...[0, 1, 2].map((member) => change(600, "replace", member)),
    { at: 1_000, fault: { verb: "reboot", member: FEEDER } },
    change(2_000, "unobserve", FEEDER),
  ],
  chaosMs: [3_500, 3_500],
  check: (run) => [...expectMark(run, "follower-removed", 1), ...expectMark(run, "member-retired", 3)],
});

const forgedCommit = defineScenario({
  name: "forged-commit",
  about:
    "a feeder changes a value in the commits that it passes on: the observer refuses them, and follows the members",
  stakes: equalStakes(4),
  fault: { crash: 0, byzantine: 1 },
  spares: 2,
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  faults: TWO_TIERS,
  chaosMs: [8_000, 8_000],
  script(run) {
    const [feeder, fed] = [4, 5];
    run.world.network.tamper = (bytes, from) => {
      const frame = from === feeder && isSupervisorFrame(bytes) ? decodeFrame(bytes) : undefined;
      if (frame?.kind !== PIECE) return bytes;
      const text = String.fromCharCode(...frame.bytes).replace("honest", "forged");
      return encodeFrame({ ...frame, bytes: Uint8Array.from(text, (letter) => letter.charCodeAt(0)) });
    };
    run.after(7_000, () => run.submit(0, ["SET", "word", "honest"]));
    run.after(7_900, () => {
      const read = run.world.replicas[fed]!.machine.query(wordsOf(["GET", "word"]), 0);
      if ("reply" in read && replyValue(read.reply) === "forged") run.note("forged", 1);
    });
  },
  check: (run) => [
    ...expectThat(!run.notes.has("forged"), "safety", "an observer has applied a forged commit"),
    ...expectMark(run, "follower-refused", 1),
  ],
});

const idleObservers = defineScenario({
  name: "idle-observers",
  about: "observers cause no commit, the second tier asks no member, and an observer that is cut off knows its age",
  spares: 2,
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  faults: [
    ...TWO_TIERS,
    {
      at: 30_000,
      fault: {
        verb: "partition",
        groups: [
          [0, 1, 2],
          [FEEDER, FED],
        ],
      },
    },
  ],
  chaosMs: [40_000, 40_000],
  script(run) {
    const fed = run.world.replicas[FED]!;
    run.after(10_000, () => {
      const { highest } = run.recorder;
      run.note("requests to members", 0);
      run.world.network.sent = (from, to, frame) => {
        if (from === FED && to < FEEDER && frame[0] === FOLLOW && run.now < 30_000) run.note("requests to members", 1);
      };
      run.after(15_000, () => {
        run.note("commits", run.recorder.highest - highest);
        run.note("idle age", fed.runtime!.ageMs!);
        const sentAt = run.now;
        run.submit(FED, ["SET", "k", 1], () => run.note("write", run.now - sentAt));
      });
    });
    run.after(39_000, () => run.note("age when cut off", fed.runtime!.ageMs!));
  },
  check: (run) => [
    ...expectNote(run, "commits", { most: 0 }),
    ...expectNote(run, "requests to members", { most: 0 }),
    ...expectNote(run, "idle age", { most: 2_200 }),
    ...expectNote(run, "write", { most: 120 }),
    ...expectNote(run, "age when cut off", { least: 9_000, most: 11_200 }),
  ],
});

export const OBSERVERS: readonly Scenario[] = [
  observersServeClients,
  observersOutliveMembers,
  forgedCommit,
  idleObservers,
];
