// Certificates that cover several blocks.
import { blocksIn, isProposal } from "@quorate/engine/internals";
import { borrowedCertificate } from "../../adversary/attacks.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { createToyCrypto } from "../../world/toy-crypto.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectNote, keepWriting } from "./expect.ts";

const MEMBERS = 7;
const SEVEN = {
  stakes: equalStakes(MEMBERS),
  fault: { crash: 0, byzantine: 2 },
  delays: { kind: "even", from: 5, to: 6 },
  workload: { ...DEFAULT_WORKLOAD, clients: MEMBERS, thinkMs: 1 },
} as const;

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

export const CERTIFICATES: readonly Scenario[] = [borrowedCertificates];
