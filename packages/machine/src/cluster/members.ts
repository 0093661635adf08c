// The committee of the newest epoch, and the replicas that are about to join it. No key command reaches this record.
//
//   invitation ──MEMBER.JOIN──► learner ──MEMBER.READY──► member ──MEMBER.REMOVE, or a successor──► removed
//   invitation ──MEMBER.JOIN──► spare ◄──MEMBER.DEAD of a quorum──► member
//   invitation ──MEMBER.JOIN──► observer ──MEMBER.REMOVE──► removed
//   observer ◄──a module that selects the members──► member
//
// A change of the committee ends the epoch with the present commit. All changes of one commit form one new epoch.
import {
  type CommitIndex,
  type Composition,
  type Epoch,
  type FirstUsers,
  firstEpoch,
  type LearnerMember,
  type Level,
  MEMBER_TEXT_BYTES_MAX,
  type MemberNumber,
  type Membership,
  type Millis,
  type Observer,
  type Operators,
  Reader,
  readEpoch,
  readMember,
  removesKey,
  Writer,
  writeEpoch,
  writeMember,
} from "@quorate/core";
import { type ByteString, byteString, bytesOf } from "../base/byte-string.ts";
import type { Batch } from "../store/batch.ts";

export const MEMBERS_KEY = "c";

/** What the machine knows of its cluster before the first commit. */
export interface Cluster {
  /** The hash of the genesis, in hex. */
  readonly id: string;
  readonly first: Epoch;
  readonly operators?: Operators | undefined;
  readonly users?: FirstUsers | undefined;
  /** See `Genesis.restoredAt`. */
  readonly restoredAt?: number | undefined;
  /** The first feature level. Default: the highest of this build. */
  readonly level?: Level;
  /** Checks an Ed25519 signature. All replicas must get the same result. */
  verify(publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean;
}

export const SOLO_CLUSTER: Cluster = {
  id: "",
  first: firstEpoch({
    fault: { crash: 0, byzantine: 0 },
    members: [{ name: "r1", stake: 1, publicKey: new Uint8Array(0) }],
  }),
  verify: () => false,
};

/** A member has had no link to these members for the time of a spare, and that spare has caught up. */
export interface DeathReport {
  readonly author: MemberNumber;
  /** Log time. */
  readonly at: Millis;
  /** The id of the spare's block log. */
  readonly directory: string;
  readonly dead: readonly MemberNumber[];
}

export interface Learner extends LearnerMember {
  /** The member that leaves when this one is promoted. */
  readonly replaces: MemberNumber | undefined;
  /** The promotion may lower the tolerance. */
  readonly isForced: boolean;
  /** For a spare: the last report of each member. */
  readonly reports: readonly DeathReport[];
}

/** A future learner. Its `publicKey` is that of the token. */
export interface Invitation extends Learner {
  readonly expiresAt: Millis;
  /** Defined for a future observer. */
  readonly feeders?: Observer["feeders"] | undefined;
}

export interface Roster extends Membership {
  readonly learners: readonly Learner[];
  /** Expired ones stay until the next invitation. */
  readonly invitations: readonly Invitation[];
  readonly nextNumber: MemberNumber;
  /** The digester of the fault model that the cluster has or prepares: 0 for that of the genesis, and 1 for the other one. */
  readonly digester: 0 | 1;
  /** Until this log time, the cluster prepares the removal of a key, and so uses the cryptographic digester. Otherwise 0. */
  readonly preparesUntil: Millis;
}

export const presentObservers = ({ observers }: Roster): readonly Observer[] =>
  observers.filter(({ removedAt }) => removedAt === 0);

export class Members {
  readonly cluster: Cluster;
  /** The fault model of the epoch. A change counts from the next commit on. */
  isByzantine: boolean;
  /** A module selects the members. */
  areSelected = false;
  readonly #batch: Batch;
  readonly #first: Roster;
  /** After the last complete commit. */
  #sealed: Roster;
  /** Valid while its record is the current one. */
  #decoded: { readonly record: ByteString; readonly roster: Roster } | undefined;

  constructor(batch: Batch, cluster: Cluster) {
    this.cluster = cluster;
    this.#batch = batch;
    this.#first = {
      ...cluster.first,
      learners: [],
      invitations: [],
      observers: [],
      digester: 0,
      preparesUntil: 0,
      nextNumber: cluster.first.members.length,
    };
    this.#sealed = this.roster;
    this.isByzantine = this.#sealed.fault.byzantine > 0;
  }

