// The verdict on each slot: its block is committed, the slot is skipped, or that is open. A function of the DAG and of the
// list of slot owners; a verdict that is reached never changes while the list stays the same.
import type { AuthorIndex, Committee, Round } from "@quorate/core";
import type { Block } from "../dag/block.ts";
import { COMMIT, type Dag, type RoundState, SKIP, UNDECIDED } from "../dag/dag.ts";
import { hasMember } from "../dag/mask.ts";
import { type Slots, WAVE } from "./slots.ts";

export class Verdicts {
  readonly #committee: Committee;
  readonly #dag: Dag;
  readonly #slots: Slots;
  /** The DAG's additions when all rounds were last evaluated. */
  #evaluated = -1;
  /** While going down the rounds: each author's next later block. */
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

  /** The verdict on a slot of round `front`, below which all slots are passed. */
  of(undecidedRound: Round, author: AuthorIndex): number {
    const state = this.#dag.at(undecidedRound);
    if (state === undefined) return UNDECIDED;
    if (this.#evaluated !== this.#dag.additions) this.#evaluate(undecidedRound);
    return state.verdicts[author]!;
  }

  /** The owners changed after an anchor: all verdicts above its round are worked out again. */
  reset(above: Round): void {
    this.#evaluated = -1;
    for (let round = above + 1; round <= this.#dag.top; round++) this.#dag.at(round)?.verdicts.fill(UNDECIDED);
  }

  /** Evaluates the slots of all rounds from the newest down to `front`: an anchor is decided before what depends on it. */
  #evaluate(undecidedRound: Round): void {
    const next = this.#next.fill(undefined);
    for (let round = this.#dag.top; round >= undecidedRound; round--) {
      const state = this.#dag.at(round)!;
      const owners = this.#slots.of(round);
      for (const author of owners)
        if (state.verdicts[author] === UNDECIDED) state.verdicts[author] = this.#decide(state, author, next[author]);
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
    // The author left the round out, as its next block tells.
    if (block === undefined && next !== undefined && next.previous < round && !next.recovered) return SKIP;
    const anchor = this.#dag.at(round + WAVE)?.anchor;
    if (anchor === undefined) return UNDECIDED;
    this.#dag.search([anchor], round + 1);
    return this.#voteStake(above, author, true) >= link ? COMMIT : SKIP;
  }

  /** Stake of the blocks of a round that name the author's block below; only those that the last search reached, if asked. */
  #voteStake(above: RoundState, author: AuthorIndex, reached: boolean): number {
    let stake = 0;
    for (const vote of above.blocks)
      if (vote !== undefined && hasMember(vote.strong, author) && (!reached || this.#dag.isReached(vote)))
        stake += this.#committee.stakes[vote.author]!;
    return stake;
  }

  /** The committed block of the first slot from this round on that is not skipped; undefined while that is open. */
  #anchorFrom(state: RoundState, owners: readonly AuthorIndex[]): Block | undefined {
    for (const author of owners) {
      const verdict = state.verdicts[author];
      if (verdict !== SKIP) return verdict === COMMIT ? state.blocks[author] : undefined;
    }
    return this.#dag.at(state.round + 1)?.anchor;
  }
}
