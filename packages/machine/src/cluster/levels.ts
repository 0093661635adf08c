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
  /** The last report of each member and observer. A replica that has never reported supports only `level`. */
  readonly reports: ReadonlyMap<MemberNumber, LevelSupport>;
  /** The level of the upgrade that the operators have opened. No upgrade is open unless it is above `level`. */
  readonly opened: Level;
  /** The last commit in which a counter has stopped a unit or raised its cost; 0 if there is none. */
  readonly counterDecidedAt: CommitIndex;
  /** The epoch of the last raise, and the level with which that epoch began. */
  readonly raise?: { readonly epoch: number; readonly from: Level };
}

/** The level with which an epoch began. All states from that commit up to the last one of the epoch give the same result. */
export const levelOfEpoch = ({ level, raise }: LevelRecord, epoch: number): Level =>
  raise === undefined || epoch > raise.epoch ? level : raise.from;

export const supportOf = ({ level, reports }: LevelRecord, member: MemberNumber): Level =>
  Math.max(level, reports.get(member)?.level ?? 0);

/** The only report of this level that the state accepts next. */
export const nextSupport = ({ reports }: LevelRecord, replica: MemberNumber, level: Level): LevelSupport => ({
  level,
  count: (reports.get(replica)?.count ?? 0) + 1,
});

/** The highest level that all of these members support. */
export const commonLevel = (record: LevelRecord, members: readonly EpochMember[]): Level =>
  Math.min(...members.map(({ number }) => supportOf(record, number)));

/**
 * Whether members may run builds with different counts. In Byzantine mode a report does not show that, because one member could
 * switch the counters off with a false report.
 */
export function isUpgrading(record: LevelRecord, members: readonly EpochMember[], isByzantine: boolean): boolean {
  if (record.opened > record.level) return true;
  if (isByzantine || record.reports.size === 0) return false;
  return members.some(({ number }) => supportOf(record, number) > record.level);
}

/** The level in a record of any version; undefined if the cluster still has that of its genesis. */
export const levelIn = (record: ByteString | undefined): Level | undefined =>
  record === undefined ? undefined : new Unpacker(record).varint();

export class Levels {
  readonly #batch: Batch;
  readonly #first: Level;
  #mayHaveChanged = false;
  /** After the last commit. */
  sealed: LevelRecord;

  constructor(batch: Batch, first: Level) {
    this.#batch = batch;
    this.#first = first;
    this.sealed = this.record;
  }

  /** With the commands of the present commit. Costs no steps, because the record has a small limit. */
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

  /** The members that have not reported this level. */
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

  /** `epoch` is the present one. It keeps the level with which it began. */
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

  /** Ends a commit. Returns the level of the next one. */
  seal(): Level {
    if (this.#mayHaveChanged) this.sealed = this.record;
    this.#mayHaveChanged = false;
    return this.sealed.level;
  }
}
