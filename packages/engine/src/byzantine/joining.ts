// Byzantine mode: how long a busy member waits for the members that join a round, before it signs their proposals.
//
// Each member joins a round as soon as one block of the round counts. If the members lack CPU time, their proposals arrive far apart.
// A member that signs them in several lists then takes more time from all others, because they check each list.
import type { AuthorIndex, BlockRef, Millis, Round } from "@quorate/core";
import type { EpochCore } from "../core.ts";

/** A member with less work in the round does not wait. Each further millisecond of work allows `WORK_FACTOR` of waiting. */
const BUSY_MS = 2;
const WORK_FACTOR = 16;
/** From the first proposal of the round. Work during the wait extends the wait, and a lost proposal is sent again only after it. */
const WAIT_MS_MAX = 1000;
/** After the proposals of a quorum, the others get this share of the time that the round has taken. Later ones are late. */
const LATE_SHARE = 1 / 3;
/** A member that was late so often in a row is slow. No member waits for it until it is in time again. */
const LATE_ROUNDS_MAX = 2;
/** A member without a block in this many rounds before is not expected. */
const RECENT_ROUNDS = 2;

export class Joining {
  readonly #core: EpochCore;
  /** The newest round of a signed proposal, when the first one was signed, and `Pacemaker.workedMs` at that time. */
  #round: Round = 0;
  #beganAt: Millis = 0;
  #workedMs: Millis = 0;
  /** `Infinity` until a quorum has proposed. */
  #lateAt: Millis = Number.POSITIVE_INFINITY;
  /** By member: its late proposals since the last one in time. */
  readonly #lateRounds: number[];

  constructor(core: EpochCore) {
    this.#core = core;
    this.#lateRounds = core.committee.members.map(() => 0);
  }

  /** Call it for each proposal that this member will sign. */
  proposed({ author, round }: BlockRef, now: Millis): void {
    const isLate = round < this.#round || (round === this.#round && now > this.#lateAt);
    this.#lateRounds[author] = isLate ? this.#lateRounds[author]! + 1 : 0;
    if (round <= this.#round) return;
    this.#round = round;
    this.#beganAt = now;
    this.#workedMs = this.#core.pacemaker.workedMs;
    this.#lateAt = Number.POSITIVE_INFINITY;
  }

  /** The end of a wait that began at `since`. `signedRound` gives the round of a member's newest signed proposal. */
  until(since: Millis, now: Millis, signedRound: (member: AuthorIndex) => Round): Millis {
    const { committee, dag, own, pacemaker, self } = this.#core;
    const round = this.#round;
    // A member cannot join while its older proposal lacks signatures.
    if (dag.top !== round || (own.proposed?.round ?? round) < round) return since;
    let [stake, isExpected] = [0, false];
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
