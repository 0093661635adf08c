// The basic types: rounds, authors, digests and block references. They are plain aliases, because the code computes with them
// everywhere and branded types would need casts (docs/decisions/0002-plain-numbers.md).

/**
 * The number of a round, which is a block's height in the DAG. Rounds are counted from 0, the start of the DAG, and are below
 * 2^31.
 */
export type Round = number;

/** A member's position in the committee. Also identifies the author of a block. */
export type AuthorIndex = number;

/**
 * A number that identifies a member in all epochs. The members of the genesis are numbered by their positions, and no number is
 * used twice.
 */
export type MemberNumber = number;

/** Position of a commit in the log, from 1. 0 means that nothing is committed. */
export type CommitIndex = number;

/** A time or a duration in milliseconds. Timers use the monotonic clock, and timestamps use the wall clock. */
export type Millis = number;

/** A hash as lower-case hex. */
export type Digest = string;

/** The highest allowed round number. With this limit, sums and bit shifts of rounds stay exact. */
export const ROUND_MAX: Round = 0x7fff_ffff;

/** A reference to a block by round and author. That is unique, because an author makes at most one block in a round. */
export interface BlockRef {
  readonly round: Round;
  readonly author: AuthorIndex;
}

/** The letters that stand for a member in tests and diagrams: A, B, … Z, AA, AB … */
export function authorName(author: AuthorIndex): string {
  const last = String.fromCharCode(65 + (author % 26));
  return author < 26 ? last : authorName(Math.floor(author / 26) - 1) + last;
}
