// The changes of the members that a module with `selectsMembers` may make. Its candidates follow the log as observers, and keep
// their numbers when they become members.
//
//   putObserver ──► observer ◄──seatMembers──► member ──seatMembers──► removed
//                      └──removeObserver──► removed
import {
  createCommittee,
  type EpochMember,
  type FaultBounds,
  invariant,
  type MemberNumber,
  STEP_RATE_MAX,
  STEP_RATE_MIN,
} from "@quorate/core";
import { SIGNATURE_STEPS } from "../../accounts/budget.ts";
import type { Membership } from "../../run/host.ts";
import type { KernelContext } from "../../run/kernel-context.ts";
import { mayEnterByzantineMode } from "../users/trust.ts";
import { removeObserver } from "./observers.ts";

export const membershipOf = (context: KernelContext): Membership => ({
  get roster() {
    return context.members.roster;
  },
  get restoredAt() {
    return context.members.cluster.restoredAt ?? 0;
  },
  get isByzantine() {
    return context.isByzantine;
  },
  get mayEnterByzantineMode() {
    return mayEnterByzantineMode(context);
  },
  get isLevelRaised() {
    return context.levels.record.level !== context.level;
  },
  verify(publicKey, message, signature) {
    context.meter.step(SIGNATURE_STEPS);
    return context.members.cluster.verify(publicKey, message, signature);
  },
  putObserver: (replica, number) => putObserver(context, replica, number),
  removeObserver: (name) => removeObserver(context, name),
  passSeat: (from, to) => context.guard.passSeat(from, to),
  seatMembers: (next, fault, stays) => seatMembers(context, next, fault, stays),
  prepareByzantineMode: () => mayEnterByzantineMode(context) && prepareDigester(context, true),
  raiseLevel(level) {
    const { levels } = context;
    const { epoch, members } = context.members.roster;
    if (level > context.level && levels.lacking(members, level).length === 0) levels.raise(level, epoch);
  },
  setStepRate(steps) {
    invariant(steps >= STEP_RATE_MIN && steps <= STEP_RATE_MAX, "the step rate is out of bounds");
    context.rateLimits.setTotal({ steps });
  },
});

function putObserver(
  { members }: KernelContext,
  replica: Pick<EpochMember, "address" | "name" | "publicKey">,
  number: MemberNumber = members.roster.nextNumber,
): MemberNumber {
  const { nextNumber, observers } = members.roster;
  const observer = { ...replica, number, stake: 1, directory: "", feeders: [], removedAt: 0 };
  members.update({
    observers: [observer, ...observers.filter((other) => other.number !== number)],
    nextNumber: Math.max(nextNumber, number + 1),
  });
  return number;
}

function seatMembers(
  { index, members }: KernelContext,
  next: readonly EpochMember[],
  fault: FaultBounds,
  stays: (member: EpochMember) => boolean,
): void {
  const { roster } = members;
  const hasNoSeat = ({ number }: EpochMember): boolean => next.every((member) => member.number !== number);
  const unseated = roster.members.filter(hasNoSeat).filter(stays);
  // The selection enters Byzantine mode by itself, and that mode has no window.
  const composition = { fault, window: 1, members: next.toSorted((a, b) => a.number - b.number) };
  createCommittee(composition);
  members.update({
    observers: [
      ...unseated.map((each) => ({ ...each, feeders: [], removedAt: 0 })),
      ...roster.observers.filter(hasNoSeat),
    ],
  });
  members.beginEpoch(index, composition);
}

/**
 * Begins switching the digests of the state to the hash function for Byzantine mode, or for crash mode if `isByzantine` is false.
 * Returns whether the switch is complete. A cluster may enter Byzantine mode only after that, because a member could forge a
 * snapshot that matches the fast, non-cryptographic digest of crash mode.
 */
export function prepareDigester({ digests, members }: KernelContext, isByzantine: boolean): boolean {
  const digester = members.digesterOf(isByzantine);
  members.update({ digester });
  return digests.digester === digester && !digests.isMoving;
}
