// The feature level of the cluster, and the levels that its members have reported. No key command reaches this record.
//
// The record begins with the level in all versions, so that each build can tell whether it may read the rest of a state.
import type { CommitIndex, EpochMember, Level, LevelSupport, MemberNumber } from "@quorate/core";
import type { ByteString } from "../base/byte-string.ts";
import { Unpacker, varint } from "../base/packing.ts";
import type { Batch } from "../store/batch.ts";

export const LEVELS_KEY = "b";

export interface LevelRecord {
  readonly level: Level;
  /**
   * The feature level that each member and observer last reported as supported. A replica that has never reported counts as
   * supporting only the cluster's current feature level.
   */
  readonly reports: ReadonlyMap<MemberNumber, LevelSupport>;
  /**
   * The feature level to which the operators have started an upgrade. That upgrade is in progress only while this value is above
   * the current feature level.
   */
  readonly opened: Level;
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

/**
 * Returns the report with which a replica announces that it supports the feature level `level`. Each replica numbers its reports.
 * This one has the next number, which is the only one that the state machine accepts.
 */
export const nextSupport = ({ reports }: LevelRecord, replica: MemberNumber, level: Level): LevelSupport => ({
  level,
  count: (reports.get(replica)?.count ?? 0) + 1,
});

/** Returns the highest feature level that all of these members support. */
export const commonLevel = (record: LevelRecord, members: readonly EpochMember[]): Level =>
  Math.min(...members.map(({ number }) => supportOf(record, number)));

/**
 * Whether an upgrade is in progress. During an upgrade, members may run different builds, whose counted code counts work
 * differently, so the limits of those counters are not enforced.
 *
 * An upgrade is in progress if the operators have started one. In crash mode, it also is if a member has reported support for a
 * higher feature level. In Byzantine mode such a report is not enough, because one member could switch the limits off with a
 * false report.
 */
export function isUpgrading(record: LevelRecord, members: readonly EpochMember[], isByzantine: boolean): boolean {
  if (record.opened > record.level) return true;
  if (isByzantine || record.reports.size === 0) return false;
  return members.some(({ number }) => supportOf(record, number) > record.level);
}

/**
 * Returns the feature level from the stored record of feature levels, whichever version of Quorate has written it. Returns
 * undefined if there is no such record; the cluster then still has the level of its genesis.
 */
export const levelIn = (record: ByteString | undefined): Level | undefined =>
  record === undefined ? undefined : new Unpacker(record).varint();

export class Levels {
  readonly #batch: Batch;
  readonly #first: Level;
  #mayHaveChanged = false;
  /**
   * The cluster's feature level, and the highest level that each replica has reported to support, as they were after the last
   * complete commit.
   */
  sealed: LevelRecord;

  constructor(batch: Batch, first: Level) {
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
    if (record === undefined) return { level: this.#first, opened: 0, counterDecidedAt: 0, reports: new Map() };
    const from = new Unpacker(record);
    const [level, opened, counterDecidedAt] = [from.varint(), from.varint(), from.varint()];
    const readReport = () => [from.varint(), { level: from.varint(), count: from.varint() }] as const;
    const reports = new Map(Array.from({ length: from.varint() }, readReport));
    return from.done
      ? { level, opened, counterDecidedAt, reports }
      : { level, opened, counterDecidedAt, reports, raise: { epoch: from.varint(), from: from.varint() } };
  }

  /** Returns the members that have not reported support for this feature level. */
  lacking(members: readonly EpochMember[], level: Level): readonly EpochMember[] {
    const { record } = this;
    return members.filter(({ number }) => supportOf(record, number) < level);
  }

  setReports(reports: LevelRecord["reports"]): void {
    this.#write({ ...this.record, reports });
  }

  noteCounterDecision(commit: CommitIndex): void {
    this.#write({ ...this.record, counterDecidedAt: commit });
  }

  open(level: Level): void {
    this.#write({ ...this.record, opened: level });
  }

  /**
   * Raises the cluster's feature level to `level`. `epoch` is the current epoch. The level that the cluster had when this epoch
   * began stays recorded, so that `levelOfEpoch` can still return it.
   */
  raise(level: Level, epoch: number): void {
    const { record } = this;
    this.#write({ ...record, level, raise: { epoch, from: levelOfEpoch(record, epoch) } });
  }

  #write({ counterDecidedAt, level, opened, raise, reports }: LevelRecord): void {
    const numbers = [...reports].flatMap(([replica, report]) => [replica, report.level, report.count]);
    if (raise !== undefined) numbers.push(raise.epoch, raise.from);
    this.#batch.put(LEVELS_KEY, [level, opened, counterDecidedAt, reports.size, ...numbers].map(varint).join(""));
    this.#mayHaveChanged = true;
  }

  /**
   * Updates `sealed`, the feature levels as of the last complete commit. Call it at the end of each commit. Returns the feature
   * level with which the next commit runs.
   */
  seal(): Level {
    if (this.#mayHaveChanged) this.sealed = this.record;
    this.#mayHaveChanged = false;
    return this.sealed.level;
  }
}
