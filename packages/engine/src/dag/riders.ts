// Riders: the blocks in which commands leave their member before its sync (safety.md, rules 33 to 36). Only crash mode has them.
//
// A block cannot leave before its sync, because a crash could make its author forget its votes. A rider casts no votes. The graph
// treats it as the block of a further author without stake: of n members, member m makes its riders as author n + m. So riders are
// stored, listed, referenced and fetched like all other blocks.
import type { AuthorIndex, Committee } from "@quorate/core";

/** Returns the author under which a member makes its riders. */
export const riderOf = (member: AuthorIndex, members: number): AuthorIndex => members + member;

/** Returns the member that makes the blocks of an author. */
export const memberOf = (author: AuthorIndex, members: number): AuthorIndex => author % members;

/** Returns the number of authors in the graph of this many members. */
export const authorsOf = (members: number, isByzantine: boolean): number => (isByzantine ? members : 2 * members);

/** Returns the authors of these members, with the author of each member's riders directly before that member. */
export function withRiders(some: readonly AuthorIndex[], { fault, members }: Committee): readonly AuthorIndex[] {
  return fault.byzantine > 0 ? some : some.flatMap((member) => [riderOf(member, members.length), member]);
}
