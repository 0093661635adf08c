// Byzantine mode: stripped blocks, which are sent without their signatures.
//
// A block contains the digest of its author's previous block, and members sign it only if they have that block. So a
// certificate also proves the author's earlier blocks, and answers to a catch-up omit their signatures. All members use
// the same rule, so the certificate that proves a block is at most `CHAIN_ROUNDS` above it.
import { type AuthorIndex, equalBytes, type Round } from "@quorate/core";
import type { Block } from "./block.ts";

/**
 * The number of consecutive rounds in which one certificate can prove the blocks of an author. The rounds are divided into spans
 * of this length. The author's last block in a span is sent with its certificate, and its earlier blocks can be sent without
 * theirs. The one certificate proves them too, because each block contains the digest of the previous one.
 */
const CHAIN_ROUNDS = 32;
/**
 * The largest payload of a block that is sent without its signatures (a stripped block). A block with a larger payload keeps its
 * signatures, because they add little to its size.
 */
export const STRIPPED_PAYLOAD_BYTES_MAX: number = 16 * 1024;

/**
 * Returns the highest round of a block whose certificate can prove a block of `round` that was sent without signatures. The two
 * blocks must have the same author, and lie in the same span of `CHAIN_ROUNDS` rounds.
 */
export function lastRoundOfChain(round: Round): Round {
  return round - (round % CHAIN_ROUNDS) + CHAIN_ROUNDS - 1;
}

/**
 * Whether a block may be sent without its signatures if `next`, the author's next block, is sent with it. That is safe because
 * `next` contains the digest of this block, so a certificate that proves `next` also proves this block.
 */
export function isProvedBy({ payload, round }: Block, next: Block): boolean {
  return (
    next.previous === round && next.round <= lastRoundOfChain(round) && payload.length <= STRIPPED_PAYLOAD_BYTES_MAX
  );
}

/**
 * Holds the blocks that were received without signatures, until a later block of the same author arrives whose certificate also
 * proves them.
 */
export class StrippedBlocks {
  /**
   * The blocks that were received without signatures and wait for a certificate, indexed by sender and author. Each list is a
   * chain of consecutive blocks of that author.
   */
  readonly #chains: Block[][][];

  constructor(members: number) {
    this.#chains = Array.from({ length: members }, () => Array.from({ length: members }, () => []));
  }

  /**
   * Holds a block that `from` has sent without signatures. Drops the blocks already held for this sender and author, unless the
   * new block directly follows them.
   */
  add(from: AuthorIndex, block: Block): void {
    this.#chains[from]![block.author] = [...this.take(from, block), block];
  }

  /**
   * Removes the blocks of the author of `next` that the member `from` has sent without signatures. Returns them if `next`
   * directly follows the last of them, so that the certificate of `next` also proves them. Otherwise returns an empty list.
   */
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
