// Estimates the latency of commands from message delays alone, and chooses a window from it. All members are up, nothing is lost, and
// disks and processors take no time.
import type { Millis, Round } from "../ids.ts";
import { BusyRounds, type MemberDelay, whenReached } from "./busy-rounds.ts";
import { type Committee, ROUND_MS, WINDOW_MAX, WINDOW_MEMBERS_MAX } from "./committee.ts";

/** The estimated latencies of commands at one member, in the unit of the given message delays. */
export interface ExpectedLatency {
  /** The latency of a lone write in an idle cluster. */
  readonly idle: number;
  /** The mean latency of a write while all members write in each round. */
  readonly loaded: number;
  /** The latency of a linearizable read without concurrent writes, which is one round trip to a read quorum. */
  readonly read: number;
}

/** The parts of a committee on which its latency depends. */
export type TimedCommittee = Pick<Committee, "fault" | "stakes" | "thresholds" | "window">;

/**
 * Returns the estimated latencies at each member, in member order. With a window, the delays must be in milliseconds, and the window
 * must cover them, as that of `chooseWindow` does.
 */
export function expectedLatency(committee: TimedCommittee, delay: MemberDelay): readonly ExpectedLatency[] {
  const { fault, stakes, thresholds, window } = committee;
  const distance: MemberDelay = (from, to) => (from === to ? 0 : delay(from, to));
  const byQuorum = (timeOf: (member: number) => number): number => whenReached(stakes, thresholds.quorum, timeOf);
  // In Byzantine mode, a member can count a block only after a quorum has signed it.
  const untilCounted = stakes.map((_, author) =>
    stakes.map((_, member) =>
      fault.byzantine === 0
        ? distance(author, member)
        : byQuorum((signer) => distance(author, signer) + distance(signer, member)),
    ),
  );
  const rounds = new BusyRounds(committee, untilCounted);
  return stakes.map((_, member) => {
    const loaded = rounds.meanLatency(member);
    // The others vote for the block of a lone write as soon as it arrives.
    const voted = byQuorum(
      (voter) => untilCounted[member]![voter]! + (voter === member ? 0 : untilCounted[voter]![member]!),
    );
    return {
      // With a window, a member that is far from all others is late even if only it writes, so it waits for another member's slot.
      idle: window > 1 && !rounds.owners.includes(member) ? loaded : voted,
      loaded,
      read: whenReached(stakes, thresholds.readQuorum, (to) => distance(member, to) + distance(to, member)),
    };
  });
}

/** A window is opened or closed only if less than this share of the mean latency remains. */
const CHANGE_BELOW = 0.85;
/** The rounds that a window has beyond the longest delay: one until the block's vote leaves, and one for jitter. */
const SPARE_ROUNDS = 2;

/**
 * Returns the best window for a busy committee whose messages have these delays in milliseconds.
 *
 * The result is the committee's present window unless another one is clearly better. So a small change of the delays never reverses a
 * choice.
 */
export function chooseWindow(committee: TimedCommittee, delay: MemberDelay): Round {
  const { fault, stakes, window: present } = committee;
  if (fault.byzantine > 0 || stakes.length > WINDOW_MEMBERS_MAX) return 1;
  const longest = Math.max(...stakes.flatMap((_, from) => stakes.map((_, to) => (from === to ? 0 : delay(from, to)))));
  // One open round is then no longer than a round of a window.
  if (longest <= ROUND_MS) return 1;
  const fitting = Math.min(WINDOW_MAX, Math.ceil(longest / ROUND_MS) + SPARE_ROUNDS);
  const totalWith = (window: Round): Millis =>
    expectedLatency({ ...committee, window }, delay).reduce((sum, { loaded }) => sum + loaded, 0);
  const without = totalWith(1);
  const withWindow = totalWith(fitting);
  if (present === 1) return withWindow < CHANGE_BELOW * without ? fitting : 1;
  if (without < CHANGE_BELOW * withWindow) return 1;
  // A window that is too large only makes the pause after a crash longer.
  return present >= fitting - SPARE_ROUNDS && present <= 2 * fitting ? present : fitting;
}
