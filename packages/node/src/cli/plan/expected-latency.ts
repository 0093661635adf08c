// Estimates the latency of commands from message delays alone: all members are up, nothing is lost, and disks and processors take
// no time.
import type { Committee } from "@quorate/core";

/** In the unit of the given delays. */
export interface ExpectedLatency {
  /** A command in an idle cluster. */
  readonly idle: number;
  /** A command under load. It waits half a round on average for the next block. */
  readonly loaded: number;
  /** A linearizable read: a round trip. */
  readonly read: number;
}

/** One-way delay between two different members. */
export type MemberDelay = (from: number, to: number) => number;

/** In member order. */
export function expectedLatency(committee: Committee, delay: MemberDelay): readonly ExpectedLatency[] {
  const { fault, stakes, thresholds } = committee;
  const distance: MemberDelay = (from, to) => (from === to ? 0 : delay(from, to));
  /** When members with this stake are done, each at its own time. */
  const whenReached = (stake: number, timeOf: (member: number) => number): number => {
    const members = stakes.map((own, member) => ({ own, time: timeOf(member) }));
    let sum = 0;
    return members.toSorted((left, right) => left.time - right.time).find(({ own }) => (sum += own) >= stake)!.time;
  };
  const roundTrip = (from: number, stake: number): number =>
    whenReached(stake, (to) => distance(from, to) + distance(to, from));
  /** From the making of a block until it counts at a member. With Byzantine members, a quorum must sign it. */
  const untilCounted: MemberDelay = (author, member) =>
    fault.byzantine === 0
      ? distance(author, member)
      : whenReached(thresholds.quorum, (signer) => distance(author, signer) + distance(signer, member));
  // The others vote for the command's block with blocks of the same round.
  const idle = stakes.map((_, member) =>
    whenReached(
      thresholds.quorum,
      (voter) => untilCounted(member, voter) + (voter === member ? 0 : untilCounted(voter, member)),
    ),
  );
  // Under load, the blocks of a round are applied in order. Members that are too far away own no slots.
  const slotOwners = whenReached(thresholds.quorum, (member) => idle[member]!);
  return stakes.map((_, member) => {
    // The next block names those of a quorum, and the member's own one.
    const round = Math.max(
      untilCounted(member, member),
      whenReached(thresholds.quorum, (other) => untilCounted(other, member)),
    );
    return {
      idle: idle[member]!,
      loaded: Math.max(idle[member]!, slotOwners) + round / 2,
      read: roundTrip(member, thresholds.readQuorum),
    };
  });
}
