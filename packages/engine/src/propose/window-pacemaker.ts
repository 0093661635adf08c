// Decides when to make the next block in an epoch with a window. Safety does not depend on it.
//
// A busy member makes a block in each round, at a fixed pace. A command waits for the earlier slots of all owners. If a member only
// answered the rounds of the others, that wait would be a round trip to the most distant owner. So each member estimates the round in
// which the others are now, from their newest blocks and the delays of their links, and keeps step with the foremost one. An earlier
// slot then costs one message delay, as in Clock-RSM (Du and others, DSN 2014), but without a wall clock.
import type { AuthorIndex, Committee, Millis, Round } from "@quorate/core";
import type { Dag } from "../dag/dag.ts";
import { Pacemaker, type PacemakerInputs } from "./pacemaker.ts";

/**
 * The rounds continue for this long after the last commands, so that the next command finds all members in step. A lone writer whose
 * writes do not overlap needs no such rounds, because its slot comes first.
 */
const LINGER_MS: Millis = 1000;
/** Keeps a rounding error from delaying the first block after an idle time. */
const ROUNDING_MS: Millis = 0.001;

export class WindowPacemaker extends Pacemaker {
  readonly #self: AuthorIndex;
  readonly #dag: Dag;
  readonly #roundMs: Millis;
  /** The round of each member's newest block when the clock was last set. */
  readonly #seen: Round[];
  /** The time at which round 0 would have begun at the current pace; `Infinity` while this member is idle. */
  #origin: Millis = Number.POSITIVE_INFINITY;
  #lingersUntil: Millis = Number.NEGATIVE_INFINITY;

  constructor(committee: Committee, self: AuthorIndex, dag: Dag, roundMs: Millis) {
    super(committee, self, dag);
    this.#self = self;
    this.#dag = dag;
    this.#roundMs = roundMs;
    this.#seen = committee.members.map(() => 0);
  }

  /** An idle member only follows the rounds that others have opened. Commands and votes may leave one round early. */
  override next(now: Millis, inputs: PacemakerInputs): Round {
    const { commands, hasLoneWriter, isNeeded, isTicking, ownRound, roundMin, undecidedRound, unordered } = inputs;
    const { tip, top, window } = this.#dag;
    let owesVote = false;
    let writes = 0;
    for (const block of unordered) {
      owesVote ||= block.member !== this.#self && !block.inOwnHistory && block.round > ownRound - window;
      // A much older block may never be ordered, and must not keep the cluster busy.
      if (block.commands > 0 && block.round > ownRound - 2 * window) writes += 1;
    }
    if (writes > (hasLoneWriter ? 1 : 0)) this.#lingersUntil = now + LINGER_MS;
    const isUrgent = commands > 0 || isTicking || owesVote;
    this.#setClock(now, ownRound, isUrgent || isNeeded || now < this.#lingersUntil);
    this.wakeAt = Number.POSITIVE_INFINITY;
    const round = Math.max(ownRound + 1, Math.min(tip, undecidedRound), roundMin);
    // The block needs a parent in the round directly before, and a quorum of parents in its window (safety.md, rule 2).
    if (round > Math.max(top, ownRound) + 1 || round > tip || !this.#dag.supports(round)) return 0;
    const opensAt = this.#origin + (isUrgent ? round - 1 : round) * this.#roundMs;
    const dueAt = round <= top ? now : Math.max(opensAt, this.pauseUntil(now, round, inputs.stalledRound));
    if (dueAt <= now) return round;
    this.wakeAt = dueAt;
    return 0;
  }

  /** Starts or stops the clock of the rounds, and sets it forward if a new block shows that another member is ahead. */
  #setClock(now: Millis, ownRound: Round, isBusy: boolean): void {
    const dag = this.#dag;
    let origin = this.#origin;
    if (!Number.isFinite(origin)) origin = this.#originOf(Math.max(dag.top, ownRound), now - ROUNDING_MS);
    for (let member = 0; member < dag.members; member++) {
      const round = dag.headRound(member);
      // The block may have left one round early.
      if (member !== this.#self && round > this.#seen[member]!)
        origin = Math.min(origin, this.#originOf(round - 1, now - this.delayMs[member]!));
      this.#seen[member] = round;
    }
    // The clock does not run beyond the window, so that no burst of rounds follows a stall.
    this.#origin = isBusy ? Math.max(origin, this.#originOf(dag.tip + 1, now)) : Number.POSITIVE_INFINITY;
  }

  #originOf(round: Round, beganAt: Millis): Millis {
    return beganAt - round * this.#roundMs;
  }
}
