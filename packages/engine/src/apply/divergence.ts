// Compares the digest of the state with those of the other members, and decides whether this replica may serve. The digest
// also covers the log and all replies so far.
//
// All replicas take a digest after the first commit of each interval of log time, and after the last commit when the cluster falls
// idle. Keep-alives carry the newest digest. A divergence is a record of the block log, so a restart does not forget it.

import {
  type AuthorIndex,
  type CommitIndex,
  type Digest,
  isDigestDue,
  type Millis,
  Reader,
  Writer,
} from "@quorate/core";
import type { EpochCore } from "../core.ts";
import type { BlockLog, Commit, LogRecord, Ports, StateMachine } from "../ports.ts";
import { DIVERGENCE_RECORD } from "../record-kinds.ts";

/** The time without a commit after which the cluster counts as idle. */
const IDLE_MS = 250;
/**
 * How long a replica keeps serving clients once its state digest is contested, which means that the members with a different
 * digest have at least as much stake as those with the same digest. The delay gives the remaining members, which may agree with
 * this replica, time to report their digests.
 */
const PATIENCE_MS = 3000;
/** The number of this replica's recent state digests that are kept for comparison with members that are behind. */
const DIGESTS_KEPT = 64;

/** A mismatch between this replica's state and that of other members, because of which the replica does not serve clients. */
export interface Divergence {
  /**
   * Whether the mismatch is permanent. If true, members with more than half of the stake have a different digest than this
   * replica, which must then be rebuilt. If false, the members that disagree with this replica only have at least as much stake
   * as those that agree, and the replica serves again when more members agree.
   */
  readonly isFinal: boolean;
  /** The members whose state digest differs, each with the first commit after which the difference was seen. */
  readonly differences: readonly { readonly member: AuthorIndex; readonly commit: CommitIndex }[];
}

interface Report {
  readonly index: CommitIndex;
  readonly digest: Digest;
}

/**
 * The state of the digest comparison with one other member. Its size in memory is bounded, however many reports the member sends.
 */
interface Peer {
  readonly stake: number;
  /** The newest commit after which the member's digest matched this replica's. */
  agreedAt: CommitIndex;
  /**
   * The first commit later than `agreedAt` after which the member's state digest differed from this replica's; 0 if there is
   * none.
   */
  differsFrom: CommitIndex;
  /**
   * The state digests that the member has reported for commits that this replica has not applied yet, so that they cannot be
   * compared yet. Only the first and the last of these reports are kept.
   */
  early: Report[];
}

const NO_REPORT: Report = { index: 0, digest: "" };

/**
 * Returns the last state mismatch with the other members (`Divergence`) that these records of a block log report, or undefined if
 * they report none.
 */
export function divergenceIn(records: Iterable<LogRecord>): Divergence | undefined {
  let divergence: Divergence | undefined;
  for (const { bytes } of records) if (bytes[0] === DIVERGENCE_RECORD) divergence = decodeDivergence(bytes);
  return divergence;
}

export function encodeDivergence(divergence: Divergence | undefined): Uint8Array {
  const { differences = [], isFinal = false } = divergence ?? {};
  const writer = new Writer(32);
  writer.byte(DIVERGENCE_RECORD);
  writer.flag(isFinal);
  writer.varint(differences.length);
  for (const { commit, member } of differences) {
    writer.varint(member);
    writer.varint(commit);
  }
  return writer.finish();
}

function decodeDivergence(bytes: Uint8Array): Divergence | undefined {
  const reader = new Reader(bytes.subarray(1));
  const isFinal = reader.flag();
  const differences = Array.from({ length: reader.varint() }, () => ({
    member: reader.varint(),
    commit: reader.varint(),
  }));
  return differences.length === 0 ? undefined : { isFinal, differences };
}

function stakeOf(peers: readonly Peer[], counts: (peer: Peer) => boolean): number {
  let stake = 0;
  for (const peer of peers) if (counts(peer)) stake += peer.stake;
  return stake;
}

