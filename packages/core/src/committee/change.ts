// Changes of the committee. The state machine applies them, and `quorate member plan` shows their result beforehand.
import type { Round } from "../ids.ts";
import { unreachable } from "../invariant.ts";
import { countWithin, type Tolerance } from "./availability.ts";
import { createCommittee } from "./committee.ts";
import type { Epoch, EpochMember } from "./epoch.ts";
import { defaultCrash, type FaultBounds, totalStake } from "./quorum.ts";

export type Change =
  /**
   * Adds the member, or updates the existing member that has the same member number. `replaces` is the number of a member that is
   * removed in the same change.
   */
  | { readonly kind: "put"; readonly member: EpochMember; readonly replaces?: number | undefined }
  | { readonly kind: "remove"; readonly number: number }
  | { readonly kind: "fault"; readonly fault: FaultBounds }
  | { readonly kind: "window"; readonly window: Round };

export type Composition = Pick<Epoch, "fault" | "members" | "window">;

/**
 * Returns the committee after a change. If the total stake changes, `fault.crash` (the stake that may crash) is set to the
 * largest value that the new total allows. Throws a `ConfigurationError` if the new committee is invalid.
 */
export function applyChange(before: Composition, change: Change): Composition {
  const members = membersAfter(before.members, change);
  const [was, total] = [before.members, members].map((list) => totalStake(list.map(({ stake }) => stake)));
  const { byzantine } = before.fault;
  const derived = total === was ? before.fault : { byzantine, crash: defaultCrash(total!, byzantine) };
  const window = change.kind === "window" ? change.window : before.window;
  const after = { members, fault: change.kind === "fault" ? change.fault : derived, window };
  createCommittee(after);
  return after;
}

export function membersAfter(members: readonly EpochMember[], change: Change): readonly EpochMember[] {
  switch (change.kind) {
    case "put":
      return members
        .filter(({ number }) => number !== change.member.number && number !== change.replaces)
        .concat(change.member)
        .sort((a, b) => a.number - b.number);
    case "remove":
      return members.filter(({ number }) => number !== change.number);
    case "fault":
    case "window":
      return members;
    default:
      return unreachable(change);
  }
}

/** Whether a change of the committee lowers the number of members that may stop, or that may be Byzantine, in the worst case. */
export function lowersTolerance(before: Composition, after: Composition): boolean {
  const was = toleranceOf(before);
  const is = toleranceOf(after);
  return is.stopped.any < was.stopped.any || is.byzantine.any < was.byzantine.any;
}

export function toleranceOf(composition: Composition): Pick<Tolerance, "byzantine" | "stopped"> {
  const { stakes, thresholds } = createCommittee(composition);
  const { byzantine, quorum, total } = thresholds;
  return { stopped: countWithin(stakes, total - quorum), byzantine: countWithin(stakes, byzantine) };
}
