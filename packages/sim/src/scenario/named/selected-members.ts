// A module selects the members, so a member that loses its seat stays as an observer.
import { encodeCommand } from "@quorate/core";
import { isSupervisorFrame } from "@quorate/engine/internals";
import { type Module, NO_KEYS, OK } from "@quorate/machine";
import { machineWorkload } from "../../machine/machine-workload.ts";
import { wordsOf } from "../../machine/words.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectNote, expectThat } from "./expect.ts";

const A = 0;
const B = 1;
const C = 2;
const D = 3;

const selection: Module = {
  name: "selection",
  selectsMembers: true,
  families: [
    {
      name: "selection",
      title: "Selection",
      commands: [
        {
          name: "SELECTION.UNSEAT",
          arity: 2,
          flags: ["write", "changes-no-keys"],
          keys: NO_KEYS,
          summary: "Ends the epoch. If a member has this number, it becomes an observer.",
          syntax: "SELECTION.UNSEAT number",
          examples: [],
          run({ membership }, [unseated]) {
            const { fault, members } = membership.roster;
            const next = members.filter(({ number }) => number !== Number(unseated));
            membership.seatMembers(next, fault, () => true);
            return OK;
          },
        },
      ],
    },
  ],
};

export const unseatedMemberAnswers: Scenario = defineScenario({
  name: "unseated-member-answers",
  about:
    "a member loses its seat, and gets two epoch certificates at once: as an observer, it answers its last command",
  stakes: equalStakes(4),
  delays: { kind: "even", from: 2, to: 2 },
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  uses: machineWorkload({ modules: [selection], exercises: [] }),
  faults: [
    { at: 700, fault: { verb: "partition", groups: [[A, B, C], [D]] } },
    { at: 1_200, fault: { verb: "heal" } },
  ],
  noticeMs: [5, 10],
  chaosMs: [3_000, 3_000],
  script(run) {
    const { network, replicas } = run.world;
    const fields = { notAfter: Number.MAX_SAFE_INTEGER, session: undefined, user: "", clientSignature: undefined };
    run.after(300, () => {
      // D applies the last commit of epoch 0, but its own block reaches no member, and it gets no certificate.
      network.tamper = (frame, from, to) => (from === D || (to === D && isSupervisorFrame(frame)) ? undefined : frame);
      const command = encodeCommand({ ...fields, words: wordsOf(["SET", "key", "late"]) });
      replicas[D]!.submit(command, () => run.note("answers", 1));
    });
    run.after(350, () => run.submit(A, ["SELECTION.UNSEAT", D]));
    run.after(550, () => run.submit(A, ["SELECTION.UNSEAT", "none"]));
    run.after(1_000, () => {
      network.tamper = (frame) => frame;
    });
    run.after(2_900, () => run.note("answers in time", run.notes.get("answers") ?? 0));
  },
  check: (run) => [
    ...expectThat(run.world.replicas[D]!.runtime?.role === "observer", "no-progress", "the member is no observer"),
    ...expectNote(run, "answers in time", { least: 1 }),
  ],
});
