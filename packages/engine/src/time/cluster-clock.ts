// The cluster's time, for the time stamps of blocks: a time that the clocks of more than half of all stake have
// reached. So a minority of wrong clocks cannot move log time ahead.
//
// Log time never goes back. If it is ahead of the wall clocks, members count on from it with their monotonic clocks, a little
// slower than real time, until the wall clocks have caught up. docs/decisions/0014-log-time-after-a-jump.md gives the reasons.
import { type AuthorIndex, type Committee, honestStake, type Millis } from "@quorate/core";
import type { RoundTrip } from "./round-trips.ts";

/** Byzantine mode: the largest lead of a block's time stamp over the cluster's time. */
export const STAMP_AHEAD_MS_MAX = 1000;
/** If the clocks go back, blocks in transit stay valid for this time. */
const REACHED_MS = 10_000;
/** A message is assumed to have taken at most this time: one direction may have taken most of a long round trip. */
const TRANSIT_MS_MAX = 250;
/** Speed of log time while it is ahead of the wall clocks. */
const COUNT_RATE = 0.95;
/** The largest error of estimates in log time. The count excludes it, because such errors would otherwise add up. */
const ERROR_MS_MAX = 500;
/** While log time is ahead, a commit records the count after this time, because a restart counts on from the last commit. */
const RECORD_COUNT_MS = 2000;
/** If the known clocks disagree after a start, the replica waits this long for the unknown clocks. */
const UNKNOWN_CLOCKS_MS = 1000;
/** The wall clock of a member without a link is assumed to lose this share of the time: the local clock may run fast. */
const DRIFT_MAX = 0.001;
/** Wall clocks show whole milliseconds, so equal clocks can seem to differ. */
const EQUAL_MS = 2;

/** How long the wall clocks need to reach a log time that is `aheadMs` ahead. */
export function catchUpMs(aheadMs: Millis): Millis {
  return aheadMs / (1 - COUNT_RATE);
}

/** The times that more than half of all stake has reached, by the clocks that one member knows. */
export interface Majority {
  readonly wall: Millis;
  readonly count: Millis;
}

/** One kind of clock of the other members. Each is kept relative to a local monotonic clock, which does not jump. */
class Clocks {
  readonly #committee: Committee;
  readonly #ownStake: number;
  readonly offsets: (Millis | undefined)[];
  /** Latest first. */
  #known: readonly { readonly offset: Millis; readonly stake: number }[] = [];
  /** The result of `reached` that each linked member has reported. */
  readonly reports = new Map<AuthorIndex, Millis>();
  /** Includes the own stake. */
  knownStake: number;

  constructor(committee: Committee, self: AuthorIndex) {
    this.#committee = committee;
    this.#ownStake = committee.stakes[self]!;
    this.offsets = committee.members.map(() => undefined);
    this.knownStake = this.#ownStake;
  }

  set(member: AuthorIndex, offset: Millis | undefined): void {
    const { stakes } = this.#committee;
    this.offsets[member] = offset;
    this.#known = this.offsets
      .flatMap((offset, other) => (offset === undefined ? [] : { offset, stake: stakes[other]! }))
      .sort((a, b) => b.offset - a.offset);
    this.knownStake = this.#known.reduce((sum, { stake }) => sum + stake, this.#ownStake);
  }

