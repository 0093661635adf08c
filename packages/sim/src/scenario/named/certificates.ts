// Certificates that cover several blocks, and the change of their form with the feature level.
import {
  BLOCK_KIND,
  Block,
  blocksIn,
  CertificateForm,
  decodeMessage,
  decodeSignatures,
  isProposal,
  SIGNATURE,
} from "@quorate/engine/internals";
import { borrowedCertificate } from "../../adversary/attacks.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { createToyCrypto } from "../../world/toy-crypto.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectNote, expectThat, keepWriting } from "./expect.ts";

const MEMBERS = 7;
const SEVEN = {
  stakes: equalStakes(MEMBERS),
  fault: { crash: 0, byzantine: 2 },
  delays: { kind: "even", from: 5, to: 6 },
  workload: { ...DEFAULT_WORKLOAD, clients: MEMBERS, thinkMs: 1 },
} as const;
const LEVEL_1 = new CertificateForm(MEMBERS, 1);

/** Whether a build of level 1 can read the frame or the record. */
function isOfLevel1(bytes: Uint8Array): boolean {
  if (bytes[0] === SIGNATURE) return decodeMessage(bytes, MEMBERS, LEVEL_1) !== undefined;
  if (bytes[0] !== BLOCK_KIND) return blocksIn(bytes).length === 0;
  return decodeSignatures(new Block(bytes, MEMBERS).signatures, LEVEL_1) !== undefined;
}

/** Notes each epoch in which an honest member sends or logs something that level 1 lacks. */
function noteCompactForms(run: ScenarioRun): void {
  const { honest, network } = run.world;
  network.sent = (from, _, frame) => {
    const runtime = honest.find(({ self }) => self === from)?.runtime;
    if (runtime !== undefined && !isOfLevel1(frame)) run.note(`compact frame in epoch ${runtime.epoch.epoch}`, 1);
  };
  for (const { disk } of honest) {
    const append = disk.append.bind(disk);
    disk.append = (round, bytes) => {
      if (!isOfLevel1(bytes)) run.note(`compact record in epoch ${Math.floor(round / 2 ** 31)}`, 1);
      return append(round, bytes);
    };
  }
}

const raisedForm = defineScenario({
  name: "raised-certificate-form",
  about:
    "the level rises while a member is away, and Byzantine members send the new form early: honest members use it only in the next epoch",
  ...SEVEN,
  level: 1,
  spares: 1,
  adversaries: { members: [6], behaviours: ["flood", "malform", "withhold"] },
  faults: [
    { at: 200, fault: { verb: "crash", member: 5, power: true } },
    { at: 700, fault: { verb: "crash", member: 1, power: true } },
    { at: 710, fault: { verb: "restart", member: 1 } },
    { at: 800, fault: { verb: "restart", member: 5 } },
    { at: 1_100, fault: { verb: "change", change: "stake", member: 0 } },
    { at: 1_500, fault: { verb: "crash", member: 2, power: true } },
    { at: 1_600, fault: { verb: "restart", member: 2 } },
  ],
  chaosMs: [1_800, 1_800],
  script(run) {
    noteCompactForms(run);
    for (const at of [300, 400]) run.after(at, () => run.nemesis.operator.raise(2));
    run.after(700, () => run.note("level", run.replicas[0]!.machine.level));
  },
  check: (run) => [
    ...expectNote(run, "level", { least: 2 }),
    ...["frame", "record"].flatMap((what) => [
      ...expectThat(!run.notes.has(`compact ${what} in epoch 0`), "safety", `a build of level 1 cannot read a ${what}`),
      ...expectNote(run, `compact ${what} in epoch 1`, { least: 1 }),
    ]),
  ],
});

const borrowedCertificates = defineScenario({
  name: "borrowed-certificates",
  about: "two members send other blocks with the certificates of true ones to a slow member, which ignores both",
  ...SEVEN,
  adversaries: { members: [5, 6], behaviours: [] },
  chaosMs: [500, 500],
  script(run) {
    const { network, replicas } = run.world;
    const crypto = createToyCrypto({ self: 5, seed: 1 });
    run.after(400, keepWriting(run, [1, 2]));
    run.after(100, () => replicas[0]!.pause());
    run.after(100, () => [1, 2, 3, 4].map((member) => network.block(0, member, true)));
    run.after(200, () => {
      for (const from of [5, 6]) {
        const blocks = replicas[from]!.disk.records.flatMap(({ bytes }) => blocksIn(bytes));
        const frame = blocks.findLast((bytes) => bytes[2] === from - 4 && !isProposal(bytes))!;
        network.send(from, 0, "blocks", borrowedCertificate(crypto, frame, MEMBERS, from === 6));
      }
      replicas[0]!.resume();
    });
    run.after(300, () => {
      const { members } = replicas[0]!.runtime!.status();
      run.note("ignored", members.filter(({ isIgnored }) => isIgnored).length);
      network.heal();
    });
  },
  check: (run) => expectNote(run, "ignored", { least: 2, most: 2 }),
});

export const CERTIFICATES: readonly Scenario[] = [raisedForm, borrowedCertificates];
