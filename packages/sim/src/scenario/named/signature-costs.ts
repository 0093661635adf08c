// Scenarios that measure the cost of signatures and certificates for a member: in a healthy cluster, when the member is far
// behind, and when another member withholds its blocks.
import type { AuthorIndex } from "@quorate/core";
import { BLOCK_KIND, DETOUR, encodeMessage, isProposal, SIGNATURE } from "@quorate/engine/internals";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectEvents, expectNote, keepWriting, undecidedRoundOf, when } from "./expect.ts";

const FOUR = {
  stakes: equalStakes(4),
  fault: { crash: 0, byzantine: 1 },
  delays: { kind: "even", from: 10, to: 12 },
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
} as const;

const checksOf = ({ world }: ScenarioRun, member: AuthorIndex): number =>
  world.replicas[member]!.runtime!.counters.checks;

const signedRounds = defineScenario({
  name: "signed-rounds",
  about: "ten members write: in a round, a member checks about one signature of each member, and logs few certificates",
  ...FOUR,
  stakes: equalStakes(10),
  fault: { crash: 0, byzantine: 3 },
  delays: { kind: "even", from: 2, to: 2.4 },
  // The log keeps all records.
  disk: { syncMs: 0.5, syncTailMs: 0.1, flushEveryMs: 1e9 },
  chaosMs: [100, 100],
  script(run) {
    const members = [...run.replicas.keys()];
    const stop = keepWriting(run, [...members, ...members]);
    run.after(100, () => {
      stop();
      const rounds = undecidedRoundOf(run, 0);
      run.note("checks", checksOf(run, 0) / rounds);
      run.note(
        "logged bytes",
        run.replicas[0]!.disk.records.reduce((sum, { bytes }) => sum + bytes.length, 0) / rounds,
      );
    });
  },
  check: (run) => [...expectNote(run, "checks", { most: 15 }), ...expectNote(run, "logged bytes", { most: 8_000 })],
});

const farBehind = defineScenario({
  name: "far-behind",
  about: "a member gets the proposals and signatures of rounds that it cannot accept yet, and checks none of them",
  ...FOUR,
  chaosMs: [2_600, 2_600],
  script(run) {
    const { network } = run.world;
    const isOfPresentRound = (frame: Uint8Array): boolean => frame[0] !== BLOCK_KIND || isProposal(frame);
    const stop = keepWriting(run, [1, 2]);
    network.tamper = (frame, _, to) => (to === 0 ? undefined : frame);
    when(
      run,
      () => undecidedRoundOf(run, 1) > 70,
      () => {
        const before = checksOf(run, 0);
        network.tamper = (frame, _, to) => (to !== 0 || isOfPresentRound(frame) ? frame : undefined);
        run.after(200, () => {
          run.note("checks", checksOf(run, 0) - before);
          network.tamper = (frame) => frame;
          stop();
        });
      },
    );
  },
  check: (run) => expectNote(run, "checks", { most: 0 }),
});

const earlyCertificates = defineScenario({
  name: "early-certificates",
  about:
    "a member withholds its blocks from another one, and sends it those of an honest author early: rounds stay short",
  ...FOUR,
  adversaries: { members: [3], behaviours: [] },
  chaosMs: [2_000, 2_000],
  script(run) {
    const { network, replicas } = run.world;
    network.tamper = (frame, from, to) => {
      const isWithheld = frame[0] === BLOCK_KIND ? frame[2] === 3 && to === 0 : frame[0] === SIGNATURE;
      return from === 3 && isWithheld ? undefined : frame;
    };
    // The runtime of the Byzantine member then passes on each block of member 1.
    replicas[3]!.receive(0, encodeMessage({ kind: DETOUR, author: 1, after: 0, upTo: 2 ** 30 }));
    run.after(2_000, keepWriting(run, [0, 1, 2]));
    run.after(2_000, () => run.note("rounds", undecidedRoundOf(run, 1)));
  },
  check: (run) => expectNote(run, "rounds", { least: 50 }),
});

const withheldWithBreaks = defineScenario({
  name: "withheld-with-breaks",
  about: "a member withholds its blocks from another one, and closes their link for a moment: rounds stay short",
  ...FOUR,
  noticeMs: [10, 10],
  adversaries: { members: [3], behaviours: [] },
  faults: [
    { at: 1_000, fault: { verb: "partition", groups: [[0], [3]] } },
    { at: 1_001, fault: { verb: "heal" } },
  ],
  chaosMs: [2_000, 2_000],
  script(run) {
    run.world.network.tamper = (frame, from, to) => {
      const isWithheld = frame[0] === BLOCK_KIND ? to === 0 : frame[0] === SIGNATURE;
      return from === 3 && isWithheld ? undefined : frame;
    };
    run.after(2_000, keepWriting(run, [0, 1, 2]));
    run.after(1_000, () => run.note("round", undecidedRoundOf(run, 1)));
    run.after(2_000, () => run.note("rounds", undecidedRoundOf(run, 1) - run.notes.get("round")!));
  },
  check: (run) => [...expectEvents(run, "detour-ended", 1), ...expectNote(run, "rounds", { least: 35 })],
});

export const SIGNATURE_COSTS: readonly Scenario[] = [signedRounds, farBehind, earlyCertificates, withheldWithBreaks];
