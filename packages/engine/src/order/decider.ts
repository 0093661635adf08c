// Decides whether a slot is committed or skipped. The rule is that of Mysticeti (Babel and others, NDSS 2025) for a graph without
// equivocation, with one addition: a vote within the round counts too.
//
// A slot is a member's place in a round r. A member *votes* for the slot's block if its block of round r + 1 references that block,
// or if its block of round r lists it. A *blame* is a block of round r + 1 without that reference. Of n stake in total, f may be
// Byzantine and c more may be down, with n ≥ 3f + 2c + 1. With d = f + c, the thresholds are:
//
//   quorum = n − d        skip = 2d + 1        link = n − 2d        read quorum = 2f + c + 1
//
// Replicas see different parts of the same graph, so one replica may decide a slot directly and another one indirectly. The comments
// below show that the results are equal. Theorem 1 of docs/safety.md has the whole proof. A decision depends only on the graph and on
// the owners of the slots, and never changes while those owners stay the same.
import type { AuthorIndex, Committee, Round } from "@quorate/core";
import type { Block } from "../dag/block.ts";
import { COMMIT, type Dag, type Decision, type RoundState, SKIP, UNDECIDED } from "../dag/dag.ts";
import { hasMember } from "../dag/mask.ts";
import { type Slots, WAVE } from "./slots.ts";

export class Decider {
  readonly #committee: Committee;
  readonly #dag: Dag;
  readonly #slots: Slots;
  /** `Dag.additions` at the last evaluation. */
  #evaluated = -1;
  /** During `#evaluate`: each author's first block above the current round. */
  readonly #next: (Block | undefined)[];

  constructor(committee: Committee, dag: Dag, slots: Slots) {
    this.#committee = committee;
    this.#dag = dag;
    this.#slots = slots;
    this.#next = new Array<Block | undefined>(dag.members).fill(undefined);
  }

  /** Whether a quorum has voted for the block, in its round or in the next one. */
  isCommitted(block: Block): boolean {
    return block.voteStake >= this.#committee.thresholds.quorum;
  }

  /** The decision on a slot of `undecidedRound`. All slots of lower rounds must be passed. */
  of(undecidedRound: Round, author: AuthorIndex): Decision {
    const state = this.#dag.at(undecidedRound);
    if (state === undefined) return UNDECIDED;
    if (this.#evaluated !== this.#dag.additions) this.#evaluate(undecidedRound);
    return state.decisions[author] as Decision;
  }

  /** Discards the decisions above a round, because the owners have changed. */
  reset(above: Round): void {
    this.#evaluated = -1;
    for (let round = above + 1; round <= this.#dag.top; round++) this.#dag.at(round)?.decisions.fill(UNDECIDED);
  }

  /** Evaluates the rounds from the newest down to `undecidedRound`, so that an anchor is decided before its slots. */
  #evaluate(undecidedRound: Round): void {
    const next = this.#next.fill(undefined);
    for (let round = this.#dag.top; round >= undecidedRound; round--) {
      const state = this.#dag.at(round)!;
      const owners = this.#slots.of(round);
      for (const author of owners) {
        if (state.decisions[author] !== UNDECIDED) continue;
        const direct = this.#decideDirectly(state, author, next[author]);
        state.decisions[author] = direct === UNDECIDED ? this.#decideIndirectly(round, author) : direct;
      }
      for (let author = 0; author < next.length; author++) next[author] = state.blocks[author] ?? next[author];
      state.anchor = this.#anchorFrom(state, owners);
    }
    this.#evaluated = this.#dag.additions;
  }

  /**
   * The direct rule (safety.md, rule 6). `next` is the author's first block above the round.
   *
   * A quorum of votes commits the slot, and `skip` blames skip it. Both cannot happen, because quorum + skip > n, and no member both
   * votes and blames: it has one block in round r + 1, and that block repeats its votes of round r (`repeatsVotes`). Fewer blames
   * would do for that, but `skip` must also exclude an indirect commit.
   *
   * The slot is also skipped if the author's chain passes over the round, because then it has no block for which a member could vote.
   */
  #decideDirectly({ blocks, round }: RoundState, author: AuthorIndex, next: Block | undefined): Decision {
    const block = blocks[author];
    if (block !== undefined && this.isCommitted(block)) return COMMIT;
    const above = this.#dag.at(round + 1);
    if (above === undefined) return UNDECIDED;
    const blames = above.stake - this.#referenceStake(above, author, false);
    if (blames >= this.#committee.thresholds.skip) return SKIP;
    const isLeftOut = block === undefined && next !== undefined && next.previous < round && !next.recovered;
    return isLeftOut ? SKIP : UNDECIDED;
  }

  /**
   * The indirect rule (safety.md, rule 7). The *anchor* is the first slot from round r + 2 on that is not skipped. If it is
   * committed, the slot is committed exactly if the anchor's history has `link` stake of round r + 1 that references its block.
   *
   * Another replica may have decided this slot directly, so the result must agree with that decision.
   * - If it has committed the slot, a quorum has voted. The anchor's history has a quorum of round r + 1, so at least
   *   2 · quorum − n = `link` stake is in both sets. Each of these members references the block in round r + 1, even if its vote
   *   was one within round r.
   * - If it has skipped the slot by blames, at most n − `skip` = `link` − 1 stake references the block.
   *
   * Two replicas that both decide indirectly find the same anchor, and its history is the same on both. That is why only the history
   * counts here, and not the further blocks that this replica happens to have.
   */
  #decideIndirectly(round: Round, author: AuthorIndex): Decision {
    const anchor = this.#dag.at(round + WAVE)?.anchor;
    if (anchor === undefined) return UNDECIDED;
    this.#dag.search([anchor], round + 1);
    const linked = this.#referenceStake(this.#dag.at(round + 1)!, author, true);
    return linked >= this.#committee.thresholds.link ? COMMIT : SKIP;
  }

  /** The stake in `above` that references the author's block. With `reached`, counts only blocks that the last search reached. */
  #referenceStake(above: RoundState, author: AuthorIndex, reached: boolean): number {
    let stake = 0;
    for (const vote of above.blocks)
      if (vote !== undefined && hasMember(vote.strongParents, author) && (!reached || this.#dag.isReached(vote)))
        stake += this.#committee.stakes[vote.author]!;
    return stake;
  }

  /**
   * The block of the first slot from this round on that is not skipped. It is undefined while that slot is undecided, because another
   * replica may commit that slot, and would then use another anchor.
   */
  #anchorFrom(state: RoundState, owners: readonly AuthorIndex[]): Block | undefined {
    for (const author of owners) {
      const decision = state.decisions[author];
      if (decision !== SKIP) return decision === COMMIT ? state.blocks[author] : undefined;
    }
    return this.#dag.at(state.round + 1)?.anchor;
  }
}
