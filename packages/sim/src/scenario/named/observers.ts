// Scenarios with two tiers of observers. The clients of each run also use the observers, so the checkers cover the commands that
// observers forward.
import { encodeCommand, type MemberNumber } from "@quorate/core";
import {
  decodeFrame,
  encodeFrame,
  FOLLOW,
  FORWARD,
  isSupervisorFrame,
  NO_OFFER,
  OFFER,
  PIECE,
} from "@quorate/engine/internals";
import type { Fault, TimedFault } from "../../fault/fault.ts";
import { WORKER_EXERCISES } from "../../machine/exercises/workers.ts";
import { machineWorkload } from "../../machine/machine-workload.ts";
import { replyValue, wordsOf } from "../../machine/words.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectNote, expectThat, keepWriting } from "./expect.ts";

type Change = Extract<Fault, { readonly verb: "change" }>["change"];

const change = (at: number, kind: Change, member: MemberNumber = 0): TimedFault => ({
  at,
  fault: { verb: "change", change: kind, member },
});

const expectEvent = ({ recorder }: ScenarioRun, event: string, least: number, most = Number.POSITIVE_INFINITY) =>
  expectNote({ notes: new Map([[event, 0], ...recorder.traceEvents.counts]) }, event, { least, most });

/**
 * The replica numbers of two observers in a cluster of three members. `FEEDER` gets its commits from the members, and passes them
 * on to `FED`.
 */
const FEEDER = 3;
const FED = 4;
const TWO_TIERS = [change(0, "observe"), change(0, "feed")];
const NO_CLIENTS = { ...DEFAULT_WORKLOAD, clients: 0 };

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
  check: (run) => [...expectEvent(run, "follower-removed", 1), ...expectEvent(run, "member-retired", 3)],
});

const forgedCommit = defineScenario({
  name: "forged-commit",
  about:
    "a feeder changes a value in the commits that it passes on: the observer refuses them, and follows the members",
  stakes: equalStakes(4),
  fault: { crash: 0, byzantine: 1 },
  spares: 2,
  workload: NO_CLIENTS,
  faults: TWO_TIERS,
  chaosMs: [8_000, 8_000],
  script(run) {
    const feeder = 4;
    const fed = 5;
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
    ...expectEvent(run, "follower-refused", 1),
  ],
});

