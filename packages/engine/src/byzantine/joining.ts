// Byzantine mode: how long a busy member waits for the members that join a round, before it signs their proposals.
//
// Each member joins a round as soon as one block of the round counts. If the members lack CPU time, their proposals arrive far apart.
// A member that signs them in several lists then takes more time from all others, because they check each list.
import type { AuthorIndex, BlockRef, Millis, Round } from "@quorate/core";
import type { EpochCore } from "../core.ts";

/**
 * The time that a member may spend working in one round and still sign proposals without delay. A busier member delays its
 * signatures to wait for more proposals of the round, so that one signature covers them all. For each millisecond of work beyond
 * this time, it may wait `WORK_FACTOR` milliseconds.
 */
const BUSY_MS = 2;
const WORK_FACTOR = 16;
/**
 * The longest time for which a member delays its signatures to wait for more proposals of a round, counted from the first
 * proposal of that round.
 *
 * Without this limit, the wait might never end, for two reasons. The allowed wait grows with the work that the member has done in
 * the round, and the member keeps working while it waits. Also, an awaited proposal may have been lost, and is then sent again
 * only after the wait.
 */
const WAIT_MS_MAX = 1000;
/**
 * How long the remaining members may take to propose their blocks after a quorum has proposed in a round, as a fraction of the
 * time that the round has taken. A proposal that arrives later counts as late. After several late proposals in a row, this member
 * no longer delays its signatures for that author.
 */
const LATE_SHARE = 1 / 3;
/**
 * The number of consecutive late proposals after which a member counts as slow. No member waits for a slow member until it
 * proposes on time again.
 */
const LATE_ROUNDS_MAX = 2;
/** A member is expected to propose a block in the current round only if it has made a block within this many preceding rounds. */
const RECENT_ROUNDS = 2;

export class Joining {
  readonly #core: EpochCore;
  /**
   * The newest round in which this member has signed a proposal. `#beganAt` is the time of the first signature in that round, and
   * `#workedMs` is this member's total working time (`Pacemaker.workedMs`) at that moment.
   */
  #round: Round = 0;
  #beganAt: Millis = 0;
  #workedMs: Millis = 0;
  /**
   * The time after which another member's proposal for `#round` counts as late. It is `Infinity` until a quorum has proposed in
   * that round.
   */
  #lateAt: Millis = Number.POSITIVE_INFINITY;
  /**
   * For each member, the number of its consecutive proposals that have arrived late for their round. A proposal that arrives on
   * time resets it to 0. At `LATE_ROUNDS_MAX`, this member no longer delays its signatures to wait for that member.
   */
  readonly #lateRounds: number[];

  constructor(core: EpochCore) {
    this.#core = core;
    this.#lateRounds = core.committee.members.map(() => 0);
  }

  /** Records the arrival of a proposal and whether it is late. Call it for each proposal that this member will sign. */
  proposed({ author, round }: BlockRef, now: Millis): void {
    const isLate = round < this.#round || (round === this.#round && now > this.#lateAt);
    this.#lateRounds[author] = isLate ? this.#lateRounds[author]! + 1 : 0;
    if (round <= this.#round) return;
    this.#round = round;
    this.#beganAt = now;
    this.#workedMs = this.#core.pacemaker.workedMs;
    this.#lateAt = Number.POSITIVE_INFINITY;
  }

  /**
   * Returns the time until which this member delays its signatures so that more members can propose in the current round. `since`
   * is the start of the delay. `signedRound` returns the round of a member's newest proposal that this member has signed.
   */
  until(since: Millis, now: Millis, signedRound: (member: AuthorIndex) => Round): Millis {
    const { committee, dag, own, pacemaker, self } = this.#core;
    const round = this.#round;
    // A member cannot join while its older proposal lacks signatures.
    if (dag.top !== round || (own.proposed?.round ?? round) < round) return since;
    let stake = 0;
    let isExpected = false;
    for (let member = 0; member < dag.members; member++) {
      const head = dag.headRound(member);
      if (Math.max(head, member === self ? own.round : signedRound(member)) >= round)
        stake += committee.stakes[member]!;
      else if (pacemaker.linked[member] && head >= round - RECENT_ROUNDS)
        isExpected ||= this.#lateRounds[member]! < LATE_ROUNDS_MAX;
    }
    if (stake >= committee.thresholds.quorum)
      this.#lateAt = Math.min(this.#lateAt, now + LATE_SHARE * (now - this.#beganAt));
    if (!isExpected) return since;
    const busyUntil = since + WORK_FACTOR * (pacemaker.workedMs - this.#workedMs - BUSY_MS);
    return Math.min(this.#lateAt, busyUntil, this.#beganAt + WAIT_MS_MAX);
  }
}