  /** Ends a commit. Returns whether the commit has taken the seat of a key. */
  seal(): boolean {
    const [before, after] = [this.#sealed, this.roster];
    this.#sealed = after;
    this.isByzantine = after.fault.byzantine > 0;
    return after.epoch !== before.epoch && removesKey(before, after);
  }

  /** The digester of Byzantine mode is the cryptographic one. */
  digesterOf(isByzantine: boolean): 0 | 1 {
    return isByzantine === this.cluster.first.fault.byzantine > 0 ? 0 : 1;
  }

  /** The digester that the state must have, or change to, at this log time. */
  digesterAt(time: Millis): 0 | 1 {
    const { digester, preparesUntil } = this.roster;
    return time < preparesUntil ? this.digesterOf(true) : digester;
  }

  /** Costs no steps, because the record has a small limit. */
  get roster(): Roster {
    const record = this.#batch.peek(MEMBERS_KEY);
    if (record === undefined) return this.#first;
    if (this.#decoded?.record !== record) this.#decoded = { record, roster: unpackRoster(record) };
    return this.#decoded.roster;
  }

  /** Changes what the engine does not need for the present epoch. */
  update(changes: Partial<Omit<Roster, "epoch" | "fault" | "spares" | "start">>): void {
    this.#batch.put(MEMBERS_KEY, packRoster({ ...this.roster, ...changes }));
  }

  /** Makes the commit `index` the last one of its epoch. */
  beginEpoch(index: CommitIndex, { fault, members }: Composition): void {
    const { roster } = this;
    const epoch = roster.start === index ? roster.epoch : roster.epoch + 1;
    const spares = [
      ...roster.learners.filter(({ spareAfterMs }) => spareAfterMs > 0),
      ...roster.observers.filter(({ removedAt }) => this.areSelected && removedAt === 0),
    ].map(({ number }) => number);
    const preparesUntil = removesKey(roster, { members }) ? 0 : roster.preparesUntil;
    this.#batch.put(MEMBERS_KEY, packRoster({ ...roster, epoch, start: index, fault, members, spares, preparesUntil }));
  }
}

function packRoster(roster: Roster): ByteString {
  const writer = new Writer(512);
  const writeLearner = (learner: Learner): void => {
    writeMember(writer, learner);
    writer.varint((learner.replaces ?? -1) + 1);
    writer.flag(learner.isForced);
    writer.varint(learner.spareAfterMs);
    writer.varint(learner.reports.length);
    for (const { at, author, dead, directory } of learner.reports) {
      writer.sizedHex(directory);
      for (const value of [author, at, dead.length, ...dead]) writer.varint(value);
    }
  };
  writeEpoch(writer, roster);
  writer.varint(roster.nextNumber);
  writer.flag(roster.digester === 1);
  writer.varint(roster.preparesUntil);
  writer.varint(roster.learners.length);
  for (const learner of roster.learners) writeLearner(learner);
  writer.varint(roster.invitations.length);
  for (const invitation of roster.invitations) {
    writeLearner(invitation);
    writer.varint(invitation.expiresAt);
  }
  writeObservers(writer, roster);
  return byteString(writer.finish());
}

function writeObservers(writer: Writer, { invitations, observers }: Roster): void {
  const writeNumbers = (numbers: readonly number[]): void => {
    for (const value of [numbers.length, ...numbers]) writer.varint(value);
  };
  for (const { feeders } of invitations) {
    writer.flag(feeders !== undefined);
    if (feeders !== undefined) writeNumbers(feeders);
  }
  writer.varint(observers.length);
  for (const observer of observers) {
    writeMember(writer, observer);
    writeNumbers(observer.feeders);
    writer.varint(observer.removedAt);
  }
}

function withObservers(reader: Reader, roster: Omit<Roster, "observers">): Roster {
  const readNumbers = (): number[] => Array.from({ length: reader.varint() }, () => reader.varint());
  const readObserver = (): Observer => ({ ...readMember(reader), feeders: readNumbers(), removedAt: reader.varint() });
  return {
    ...roster,
    invitations: roster.invitations.map((each) => (reader.flag() ? { ...each, feeders: readNumbers() } : each)),
    observers: Array.from({ length: reader.varint() }, readObserver),
  };
}

function unpackRoster(record: ByteString): Roster {
  const reader = new Reader(bytesOf(record));
  const list = <Item>(read: () => Item): Item[] => Array.from({ length: reader.varint() }, read);
  const readReport = (): DeathReport => ({
    directory: reader.sizedHex(MEMBER_TEXT_BYTES_MAX),
    author: reader.varint(),
    at: reader.varint(),
    dead: list(() => reader.varint()),
  });
  const readLearner = (): Learner => {
    const [member, replaces] = [readMember(reader), reader.varint() - 1];
    return {
      ...member,
      replaces: replaces < 0 ? undefined : replaces,
      isForced: reader.flag(),
      spareAfterMs: reader.varint(),
      reports: list(readReport),
    };
  };
  return withObservers(reader, {
    ...readEpoch(reader),
    nextNumber: reader.varint(),
    digester: reader.flag() ? 1 : 0,
    preparesUntil: reader.varint(),
    learners: list(readLearner),
    invitations: list(() => ({ ...readLearner(), expiresAt: reader.varint() })),
  });
}
