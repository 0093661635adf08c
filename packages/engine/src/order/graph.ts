// The recent rounds as plain data, for displays: blocks, votes, and the state of each slot.
import type { AuthorIndex, Committee, Round } from "@quorate/core";
import type { Block } from "../dag/block.ts";
import { COMMIT, type Dag, type RoundState, SKIP } from "../dag/dag.ts";
import { hasMember } from "../dag/mask.ts";
import type { Committer } from "./committer.ts";

export interface GraphBlock {
  readonly author: AuthorIndex;
  readonly round: Round;
  /** The number of commands in the block. */
  readonly commands: number;
  /**
   * For each member, the round of its newest block among this block's parents in the window; null without such a parent. Older
   * parents are no votes.
   */
  readonly parents: readonly (Round | null)[];
  /** Stake of the members that vote for the block. */
  readonly votes: number;
  /** Whether the block is in the history of a committed anchor. Always true for an empty block, which has nothing to order. */
  readonly isOrdered: boolean;
}

/**
 * The decision on a slot, as displays show it:
 * - `direct`: a quorum votes for the block.
 * - `indirect`: a later committed block shows enough votes.
 * - `empty`: the block has no commands, and all older blocks are ordered.
 * - `skipped`: no quorum can vote for the slot.
 * - `open`: not decided yet.
 */
export type SlotState = "direct" | "indirect" | "empty" | "skipped" | "open";

export interface GraphRound {
  readonly round: Round;
  /** The blocks of the round, indexed by author; null for an author without a block. */
  readonly blocks: readonly (GraphBlock | null)[];
  /** The state of each author's slot, indexed by author; null if the author owns no slot in the round. */
  readonly slots: readonly (SlotState | null)[];
  /** The riders of the round: blocks without votes, in which commands left their member before its sync. */
  readonly riders: readonly GraphRider[];
}

/** A rider. Its `author` is the member that has sent it. */
interface GraphRider extends GraphBlock {
  /** The state of the rider's slot; null if its member owns no slot in the round. */
  readonly slot: SlotState | null;
}

/** Describes the rounds of the DAG from round `from` on, as this replica sees them. */
export function graphOf(committee: Committee, dag: Dag, committer: Committer, from: Round): readonly GraphRound[] {
  const rounds: GraphRound[] = [];
  for (let round = Math.max(from, dag.floor + 1); round <= dag.top; round++) {
    const state = dag.at(round);
    const slots = committer.slots.orderOf(round);
    const stateOf = (author: AuthorIndex): SlotState | null =>
      slots.includes(author)
        ? slotOf(state, author, round < committer.undecidedRound, committee.thresholds.quorum)
        : null;
    rounds.push({
      round,
      blocks: committee.members.map((_, author) => describe(state?.blocks[author], dag)),
      slots: committee.members.map((_, author) => stateOf(author)),
      riders: (state?.blocks ?? []).flatMap((block) =>
        block?.isRider ? { ...describe(block, dag)!, slot: stateOf(block.author) } : [],
      ),
    });
  }
  return rounds;
}

function describe(block: Block | undefined, dag: Dag): GraphBlock | null {
  if (block === undefined) return null;
  const { commands, inCommittedHistory, isEmpty, member, round, voteStake } = block;
  return {
    author: member,
    round,
    commands,
    parents: parentsOf(block, dag),
    votes: voteStake,
    isOrdered: inCommittedHistory || isEmpty,
  };
}

function slotOf(state: RoundState | undefined, author: AuthorIndex, isPassed: boolean, quorum: number): SlotState {
  const block = state?.blocks[author];
  const decision = state?.decisions[author];
  if (block !== undefined && block.voteStake >= quorum) return "direct";
  if (decision === COMMIT) return "indirect";
  if (decision === SKIP) return "skipped";
  if (!isPassed) return "open";
  return block === undefined ? "skipped" : "empty";
}

function parentsOf({ parents, round, strongParents }: Block, { members, window }: Dag): (Round | null)[] {
  const rounds = Array.from({ length: members }, (_, member) => (hasMember(strongParents, member) ? round - 1 : null));
  for (const parent of parents)
    if (!parent.isRider && parent.round < round && parent.round >= round - window)
      rounds[parent.author] = Math.max(parent.round, rounds[parent.author] ?? 0);
  return rounds;
}
