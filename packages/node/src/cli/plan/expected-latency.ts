// Estimates the latency of commands from message delays alone: all members are up, nothing is lost, and disks and processors take
// no time.
import type { Committee } from "@quorate/core";

/** The estimated latencies of commands at one member, in the unit of the given message delays. */
export interface ExpectedLatency {
  /** The latency of a command in an idle cluster. */
  readonly idle: number;
  /** The latency of a command under load, where it waits half a round on average for the next block. */
  readonly loaded: number;
  /** The latency of a linearizable read, which is one round trip to a read quorum. */
  readonly read: number;
}

/** One-way delay between two different members. */
export type MemberDelay = (from: number, to: number) => number;

/** Returns the estimated latencies at each member, in member order. */
export function expectedLatency(committee: Committee, delay: MemberDelay): readonly ExpectedLatency[] {
  const { fault, stakes, thresholds } = committee;
  const distance: MemberDelay = (from, to) => (from === to ? 0 : delay(from, to));
  /** Returns the earliest time at which members with a total of `stake` are done, if each member is done at `timeOf(member)`. */
  const whenReached = (stake: number, timeOf: (member: number) => number): number => {
    const members = stakes.map((own, member) => ({ own, time: timeOf(member) }));
    let sum = 0;
    return members.toSorted((left, right) => left.time - right.time).find(({ own }) => (sum += own) >= stake)!.time;
  };
  const roundTrip = (from: number, stake: number): number =>
    whenReached(stake, (to) => distance(from, to) + distance(to, from));
  /**
   * Returns the time from the creation of a block by `author` until `member` can count that block toward a quorum. In Byzantine
   * mode, this includes the time in which a quorum signs the block.
   */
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
    // The next block references the blocks of a quorum, and the member's own block.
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