const idleObservers = defineScenario({
  name: "idle-observers",
  about: "observers cause no commit, the second tier asks no member, and an observer that is cut off knows its age",
  spares: 2,
  workload: NO_CLIENTS,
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

/**
 * Returns the index of the commit that removed the observer, according to the first member, or 0 if the observer is not removed.
 */
const removalOf = ({ world }: ScenarioRun, observer: MemberNumber): number =>
  world.replicas[0]!.machine.membership.observers.find(({ number }) => number === observer)?.removedAt ?? 0;

const removedObserverReads = defineScenario({
  name: "removed-observer-reads",
  about: "a feeder has a removal and later commits under one proof: it does not pass them on to the removed observer",
  spares: 3,
  workload: NO_CLIENTS,
  faults: [
    ...TWO_TIERS,
    // A feeder without observers keeps no commits.
    change(0, "feed"),
    { at: 8_000, fault: { verb: "pause", member: FEEDER } },
    { at: 8_000, fault: { verb: "pause", member: FED } },
    change(8_100, "unobserve", FED),
    { at: 8_600, fault: { verb: "resume", member: FEEDER } },
    { at: 8_900, fault: { verb: "resume", member: FED } },
  ],
  chaosMs: [12_000, 12_000],
  script(run) {
    run.after(7_900, () => run.after(800, keepWriting(run, [0])));
    run.world.network.sent = (_, to, bytes) => {
      const offer = to === FED && bytes[0] === OFFER ? decodeFrame(bytes) : undefined;
      const last = offer?.kind === OFFER ? (offer.later.at(-1) ?? offer).claim.last : 0;
      if (last > (removalOf(run, FED) || last)) run.note("leaked", 1);
    };
  },
  check: (run) => [
    ...expectThat(!run.notes.has("leaked"), "safety", "a removed observer has got later commits"),
    ...expectEvent(run, "follower-removed", 1),
  ],
});

const removedObserverWrites = defineScenario({
  name: "removed-observer-writes",
  about: "a member was down while an observer was removed, and gets its commands before it has caught up",
  spares: 1,
  workload: NO_CLIENTS,
  faults: [
    change(0, "observe"),
    { at: 1_000, fault: { verb: "pause", member: FEEDER } },
    { at: 1_000, fault: { verb: "crash", member: 2, power: false } },
    change(1_100, "unobserve", FEEDER),
    { at: 8_000, fault: { verb: "restart", member: 2 } },
  ],
  chaosMs: [9_000, 9_000],
  script(run) {
    const command = { words: wordsOf(["SET", "stolen", 1]), notAfter: Number.MAX_SAFE_INTEGER, user: "" };
    const bytes = encodeCommand({ ...command, session: undefined, clientSignature: undefined });
    for (let id = 1; id < 300; id++)
      run.after(8_000 + id, () =>
        run.world.replicas[2]!.receive(FEEDER, encodeFrame({ kind: FORWARD, id, until: 0, bytes })),
      );
    run.after(8_900, () => run.submit(0, ["EXISTS", "stolen"], (reply) => run.note("keys", Number(replyValue(reply)))));
  },
  check: (run) => expectThat(run.notes.get("keys") === 0, "safety", "a removed observer has written"),
});

const removedFeederLies = defineScenario({
  name: "removed-feeder-lies",
  about: "a feeder hides its removal and claims that nothing is new: its observer learns the truth from the members",
  spares: 2,
  workload: NO_CLIENTS,
  tuning: { feederCheckMs: 10_000 },
  faults: [...TWO_TIERS, { at: 9_000, fault: { verb: "pause", member: FEEDER } }, change(9_100, "unobserve", FEEDER)],
  chaosMs: [16_000, 16_000],
  script(run) {
    const fed = run.world.replicas[FED]!;
    const deny = (id: number) => fed.receive(FEEDER, encodeFrame({ kind: NO_OFFER, id, isGone: false, ageMs: 0 }));
    run.world.network.sent = (from, to, bytes) => {
      const frame = from === FED && to === FEEDER && run.now > 7_000 ? decodeFrame(bytes) : undefined;
      if (frame?.kind === FOLLOW) run.after(1_100, () => deny(frame.id));
    };
    run.after(15_900, () => run.note("commits behind", removalOf(run, FEEDER) - fed.index));
  },
  check: (run) => expectNote(run, "commits behind", { most: 0 }),
});

const observerClocks = defineScenario({
  name: "observer-clocks",
  about: "an observer with a wrong clock takes the time of the members, and counts a pause of its process in its age",
  spares: 1,
  workload: NO_CLIENTS,
  faults: [
    { at: 0, fault: { verb: "jump", member: FEEDER, by: 3_600_000 } },
    change(0, "observe"),
    { at: 2_500, fault: { verb: "pause", member: FEEDER } },
    { at: 4_000, fault: { verb: "hold", from: [0, 1, 2, FEEDER] } },
    { at: 12_000, fault: { verb: "resume", member: FEEDER } },
  ],
  chaosMs: [12_200, 12_200],
  script(run) {
    const runtimeOf = (member: MemberNumber) => run.world.replicas[member]!.runtime!;
    run.after(2_400, () => run.note("clock error", runtimeOf(FEEDER).time - runtimeOf(0).time));
    run.after(12_100, () => run.note("age after the pause", runtimeOf(FEEDER).ageMs!));
  },
  check: (run) => [
    ...expectNote(run, "clock error", { least: -100, most: 100 }),
    ...expectNote(run, "age after the pause", { least: 8_000 }),
  ],
});

export const OBSERVERS: readonly Scenario[] = [
  observersServeClients,
  observersOutliveMembers,
  forgedCommit,
  idleObservers,
  removedObserverReads,
  removedObserverWrites,
  removedFeederLies,
  observerClocks,
];
