// Decides when to make the next block.
//
// A member starts a round if its clients have commands, or if blocks are unordered. Each other member then makes one block
// in that round. Otherwise the cluster makes no blocks.
import type { AuthorIndex, Committee, Millis, Round } from "@quorate/core";
import type { Dag } from "../dag/dag.ts";

/** The inputs of `Pacemaker.next`, besides the DAG. */
export interface PacemakerInputs {
  /** Newest own block, durable or not. */
  readonly ownRound: Round;
  /** Least round that is allowed after a lost disk or a withdrawal. */
  readonly roundMin: Round;
  /** An own block is not durable yet. */
  readonly isWriting: boolean;
  /** Round of the first slot that is not passed. */
  readonly undecidedRound: Round;
  /** Number of own commands that wait for a block. */
  readonly commands: number;
  /** The next block should carry a tick. */
  readonly isTicking: boolean;
  /** Blocks are unordered, or a member or a read needs more rounds. */
  readonly isNeeded: boolean;
}

/** Bounds of `Pacemaker.batchMs`. */
const BATCH_MS_MIN: Millis = 2;
const BATCH_MS_MAX: Millis = 8;
/**
 * Clients usually send their next command as soon as they are answered. A block waits until this share of them has done so.
 * Otherwise most commands would miss the block, and take one round more.
 */
const RETURNING_SHARE = 0.9;
/** The replica waits only for members that made a block in this number of recent rounds. */
const RECENT_ROUNDS = 3;

export class Pacemaker {
  readonly #committee: Committee;
  readonly #self: AuthorIndex;
  readonly #dag: Dag;
  readonly #linked: boolean[];
  /** By member: the round up to which no own block waits for the member's blocks. */
  readonly #passedUpTo: Round[];
  /** Usual time of a message to another member, and of a sync. */
  #messageMs: Millis = 1;
  #syncMs: Millis = 1;
  /** Duration of all iterations since the last own block, and its moving average. */
  #workMs: Millis = 0;
  #roundWorkMs: Millis = 0;
  #wantedRound: Round = 0;
  #wantedSince: Millis = 0;
  /** Own commands that were committed since the last block, and when the last of them was. */
  #committed = 0;
  #committedAt: Millis = 0;
  /** Duration of all iterations. */
  workedMs: Millis = 0;
  /** Of this member and the linked ones. */
  linkedStake: number;
  /** When to call `next` again; `Infinity` if only an input can change the result. */
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(committee: Committee, self: AuthorIndex, dag: Dag) {
    this.#committee = committee;
    this.#self = self;
    this.#dag = dag;
    this.#linked = committee.members.map(() => false);
    this.linkedStake = committee.stakes[self]!;
    this.#passedUpTo = committee.members.map(() => 0);
  }

  /** By member: whether its link is up. */
  get linked(): readonly boolean[] {
    return this.#linked;
  }

  /** Usual time until a block counts at another member. */
  get messageMs(): Millis {
    return this.#messageMs;
  }

  setLinked(member: AuthorIndex, isLinked: boolean): void {
    if (isLinked !== this.#linked[member]) this.linkedStake += (isLinked ? 1 : -1) * this.#committee.stakes[member]!;
    this.#linked[member] = isLinked;
  }

  /** Up to this round, own blocks do not wait for the member's blocks. */
  pass(member: AuthorIndex, upTo: Round): void {
    this.#passedUpTo[member] = upTo;
  }

  /** Sets the usual time of one message. In Byzantine mode a block counts after two: a proposal and signatures. */
  measuredMessage(ms: Millis): void {
    this.#messageMs = this.#committee.fault.byzantine > 0 ? 2 * ms : ms;
  }

  measuredSync(ms: Millis): void {
    this.#syncMs += (ms - this.#syncMs) / 8;
  }

  measuredIteration(ms: Millis): void {
    this.#workMs += ms;
    this.workedMs += ms;
  }

  /**
   * How long to wait for expected commands, blocks or proposals, so that they share one round. Within its bounds, the
   * wait is as long as the work for another round.
   */
  get batchMs(): Millis {
    return Math.min(BATCH_MS_MAX, Math.max(BATCH_MS_MIN, this.#roundWorkMs));
  }

  /** Reports that own commands are committed. Their clients are about to get replies. */
  committed(commands: number, now: Millis): void {
    this.#committed += commands;
    this.#committedAt = now;
  }

  /** Clears `wakeAt`. While the member may make no block, a past time would wake it in a busy loop. */
  cancelWait(): void {
    this.wakeAt = Number.POSITIVE_INFINITY;
  }

  /** The round for which to make a block now; 0 for none. */
  next(now: Millis, inputs: PacemakerInputs): Round {
    const round = this.#next(now, inputs);
    if (round === 0) return 0;
    this.#committed = 0;
    this.#roundWorkMs += (Math.min(this.#workMs, 2 * BATCH_MS_MAX) - this.#roundWorkMs) / 8;
    this.#workMs = 0;
    return round;
  }

  #next(
    now: Millis,
    { commands, undecidedRound, isNeeded, isTicking, isWriting, ownRound, roundMin }: PacemakerInputs,
  ): Round {
    const { tip, top } = this.#dag;
    this.wakeAt = Number.POSITIVE_INFINITY;
    // The member may skip rounds below `undecidedRound`, because their slots need no votes.
    const round = Math.max(ownRound + 1, Math.min(tip, undecidedRound), roundMin);
    if (round > tip || (round === tip && isWriting)) return 0;
    // After a snapshot the DAG begins above the horizon. A block of its first round would have no parents, and members refuse it.
    if (round > 1 && (this.#dag.at(round - 1)?.stake ?? 0) < this.#committee.thresholds.quorum) return 0;
    const isWanted = top >= round || commands > 0 || isTicking;
    if (!isWanted && !isNeeded) return 0;
    if (round < tip) return round;
    const until = Math.max(
      this.#isReady(round) ? now : this.#membersUntil(now, round, isWanted),
      commands < this.#committed * RETURNING_SHARE ? this.#committedAt + this.batchMs : now,
    );
    if (now >= until) return round;
    this.wakeAt = until;
    return 0;
  }

  /** The end of the wait for the blocks of other members. */
  #membersUntil(now: Millis, round: Round, isWanted: boolean): Millis {
    if (this.#wantedRound !== round) {
      this.#wantedRound = round;
      this.#wantedSince = now;
    }
    // If the round is only needed for unordered blocks, wait longer: blocks in transit usually order them.
    const usual = this.#messageMs + this.#syncMs;
    return this.#wantedSince + (isWanted ? Math.max(this.batchMs, usual / 4) : usual * 3);
  }

  /** Whether all active members have a block in the round before, or a quorum already has blocks in this round. */
  #isReady(round: Round): boolean {
    const { thresholds } = this.#committee;
    if ((this.#dag.at(round)?.stake ?? 0) >= thresholds.quorum) return true;
    for (const [member, isLinked] of this.linked.entries()) {
      const head = this.#dag.headRound(member);
      const isAwaited = isLinked && member !== this.#self && round > this.#passedUpTo[member]!;
      if (isAwaited && head < round - 1 && head >= round - 1 - RECENT_ROUNDS) return false;
    }
    return true;
  }
}
