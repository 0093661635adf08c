// The facts besides its commands that determine the result of a commit, and the rules by which a replay follows them.
//
// There are two such facts: the units of work that were skipped, and whether a counter has stopped a unit or raised its cost. Only
// this file knows where they come from, and which builds can reproduce them.
import { type CommitIndex, NO_SKIPS, type Skips } from "@quorate/core";
import type { Commit } from "@quorate/engine";
import type { Machine } from "@quorate/machine";

export interface Decisions {
  readonly skips: Skips;
  readonly hasCounterDecided: boolean;
}

/** Returns the decisions of the commit that `machine` has just finished. */
export function decisionsOf(
  { index, skips = NO_SKIPS }: Commit,
  { counterDecidedAt }: Pick<Machine, "counterDecidedAt">,
): Decisions {
  return { skips, hasCounterDecided: counterDecidedAt === index };
}

/** Whether this build can reproduce the next commit. With other counts, it could apply a command that a counter has refused. */
export function canReproduce({ hasCounterDecided }: Decisions, { lacksCounts }: Pick<Machine, "lacksCounts">): boolean {
  return !hasCounterDecided || !lacksCounts;
}

/** Whether the counters have decided in the replayed commit `index` exactly if they decided in the archived one. */
export function hasReproduced(
  { hasCounterDecided }: Decisions,
  index: CommitIndex,
  { counterDecidedAt }: Pick<Machine, "counterDecidedAt">,
): boolean {
  return hasCounterDecided === (counterDecidedAt === index);
}
