// The basic types: rounds, authors, digests and block references. They are plain aliases, because the code computes with them
// everywhere and branded types would need casts (docs/decisions/0002-plain-numbers.md).

/** A block's height in the DAG. Genesis is round 0; a round is below 2^31. */
export type Round = number;

/** A member's position in the committee. Also identifies the author of a block. */
export type AuthorIndex = number;

/** Identifies a member in all epochs. The members of the genesis have their positions; no number is used twice. */
export type MemberNumber = number;

/** Position of a commit in the log, from 1. 0 means that nothing is committed. */
export type CommitIndex = number;

/** Milliseconds: monotonic for timers, wall clock for timestamps. */
export type Millis = number;

/** A hash as lower-case hex. */
export type Digest = string;

/** The highest round. Sums and shifts of rounds stay exact. */
export const ROUND_MAX: Round = 0x7fff_ffff;

/** Identifies a block: an author makes at most one in a round. */
export interface BlockRef {
  readonly round: Round;
  readonly author: AuthorIndex;
}

/** The letters that stand for a member in tests and diagrams: A, B, … Z, AA, AB … */
export function authorName(author: AuthorIndex): string {
  const last = String.fromCharCode(65 + (author % 26));
  return author < 26 ? last : authorName(Math.floor(author / 26) - 1) + last;
}
