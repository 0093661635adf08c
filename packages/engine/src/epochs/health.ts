// Tracks how long this member has had no link to each other member.
//
// The time counts only while this member reaches a quorum. So the minority of a partition regards no member as dead, and after an
// outage of the whole cluster, each member has the full time to start.
import type { Committee, Epoch, EpochMember, MemberNumber, Millis } from "@quorate/core";

export class Health {
  #lostAt: ReadonlyMap<EpochMember, Millis> = new Map();

  /**
   * Updates which members are unreachable, and since when. Call it after each change of the links or of the epoch. The times
   * start again in each epoch.
   */
  update({ members }: Epoch, committee: Committee, isReached: (member: MemberNumber) => boolean, now: Millis): void {
    const missing = members.filter(({ number }) => !isReached(number));
    const counted = this.hasQuorum(committee, missing) ? missing : [];
    this.#lostAt = new Map(counted.map((member) => [member, this.#lostAt.get(member) ?? now]));
  }

  hasQuorum({ thresholds: { quorum, total } }: Committee, missing: readonly EpochMember[]): boolean {
    return missing.reduce((left, { stake }) => left - stake, total) >= quorum;
  }

  /** Returns the members that have had no link since `time` or earlier. */
  deadSince(time: Millis): readonly EpochMember[] {
    return [...this.#lostAt].flatMap(([member, lostAt]) => (lostAt <= time ? [member] : []));
  }
}
