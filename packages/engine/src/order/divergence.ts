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

/** After this time without a commit, the cluster counts as idle. */
const IDLE_MS = 250;
/** A replica that serves waits this long for the reports of members that may agree with it. */
const PATIENCE_MS = 3000;
/** Own digests that are kept for members that are behind. */
const DIGESTS_KEPT = 64;

/** Why a replica does not serve. */
export interface Divergence {
  /**
   * True: more than half of the stake has other digests, and the replica must be rebuilt. False: as much stake differs as agrees.
   * The replica then serves again when more members agree.
   */
  readonly isFinal: boolean;
  /** The members with another digest, and the first commit after which that was seen. */
  readonly differences: readonly { readonly member: AuthorIndex; readonly commit: CommitIndex }[];
}

interface Report {
  readonly index: CommitIndex;
  readonly digest: Digest;
}

/** The comparison with one other member. Its size does not depend on the member's messages. */
interface Peer {
  readonly stake: number;
  /** The newest commit with equal digests. */
  agreedAt: CommitIndex;
  /** The first commit with different digests since then; 0 if there is none. */
  differsFrom: CommitIndex;
  /** The first and the last report about commits that are not applied here yet. */
  early: Report[];
}

const NO_REPORT: Report = { index: 0, digest: "" };

/** The divergence that a block log with these records holds. */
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
  /** The last applied commit: its log time, and when it was applied. */
  #logTime: Millis = 0;
  #appliedAt: Millis = Number.NEGATIVE_INFINITY;
  /** The time since which at least as much stake differs as agrees; `Infinity` otherwise. */
  #contestedAt: Millis = Number.POSITIVE_INFINITY;
  /** Undefined while the replica may serve. */
  divergence: Divergence | undefined;
  /** A member began or ceased to differ since the last `decide`. */
  hasNews = false;
  /** A divergence waits for a sync. */
  isWriting = false;

  /** `isApplying`: whether a commit is partly applied. The state then has no digest. */
  constructor(core: EpochCore, { blockLog, machine }: Pick<Ports, "blockLog" | "machine">, isApplying: () => boolean) {
    this.#core = core;
    this.#blockLog = blockLog;
    this.#machine = machine;
    this.#isApplying = isApplying;
    this.#peers = core.committee.stakes.map((stake) => ({ stake, agreedAt: 0, differsFrom: 0, early: [] }));
  }

  /**
   * Whether the own state may be wrong. The replica then serves no snapshot, because a copy would count as agreeing.
   */
  get isDoubtful(): boolean {
    return this.divergence !== undefined || this.#contestedAt < Number.POSITIVE_INFINITY;
  }

  hasOtherState(member: AuthorIndex): boolean {
    return this.#peers[member]!.differsFrom > 0;
  }

  /** Takes a divergence that the start found in the block log. */
  found(bytes: Uint8Array): void {
    this.divergence = decodeDivergence(bytes);
    for (const peer of this.#peers) peer.differsFrom = 0;
    for (const { commit, member } of this.divergence?.differences ?? []) this.#peers[member]!.differsFrom = commit;
  }

  /**
   * Call it after the block log is read. The first keep-alives then carry a digest, so an idle cluster compares before it
   * serves.
   */
  started(): void {
    this.#appliedAt = Number.NEGATIVE_INFINITY;
  }

  /** Call it after a snapshot has replaced the state. Discards all comparisons. */
  replaced(): void {
    this.#digests.clear();
    this.#newest = NO_REPORT;
    for (const peer of this.#peers) Object.assign(peer, { agreedAt: 0, differsFrom: 0 });
  }

  /** Call it after each commit is applied. */
  applied({ index, time }: Pick<Commit, "index" | "time">, now: Millis): void {
    const isInterval = isDigestDue(this.#logTime, time);
    this.#logTime = time;
    this.#appliedAt = now;
    if (isInterval || this.#isReported(index)) this.#take();
  }

  /** The digest for a keep-alive. */
  newest(now: Millis): Report {
    if (now >= this.#appliedAt + IDLE_MS) this.#take();
    return this.#newest;
  }

  reported(member: AuthorIndex, index: CommitIndex, digest: Digest): void {
    const peer = this.#peers[member]!;
    if (index <= this.#newest.index) this.#compare(peer, { index, digest });
    else peer.early[Math.min(1, peer.early.length)] = { index, digest };
  }

  /** Updates the divergence, and logs it. Returns whether it has changed. */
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

  /** Includes the own stake. An equal digest from before the last difference of an honest member does not count. */
  #agreeingStake(): number {
    const { committee, self } = this.#core;
    const isHonest = (commit: CommitIndex): boolean =>
      stakeOf(this.#peers, ({ differsFrom }) => differsFrom >= commit) > committee.fault.byzantine;
    const from = Math.max(...this.#peers.map(({ differsFrom }) => differsFrom).filter(isHonest));
    return committee.stakes[self]! + stakeOf(this.#peers, (peer) => peer.differsFrom === 0 && peer.agreedAt >= from);
  }

  /** Repeats the divergence after a checkpoint, because the block log deletes older records. */
  keep(): void {
    if (this.divergence !== undefined) this.#write();
  }

  #write(): void {
    this.#blockLog.append(this.#core.committer.undecidedRound, encodeDivergence(this.divergence));
    this.isWriting = true;
  }

  /** Whether an honest member has reported a digest of this commit. Byzantine members must not cause a digest at each commit. */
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

  /** A member can change its position twice for each own digest, so it cannot fill the block log with divergences. */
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
