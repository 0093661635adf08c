// The rules that each block of the graph follows. An author keeps them when it makes a block, and asserts them. With Byzantine
// members, each signer checks them too, so they hold for a Byzantine author's certified blocks. The decisions on slots
// (`order/decider.ts`) are safe only in a graph that keeps all three.
import type { Committee, Round } from "@quorate/core";
import type { Block } from "./block.ts";
import { hasMember } from "./mask.ts";

/**
 * Whether the block references blocks of a quorum from the round before (safety.md, rule 2).
 *
 * If all blocks do, the history of a block contains a quorum of each earlier round. That quorum shares members with any quorum
 * whose votes have committed a block, so every later anchor sees some of these votes. With fewer parents, a later anchor could
 * miss all of them, and skip a block that another replica has committed.
 */
export function hasParentQuorum({ round, strongParents }: Block, { stakes, thresholds }: Committee): boolean {
  let stake = 0;
  for (let member = 0; member < stakes.length; member++) if (hasMember(strongParents, member)) stake += stakes[member]!;
  return round === 1 || stake >= thresholds.quorum;
}

/**
 * Whether `block` may follow its author's earlier block of round `last` (safety.md, rules 1 and 4).
 *
 * The block must be in a later round, so that the author has only one block in each round. Normally its field `previous`, the
 * round of the author's previous block, must also be at least `last`. That is because replicas conclude from this field that the
 * author made no block between the round `previous` and this block, and skip the author's slots in those rounds.
 *
 * An author that does not know or cannot reference its last block sets the flag `recovered`, so that replicas draw no such
 * conclusion. Such a block must be at least two rounds after `last`, because a block in the round directly after `last` would
 * have to repeat the votes of the last block.
 */
export function continuesChain(last: Round, block: Pick<Block, "previous" | "recovered" | "round">): boolean {
  return block.round > last && (block.recovered ? block.round >= last + 2 : block.previous >= last);
}

/**
 * Whether the block references every block for which its author voted in `before`, the author's block of the previous round
 * (safety.md, rule 5).
 *
 * In Mysticeti, the protocol on which Quorate builds, only a reference from the next round is a vote. In Quorate, a block can
 * also vote for blocks of its own round by listing them, which saves a round for most commits. The author's next block must then
 * reference these blocks. Otherwise one replica could count the earlier block as a vote, and another replica the next block as a
 * blame, so that the same slot could be both committed and skipped.
 *
 * It is safe if the author makes no block in the next round. The author then blames no slot. It is also missing from every quorum
 * of parents in that round, so each such quorum includes more of the other voters instead.
 */
export function repeatsVotes(before: Block, { strongParents }: Block): boolean {
  return before.sameRoundVotes.every((word, at) => (word & ~strongParents[at]!) === 0);
}
