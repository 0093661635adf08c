// The feature level of the cluster, and the builds that its members have reported. No key command reaches this record.
//
// The record begins with the level in all versions, so that each build can tell whether it may read the rest of a state.
import type { Build, CommitIndex, Counts, Epoch, EpochMember, Level, LevelSupport, MemberNumber } from "@quorate/core";
import type { ByteString } from "../base/byte-string.ts";
import { sized, Unpacker, varint } from "../base/packing.ts";
import type { Batch } from "../store/batch.ts";

export const LEVELS_KEY = "b";

/**
 * The counts that a replica reports while those of another build are in force. They can turn the counters off, but never come into
 * force. Such a report may wait in the log until all members have returned to the earlier build, which must be able to continue.
 */
const OTHER_COUNTS: Counts = "f".repeat(16);

export interface LevelRecord {
  readonly level: Level;
  /**
   * The build that each member and observer has reported last. A replica that has never reported is taken to have the cluster's
   * current feature level, and the counts of the next field.
   */
  readonly reports: ReadonlyMap<MemberNumber, LevelSupport>;
  /** The counts that are in force, or that were in force before the current upgrade. */
  readonly counts: Counts;
  /**
   * The last commit in which the automatic counters of counted code, for work or for allocated memory, have stopped a unit of
   * work or raised its cost; 0 if there is none.
   */
  readonly counterDecidedAt: CommitIndex;
  /** The epoch in which the feature level was last raised, and the level with which that epoch began. */
  readonly raise?: { readonly epoch: number; readonly from: Level };
}

/**
 * Returns the feature level with which an epoch began. The record may come from the state after any commit of that epoch; the
 * result is the same for all of them.
 */
export const levelOfEpoch = ({ level, raise }: LevelRecord, epoch: number): Level =>
  raise === undefined || epoch > raise.epoch ? level : raise.from;

export const supportOf = ({ level, reports }: LevelRecord, member: MemberNumber): Level =>
  Math.max(level, reports.get(member)?.level ?? 0);

function countsOf({ counts, level, reports }: LevelRecord, member: MemberNumber): Counts {
  const report = reports.get(member);
  // A report can wait in the log until the level has risen. Its build then refuses the state, so no member could use its counts.
  return report === undefined ? counts : report.level < level ? OTHER_COUNTS : report.counts;
}

/**
 * Returns the report with which a replica announces its build, or undefined if the record needs none. Each replica numbers its
 * reports. This one has the next number, which is the only one that the state machine accepts.
 */
export function reportOf(
  record: LevelRecord,
  replica: MemberNumber,
  build: Build,
  lacksCounts: boolean,
): LevelSupport | undefined {
  const recorded = countsOf(record, replica);
  const areCountsKnown = lacksCounts ? recorded !== record.counts : recorded === build.counts;
  if (areCountsKnown && supportOf(record, replica) === build.level) return undefined;
  return nextSupport(record, replica, lacksCounts ? { ...build, counts: OTHER_COUNTS } : build);
}

export const nextSupport = ({ reports }: LevelRecord, replica: MemberNumber, build: Build): LevelSupport => ({
  ...build,
  count: (reports.get(replica)?.count ?? 0) + 1,
});

/** Returns the highest feature level that all of these members support. */
export const commonLevel = (record: LevelRecord, members: readonly EpochMember[]): Level =>
  Math.min(...members.map(({ number }) => supportOf(record, number)));

/**
 * Returns the counts whose counters decide (safety.md, rule 31): those from which at most f stake differs. If there are none, an
 * upgrade is in progress, and no counter decides. So Byzantine members alone can neither begin an upgrade nor prolong one.
 */
export function countsInForce(record: LevelRecord, { fault, members }: Epoch): Counts | undefined {
  if (record.reports.size === 0) return record.counts;
  const needed = members.reduce((sum, { stake }) => sum + stake, 0) - fault.byzantine;
  const stakes = new Map<Counts, number>();
  for (const { number, stake } of members) {
    const counts = countsOf(record, number);
    const sum = (stakes.get(counts) ?? 0) + stake;
    if (sum >= needed && counts !== OTHER_COUNTS) return counts;
    stakes.set(counts, sum);
  }
  return undefined;
}

