// The accepted blocks of the recent rounds. A block is added only if each parent is in the DAG or below the horizon.
import { type AuthorIndex, type Committee, invariant, type Round } from "@quorate/core";
import type { Block } from "./block.ts";
import { addMember, hasMember } from "./mask.ts";

export const UNDECIDED = 0;
export const COMMIT = 1;
export const SKIP = 2;
/** What this replica knows about a slot. */
export type Decision = typeof UNDECIDED | typeof COMMIT | typeof SKIP;

/** The blocks and decisions of one round. */
export class RoundState {
  readonly round: Round;
  /** By author. */
  readonly blocks: (Block | undefined)[];
  /** Stake of the authors that have a block here. */
  stake = 0;
  /** The decisions on the slots, by author. They are final until the owners of the slots change. */
  readonly decisions: Uint8Array;
  /**
   * The block of the first slot from this round on that is not skipped, if that slot is committed. Set by `Decider`.
   */
  anchor: Block | undefined;

  constructor(round: Round, members: number) {
    this.round = round;
    this.blocks = new Array<Block | undefined>(members).fill(undefined);
    this.decisions = new Uint8Array(members);
  }
}

const RING_MIN = 64;

export class Dag {
  readonly members: number;
  readonly #stakes: readonly number[];
  readonly #parentStake: number;
  /** The length is a power of two. It doubles when two rounds in the DAG have the same index. */
  #ring: (RoundState | undefined)[] = new Array<RoundState | undefined>(RING_MIN).fill(undefined);
  /** The DAG has no blocks of this round and below. */
  floor: Round = 0;
  /** Highest round with a block. */
  top: Round = 0;
  /** Highest round that a block may have: the round before has a parent quorum. */
  tip: Round = 1;
  /** Newest block of each author. */
  readonly heads: (Block | undefined)[];
  /** Number of calls of `add`. Shows whether the DAG has changed. */
  additions = 0;
  /** Bytes of blocks in memory. */
  bytes = 0;
  /** The last round that `releaseBytes` has processed. */
  #released: Round = 0;
  #searches = 0;

  constructor(committee: Committee) {
    this.members = committee.members.length;
    this.#stakes = committee.stakes;
    this.#parentStake = committee.thresholds.quorum;
    this.heads = new Array<Block | undefined>(this.members).fill(undefined);
  }

  at(round: Round): RoundState | undefined {
    const state = this.#ring[round & (this.#ring.length - 1)];
    return state !== undefined && state.round === round ? state : undefined;
  }

  get(round: Round, author: AuthorIndex): Block | undefined {
    return this.at(round)?.blocks[author];
  }

  /** Round of the author's newest block; 0 if none is known. */
  headRound(author: AuthorIndex): Round {
    return this.heads[author]?.round ?? 0;
  }

  /** The blocks of an author, oldest first. */
  blocksOf(author: AuthorIndex): readonly Block[] {
    const blocks: Block[] = [];
    for (let round = this.floor + 1; round <= this.top; round++) {
      const block = this.get(round, author);
      if (block !== undefined) blocks.push(block);
    }
    return blocks;
  }

  /** Adds a block. Counts its references and the blocks that it lists as votes, and each member once for each block. */
  add(block: Block, parents: readonly Block[]): void {
    const { author, round } = block;
    const state = this.#stateOf(round);
    invariant(state.blocks[author] === undefined, () => `rule 1: member ${author} has two blocks in round ${round}`);
    block.parents = parents;
    state.blocks[author] = block;
    state.stake += this.#stakes[author]!;
    this.additions += 1;
    this.bytes += block.size;
    if (round > this.headRound(author)) this.heads[author] = block;
    if (round > this.top) this.top = round;
    if (round >= this.tip && state.stake >= this.#parentStake) this.tip = round + 1;
    for (const parent of parents) if (parent.round === round - 1) this.#vote(author, parent);
    for (let other = 0; other < this.members; other++) {
      const peer = state.blocks[other];
      if (peer === undefined) continue;
      if (hasMember(block.sameRoundVotes, other)) this.#vote(author, peer);
      if (hasMember(peer.sameRoundVotes, author)) this.#vote(other, block);
    }
  }

  /**
   * Visits these blocks and their histories down to round `lowest`. `isReached` gives the result until the next search.
   */
  search(from: readonly Block[], lowest: Round): void {
    const search = ++this.#searches;
    for (const block of from) block.reached = search;
    const stack = [...from];
    for (let block = stack.pop(); block !== undefined; block = stack.pop()) {
      for (const parent of block.parents) {
        if (parent.reached === search || parent.round < lowest) continue;
        parent.reached = search;
        stack.push(parent);
      }
    }
  }

  isReached(block: Block): boolean {
    return block.reached === this.#searches;
  }

  /** Removes all blocks, and sets the floor. */
  restart(floor: Round): void {
    this.#ring.fill(undefined);
    this.heads.fill(undefined);
    this.floor = floor;
    this.#released = floor;
    this.top = floor;
    this.tip = floor + 1;
    this.bytes = 0;
  }

  /** Drops the rounds up to this one. */
  forget(upTo: Round): void {
    while (this.floor < upTo) {
      this.floor += 1;
      const state = this.at(this.floor);
      if (state === undefined) continue;
      for (const block of state.blocks) {
        if (block === undefined) continue;
        // A later block may stay in memory for long, and must not keep its whole history there.
        block.parents = [];
        this.#release(block);
      }
      this.#ring[this.floor & (this.#ring.length - 1)] = undefined;
    }
    this.#released = Math.max(this.#released, this.floor);
  }

  /**
   * Drops the bytes of the oldest blocks below a round while there are more than `bytesMax`. The block log still has them.
   * Own blocks outside the committed history keep their bytes for a restore, because no other member may have them.
   */
  releaseBytes(below: Round, bytesMax: number, self: AuthorIndex): void {
    while (this.bytes > bytesMax && this.#released + 1 < below) {
      this.#released += 1;
      for (const block of this.at(this.#released)?.blocks ?? [])
        if (block !== undefined && (block.inCommittedHistory || block.author !== self)) this.#release(block);
    }
  }

  #release(block: Block): void {
    if (block.bytes === undefined) return;
    this.bytes -= block.size;
    // The commands of an own block may have to be submitted again.
    if (block.tickets === undefined) block.bytes = undefined;
  }

  #vote(voter: AuthorIndex, block: Block): void {
    if (addMember(block.votes, voter)) block.voteStake += this.#stakes[voter]!;
  }

  #stateOf(round: Round): RoundState {
    const known = this.at(round);
    if (known !== undefined) return known;
    while (this.#ring[round & (this.#ring.length - 1)] !== undefined) this.#grow();
    const state = new RoundState(round, this.members);
    this.#ring[round & (this.#ring.length - 1)] = state;
    return state;
  }

  #grow(): void {
    const ring = new Array<RoundState | undefined>(2 * this.#ring.length).fill(undefined);
    for (const state of this.#ring) if (state !== undefined) ring[state.round & (ring.length - 1)] = state;
    this.#ring = ring;
  }
}
