// The committee of the newest epoch, and the replicas that are about to join it. No key command reaches this record.
//
//   invitation ──MEMBER.JOIN──► learner ──MEMBER.READY──► member ──MEMBER.REMOVE, or a successor──► removed
//   invitation ──MEMBER.JOIN──► spare ◄──MEMBER.DEAD of a quorum──► member
//   invitation ──MEMBER.JOIN──► observer ──MEMBER.REMOVE──► removed
//   observer ◄──a module that selects the members──► member
//
// A change of the committee ends the epoch with the current commit. All changes of one commit form one new epoch.
import {
  type CommitIndex,
  type Composition,
  type Counts,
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
  /** The Unix time at which the cluster was restored from a backup, if it was. See `Genesis.restoredAt`. */
  readonly restoredAt?: number | undefined;
  /** The feature level with which the cluster starts. Default: the highest level that this build supports. */
  readonly level?: Level;
  /** The counts with which the cluster starts. Default: `UNNAMED_COUNTS`. */
  readonly counts?: Counts;
  /** Checks an Ed25519 signature. All replicas must get the same result. */
  verify(publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean;
}

/** The counts of a cluster and of its machines if they name none, because they all run in one process. */
export const UNNAMED_COUNTS: Counts = "0".repeat(16);

export const SOLO_CLUSTER: Cluster = {
  id: "",
  first: firstEpoch({
    fault: { crash: 0, byzantine: 0 },
    members: [{ name: "r1", stake: 1, publicKey: new Uint8Array(0) }],
  }),
  verify: () => false,
};

/**
 * A member's report that a spare should replace the members in `dead`. It states that those members have been unreachable for the
 * spare's waiting time, `spareAfterMs`, and that the spare has caught up.
 */
export interface DeathReport {
  readonly author: MemberNumber;
  /** The log time at which the member has reported that the members in `dead` are unreachable. */
  readonly at: Millis;
  /** The id of the spare's block log. */
  readonly directory: string;
  readonly dead: readonly MemberNumber[];
}

export interface Learner extends LearnerMember {
  /** Whether the learner may be promoted even if that lowers the cluster's fault tolerance. */
  readonly isForced: boolean;
  /**
   * If this learner is a spare: the last report of each member that other members are dead, and that this spare should replace
   * them.
   */
  readonly reports: readonly DeathReport[];
}

/** An invitation for a replica that has not joined yet. Its `publicKey` is that of the join token. */
export interface Invitation extends Learner {
  readonly expiresAt: Millis;
  /**
   * The observers from which the new observer will get its commits; if the list is empty, it gets them from the members.
   * Undefined if the invitation is not for an observer.
   */
  readonly feeders?: Observer["feeders"] | undefined;
}

export interface Roster extends Membership {
  readonly learners: readonly Learner[];
  /** The invitations that no replica has used yet. Expired ones stay in the list until the next invitation is made. */
  readonly invitations: readonly Invitation[];
  readonly nextNumber: MemberNumber;
  /**
   * Selects the hash function for the digests of the state: 0 is the function for the mode (crash or Byzantine) that the genesis
   * sets, and 1 is the function for the other mode. The value names the mode that the cluster is in, or is preparing to enter.
   */
  readonly digester: 0 | 1;
  /**
   * The log time until which the cluster prepares to remove a member's key from the committee; 0 if it prepares no removal. Until
   * then, the digests of the state use the cryptographic hash function, even in crash mode.
   */
  readonly preparesUntil: Millis;
}

export const presentObservers = ({ observers }: Roster): readonly Observer[] =>
  observers.filter(({ removedAt }) => removedAt === 0);

export class Members {
  readonly cluster: Cluster;
  /** Whether the current epoch is in Byzantine mode. If a commit changes the mode, this field changes at the end of that commit. */
  isByzantine: boolean;
  /** Whether a module of the state machine selects the members, as in proof of stake. */
  areSelected = false;
  readonly #batch: Batch;
  readonly #first: Roster;
  /** The members, learners, invitations and observers as they were after the last complete commit. */
  #sealed: Roster;
  /**
   * A cache of the last decoded list of members, learners, invitations and observers. It is valid only while `record` equals the
   * stored record.
   */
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

  /**
   * Records the current membership as that of the last complete commit, and updates `isByzantine`. Call it at the end of each
   * commit. Returns whether the commit has removed a member's key from the committee.
   */
  seal(): boolean {
    const before = this.#sealed;
    const after = this.roster;
    this.#sealed = after;
    this.isByzantine = after.fault.byzantine > 0;
    return after.epoch !== before.epoch && removesKey(before, after);
  }

  /**
   * Returns which of the two hash functions for the digests of the state, 0 or 1, belongs to a mode: to Byzantine mode if
   * `isByzantine` is true, and otherwise to crash mode. Index 0 is the function for the mode in which the cluster started, and 1
   * that for the other mode. The function for Byzantine mode is the cryptographic one.
   */
  digesterOf(isByzantine: boolean): 0 | 1 {
    return isByzantine === this.cluster.first.fault.byzantine > 0 ? 0 : 1;
  }

  /**
   * Returns which of two hash functions the digests of the state must use at this log time. Crash mode and Byzantine mode each
   * have their own function. The result is 0 for the function of the mode that the genesis sets, and 1 for that of the other
   * mode.
   */
  digesterAt(time: Millis): 0 | 1 {
    const { digester, preparesUntil } = this.roster;
    return time < preparesUntil ? this.digesterOf(true) : digester;
  }

  /**
   * The current members, learners, invitations and observers. Reading them costs no steps, because the record has a small size
   * limit.
   */
  get roster(): Roster {
    const record = this.#batch.peek(MEMBERS_KEY);
    if (record === undefined) return this.#first;
    if (this.#decoded?.record !== record) this.#decoded = { record, roster: unpackRoster(record) };
    return this.#decoded.roster;
  }

  /**
   * Changes membership data, such as the learners, invitations or observers, without starting a new epoch. Use it only for data
   * that the engine does not need for the current epoch.
   */
  update(changes: Partial<Omit<Roster, "epoch" | "fault" | "spares" | "start" | "window">>): void {
    this.#batch.put(MEMBERS_KEY, packRoster({ ...this.roster, ...changes }));
  }

  /**
   * Starts a new epoch with these members, these values of f and c (`fault`), and this window. The commit `index` becomes the last one of the
   * old epoch.
   */
  beginEpoch(index: CommitIndex, { fault, members, window }: Composition): void {
    const { roster } = this;
    const epoch = roster.start === index ? roster.epoch : roster.epoch + 1;
    const spares = [
      ...roster.learners.filter(({ spareAfterMs }) => spareAfterMs > 0),
      ...roster.observers.filter(({ removedAt }) => this.areSelected && removedAt === 0),
    ].map(({ number }) => number);
    const preparesUntil = removesKey(roster, { members }) ? 0 : roster.preparesUntil;
    const next = { epoch, start: index, fault, window, members, spares, preparesUntil };
    this.#batch.put(MEMBERS_KEY, packRoster({ ...roster, ...next }));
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
    const member = readMember(reader);
    const replaces = reader.varint() - 1;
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
