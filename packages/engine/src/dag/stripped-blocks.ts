// Byzantine mode: blocks without signatures of their own.
//
// A block contains the digest of its author's previous block, and members sign it only if they hold that one. So the signatures of
// a block also prove the author's blocks below it. Answers to members that catch up leave the other signatures out. All members
// use the same rule for this, so the signatures that prove a block are at most `CHAIN_ROUNDS` above it.
import { type AuthorIndex, equalBytes, type Round } from "@quorate/core";
import type { Block } from "./block.ts";

/** The last block of each author in so many rounds keeps its signatures. */
const CHAIN_ROUNDS = 32;
/** Beside a larger payload, signatures cost little. */
export const STRIPPED_PAYLOAD_BYTES_MAX: number = 16 * 1024;

/** The round in which the signatures of a block are at the latest. */
export function lastRoundOfChain(round: Round): Round {
  return round - (round % CHAIN_ROUNDS) + CHAIN_ROUNDS - 1;
}

/** Whether a block needs no signatures beside the author's next one. */
export function isProvedBy({ payload, round }: Block, next: Block): boolean {
  return (
    next.previous === round && next.round <= lastRoundOfChain(round) && payload.length <= STRIPPED_PAYLOAD_BYTES_MAX
  );
}

/** Blocks that were received without signatures, until a signed one proves them. */
export class StrippedBlocks {
  /** By sender and author. Each block continues the one before. */
  readonly #chains: Block[][][];

  constructor(members: number) {
    this.#chains = Array.from({ length: members }, () => Array.from({ length: members }, () => []));
  }

  /** Adds a block. Forgets those before it if it does not continue them. */
  add(from: AuthorIndex, block: Block): void {
    this.#chains[from]![block.author] = [...this.take(from, block), block];
  }

  /** Removes the blocks that came from the same sender before this one, and returns them if it continues them. */
  take(from: AuthorIndex, next: Block): readonly Block[] {
    const chain = this.#chains[from]![next.author]!;
    this.#chains[from]![next.author] = [];
    const last = chain.at(-1);
    return last !== undefined && isProvedBy(last, next) && this.isPrevious(last, next) ? chain : [];
  }

  isPrevious({ digest }: Block, { previousDigest }: Block): boolean {
    return equalBytes(digest, previousDigest);
  }
}
