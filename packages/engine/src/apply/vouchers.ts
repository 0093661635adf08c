// Lets a member apply commits while the counts of another build are in force (safety.md, rule 31).
//
// A counter *decides* if it stops a unit of work or raises its cost. A member with other counts cannot know whether that happens in
// a commit, and it never guesses. It has three ways past the commit:
//
// - An honest member *vouches* that it has applied the commit without a decision. The member applies it without counters.
// - An honest member has applied a decision. The member fetches a snapshot.
// - No member can run its next commit. The members then agree to skip the counters (`skips/agreement.ts`).
import type { AuthorIndex, CommitIndex, Committee, Millis } from "@quorate/core";
import type { StateMachine } from "../ports.ts";
import type { Tracer } from "../trace-events.ts";

/** What a member says about its counters in each keep-alive. */
export interface CounterReport {
  readonly appliedIndex: CommitIndex;
  /** The last commit in which a counter has decided. */
  readonly counterDecidedAt: CommitIndex;
  /** Whether the member cannot count its next commit. */
  readonly lacksCounts: boolean;
  /** Whether the member may sign a skip, and counts no commit: it lacks the counts, or work has ended it. */
  readonly isStuck: boolean;
  /** The number of skips that the member knows for its next commit. A further skip may let it go on. */
  readonly skipCount: number;
}

/**
 * How long a member waits before it asks for a snapshot. Meanwhile it can put the report of its build into a block. If that report
 * turns the counters off, one snapshot is enough, even if a client keeps sending commands that exceed their limits.
 */
const REPORT_MS = 1000;
/** How long a member waits at one commit before it tells the operator. */
const WARN_MS = 5000;

const vouchesFor = ({ appliedIndex, counterDecidedAt }: CounterReport, index: CommitIndex): boolean =>
  appliedIndex >= index && counterDecidedAt < index;

/** Whether the member would sign a skip of this member's next commit, at which it waits too, or which it has finished. */
function wouldSkip(report: CounterReport, own: CounterReport): boolean {
  const isLevel = report.appliedIndex === own.appliedIndex && report.skipCount === own.skipCount;
  return report.isStuck && (isLevel || vouchesFor(report, own.appliedIndex + 1));
}

export class Vouchers {
  readonly #committee: Committee;
  readonly #self: AuthorIndex;
  readonly #machine: StateMachine;
  readonly #trace: Tracer;
  /** The newest report of each other member on its current link. */
  readonly #reports: (CounterReport | undefined)[];
  /** The last commit at which this member has had to wait. */
  #awaited: CommitIndex = 0;
  /** The last commit at which it has waited for `WARN_MS`. */
  #warned: CommitIndex = 0;
  #warnAt: Millis = Number.POSITIVE_INFINITY;
  /** The time since which an honest member has a decision that this member cannot reproduce; otherwise `Infinity`. */
  #passedAt: Millis = Number.POSITIVE_INFINITY;
  /** Whether the replica needs a snapshot, because it cannot apply its next commit. */
  needsState = false;
  /** Whether other members may be waiting for this member's report. The runtime clears it when it sends the report. */
  hasNews = false;

  constructor(committee: Committee, self: AuthorIndex, machine: StateMachine, trace: Tracer) {
    this.#committee = committee;
    this.#self = self;
    this.#machine = machine;
    this.#trace = trace;
    this.#reports = committee.stakes.map(() => undefined);
  }

  get own(): CounterReport {
    const { agreement, counterDecidedAt = 0, index, isUpgraded = false, lacksCounts = false } = this.#machine;
    const isStuck = isUpgraded || (agreement !== undefined && (lacksCounts || agreement.isHeld) && agreement.maySign);
    return { appliedIndex: index, counterDecidedAt, lacksCounts, isStuck, skipCount: agreement?.skipCount ?? 0 };
  }

  /** Whether the member must refuse clients, because it has waited long at one commit. */
  get isBlocked(): boolean {
    return this.#warned > 0 && this.#warned > this.#machine.index && this.#machine.lacksCounts === true;
  }

  reported(member: AuthorIndex, report: CounterReport | undefined): void {
    this.#reports[member] = report;
  }

  /** Whether an honest member has reported that it has applied this commit. */
  isApplied(index: CommitIndex): boolean {
    return this.#isHonest(({ appliedIndex }) => appliedIndex >= index);
  }

  /** Whether the state machine may apply its next commit. */
  mayApply(now: Millis): boolean {
    const { agreement, lacksCounts } = this.#machine;
    if (lacksCounts !== true) return true;
    const index = this.#machine.index + 1;
    if (agreement?.isVouched === true || this.#isHonest((report) => vouchesFor(report, index))) return true;
    // A promise also binds the earlier build. So the member makes none unless the agreement can succeed.
    if (this.#all((report) => wouldSkip(report, this.own))) agreement!.promiseForCounters();
    if (this.#awaited !== index) {
      this.#awaited = index;
      this.#warnAt = now + WARN_MS;
      this.hasNews = true;
    }
    return false;
  }

  run(now: Millis): void {
    const { index, lacksCounts } = this.#machine;
    const isPassed =
      lacksCounts === true &&
      !this.#isHonest((report) => vouchesFor(report, index + 1)) &&
      this.#isHonest(({ appliedIndex }) => appliedIndex > index);
    this.#passedAt = isPassed ? Math.min(this.#passedAt, now) : Number.POSITIVE_INFINITY;
    this.needsState = now >= this.#passedAt + REPORT_MS;
    if (now < this.#warnAt || this.#awaited <= index || isPassed) return;
    this.#warnAt = Number.POSITIVE_INFINITY;
    this.#warned = this.#awaited;
    this.#trace("counts-lacking", { commit: this.#awaited });
  }

  /** Clears the need for a snapshot. Call it after a snapshot has replaced the state. */
  replaced(): void {
    this.#passedAt = Number.POSITIVE_INFINITY;
    this.needsState = false;
  }

  #all(fits: (report: CounterReport) => boolean): boolean {
    return this.#reports.with(this.#self, this.own).every((report) => report !== undefined && fits(report));
  }

  /** Whether the members whose reports satisfy `fits` have enough stake to include an honest member. */
  #isHonest(fits: (report: CounterReport) => boolean): boolean {
    const { fault, stakes } = this.#committee;
    const stake = this.#reports.reduce((sum, report, at) => sum + (report && fits(report) ? stakes[at]! : 0), 0);
    return stake > fault.byzantine;
  }
}
