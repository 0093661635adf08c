// Byzantine mode: stripped blocks, which are sent without their signatures.
//
// A block contains the digest of its author's previous block, and members sign it only if they have that block. So a
// certificate also proves the author's earlier blocks, and answers to a catch-up omit their signatures. All members use
// the same rule, so the certificate that proves a block is at most `CHAIN_ROUNDS` above it.
import { type AuthorIndex, equalBytes, type Round } from "@quorate/core";
import type { Block } from "./block.ts";

/** The last block of each author in each span of this many rounds keeps its signatures. */
const CHAIN_ROUNDS = 32;
/** A block with a larger payload keeps its signatures, which add little to its size. */
export const STRIPPED_PAYLOAD_BYTES_MAX: number = 16 * 1024;

/** The highest round of a certificate that proves a block of this round. */
export function lastRoundOfChain(round: Round): Round {
  return round - (round % CHAIN_ROUNDS) + CHAIN_ROUNDS - 1;
}

/** Whether a block may be stripped if it is sent with `next`, the author's next block. */
export function isProvedBy({ payload, round }: Block, next: Block): boolean {
  return (
    next.previous === round && next.round <= lastRoundOfChain(round) && payload.length <= STRIPPED_PAYLOAD_BYTES_MAX
  );
}

/** Holds received stripped blocks until a certificate proves them. */
export class StrippedBlocks {
  /** By sender and author. Each block continues the one before. */
  readonly #chains: Block[][][];

  constructor(members: number) {
    this.#chains = Array.from({ length: members }, () => Array.from({ length: members }, () => []));
  }

  /** Adds a block. If the block does not continue the held chain, drops that chain. */
  add(from: AuthorIndex, block: Block): void {
    this.#chains[from]![block.author] = [...this.take(from, block), block];
  }

  /** Removes the sender's chain of the same author. Returns the chain if `next` continues it. */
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
