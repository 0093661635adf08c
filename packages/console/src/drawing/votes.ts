// Derives from the parents in a block graph which blocks vote for which.
import type { GraphBlock, GraphRound } from "@quorate/client/api";

/**
 * Returns, for each member, the first block after `rounds[at]` that votes for the author's block of that round. A block votes for
 * its parents, and with a window also for the earlier blocks of their authors. `rounds` must be consecutive.
 */
export function votesFor(rounds: readonly GraphRound[], at: number, author: number, window: number): GraphBlock[] {
  const { blocks, round } = rounds[at]!;
  const later = rounds.slice(at + 1, at + 1 + window);
  const isVote = (block: GraphBlock | null | undefined) => (block?.parents[author] ?? 0) >= round;
  return blocks[author] ? blocks.flatMap((_, voter) => later.map((each) => each.blocks[voter]).find(isVote) ?? []) : [];
}
