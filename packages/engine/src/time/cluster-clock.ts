// The cluster's time, for the time stamps of blocks: a time that the clocks of more than half of all stake have
// reached. So a minority of wrong clocks cannot move log time ahead.
//
// Log time never goes back. If it is ahead of the wall clocks, members count on from it with their monotonic clocks, a little
// slower than real time, until the wall clocks have caught up. docs/decisions/0014-log-time-after-a-jump.md gives the reasons.
import { type AuthorIndex, type Committee, honestStake, type Millis } from "@quorate/core";
import type { RoundTrip } from "./round-trips.ts";

/** Byzantine mode: the maximum by which a block's timestamp may be ahead of the cluster's time. */
export const STAMP_AHEAD_MS_MAX = 1000;
/**
 * How long a member in Byzantine mode remembers the highest time that the clocks have shown, if they are then set back. The
 * member checks the timestamps of proposals against that time, so proposals that were already in transit stay valid.
 */
const REACHED_MS = 10_000;
/**
 * The longest transit time that is assumed for a message when a peer's clock is estimated from it. Normally half the round trip
 * is assumed. For a long round trip that could be far too much, because the other direction may have caused most of the delay.
 */
const TRANSIT_MS_MAX = 250;
/**
 * The speed of log time, relative to real time, while log time is ahead of the wall clocks. It is below 1 so that the wall clocks
 * catch up.
 */
const COUNT_RATE = 0.95;
/**
 * How far log time may be ahead of the true time just because the estimates of the members' clocks are inexact. A member that
 * extrapolates log time with its monotonic clock (`ClusterClock.count`) starts this far below the time of the last commit.
 * Otherwise these errors would add up from commit to commit.
 */
const ERROR_MS_MAX = 500;
/**
 * The interval at which commits are forced while log time is ahead of the wall clocks. In that state, each member measures the
 * passing time with its monotonic clock, and a restarted member continues from the time of the last commit. Regular commits
 * therefore limit how much of that time a restart loses.
 */
const RECORD_COUNT_MS = 2000;
/** How long a replica waits after its start for the clocks of the remaining members, if the known clocks disagree. */
const UNKNOWN_CLOCKS_MS = 1000;
/**
 * The fraction of the elapsed time by which the estimate of a disconnected member's wall clock is set back. The estimate advances
 * with the local clock, which may run fast.
 */
const DRIFT_MAX = 0.001;
/**
 * The difference below which two clocks count as equal. Wall clocks show whole milliseconds, so equal clocks can seem to differ.
 */
const EQUAL_MS = 2;

/** Returns how long the wall clocks need to catch up with a log time that is `aheadMs` ahead. */
export function catchUpMs(aheadMs: Millis): Millis {
  return aheadMs / (1 - COUNT_RATE);
}

/**
 * One member's estimate of the time that the clocks of a majority of the stake have reached, for two kinds of clock. `wall` is
 * for the members' wall clocks. `count` is for their estimates of log time, which each member advances with its monotonic clock
 * (`ClusterClock.count`).
 */
export interface Majority {
  readonly wall: Millis;
  readonly count: Millis;
}

/**
 * Tracks one kind of clock of the other members: either their wall clocks, or their extrapolations of log time
 * (`ClusterClock.count`). Each clock is stored as an offset from the local monotonic clock, which does not jump.
 */
class Clocks {
  readonly #committee: Committee;
  readonly #ownStake: number;
  readonly offsets: (Millis | undefined)[];
  /** The offsets of the known clocks with their members' stake, sorted so that the clock furthest ahead comes first. */
  #known: readonly { readonly offset: Millis; readonly stake: number }[] = [];
  /**
   * For each connected member, that member's latest report of the time that the clocks of a majority of the stake have reached.
   * Each time is stored as an offset from the local monotonic clock.
   */
  readonly reports = new Map<AuthorIndex, Millis>();
  /** The total stake of the members whose clock is known, including this member. */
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

