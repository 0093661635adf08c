// Adds each block to the DAG as soon as its parents are there, and tracks missing blocks. No other code adds a block to
// the DAG. Own blocks are never dropped for lack of room, because no other member may have them.

import type { AuthorIndex, Committee, Round } from "@quorate/core";
import type { Block } from "./block.ts";
import type { Dag } from "./dag.ts";
import { hasMember } from "./mask.ts";
import { hasParentQuorum, repeatsVotes } from "./rules.ts";

/** Limit for the bytes of pending blocks. Above it, blocks are dropped and fetched again later. */
const WAITING_BYTES_MAX = 64 * 1024 * 1024;
/** Blocks further above the DAG are dropped: whole rounds are missing, and will be fetched in order. */
const ROUNDS_AHEAD_MAX = 64;

/** A block that another block references, and that this replica lacks. */
export interface MissingBlock {
  readonly round: Round;
  readonly author: AuthorIndex;
  /** A member that has the block: the author or the sender of a block that references it. */
  readonly holder: AuthorIndex;
}

export interface BlockManagerEvents {
  /** Blocks of this round and below can never be ordered. */
  horizon(): Round;
  accepted(block: Block): void;
}

/** One number for a round and an author. */
const keyOf = (round: Round, author: AuthorIndex): number => round * 128 + author;

export class BlockManager {
  readonly #committee: Committee;
  readonly #self: AuthorIndex;
  readonly #dag: Dag;
  readonly #events: BlockManagerEvents;
  /** Pending blocks, by the key of one missing parent. */
  readonly #waiting = new Map<number, Block[]>();
  readonly #waitingKeys = new Set<number>();
  #waitingBytes = 0;
  readonly missing: Map<number, MissingBlock> = new Map();
  /** A member that sent a block of a round far above the DAG. */
  farAhead: AuthorIndex | undefined;

  constructor(committee: Committee, self: AuthorIndex, dag: Dag, events: BlockManagerEvents) {
    this.#self = self;
    this.#committee = committee;
    this.#dag = dag;
    this.#events = events;
  }

  get isWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  /** Whether the block is above the horizon, and neither accepted nor pending. */
  isNew({ author, round }: Block): boolean {
    if (round <= this.#events.horizon() || this.#waitingKeys.has(keyOf(round, author))) return false;
    return this.#dag.get(round, author) === undefined;
  }

  /** Whether `offer` would take the block. If the block is too far ahead, its sender counts as a source of missing rounds. */
  admits(block: Block, from: AuthorIndex): boolean {
    if (!this.isNew(block)) return false;
    if (block.round <= this.#dag.tip + ROUNDS_AHEAD_MAX || this.mustKeep(block)) return true;
    this.farAhead = from;
    return false;
  }

  /** Whether the block is an own one from the block log. */
  mustKeep({ author, position }: Block): boolean {
    return author === this.#self && position >= 0;
  }

  /** Accepts the block and the pending blocks that it completes. If a parent is missing, the block becomes pending. */
  offer(block: Block, from: AuthorIndex): void {
    if (!this.admits(block, from)) return;
    this.#acceptIfComplete(block, from);
    if (this.#waiting.size > 0) this.#wake(keyOf(block.round, block.author));
  }

  /** Call it after the horizon rose. Accepts the pending blocks whose missing parents are now below the horizon. */
  horizonRose(): void {
    const horizon = this.#events.horizon();
    for (const [key, { round }] of this.missing) if (round <= horizon) this.missing.delete(key);
    for (const key of [...this.#waiting.keys()]) if (Math.floor(key / 128) <= horizon) this.#wake(key);
  }

  /** Removes and returns the pending blocks. */
  clear(): readonly Block[] {
    const waiting = [...this.#waiting.values()].flat();
    this.#waiting.clear();
    this.#waitingKeys.clear();
    this.missing.clear();
    this.#waitingBytes = 0;
    return waiting;
  }

  /** Tries again the pending blocks that lacked this parent, and then their pending descendants. */
  #wake(key: number): void {
    const keys = [key];
    for (let next = keys.pop(); next !== undefined; next = keys.pop()) {
      const children = this.#waiting.get(next);
      if (children === undefined) continue;
      this.#waiting.delete(next);
      for (const child of children) {
        const childKey = keyOf(child.round, child.author);
        this.#waitingKeys.delete(childKey);
        this.#waitingBytes -= child.size;
        if (this.#acceptIfComplete(child, child.author)) keys.push(childKey);
      }
    }
  }

  /**
   * Accepts the block if each of its parents is in the DAG or below the horizon (safety.md, rule 3). Otherwise the block waits.
   * Returns whether the block was accepted.
   *
   * So the DAG has the whole history of each of its blocks, as far as a later commit can order it. With a missing parent, two
   * replicas would find different blocks and different votes in the history of the same anchor.
   */
  #acceptIfComplete(block: Block, from: AuthorIndex): boolean {
    const { author, round, strongParents } = block;
    const horizon = this.#events.horizon();
    const parents: Block[] = [];
    let lacking = -1;
    const reach = (parentRound: Round, parentAuthor: AuthorIndex) => {
      const parent = this.#dag.get(parentRound, parentAuthor);
      if (parent !== undefined) parents.push(parent);
      else if (parentRound > horizon) {
        lacking = keyOf(parentRound, parentAuthor);
        this.#miss(parentRound, parentAuthor, from);
      }
    };
    const before = this.#dag.at(round - 1)?.blocks;
    for (let member = 0; round > 1 && member < this.#dag.members; member++) {
      if (!hasMember(strongParents, member)) continue;
      if (before?.[member] === undefined) reach(round - 1, member);
      else parents.push(before[member]!);
    }
    block.forEachWeakParent(this.#dag.members, reach);
    const key = keyOf(round, author);
    if (lacking >= 0) {
      if (this.#waitingBytes + block.size > WAITING_BYTES_MAX && !this.mustKeep(block)) return false;
      const others = this.#waiting.get(lacking);
      if (others === undefined) this.#waiting.set(lacking, [block]);
      else others.push(block);
      this.#waitingKeys.add(key);
      this.#waitingBytes += block.size;
      this.missing.delete(key);
      return false;
    }
    if (!this.isValid(block)) return false;
    this.missing.delete(key);
    this.#dag.add(block, parents);
    // Fetch the blocks of the same round that the author voted for. An idle member would not get them otherwise.
    const { blocks } = this.#dag.at(round)!;
    for (let member = 0; member < blocks.length; member++)
      if (blocks[member] === undefined && hasMember(block.sameRoundVotes, member)) this.#miss(round, member, author);
    this.#events.accepted(block);
    return true;
  }

  #miss(round: Round, author: AuthorIndex, holder: AuthorIndex): void {
    const key = keyOf(round, author);
    if (!this.missing.has(key) && !this.#waitingKeys.has(key)) this.missing.set(key, { round, author, holder });
  }

  /** Whether the block keeps those rules of `rules.ts` that its header and its author's previous block show. */
  isValid(block: Block): boolean {
    if (!hasParentQuorum(block, this.#committee)) return false;
    if (block.previous !== block.round - 1) return true;
    const before = this.#dag.get(block.previous, block.author);
    // A block that is accepted has all its parents, except below the horizon, where no decision is left to make.
    return before === undefined || repeatsVotes(before, block);
  }
}
