// Whatever Byzantine members propose and sign, the certified blocks of an author form one chain.
import { createRng } from "@quorate/sim";
import { expect, it } from "vitest";
import { Signer } from "../src/byzantine/signer.ts";
import type { Block } from "../src/dag/block.ts";
import { committeeOf } from "./committee.ts";

type Proposal = Pick<Block, "round" | "previous" | "recovered">;
type Rule = Signer["mayFollow"];

const RULE: Rule = (last, block) => Signer.prototype.mayFollow(last, block);

/**
 * Simulates a Byzantine author that sends its proposals to the other members in random order. Each member uses `rule` to decide
 * whether it signs a proposal. Returns a description of two contradicting blocks that both get a certificate, or undefined if
 * there is no such pair.
 */
function findConflict(seed: number, rule: Rule): string | undefined {
  const rng = createRng(seed);
  const [members, crash, byzantine] = rng.pick([
    [4, 0, 1],
    [5, 0, 1],
    [6, 1, 1],
    [7, 0, 2],
  ] as const);
  const quorum = committeeOf(members, crash, byzantine).thresholds.quorum;
  const proposals: Proposal[] = Array.from({ length: 6 }, () => {
    const round = 1 + rng.integer(5);
    return { round, previous: rng.integer(round), recovered: rng.chance(0.3) };
  });
  // Byzantine members sign everything.
  const signatures = new Map<Proposal, number>(proposals.map((proposal) => [proposal, byzantine]));
  for (let signer = byzantine; signer < members; signer++) {
    let last = 0;
    for (const proposal of rng.shuffle(proposals)) {
      if (!rule(last, proposal as Block)) continue;
      last = proposal.round;
      signatures.set(proposal, signatures.get(proposal)! + 1);
    }
  }
  const certified = proposals.filter((proposal) => signatures.get(proposal)! >= quorum);
  for (const older of certified)
    for (const newer of certified) {
      if (older === newer || older.round > newer.round) continue;
      const isChained = newer.recovered ? newer.round >= older.round + 2 : newer.previous >= older.round;
      if (!isChained) return JSON.stringify([older, newer]);
    }
  return undefined;
}

const conflicts = (rule: Rule): number =>
  Array.from({ length: 8000 }, (_, seed) => findConflict(seed, rule)).filter((found) => found !== undefined).length;

it("certified blocks of a Byzantine author form one chain", () => {
  expect(conflicts(RULE)).toBe(0);
});

it.each<[string, Rule]>([
  ["sign two blocks in a round", (last, block) => block.round >= last && RULE(last - 1, block)],
  ["sign blocks that leave out the last one", (last, { round }) => round > last],
  ["sign recovered blocks directly above", (last, block) => RULE(block.recovered ? last - 1 : last, block)],
])("it would not if members could %s", (_, rule) => {
  expect(conflicts(rule)).toBeGreaterThan(0);
});
