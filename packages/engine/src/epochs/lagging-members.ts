// Finds the members for whose backlog a change of the members or of the window must wait.
//
// The next epoch begins only when a quorum of the old members has signed the last state, and a quorum of the new ones has it (safety.md,
// rules 24 and 25). No write commits in between. So a change waits while either quorum would need a member that is far behind. Safety
// does not depend on that.
import {
  applyChange,
  type Change,
  type Composition,
  ConfigurationError,
  createCommittee,
  type EpochMember,
  type MemberNumber,
  type Millis,
} from "@quorate/core";
import type { MemberStatus } from "../runtime-interface.ts";

/** The longest backlog with which a member has the last state of an epoch within seconds. */
export const CHANGE_BACKLOG_MS_MAX: Millis = 1500;

/** Whether a linked member would need long for the last state. One that has not reported yet has only just begun the epoch. */
export const isLagging = ({ backlogMs, canVote }: MemberStatus): boolean =>
  backlogMs !== undefined && (!canVote || backlogMs > CHANGE_BACKLOG_MS_MAX);

/**
 * Returns the lagging members that these changes must wait for. `statuses` are those of the members of `current`. The result is empty
 * for an invalid change, and if members that are down leave no quorum anyway, because waiting would not help then.
 */
export function laggingMembers(
  current: Composition,
  statuses: readonly MemberStatus[],
  changes: readonly Change[],
): readonly EpochMember[] {
  const lagging = current.members.filter((_, index) => isLagging(statuses[index]!));
  const down = current.members.filter((_, index) => !statuses[index]!.linked);
  const next = lagging.length === 0 ? undefined : after(current, changes);
  if (next === undefined) return [];
  const delayed = [current, next].filter((each) => hasQuorum(each, down) && !hasQuorum(each, [...down, ...lagging]));
  return lagging.filter(({ number }) => delayed.some(({ members }) => includes(members, number)));
}

function after(current: Composition, changes: readonly Change[]): Composition | undefined {
  try {
    return changes.reduce(applyChange, current);
  } catch (error) {
    if (error instanceof ConfigurationError) return undefined;
    throw error;
  }
}

const includes = (members: readonly EpochMember[], number: MemberNumber): boolean =>
  members.some((member) => member.number === number);

function hasQuorum(composition: Composition, missing: readonly EpochMember[]): boolean {
  const present = composition.members.filter(({ number }) => !includes(missing, number));
  return present.reduce((sum, { stake }) => sum + stake, 0) >= createCommittee(composition).thresholds.quorum;
}
