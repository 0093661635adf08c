// Lets a member with a newer build apply commits in which the counters of the earlier build decide (docs/decisions/0038).
//
// The two builds count work differently, so the newer one cannot know whether a counter has stopped a command. It applies such a commit
// without counters, and only after another member has vouched that no counter decided in it. If a counter did, it takes a snapshot.
// So no replica ever has a state that rests on a guess, and each member that has applied a commit can vouch for it.
import type { AuthorIndex, CommitIndex, Committee, Millis } from "@quorate/core";
import type { StateMachine } from "../ports.ts";

/** What each keep-alive says about the counters. */
export interface CounterReport {
  /** The last commit that the member has applied, and the last one in which a counter has decided. */
  readonly appliedIndex: CommitIndex;
  readonly counterDecidedAt: CommitIndex;
  /** The member needs a voucher for its next commit. */
  readonly lacksCounts: boolean;
}

/**
 * The report of the member's level ends the decisions of the counters. So it gets this time to enter a block before each snapshot.
 * Otherwise a client could keep the member copying snapshots.
 */
const REPORT_MS = 1000;

export class Vouchers {
  readonly #committee: Committee;
  readonly #self: AuthorIndex;
  readonly #machine: StateMachine;
  /** The last report on the present link to each member. */
  readonly #reports: (CounterReport | undefined)[];
  /** Since when only a snapshot helps; `Infinity` otherwise. */
  #stuckAt: Millis = Number.POSITIVE_INFINITY;
  /** Only a snapshot brings the state past its next commit. */
  needsState = false;

  constructor(committee: Committee, self: AuthorIndex, machine: StateMachine) {
    this.#committee = committee;
    this.#self = self;
    this.#machine = machine;
    this.#reports = committee.stakes.map(() => undefined);
  }

  get own(): CounterReport {
    const { counterDecidedAt = 0, index, lacksCounts = false } = this.#machine;
    return { appliedIndex: index, counterDecidedAt, lacksCounts };
  }

  reported(member: AuthorIndex, report: CounterReport | undefined): void {
    this.#reports[member] = report;
  }

  /**
   * Whether the state machine may apply its next commit. It may if an honest member has applied that commit without a decision. It
   * also may if all members lack the counts, because no member can then have answered a client with a decision. Each replica makes
   * its state durable after a decision, so a member that has answered one still reports it.
   */
  get mayApply(): boolean {
    const { index, lacksCounts } = this.#machine;
    if (lacksCounts !== true) return true;
    const isUndecided = ({ counterDecidedAt }: CounterReport): boolean => counterDecidedAt <= index;
    if (this.#isHonest((report) => report.appliedIndex > index && isUndecided(report))) return true;
    return this.#reports.every(
      (report, member) => member === this.#self || (report?.lacksCounts === true && isUndecided(report)),
    );
  }

  run(now: Millis): void {
    const { index, lacksCounts } = this.#machine;
    const isStuck =
      lacksCounts === true && !this.mayApply && this.#isHonest(({ counterDecidedAt }) => counterDecidedAt > index);
    this.#stuckAt = isStuck ? Math.min(this.#stuckAt, now) : Number.POSITIVE_INFINITY;
    this.needsState = now >= this.#stuckAt + REPORT_MS;
  }

  /** Call it after a snapshot has replaced the state. */
  replaced(): void {
    this.#stuckAt = Number.POSITIVE_INFINITY;
    this.needsState = false;
  }

  /** Whether the members with such a report include an honest one. */
  #isHonest(fits: (report: CounterReport) => boolean): boolean {
    const { fault, stakes } = this.#committee;
    return (
      this.#reports.reduce((stake, report, member) => stake + (report && fits(report) ? stakes[member]! : 0), 0) >
      fault.byzantine
    );
  }
}
