// The rules of an epoch with a window of K > 1 open rounds (safety.md, "Windows"). Only crash mode has one.
//
// With one open round, a member makes its next block when a quorum has made the previous round, so a round lasts as long as a message
// to a distant region. With a window, a block of round r needs parents of a quorum only from the rounds r − K to r − 1. Members then
// make a block every few milliseconds, and a command waits for little more than the round trip to its nearest quorum.
//
// A member *votes* for a block B of round r by making it, or by a block up to round r + K that references B or a later block of B's
// chain (`Dag.add`). There are no votes within a round, no blames and no riders.
//
// Safety rests on one lemma: if a quorum votes for B, each block X from round r + 2K on has B in its history. X has parents of a quorum
// from round r + K on. So one parent P belongs to a voter, and is not older than that vote. If the voter's chain from P to the vote is
// intact, P has B in its history. Otherwise that chain has a block with the flag `recovered`, which lies 2K rounds above the vote
// (`continuesChain`), and has B by induction on the round.
import type { Committee } from "@quorate/core";
import type { Rules } from "../options.ts";
import { ONE_ROUND, type Voting } from "./voting.ts";

const WINDOW: Voting = {
  isWithinRound: false,

  /** A block without a reference says nothing, because a later block of its author may still vote. */
  isBlamed: () => false,

  /**
   * The slot is committed exactly if the anchor's history has its block. By the lemma, that holds for each slot with a quorum of
   * votes. A slot that a replica has skipped directly has no block.
   */
  isLinked(dag, _thresholds, anchor, round, author) {
    const block = dag.get(round, author);
    if (block === undefined) return false;
    dag.search([anchor], round);
    return dag.isReached(block);
  },

  /**
   * A read passes when a quorum has voted for a newer own block, and the committer has reached the slot of that block. No replica skips
   * such a slot, so none has passed it before the block was made. Each commit from before the read therefore precedes that slot.
   *
   * In a busy cluster, this is quicker than the barrier, whose answers name blocks that are half a round trip newer.
   */
  passesRead({ committee, committer, dag, self }, ownRound) {
    for (let round = Math.max(ownRound, committer.horizon) + 1; round <= committer.undecidedRound; round++) {
      const block = dag.get(round, self);
      if (block?.isSlotReached === true && block.voteStake >= committee.thresholds.quorum) return true;
    }
    return false;
  },
};

export const votingOf = ({ window }: Committee): Voting => (window === 1 ? ONE_ROUND : WINDOW);

/**
 * Returns how many rounds of an epoch take about as long as one round would take without its window. A window covers the longest
 * delay between two members, and one open round lasts for the delay to a quorum, which is typically half of that.
 */
export const stretchOf = ({ window }: Pick<Committee, "window">): number => Math.ceil(window / 2);

/** Round numbers must stay below 2^31, and members go on for some rounds after the end of an epoch. */
const EPOCH_ROUNDS_MAX = 2 ** 30;

/** Returns the rules of an epoch, from those for one open round. Each limit that counts rounds then covers about the same time. */
export function rulesOfEpoch(rules: Rules, epoch: Pick<Committee, "window">): Rules {
  const stretch = stretchOf(epoch);
  return {
    ...rules,
    gcDepth: stretch * rules.gcDepth,
    weakDepth: stretch * rules.weakDepth,
    slotDrop: stretch * rules.slotDrop,
    slotRegain: stretch * rules.slotRegain,
    // A member that has lost its disk must return within one epoch, and leaves out 3K rounds (rule 19).
    epochRounds: Math.min(EPOCH_ROUNDS_MAX, epoch.window * rules.epochRounds),
  };
}
