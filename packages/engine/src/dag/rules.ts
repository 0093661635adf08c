// The rules that each block of the graph follows. An author keeps them when it makes a block, and asserts them. With Byzantine
// members, each signer checks them too, so they hold for a Byzantine author's certified blocks. The decisions on slots
// (`order/decider.ts`) are safe only in a graph that keeps all three.
import type { Committee, Round } from "@quorate/core";
import type { Block } from "./block.ts";
import { hasMember } from "./mask.ts";

/**
 * Whether the block references a quorum of the round before (safety.md, rule 2).
 *
 * By induction, the history of a block then has a quorum of each earlier round. That quorum shares members with the quorum that has
 * voted for a committed block. With fewer parents, a later anchor could miss all those votes, and skip the committed block.
 */
export function hasParentQuorum({ round, strongParents }: Block, { stakes, thresholds }: Committee): boolean {
  let stake = 0;
  for (let member = 0; member < stakes.length; member++) if (hasMember(strongParents, member)) stake += stakes[member]!;
  return round === 1 || stake >= thresholds.quorum;
}

/**
 * Whether the block may follow a block of the same author in round `last` (safety.md, rules 1 and 4).
 *
 * The block must lie in a later round, so that the author has only one block in each round. Its field `previous` must not pass
 * over round `last`, because replicas read that field as a statement that the author made no block in between, and skip those slots.
 * An author that does not know or cannot reference its last block sets the flag `recovered`, and so makes no such statement. It must
 * then leave out the round directly after `last`, in which it would have to repeat the votes of that block.
 */
export function continuesChain(last: Round, block: Pick<Block, "previous" | "recovered" | "round">): boolean {
  return block.round > last && (block.recovered ? block.round >= last + 2 : block.previous >= last);
}

/**
 * Whether the block references each block for which `before`, its author's block of the round before, has voted (safety.md, rule 5).
 *
 * Mysticeti counts only references from the next round as votes. Quorate also counts a vote within the round, which saves a round
 * for most commits. Such a vote is a promise of that reference. If the author's next block left the reference out, the author would
 * count as a vote at one replica and as a blame at another, and the same slot could be both committed and skipped. The author may
 * also make no block in the next round. It then counts neither as a blame nor towards a parent quorum of that round, so each
 * quorum of that round includes more of the other voters instead.
 */
export function repeatsVotes(before: Block, { strongParents }: Block): boolean {
  return before.sameRoundVotes.every((word, at) => (word & ~strongParents[at]!) === 0);
}
