// Decides each slot: committed, skipped or undecided. A decision depends only on the DAG and the slot owners. It never
// changes while the owners stay the same.
import type { AuthorIndex, Committee, Round } from "@quorate/core";
import type { Block } from "../dag/block.ts";
import { COMMIT, type Dag, type RoundState, SKIP, UNDECIDED } from "../dag/dag.ts";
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

  /** Whether votes alone commit the block. */
  isCommitted(block: Block): boolean {
    return block.voteStake >= this.#committee.thresholds.quorum;
  }

  /** The decision on a slot of `undecidedRound`. All slots of lower rounds must be passed. */
  of(undecidedRound: Round, author: AuthorIndex): number {
    const state = this.#dag.at(undecidedRound);
    if (state === undefined) return UNDECIDED;
    if (this.#evaluated !== this.#dag.additions) this.#evaluate(undecidedRound);
    return state.decisions[author]!;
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
      for (const author of owners)
        if (state.decisions[author] === UNDECIDED) state.decisions[author] = this.#decide(state, author, next[author]);
      for (let author = 0; author < next.length; author++) next[author] = state.blocks[author] ?? next[author];
      state.anchor = this.#anchorFrom(state, owners);
    }
    this.#evaluated = this.#dag.additions;
  }

  #decide({ round, blocks }: RoundState, author: AuthorIndex, next: Block | undefined): number {
    const { skip, link } = this.#committee.thresholds;
    const block = blocks[author];
    if (block !== undefined && this.isCommitted(block)) return COMMIT;
    const above = this.#dag.at(round + 1);
    if (above === undefined) return UNDECIDED;
    if (above.stake - this.#voteStake(above, author, false) >= skip) return SKIP;
    // The author's next block shows that the author made no block in this round.
    if (block === undefined && next !== undefined && next.previous < round && !next.recovered) return SKIP;
    const anchor = this.#dag.at(round + WAVE)?.anchor;
    if (anchor === undefined) return UNDECIDED;
    this.#dag.search([anchor], round + 1);
    return this.#voteStake(above, author, true) >= link ? COMMIT : SKIP;
  }

  /**
   * Stake in `above` that votes for the author's block. With `reached`, counts only blocks that the last search
   * reached.
   */
  #voteStake(above: RoundState, author: AuthorIndex, reached: boolean): number {
    let stake = 0;
    for (const vote of above.blocks)
      if (vote !== undefined && hasMember(vote.strongParents, author) && (!reached || this.#dag.isReached(vote)))
        stake += this.#committee.stakes[vote.author]!;
    return stake;
  }

  /** The committed block of the first slot from this round on that is not skipped; undefined while that slot is undecided. */
  #anchorFrom(state: RoundState, owners: readonly AuthorIndex[]): Block | undefined {
    for (const author of owners) {
      const decision = state.decisions[author];
      if (decision !== SKIP) return decision === COMMIT ? state.blocks[author] : undefined;
    }
    return this.#dag.at(state.round + 1)?.anchor;
  }
}
