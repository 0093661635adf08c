// The rules of docs/safety.md that differ between an epoch with one open round and an epoch with a window of several. All other rules
// take the window as a number. This file has the rules for one open round, and `window.ts` has the others.
import type { AuthorIndex, Committee, Round, Thresholds } from "@quorate/core";
import type { Block } from "../dag/block.ts";
import type { Dag, RoundState } from "../dag/dag.ts";
import { hasMember } from "../dag/mask.ts";

/** The parts of a replica that decide whether a read may pass. */
export interface Reader {
  readonly committee: Committee;
  readonly committer: { readonly horizon: Round; readonly undecidedRound: Round };
  readonly dag: Dag;
  readonly self: AuthorIndex;
}

export interface Voting {
  /** Whether a block votes for other blocks of its own round (rule 5). Riders need such votes (rule 34). */
  readonly isWithinRound: boolean;
  /** Whether the blocks after the author's slot in `round` show that no replica can commit that slot (rule 6). */
  isBlamed(dag: Dag, thresholds: Thresholds, round: Round, author: AuthorIndex): boolean;
  /** Whether the committed `anchor` commits the author's slot in `round`. Otherwise it skips that slot (rule 7). */
  isLinked(dag: Dag, thresholds: Thresholds, anchor: Block, round: Round, author: AuthorIndex): boolean;
  /**
   * Whether the replica has all commits from before a read, even without the answers to its barrier (rule 21). `ownRound` was the
   * round of this member's newest block when the barrier began.
   */
  passesRead(reader: Reader, ownRound: Round): boolean;
}

/**
 * The rules of Mysticeti (Babel and others, NDSS 2025) for a graph without equivocation, with one addition: a vote within the round
 * counts too. A member *votes* for a block of round r if its block of round r + 1 references that block, or if its block of round r
 * lists it. A *blame* is a block of round r + 1 without that reference.
 */
export const ONE_ROUND: Voting = {
  isWithinRound: true,

  /**
   * A slot cannot have both a quorum of votes and `skip` stake of blames, because quorum + skip > n, and no member both votes and
   * blames. A member has only one block in round r + 1, and that block repeats the votes that it has cast within round r
   * (`repeatsVotes`). `skip` is higher than this argument needs, because it must also rule out an indirect commit.
   */
  isBlamed(dag, { skip }, round, author) {
    const above = dag.at(round + 1);
    return above !== undefined && above.stake - referenceStake(dag, above, author, false) >= skip;
  },

  /**
   * The blocks of round r + 1 in the anchor's history decide. The slot is committed if those that reference its block have `link`
   * stake. That agrees with a replica that has decided the slot directly:
   *
   * - If that replica has committed the slot, a quorum has voted for it. The anchor's history has the blocks of a quorum in round
   *   r + 1. The two quorums share at least 2 · quorum − n = `link` stake. Each member in both references the slot's block in
   *   round r + 1, even if it had already voted within round r. So this rule commits the slot too.
   * - If that replica has skipped the slot, members with `skip` stake have blamed it. At most n − `skip` = `link` − 1 stake then
   *   references the block. So this rule skips the slot too.
   */
  isLinked(dag, { link }, anchor, round, author) {
    dag.search([anchor], round + 1);
    return referenceStake(dag, dag.at(round + 1)!, author, true) >= link;
  },

  /** A barrier takes one round trip, and an own block would take longer. */
  passesRead: () => false,
};

/**
 * Returns the total stake of the authors whose blocks in the round `above` reference the block of `author` in the round before.
 * If `reached` is true, only the blocks that the last call of `Dag.search` has visited count.
 */
function referenceStake(dag: Dag, above: RoundState, author: AuthorIndex, reached: boolean): number {
  let stake = 0;
  for (const vote of above.blocks)
    if (vote !== undefined && hasMember(vote.strongParents, author) && (!reached || dag.isReached(vote)))
      stake += dag.stakes[vote.author]!;
  return stake;
}