  /** Whether clocks that are not known could decide between the known ones. */
  isOpen(base: Millis, own: Millis): boolean {
    if (this.knownStake === this.#committee.thresholds.total) return false;
    return Math.max(own, ...this.#known.map(({ offset }) => base + offset)) > this.agreed(base, own) + ERROR_MS_MAX;
  }

  /**
   * As `reached`, or the later time that an honest member reports. That member may know clocks that left before this one started.
   * If the two stamped different times, a lock that begins in a block of one would end with the next anchor of the other.
   */
  agreed(base: Millis, own: Millis): Millis {
    const reached = this.reached(base, own);
    const { stakes, thresholds } = this.#committee;
    if (this.knownStake === thresholds.total) return reached;
    let stake = 0;
    for (const [member, offset] of [...this.reports].sort((a, b) => b[1] - a[1])) {
      stake += stakes[member]!;
      if (stake >= honestStake(thresholds)) return Math.max(reached, base + offset);
    }
    return reached;
  }

  /** The latest time that more than half of all stake has reached. An unknown clock has reached no time. */
  reached(base: Millis, own: Millis): Millis {
    const half = this.#committee.thresholds.total / 2;
    let withOwn = this.#ownStake > half ? own : Number.NEGATIVE_INFINITY;
    let others = 0;
    for (const { offset, stake } of this.#known) {
      others += stake;
      if (others + this.#ownStake > half) withOwn = Math.max(withOwn, Math.min(own, base + offset));
      if (others > half) return Math.max(withOwn, base + offset);
    }
    return withOwn;
  }
}

export class ClusterClock {
  readonly #quorum: number;
  readonly #walls: Clocks;
  readonly #counts: Clocks;
  /** The members whose link has ended, and up to when their clocks are corrected for drift. */
  readonly #silent = new Map<AuthorIndex, Millis>();
  /** Log time may be so far ahead of right clocks. */
  readonly #marginMs: Millis;
  /** The own count when the monotonic clock showed 0. */
  #countOffset: Millis = Number.NEGATIVE_INFINITY;
  #logTime: Millis = 0;
  /** The last result of `time`, minus the monotonic clock. */
  #timeOffset: Millis | undefined;
  /** The time at which the clocks of a quorum were first known. */
  #knownAt: Millis | undefined;
  /** The latest result of `reached`, and when that was. */
  #latest = { time: Number.NEGATIVE_INFINITY, at: 0 };
  /** How far log time is ahead of the wall clocks after a jump; otherwise 0. As of the last call of `time`. */
  aheadMs: Millis = 0;

  constructor(committee: Committee, self: AuthorIndex) {
    this.#quorum = committee.thresholds.quorum;
    this.#walls = new Clocks(committee, self);
    this.#counts = new Clocks(committee, self);
    this.#marginMs = ERROR_MS_MAX + (committee.fault.byzantine > 0 ? STAMP_AHEAD_MS_MAX : 0);
  }

  /**
   * The member's clock showed `wall` when it sent a message, at some time within the last round trip. After a slow round trip the
   * estimate from before is better. It is replaced only if the message contradicts it, because then a clock was changed.
   *
   * One direction may have taken most of the round trip. So if the message allows it, both clocks count as equal.
   */
  measured(member: AuthorIndex, wall: Millis, now: Millis, trip: RoundTrip | undefined, ownWall?: Millis): void {
    this.#silent.delete(member);
    this.#allowForDrift(now);
    const { isUsual, ms } = trip ?? { isUsual: true, ms: 0 };
    const known = this.#walls.offsets[member];
    const least = wall - now;
    if (!isUsual && known !== undefined && known >= least && known <= least + ms) return;
    const mayBeEqual = ownWall !== undefined && ownWall >= wall && ownWall <= wall + ms;
    this.#walls.set(member, mayBeEqual ? ownWall - now : least + Math.min(ms / 2, TRANSIT_MS_MAX));
  }

  #allowForDrift(now: Millis): void {
    for (const [member, since] of this.#silent) {
      const offset = this.#walls.offsets[member];
      if (offset !== undefined) this.#walls.set(member, offset - DRIFT_MAX * (now - since));
      this.#silent.set(member, now);
    }
  }

  /**
   * The times that this member reports. They exclude the reports of other members, which would otherwise never expire.
   */
  majority(now: Millis, wall: Millis): Majority {
    return {
      wall: Math.max(0, this.#walls.reached(now, wall)),
      count: Math.max(0, this.#counts.reached(COUNT_RATE * now, this.count(now))),
    };
  }

  /** Takes the result of another member's `majority`. */
  reported(member: AuthorIndex, { count, wall }: Majority, now: Millis): void {
    this.#walls.reports.set(member, wall - now);
    this.#counts.reports.set(member, count - COUNT_RATE * now);
  }

  /** Takes the result of another member's `count`. */
  counted(member: AuthorIndex, count: Millis, now: Millis): void {
    this.#counts.set(member, count - COUNT_RATE * now);
  }

  /**
   * Limits the member's clock to the majority's time. A fast clock of an absent member must not later form a majority
   * with other wrong clocks. Its count ends, because it would follow the local clock, whatever the speed of that clock.
   */
  linkDown(member: AuthorIndex, now: Millis, wall: Millis): void {
    this.#walls.reports.delete(member);
    this.#counts.reports.delete(member);
    // After a jump, the count is needed: a member that restarts counts on from an older commit.
    if (this.aheadMs === 0) this.#counts.set(member, undefined);
    const known = this.#walls.offsets[member];
    if (known === undefined) return;
    this.#silent.set(member, now);
    const offset = Math.min(known, this.#walls.reached(now, wall) - now);
    this.#walls.set(member, Number.isFinite(offset) ? offset : undefined);
  }

  /** Takes the log time of the last commit. */
  committed(logTime: Millis, now: Millis): void {
    this.#logTime = logTime;
    this.#countOffset = Math.max(this.#countOffset, logTime - this.#marginMs - COUNT_RATE * now);
  }

  /** Log time, counted on with the monotonic clock. It stays behind right wall clocks, unless log time has jumped. */
  count(now: Millis): Millis {
    return Math.max(0, this.#countOffset + COUNT_RATE * now);
  }

  /** The cluster's time; undefined until the clocks of a parent quorum are known. */
  time(now: Millis, wall: Millis): Millis | undefined {
    if (this.#walls.knownStake < this.#quorum) return undefined;
    this.#knownAt ??= now;
    const mayWait = this.#timeOffset === undefined && now < this.#knownAt + UNKNOWN_CLOCKS_MS;
    if (mayWait && this.#walls.isOpen(now, wall)) return undefined;
    const shown = this.#walls.agreed(now, wall);
    const time = Math.max(shown, Math.floor(this.#counts.agreed(COUNT_RATE * now, this.count(now))));
    const aheadMs = Math.max(time, this.#logTime) - shown;
    this.aheadMs = aheadMs > this.#marginMs ? Math.round(aheadMs) : 0;
    this.#timeOffset = time - now;
    return time;
  }

  /** The time that a commit would have now, in whole milliseconds. Cheap enough for each command. */
  estimate(now: Millis, wall: Millis): Millis {
    const time = this.#timeOffset === undefined ? wall : now + this.#timeOffset;
    return Math.max(this.#logTime, Math.abs(time - wall) < EQUAL_MS ? wall : Math.floor(time));
  }

  /** The log time at which a commit is needed, if the next deadline of the state is this one. */
  commitAt(deadline: Millis): Millis {
    return this.aheadMs > 0 ? Math.min(deadline, this.#logTime + RECORD_COUNT_MS) : deadline;
  }

  /**
   * Byzantine mode: a time that the own clock or the cluster's time shows, or has shown shortly before. Each quorum includes a
   * member whose own clock is right.
   */
  reached(now: Millis, wall: Millis): Millis {
    const time = Math.max(wall, this.count(now), this.time(now, wall) ?? 0);
    if (time >= this.#latest.time || now > this.#latest.at + REACHED_MS) this.#latest = { time, at: now };
    return this.#latest.time;
  }

  /** The member's wall clock minus the local one; undefined without a link. */
  offset(member: AuthorIndex, now: Millis, wall: Millis): Millis | undefined {
    const offset = this.#walls.offsets[member];
    return offset === undefined || this.#silent.has(member) ? undefined : offset + now - wall;
  }
}