/**
 * Returns the feature level from the stored record of feature levels, whichever version of Quorate has written it. Returns
 * undefined if there is no such record; the cluster then still has the level of its genesis.
 */
export const levelIn = (record: ByteString | undefined): Level | undefined =>
  record === undefined ? undefined : new Unpacker(record).varint();

export class Levels {
  readonly #batch: Batch;
  readonly #first: Build;
  #mayHaveChanged = false;
  /**
   * The cluster's feature level, and the highest level that each replica has reported to support, as they were after the last
   * complete commit.
   */
  sealed: LevelRecord;

  constructor(batch: Batch, first: Build) {
    this.#batch = batch;
    this.#first = first;
    this.sealed = this.record;
  }

  /**
   * The cluster's feature level, and the highest level that each replica has reported to support, including the changes of the
   * current commit. Reading these values costs no steps, because the record that holds them has a small size limit.
   */
  get record(): LevelRecord {
    const record = this.#batch.peek(LEVELS_KEY);
    if (record === undefined) return { ...this.#first, counterDecidedAt: 0, reports: new Map() };
    const from = new Unpacker(record);
    const level = from.varint();
    const counts = from.sized() || this.#first.counts;
    const counterDecidedAt = from.varint();
    const readReport = () =>
      [from.varint(), { level: from.varint(), count: from.varint(), counts: from.sized() }] as const;
    const reports = new Map(Array.from({ length: from.varint() }, readReport));
    return from.done
      ? { level, counts, counterDecidedAt, reports }
      : { level, counts, counterDecidedAt, reports, raise: { epoch: from.varint(), from: from.varint() } };
  }

  /** Returns the members that have not reported support for this feature level. */
  lacking(members: readonly EpochMember[], level: Level): readonly EpochMember[] {
    const { record } = this;
    return members.filter(({ number }) => supportOf(record, number) < level);
  }

  setReports(reports: LevelRecord["reports"]): void {
    this.#write({ ...this.record, reports });
  }

  /** Turns the counters off until the members have reported their builds again. */
  forgetCounts({ members }: Epoch): void {
    const { level, reports } = this.record;
    const forgotten = members.map(
      ({ number }) => [number, { level, count: 0, ...reports.get(number), counts: OTHER_COUNTS }] as const,
    );
    this.setReports(new Map([...reports, ...forgotten]));
  }

  noteCounterDecision(commit: CommitIndex): void {
    this.#write({ ...this.record, counterDecidedAt: commit });
  }

  /**
   * Raises the cluster's feature level to `level`. `epoch` is the current epoch. The level that the cluster had when this epoch
   * began stays recorded, so that `levelOfEpoch` can still return it.
   */
  raise(level: Level, epoch: number): void {
    const { record } = this;
    this.#write({ ...record, level, raise: { epoch, from: levelOfEpoch(record, epoch) } });
  }

  #write({ counterDecidedAt, counts, level, raise, reports }: LevelRecord): void {
    // The counts of the genesis are left out, so that two builds can compare their digests after the same commands.
    let record = varint(level) + sized(counts === this.#first.counts ? "" : counts);
    record += varint(counterDecidedAt) + varint(reports.size);
    for (const [replica, report] of reports)
      record += varint(replica) + varint(report.level) + varint(report.count) + sized(report.counts);
    if (raise !== undefined) record += varint(raise.epoch) + varint(raise.from);
    this.#batch.put(LEVELS_KEY, record);
    this.#mayHaveChanged = true;
  }

  /** Updates `sealed` at the end of a commit. Returns the counts that are in force for the next commit, which belongs to `epoch`. */
  seal(epoch: Epoch): Counts | undefined {
    if (this.#mayHaveChanged) this.sealed = this.record;
    const counts = countsInForce(this.sealed, epoch);
    if (counts !== undefined && counts !== this.sealed.counts) this.#write((this.sealed = { ...this.sealed, counts }));
    this.#mayHaveChanged = false;
    return counts;
  }
}