export class Comparison {
  readonly #core: EpochCore;
  readonly #blockLog: BlockLog;
  readonly #machine: StateMachine;
  readonly #isApplying: () => boolean;
  readonly #peers: readonly Peer[];
  readonly #digests = new Map<CommitIndex, Digest>();
  #newest = NO_REPORT;
  /** The log time of the last applied commit. `#appliedAt` is the monotonic time at which it was applied. */
  #logTime: Millis = 0;
  #appliedAt: Millis = Number.NEGATIVE_INFINITY;
  /**
   * The time since which the members whose state digest differs from this replica's have at least as much stake as those whose
   * digest agrees; `Infinity` while that is not the case.
   */
  #contestedAt: Millis = Number.POSITIVE_INFINITY;
  /** The divergence that keeps this replica from serving clients; undefined while the replica may serve. */
  divergence: Divergence | undefined;
  /**
   * Whether, since the last call of `decide`, a member's state digest has begun to differ from this replica's, or has matched it
   * again.
   */
  hasNews = false;
  /** Whether a divergence record is waiting for a sync of the block log. */
  isWriting = false;

  /**
   * Creates the object that compares this replica's state digests with those of the other members. `isApplying` returns whether a
   * commit is partly applied, in which case the state has no digest.
   */
  constructor(core: EpochCore, { blockLog, machine }: Pick<Ports, "blockLog" | "machine">, isApplying: () => boolean) {
    this.#core = core;
    this.#blockLog = blockLog;
    this.#machine = machine;
    this.#isApplying = isApplying;
    this.#peers = core.committee.stakes.map((stake) => ({ stake, agreedAt: 0, differsFrom: 0, early: [] }));
  }

  /**
   * Whether this replica's state may be wrong, because too many members report different digests. The replica then serves no
   * snapshot, because a member that copied it would report the same digest as this replica, and so make a wrong state look
   * confirmed.
   */
  get isDoubtful(): boolean {
    return this.divergence !== undefined || this.#contestedAt < Number.POSITIVE_INFINITY;
  }

  hasOtherState(member: AuthorIndex): boolean {
    return this.#peers[member]!.differsFrom > 0;
  }

