// Lets a member apply commits while the counts of another build are in force (safety.md, rules 31 to 33).
//
// A counter *decides* if it stops a unit of work or raises its cost. A member with other counts cannot know whether that happens in
// a commit, and it never guesses. It has three ways past the commit:
//
// - An honest member *vouches* that it has applied the commit without a decision. The member applies it without counters.
// - An honest member has applied a decision. The member fetches a snapshot.
// - No member can count the commit, because all have changed their build. Each member then *waives* its counters for that commit,
//   durably, because it may return to the earlier build. The log then decides whether the waivers hold (`motions.ts`).
import type { AuthorIndex, CommitIndex, Committee, Millis } from "@quorate/core";
import { CounterRecord, isAppliedUnder, isWaived, type Waiver } from "../counter-record.ts";
import type { Commit, StateMachine } from "../ports.ts";
import type { Tracer } from "../trace-events.ts";
import { encodeMotion, type Motion, Motions } from "./motions.ts";

/** What a member says about its counters in each keep-alive. */
export interface CounterReport {
  readonly appliedIndex: CommitIndex;
  /** The last commit in which a counter has decided, as far as the member knows. After a restart, it can exceed `appliedIndex`. */
  readonly counterDecidedAt: CommitIndex;
  /** Whether the member cannot count its next commit. */
  readonly lacksCounts: boolean;
  /** Whether the member may have forgotten a decision, because it has lost its disk. */
  readonly isUnsure: boolean;
  readonly waiver: Waiver;
}

/**
 * How long a member waits before it asks for a snapshot. Meanwhile it can put the report of its build into a block. If that report
 * turns the counters off, one snapshot is enough, even if a client keeps sending commands that exceed their limits.
 */
const REPORT_MS = 1000;
/** How long a member waits at one commit before it tells the operator. */
const WARN_MS = 5000;

const vouchesFor = ({ appliedIndex, counterDecidedAt, waiver }: CounterReport, index: CommitIndex): boolean =>
  (appliedIndex >= index && counterDecidedAt < index) || isAppliedUnder(waiver, index);

/** Whether the member's counters have not decided in the commit, and cannot until the log ends its waiver. */
const abstains = (report: CounterReport, index: CommitIndex): boolean =>
  vouchesFor(report, index) || isWaived(report.waiver, index);

const canWaive = (report: CounterReport, index: CommitIndex): boolean =>
  report.lacksCounts && !report.isUnsure && report.appliedIndex === index - 1 && report.counterDecidedAt < index;

interface VoucherPorts {
  readonly machine: StateMachine;
  readonly trace: Tracer;
  /** Puts a motion into an own block, even while the member refuses clients. Calls `failed` if it may not get committed. */
  submit(motion: Uint8Array, failed: () => void): void;
}

export class Vouchers {
  readonly #committee: Committee;
  readonly #self: AuthorIndex;
  readonly #machine: StateMachine;
  readonly #record: CounterRecord;
  readonly #ports: VoucherPorts;
  readonly #motions: Motions;
  /** The last commit for which this member has made each motion, and the last one whose waivers the log has ended. */
  readonly #moved: Record<Motion, CommitIndex> = { waive: 0, count: 0 };
  #lifted: CommitIndex = 0;
  /** The last commit for which this member has made any motion, even one that has failed. */
  #lastMoved: CommitIndex = 0;
  /** The newest report of each other member on its current link. */
  readonly #reports: (CounterReport | undefined)[];
  /** The end of each member's waiver. It outlasts the link, as the member's answer to a recovery does. */
  readonly #waivedUntil: CommitIndex[];
  /** The last commit at which this member has had to wait. */
  #awaited: CommitIndex = 0;
  /** The last commit at which it has waited for `WARN_MS`. */
  #warned: CommitIndex = 0;
  #warnAt: Millis = Number.POSITIVE_INFINITY;
  /** The time since which an honest member has a decision that this member cannot reproduce; otherwise `Infinity`. */
  #stuckAt: Millis = Number.POSITIVE_INFINITY;
  /** Whether the replica needs a snapshot, because it cannot apply its next commit. */
  needsState = false;
  /** Whether other members may be waiting for this member's report. The runtime clears it when it sends the report. */
  hasNews = false;

  constructor(committee: Committee, self: AuthorIndex, ports: VoucherPorts) {
    const { machine } = ports;
    this.#committee = committee;
    this.#self = self;
    this.#machine = machine;
    this.#record = machine.counterRecord ?? new CounterRecord();
    this.#ports = ports;
    this.#motions = new Motions(committee);
    this.#reports = committee.stakes.map(() => undefined);
    this.#waivedUntil = committee.stakes.map(() => 0);
  }

  get own(): CounterReport {
    const { counterDecidedAt = 0, index, isUnrecorded = false, lacksCounts = false } = this.#machine;
    const { decidedAt, waiver } = this.#record;
    return {
      appliedIndex: index,
      counterDecidedAt: Math.max(counterDecidedAt, decidedAt),
      lacksCounts,
      isUnsure: isUnrecorded,
      waiver,
    };
  }

