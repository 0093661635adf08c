// Lets a member with a newer build apply commits whose results may depend on the work counters of the earlier build
// (docs/decisions/0038).
//
// A counter *decides* if it stops a unit of work or raises its cost. The two builds count work differently, so the newer build
// cannot know whether a counter has decided. It applies such a commit without counters, and only after another member has vouched
// that no counter decided in it. If a counter did, it fetches a snapshot. So no replica ever has a state that rests on a guess,
// and each member that has applied a commit can vouch for it.
import type { AuthorIndex, CommitIndex, Committee, Millis } from "@quorate/core";
import type { StateMachine } from "../ports.ts";

/**
 * A member's report on which commits were affected by the work and memory counters in counted code. It is part of the member's
 * keep-alive message.
 *
 * Different builds count differently. So during an upgrade, a member with the newer build cannot tell whether the old build's
 * counters have stopped a command or raised its cost. It uses the other members' reports to decide: it applies an unaffected
 * commit itself, and fetches a snapshot to get past an affected one.
 */
export interface CounterReport {
  /**
   * The last commit that the member has applied. `counterDecidedAt` is the last commit in which the counters in counted code
   * stopped a unit of work or raised its cost.
   */
  readonly appliedIndex: CommitIndex;
  readonly counterDecidedAt: CommitIndex;
  /**
   * Whether the sender of this report is unable to check the limits of its next commit. That happens during an upgrade, if the
   * commit must be applied with the work counters of an older build than the sender runs. The sender can then apply the commit
   * only if the other members' reports show that those counters did not affect the result.
   */
  readonly lacksCounts: boolean;
}

/**
 * How long a member with a newer build waits before it asks for a snapshot. Such a member cannot reproduce a commit whose result
 * depended on the old build's work counters, so it needs a snapshot to get past that commit.
 *
 * During the wait, the member can put the report of its feature level into a block. Once that report is committed, the counters
 * no longer affect results, so one snapshot is enough. Without the wait, a client whose commands keep exceeding the counters'
 * limits could make the member copy one snapshot after another.
 */
const REPORT_MS = 1000;

export class Vouchers {
  readonly #committee: Committee;
  readonly #self: AuthorIndex;
  readonly #machine: StateMachine;
  /**
   * For each member, its report of the last commit whose result depended on the work counters of counted code. The report comes
   * from the member's newest keep-alive message on the current link.
   */
  readonly #reports: (CounterReport | undefined)[];
  /**
   * The time since which this replica has been unable to apply its next commit, because the work counters of an older build may
   * have affected that commit. `Infinity` if the replica is not stuck in this way. `REPORT_MS` after this time, it asks for a
   * snapshot.
   */
  #stuckAt: Millis = Number.POSITIVE_INFINITY;
  /** Whether the replica needs a snapshot, because it cannot apply its next commit. */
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
   * Whether the state machine may apply its next commit. It can be false only during an upgrade, while this replica runs a newer
   * build that counts the work of commands differently from the older build.
   *
   * A commit is "affected" if the older build's work counters stopped a unit of work in it, or raised a cost. This replica cannot
   * reproduce an affected commit, and must copy a snapshot instead. It also cannot tell by itself whether a commit is affected.
   * So it applies the next commit only in two cases:
   *
   * - An honest member has applied the commit, and reports that it was not affected.
   * - All members have the newer build, and none reports that the commit was affected. Then no client has a reply that depends on
   *   the older counters. A member that had sent such a reply would report it even after a restart, because a replica makes its
   *   state durable after an affected commit.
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

  /** Clears the need for a snapshot. Call it after a snapshot has replaced the state. */
  replaced(): void {
    this.#stuckAt = Number.POSITIVE_INFINITY;
    this.needsState = false;
  }

  /**
   * Whether the members whose keep-alive reports on the work counters (`CounterReport`) satisfy `fits` have enough stake to
   * include an honest member.
   */
  #isHonest(fits: (report: CounterReport) => boolean): boolean {
    const { fault, stakes } = this.#committee;
    return (
      this.#reports.reduce((stake, report, member) => stake + (report && fits(report) ? stakes[member]! : 0), 0) >
      fault.byzantine
    );
  }
}
