// The time that blocks are stamped with: the median of the members' wall clocks, so that a wrong clock does no harm while a
// majority is right. Other clocks are remembered relative to the monotonic clock: a jump of the local one changes nothing.
import type { AuthorIndex, Committee, Millis } from "@quorate/core";
import type { RoundTrip } from "./round-trips.ts";

/** Blocks that are under way when the clocks go back stay valid for so long. */
const REACHED_MS = 10_000;

export class ClusterClock {
  readonly #committee: Committee;
  readonly #self: AuthorIndex;
  /** Each member's wall clock minus the local monotonic clock. */
  readonly #offsets: (Millis | undefined)[];
  /** The median of the others' clocks changes only when one of them is measured. */
  #known: readonly { readonly offset: Millis; readonly stake: number }[] = [];
  #knownStake: number;
  /** The latest time of an honest member's clock, and when that was. */
  #latest = { time: Number.NEGATIVE_INFINITY, at: 0 };

  constructor(committee: Committee, self: AuthorIndex) {
    this.#committee = committee;
    this.#self = self;
    this.#offsets = committee.members.map(() => undefined);
    this.#knownStake = committee.stakes[self]!;
  }

  /**
   * The member's clock showed `wall` when it sent a message, at some time within the last round trip. After a slow round trip the
   * estimate from before is better. It is replaced only if the message contradicts it, because then a clock was changed.
   *
   * One direction may have taken most of the round trip. So if the message allows it, both clocks count as equal.
   */
  measured(member: AuthorIndex, wall: Millis, now: Millis, trip: RoundTrip | undefined, ownWall?: Millis): void {
    const { isUsual, ms } = trip ?? { isUsual: true, ms: 0 };
    const known = this.#offsets[member];
    const least = wall - now;
    if (!isUsual && known !== undefined && known >= least && known <= least + ms) return;
    const mayBeEqual = ownWall !== undefined && ownWall >= wall && ownWall <= wall + ms;
    this.#offsets[member] = mayBeEqual ? ownWall - now : least + ms / 2;
    const { stakes } = this.#committee;
    this.#known = this.#offsets.flatMap((offset, other) =>
      offset === undefined ? [] : { offset, stake: stakes[other]! },
    );
    this.#known = this.#known.toSorted((a, b) => a.offset - b.offset);
    this.#knownStake = this.#known.reduce((sum, { stake }) => sum + stake, stakes[this.#self]!);
  }

  /** The cluster's time; undefined until the clocks of a parent quorum are known. */
  time(now: Millis, wall: Millis): Millis | undefined {
    if (this.#knownStake < this.#committee.thresholds.quorum) return undefined;
    const own = wall - now;
    let below = 0;
    let isCounted = false;
    for (const { offset, stake } of this.#known) {
      if (!isCounted && own <= offset) {
        isCounted = true;
        below += this.#committee.stakes[this.#self]!;
        if (2 * below >= this.#knownStake) return wall;
      }
      below += stake;
      if (2 * below >= this.#knownStake) return now + offset;
    }
    return wall;
  }

  /** A time that the clock of an honest member shows, or has shown shortly before. */
  reached(now: Millis, wall: Millis): Millis {
    const time = this.#shown(now, wall);
    if (time >= this.#latest.time || now > this.#latest.at + REACHED_MS) this.#latest = { time, at: now };
    return this.#latest.time;
  }

  #shown(now: Millis, wall: Millis): Millis {
    let stake = 0;
    for (const known of this.#known.toReversed()) {
      stake += known.stake;
      if (stake > this.#committee.fault.byzantine) return Math.max(wall, now + known.offset);
    }
    return wall;
  }

  /** The member's wall clock minus the local one. */
  offset(member: AuthorIndex, now: Millis, wall: Millis): Millis | undefined {
    const offset = this.#offsets[member];
    return offset === undefined ? undefined : offset + now - wall;
  }
}
