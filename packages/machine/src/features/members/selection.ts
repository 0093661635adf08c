// What a module with `selectsMembers` may change. Its candidates follow the log as observers, and keep their numbers in a seat.
//
//   putObserver ──► observer ◄──seatMembers──► member ──seatMembers──► removed
//                      └──removeObserver──► removed
import { createCommittee, type EpochMember, type FaultBounds, type MemberNumber } from "@quorate/core";
import type { CommandContext } from "../../run/module.ts";

/** Adds an observer, or changes the one with this number. Returns its number. */
export function putObserver(
  { members }: CommandContext,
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

/** Ends the epoch. Each of the `next` members is a member or an observer now. Another member stays as an observer if `stays` says so. */
export function seatMembers(
  { index, members }: CommandContext,
  next: readonly EpochMember[],
  fault: FaultBounds,
  stays: (member: EpochMember) => boolean,
): void {
  const { roster } = members;
  const hasNoSeat = ({ number }: EpochMember): boolean => next.every((member) => member.number !== number);
  const unseated = roster.members.filter(hasNoSeat).filter(stays);
  const composition = { fault, members: next.toSorted((a, b) => a.number - b.number) };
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
 * Begins the change to the digester of a fault model, and returns whether the state has it. A member could forge a snapshot for
 * the fast digest, so Byzantine mode begins only when the digest is cryptographic.
 */
export function prepareDigester({ digests, members }: CommandContext, isByzantine: boolean): boolean {
  const digester = members.digesterOf(isByzantine);
  members.update({ digester });
  return digests.digester === digester && !digests.isMoving;
}