  /**
   * Loads a record that a restart has found in the block log, and that says which members' state digests differed from this
   * replica's. So the replica does not forget a divergence when it restarts.
   */
  found(bytes: Uint8Array): void {
    this.divergence = decodeDivergence(bytes);
    for (const peer of this.#peers) peer.differsFrom = 0;
    for (const { commit, member } of this.divergence?.differences ?? []) this.#peers[member]!.differsFrom = commit;
  }

  /**
   * Treats the cluster as idle, so that the first keep-alives carry a fresh digest of this replica's state. The members of an
   * idle cluster then compare their states before they serve clients. Call it after the block log is read.
   */
  started(): void {
    this.#appliedAt = Number.NEGATIVE_INFINITY;
  }

  /** Discards all digests and comparisons. Call it after a snapshot has replaced the state. */
  replaced(): void {
    this.#digests.clear();
    this.#newest = NO_REPORT;
    for (const peer of this.#peers) Object.assign(peer, { agreedAt: 0, differsFrom: 0 });
  }

  /** Discards the digests that the members have reported for commits that this replica has not applied yet. */
  forgetEarly(): void {
    for (const peer of this.#peers) peer.early = [];
  }

  /** Takes a digest of the state if one is due at this commit. Call it after each commit is applied. */
  applied({ index, time }: Pick<Commit, "index" | "time">, now: Millis): void {
    const isInterval = isDigestDue(this.#logTime, time);
    this.#logTime = time;
    this.#appliedAt = now;
    if (isInterval || this.#isReported(index)) this.#take();
  }

  /** Returns the newest state digest, for a keep-alive. If the cluster is idle, takes a digest of the current state first. */
  newest(now: Millis): Report {
    if (now >= this.#appliedAt + IDLE_MS) this.#take();
    return this.#newest;
  }

  reported(member: AuthorIndex, index: CommitIndex, digest: Digest): void {
    const peer = this.#peers[member]!;
    if (index <= this.#newest.index) this.#compare(peer, { index, digest });
    else peer.early[Math.min(1, peer.early.length)] = { index, digest };
  }

  /**
   * Decides from the members' state digests whether this replica has diverged and must refuse clients, and stores the result in
   * `divergence`. If the result has changed, it is also written to the block log. Returns whether it has changed.
   */
  decide(now: Millis, isServing: boolean): boolean {
    if (!this.hasNews && !this.isDoubtful) return false;
    this.hasNews = false;
    const before = this.divergence;
    if (before?.isFinal === true) return false;
    const different = stakeOf(this.#peers, ({ differsFrom }) => differsFrom > 0);
    const isContested = different > this.#core.committee.fault.byzantine && different >= this.#agreeingStake();
    this.#contestedAt = isContested ? Math.min(this.#contestedAt, now) : Number.POSITIVE_INFINITY;
    const isFinal = 2 * different > this.#core.committee.thresholds.total;
    const isRefusing = isFinal || now >= this.#contestedAt + (isServing ? PATIENCE_MS : 0);
    if (!isFinal && isRefusing === (before !== undefined)) return false;
    const differences = this.#peers.flatMap(({ differsFrom }, member) =>
      differsFrom === 0 ? [] : { member, commit: differsFrom },
    );
    this.divergence = isRefusing ? { isFinal, differences } : undefined;
    this.#write();
    return true;
  }

  /**
   * Returns the stake of the members whose state digest matches this replica's, including this replica's own stake.
   *
   * An old match does not count, because the states may have diverged since. If members with more than f stake have begun to
   * differ from this replica at some commit or later, at least one of them is honest. Only matches from the latest such commit on
   * are counted.
   */
  #agreeingStake(): number {
    const { committee, self } = this.#core;
    const isHonest = (commit: CommitIndex): boolean =>
      stakeOf(this.#peers, ({ differsFrom }) => differsFrom >= commit) > committee.fault.byzantine;
    const from = Math.max(...this.#peers.map(({ differsFrom }) => differsFrom).filter(isHonest));
    return committee.stakes[self]! + stakeOf(this.#peers, (peer) => peer.differsFrom === 0 && peer.agreedAt >= from);
  }

  /**
   * If a divergence (a difference between this replica and the other members) has been detected, appends its record to the block
   * log again. Call it after a checkpoint, because the block log deletes the older records.
   */
  keep(): void {
    if (this.divergence !== undefined) this.#write();
  }

  #write(): void {
    this.#blockLog.append(this.#core.committer.undecidedRound, encodeDivergence(this.divergence));
    this.isWriting = true;
  }

  /**
   * Whether members with more than f stake, and so at least one honest member, have reported a state digest for this commit. This
   * replica then computes its own digest to compare. If less stake sufficed, Byzantine members could force it to compute a digest
   * at every commit.
   */
  #isReported(index: CommitIndex): boolean {
    const stake = stakeOf(this.#peers, ({ early }) => early[0]?.index === index || early[1]?.index === index);
    return stake > this.#core.committee.fault.byzantine;
  }

  #take(): void {
    const { index } = this.#machine;
    if (index <= this.#newest.index || this.#isApplying()) return;
    const digest = this.#machine.digest();
    this.#newest = { index, digest };
    this.#digests.set(index, digest);
    for (const old of this.#digests.keys()) if (this.#digests.size > DIGESTS_KEPT) this.#digests.delete(old);
    for (const peer of this.#peers) {
      for (const report of peer.early) this.#compare(peer, report);
      peer.early = peer.early.filter((report) => report.index > index);
    }
  }

  /**
   * Compares a member's reported digest with this replica's digest of the same commit, and records whether the member now agrees
   * or differs. For each digest that this replica has computed, that status can change at most twice. The block log gets records
   * of such changes, so the limit keeps a Byzantine member from filling that log.
   */
  #compare(peer: Peer, { digest, index }: Report): void {
    const own = this.#digests.get(index);
    if (own === undefined || index <= peer.agreedAt || index < peer.differsFrom) return;
    if (own === digest) {
      this.hasNews ||= peer.differsFrom > 0;
      peer.agreedAt = index;
      peer.differsFrom = 0;
    } else if (peer.differsFrom === 0) {
      this.hasNews = true;
      peer.differsFrom = index;
    }
  }
}
