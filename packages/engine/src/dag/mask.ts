// Sets of members as bits: one 32-bit word for up to 32 members.
import type { AuthorIndex } from "@quorate/core";

/**
 * A set of members as a bit mask in 32-bit words. It is a plain array, because each block has three masks, and a typed array
 * takes several times the memory.
 */
export type Mask = number[];

export function makeMask(members: number): Mask {
  return members <= 32 ? [0] : Array.from({ length: (members + 31) >>> 5 }, () => 0);
}

export function hasMember(mask: Mask, member: AuthorIndex): boolean {
  return ((mask[member >>> 5]! >>> (member & 31)) & 1) === 1;
}

/** Adds a member to the set. Returns true if the member was not in the set before. */
export function addMember(mask: Mask, member: AuthorIndex): boolean {
  const word = mask[member >>> 5]!;
  const added = word | (1 << (member & 31));
  mask[member >>> 5] = added;
  return added !== word;
}