  /**
   * Whether the member must refuse clients. Either it has waited long at one commit, or an earlier process has made a decision that
   * the state lacks, and that this build cannot repeat.
   */
  get isBlocked(): boolean {
    const last = Math.max(this.#record.decidedAt, this.#warned);
    return last > 0 && last > this.#machine.index && this.#machine.lacksCounts === true;
  }

  /** Whether the member waits for the outcome of its waiver, and so needs later commits. */
  get awaitsOutcome(): boolean {
    return this.#record.waiver.until === this.#machine.index + 1;
  }

  /**
   * Identifies a wait for an outcome, or a long wait for vouchers, and is otherwise 0. It changes with the commit, and with the
   * first own motion for that commit.
   */
  get stage(): number {
    const next = this.#machine.index + 1;
    const waits = this.awaitsOutcome || (this.#warned === next && !this.needsState);
    return waits ? 2 * next + Number(this.#lastMoved === next) : 0;
  }

  reported(member: AuthorIndex, report: CounterReport | undefined): void {
    this.#reports[member] = report;
    if (report === undefined || this.#machine.isUnrecorded !== true) return;
    // The lost disk may have had a waiver on which a member has relied. All other members then have that waiver too (rule 33).
    const ends = this.#waivedUntil;
    ends[member] = report.waiver.until;
    const until = Math.max(0, ...ends.filter((end) => this.#isHonest((other) => ends[other]! >= end)));
    if (until > this.#lifted) this.#record.waive({ after: until, until, isApplied: false });
  }

  /** Whether the state machine may apply its next commit. `commits` are the waiting ones, which include that commit. */
  mayApply(commits: readonly Commit[], now: Millis): boolean {
    if (this.#machine.lacksCounts !== true) return true;
    const index = this.#machine.index + 1;
    if (vouchesFor(this.own, index) || this.#isHonestReport((report) => vouchesFor(report, index))) return true;
    const outcome = this.#motions.outcomeOf(index, commits);
    if (outcome === "waive") return true;
    if (outcome === undefined) this.#seekOutcome(index);
    else if (this.awaitsOutcome) {
      this.#lifted = index;
      this.#record.lift();
      if (this.#machine.hasOtherCounts !== true) return true;
    }
    if (this.#awaited !== index) {
      this.#awaited = index;
      this.#warnAt = now + WARN_MS;
      this.hasNews = true;
    }
    return false;
  }

  #seekOutcome(index: CommitIndex): void {
    // While a member can count, its voucher is the way on, so a rolling upgrade makes no waiver.
    const joins = (report: CounterReport): boolean =>
      isWaived(report.waiver, index) || canWaive(report, index) || (report.lacksCounts && vouchesFor(report, index));
    if (this.#record.waiver.until < index && this.#all(joins)) {
      this.#record.waive({ after: this.own.counterDecidedAt, until: index, isApplied: false });
      this.hasNews = true;
    }
    if (this.awaitsOutcome && this.#machine.hasOtherCounts !== true) this.#move("count", index);
    else if (this.#all((report) => abstains(report, index))) this.#move("waive", index);
  }

  #move(motion: Motion, index: CommitIndex): void {
    if (this.#moved[motion] === index) return;
    this.#moved[motion] = this.#lastMoved = index;
    this.#ports.submit(encodeMotion(motion, index), () => void (this.#moved[motion] = 0));
  }

  run(now: Millis): void {
    const { index, lacksCounts } = this.#machine;
    const isStuck =
      lacksCounts === true &&
      !this.#isHonestReport((report) => vouchesFor(report, index + 1)) &&
      this.#isHonestReport(({ appliedIndex }) => appliedIndex > index);
    this.#stuckAt = isStuck ? Math.min(this.#stuckAt, now) : Number.POSITIVE_INFINITY;
    this.needsState = now >= this.#stuckAt + REPORT_MS;
    if (now < this.#warnAt || this.#awaited <= index || isStuck) return;
    this.#warnAt = Number.POSITIVE_INFINITY;
    this.#warned = this.#awaited;
    this.#ports.trace("counts-lacking", { commit: this.#awaited });
  }

  /** Clears the need for a snapshot. Call it after a snapshot has replaced the state. */
  replaced(): void {
    this.#stuckAt = Number.POSITIVE_INFINITY;
    this.needsState = false;
  }

  #all(fits: (report: CounterReport) => boolean): boolean {
    return this.#reports.with(this.#self, this.own).every((report) => report !== undefined && fits(report));
  }

  #isHonestReport(fits: (report: CounterReport) => boolean): boolean {
    return this.#isHonest((member) => this.#reports[member] !== undefined && fits(this.#reports[member]));
  }

  /** Whether the members that satisfy `fits` have enough stake to include an honest member. */
  #isHonest(fits: (member: AuthorIndex) => boolean): boolean {
    const { fault, stakes } = this.#committee;
    return stakes.reduce((sum, stake, member) => sum + (fits(member) ? stake : 0), 0) > fault.byzantine;
  }
}