  /**
   * Whether the cluster's time is still uncertain. That is the case if some members' clocks are unknown, and a known clock is
   * well ahead of the time that a majority has reached. The unknown clocks might be ahead too, and would then change that time.
   */
  isOpen(base: Millis, own: Millis): boolean {
    if (this.knownStake === this.#committee.thresholds.total) return false;
    return Math.max(own, ...this.#known.map(({ offset }) => base + offset)) > this.agreed(base, own) + ERROR_MS_MAX;
  }

  /**
   * Returns the time that the clocks of a majority have reached. `own` is this member's clock, and `base` is the local time to
   * which the offsets of the other clocks are added.
   *
   * Each member also reports its own result to the others. If this member does not know all clocks, it uses a later reported time
   * instead, provided that enough members to include an honest one have reported at least that time. These members may know the
   * clocks of members that went down before this one started.
   *
   * The reports keep the members' times close together. If one member's time were behind another's, a lock that is taken in a
   * block of the first member could expire as soon as a block of the second member is committed.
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

  /**
   * Returns the latest time that the clocks of members with more than half of all stake have reached. `own` is this member's
   * clock, and `base` is the local time to which the offsets of the other members' clocks are added. A member whose clock is
   * unknown does not count towards that half.
   */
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
  /**
   * The members whose link is down. While no measurement arrives from a member, the estimate of its wall clock is lowered
   * gradually, to allow for clock drift. Each member maps to the time up to which that has been done.
   */
  readonly #silent = new Map<AuthorIndex, Millis>();
  /**
   * How far log time may be ahead of correct wall clocks in normal operation. Only a larger lead is treated as a jump of log
   * time.
   */
  readonly #marginMs: Millis;
  /**
   * The offset with which the method `count` estimates the current log time from the monotonic clock. The estimate is this offset
   * plus `COUNT_RATE` times the monotonic time.
   */
  #countOffset: Millis = Number.NEGATIVE_INFINITY;
  #logTime: Millis = 0;
  /** The cluster's time minus the local monotonic clock, as of the last call of `time`. */
  #timeOffset: Millis | undefined;
  /**
   * The local monotonic time at which this replica first had estimates of the wall clocks of a quorum. The wait for the remaining
   * clocks (`UNKNOWN_CLOCKS_MS`) counts from this time.
   */
  #knownAt: Millis | undefined;
  /**
   * The highest time that `reached` has recently returned as the basis for checking timestamps, and the monotonic time at which
   * it did.
   */
  #latest = { time: Number.NEGATIVE_INFINITY, at: 0 };
  /**
   * How far log time was ahead of the members' wall clocks at the last call of `time`. It is 0 unless log time has jumped ahead.
   */
  aheadMs: Millis = 0;

  constructor(committee: Committee, self: AuthorIndex) {
    this.#quorum = committee.thresholds.quorum;
    this.#walls = new Clocks(committee, self);
    this.#counts = new Clocks(committee, self);
    this.#marginMs = ERROR_MS_MAX + (committee.fault.byzantine > 0 ? STAMP_AHEAD_MS_MAX : 0);
  }

  /**
   * Updates the estimate of a member's wall clock from a message. That clock showed `wall` when the member sent the message, at
   * some time within the last round trip. So the message gives a range for the clock's current value.
   *
   * If the round trip was unusually slow, this range is wide, and the previous estimate is kept as long as it lies in the range.
   * An estimate outside the range means that a clock was changed.
   *
   * If the local wall clock (`ownWall`) lies in the range, the two clocks are taken to be equal. The middle of the range would be
   * no better, because the delay need not be the same in both directions.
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
   * Returns the two times that this member reports to the others. `wall` is the wall-clock time that a majority of the members
   * has reached. `count` is the same for the log time, which each member extrapolates from its last commit with its monotonic
   * clock.
   *
   * The result uses only this member's own measurements of the members' clocks. If it also used the majority times that the
   * others report, members would pass an old value back and forth forever.
   */
  majority(now: Millis, wall: Millis): Majority {
    return {
      wall: Math.max(0, this.#walls.reached(now, wall)),
      count: Math.max(0, this.#counts.reached(COUNT_RATE * now, this.count(now))),
    };
  }

  /**
   * Stores another member's report of the times that, as far as that member knows, the clocks of a majority of the stake have
   * reached. `wall` is the time of the wall clocks, and `count` is log time as the members extrapolate it.
   */
  reported(member: AuthorIndex, { count, wall }: Majority, now: Millis): void {
    this.#walls.reports.set(member, wall - now);
    this.#counts.reports.set(member, count - COUNT_RATE * now);
  }

  /** Stores another member's report of its extrapolated log time (see `count`). */
  counted(member: AuthorIndex, count: Millis, now: Millis): void {
    this.#counts.set(member, count - COUNT_RATE * now);
  }

  /**
   * Handles the loss of the link to a member, by adjusting the two clocks that this replica tracks for that member.
   *
   * The estimate of the member's wall clock is lowered to at most the time that a majority of the clocks has reached. Otherwise
   * the fast clock of an absent member could later form a majority with other wrong clocks.
   *
   * The member's extrapolation of log time (see `count`) is forgotten, unless log time is ahead of the wall clocks. Without new
   * reports from the member, that value would just advance with the local clock, even if the local clock runs at the wrong speed.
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

  /** Records the log time of the last commit, from which this member extrapolates log time (see `count`). */
  committed(logTime: Millis, now: Millis): void {
    this.#logTime = logTime;
    this.#countOffset = Math.max(this.#countOffset, logTime - this.#marginMs - COUNT_RATE * now);
  }

  /**
   * Returns this member's estimate of the current log time, computed without a wall clock. The estimate starts slightly below the
   * log time of a commit, and from there advances with the monotonic clock, a little slower than real time. So it stays behind
   * correct wall clocks, unless log time has jumped ahead of them.
   */
  count(now: Millis): Millis {
    return Math.max(0, this.#countOffset + COUNT_RATE * now);
  }

  /** Returns the cluster's time, or undefined until the clocks of a quorum are known. */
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

  /** Returns the time that a commit would have now, in whole milliseconds. It is cheap enough to call for each command. */
  estimate(now: Millis, wall: Millis): Millis {
    const time = this.#timeOffset === undefined ? wall : now + this.#timeOffset;
    return Math.max(this.#logTime, Math.abs(time - wall) < EQUAL_MS ? wall : Math.floor(time));
  }

  /**
   * Returns the log time at which the next commit is needed. Normally that is `deadline`, the next deadline of the state machine.
   * While log time is ahead of the wall clocks, it is at most `RECORD_COUNT_MS` after the last commit.
   */
  commitAt(deadline: Millis): Millis {
    return this.aheadMs > 0 ? Math.min(deadline, this.#logTime + RECORD_COUNT_MS) : deadline;
  }

  /**
   * Byzantine mode: returns the time against which this member checks the timestamps of proposals before it signs them. That is
   * the highest of three times: its own wall clock, its extrapolation of log time, and the time that the clocks of a majority
   * have reached. If this maximum falls, the method keeps returning the earlier, higher result for `REACHED_MS`.
   *
   * If this member's own clock is ahead, it may sign a timestamp that is too late. That is safe, because a certificate needs a
   * quorum, and each quorum includes a member whose clock is right.
   */
  reached(now: Millis, wall: Millis): Millis {
    const time = Math.max(wall, this.count(now), this.time(now, wall) ?? 0);
    if (time >= this.#latest.time || now > this.#latest.at + REACHED_MS) this.#latest = { time, at: now };
    return this.#latest.time;
  }

  /** Returns the member's wall clock minus the local wall clock, or undefined if the member has no link. */
  offset(member: AuthorIndex, now: Millis, wall: Millis): Millis | undefined {
    const offset = this.#walls.offsets[member];
    return offset === undefined || this.#silent.has(member) ? undefined : offset + now - wall;
  }
}
