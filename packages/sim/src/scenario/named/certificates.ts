// Blocks that must not count: with a false certificate, or without the votes that their author must repeat.
import type { AuthorIndex } from "@quorate/core";
import {
  addMember,
  Block,
  type BlockSignature,
  blocksIn,
  decodeMessage,
  headerBytesMax,
  isFor,
  isProposal,
  makeMask,
  SIGNATURE,
  withSignatures,
  writeHeader,
} from "@quorate/engine/internals";
import { borrowedCertificate, forgedCertificate, signDigests } from "../../adversary/attacks.ts";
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

const ATTACKER = 3;
/** Three members make rounds. The attacker sends only the frames of the script, which are for the first two rounds. */
const FOUR = {
  stakes: equalStakes(4),
  fault: { crash: 0, byzantine: 1 },
  adversaries: { members: [ATTACKER], behaviours: ["silent"] },
  workload: { ...DEFAULT_WORKLOAD, timeoutMs: 200 },
  chaosMs: [700, 700],
} as const;
const ATTACKER_CRYPTO = createToyCrypto({ self: ATTACKER, seed: 1 });

function maskOf(members: readonly AuthorIndex[]) {
  const mask = makeMask(FOUR.stakes.length);
  for (const member of members) addMember(mask, member);
  return mask;
}

/** Returns the attacker's first proposal, or the one after `before`. It votes for the block of member 0 in its round. */
function proposalOf(parents: readonly AuthorIndex[], before?: Block): Block {
  const members = FOUR.stakes.length;
  const previous = before?.round ?? 0;
  const header = {
    author: ATTACKER,
    epoch: 0,
    round: previous + 1,
    previous,
    previousDigest: before === undefined ? new Uint8Array(32) : ATTACKER_CRYPTO.hash(before.content),
    recovered: false,
    time: 1,
    commands: 0,
    tick: false,
    strongParents: maskOf(parents),
    sameRoundVotes: maskOf([0, ATTACKER]),
    weakParents: [],
  };
  const bytes = new Uint8Array(headerBytesMax(members));
  const content = bytes.subarray(writeHeader(bytes, bytes.length, header, members));
  return new Block(withSignatures(content, new Uint8Array(0)), members);
}

const shortCertificate = defineScenario({
  name: "short-certificate",
  about: "a member sends its block with valid signatures of one member less than a quorum, and the receiver ignores it",
  ...FOUR,
  script(run) {
    const { network, replicas } = run.world;
    const block = proposalOf([]);
    const digest = ATTACKER_CRYPTO.hash(block.content);
    const signatures = new Map<AuthorIndex, BlockSignature>();
    signatures.set(ATTACKER, signDigests(ATTACKER_CRYPTO, digest));
    network.tamper = (frame, from) => {
      const message = decodeMessage(frame, FOUR.stakes.length);
      if (message?.kind === SIGNATURE && isFor(message, digest)) signatures.set(from, message);
      return frame;
    };
    run.after(300, () => network.send(ATTACKER, 0, "blocks", block.bytes!));
    run.after(400, () => {
      run.note("signatures", signatures.size);
      network.send(ATTACKER, 1, "blocks", forgedCertificate(block, signatures, 0));
    });
    run.after(500, () => run.note("ignored", Number(replicas[1]!.runtime!.status().members[ATTACKER]!.isIgnored)));
  },
  check: (run) => [
    ...expectNote(run, "signatures", { least: 2, most: 2 }),
    ...expectNote(run, "ignored", { least: 1 }),
  ],
});

const retractedVote = defineScenario({
  name: "retracted-vote",
  about:
    "a member proposes a block without a parent for which it has voted, and only the block with that parent counts",
  ...FOUR,
  script(run) {
    const { network, replicas } = run.world;
    const first = proposalOf([]);
    const propose = (block: Block, note: string): void => {
      for (const { self } of run.replicas) network.send(ATTACKER, self, "blocks", block.bytes!);
      run.after(90, () => run.note(note, replicas[0]!.runtime!.status().members[ATTACKER]!.round));
    };
    run.after(300, () => propose(first, "round of the vote"));
    run.after(400, () => propose(proposalOf([1, 2, ATTACKER], first), "round without the parent"));
    run.after(500, () => propose(proposalOf([0, 2, ATTACKER], first), "round with the parent"));
  },
  check: (run) => [
    ...expectNote(run, "round of the vote", { least: 1 }),
    ...expectNote(run, "round without the parent", { most: 1 }),
    ...expectNote(run, "round with the parent", { least: 2 }),
  ],
});

export const CERTIFICATES: readonly Scenario[] = [borrowedCertificates, shortCertificate, retractedVote];
