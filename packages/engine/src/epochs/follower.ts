// Brings the state up to date without a DAG: for learners, for observers, and for members that lack the last commit of the epoch before.
//
//   idle ──► asking ──► receiving a stream of offers, whose commits are queued and applied ──► idle
//               └───────────┴──► no offer, a false proof, or silence: the next source
//
// The follower applies nothing before an honest member has attested it. If no source has the next commit, it needs a snapshot.
import { type CommitIndex, concatBytes, type Digest, type MemberNumber, type Millis } from "@quorate/core";
import { FOLLOW, NO_OFFER, OFFER, type PIECE } from "../frame-kinds.ts";
import type { Loop, Ticket } from "../ports.ts";
import type { Keys } from "../supervisor-interface.ts";
import type { Tracer } from "../trace-events.ts";
import { isProven } from "./attestations.ts";
import { type EpochChain, stakeOf } from "./epoch-chain.ts";
import type { Attested, Claim, Frame, FrameOf } from "./frames.ts";
import type { Handover } from "./handover.ts";
import { decodeCommits, type EpochCommit, type EpochPoint, type History, pointOf } from "./history.ts";
import { type Batch, OFFER_BYTES_MAX } from "./relay.ts";
import { HOLD_MS, PIECE_BYTES } from "./source.ts";

const SILENCE_MS = 5000;
/**
 * How long a follower that has caught up waits for its source to answer a request for new commits. The source may hold the
 * request for up to one second until there are new commits, and may need another second to collect the members' signatures for
 * them. A longer wait is useless, so this timeout is shorter than the general one, `SILENCE_MS`.
 */
const HELD_MS_MAX = 2500;
/** The time after which the follower switches to another source, because a Byzantine source could supply commits too slowly. */
const TURN_MS = 10_000;
/**
 * The total size of received but unapplied commits above which the follower stops acknowledging the data that its source sends.
 * This backpressure makes the source pause.
 */
const QUEUED_BYTES_MAX = 8 * 1024 * 1024;
/** The approximate memory that a block uses in addition to its payload. */
const BLOCK_BYTES = 256;
/**
 * If no source has new commits, the follower takes at least this long to ask each of them once. The time doubles with each such
 * pass, up to `PAUSE_MS_MAX`.
 */
const PAUSE_MS_MIN = 5;
const PAUSE_MS_MAX = 500;
/** The maximum time that one iteration spends on applying commits. */
const APPLY_MS_MAX = 20;

type Answer = FrameOf<typeof OFFER | typeof NO_OFFER | typeof PIECE>;

interface Transfer {
  readonly id: number;
  readonly source: MemberNumber;
  readonly askedAt: Millis;
  heardAt: Millis;
  /**
   * The base of the deadline by which, in Byzantine mode, the source must complete this transfer of commits. The actual deadline
   * is later by the time that the `bytes` received so far would take at the lowest accepted transfer rate.
   */
  dueAt: Millis;
  bytes: number;
  /** The index of the last commit that the follower has applied, or has received and queued for applying. */
  index: CommitIndex;
  /** The number of data frames (pieces) received from the source. `confirmed` is the number that the follower has acknowledged. */
  received: number;
  confirmed: number;
  offered: Offered | undefined;
}

interface Offered {
  readonly offer: FrameOf<typeof OFFER>;
  /** The epoch whose members have signed the commits that the source offers. */
  readonly epoch: number;
  readonly pieces: Uint8Array[];
  missingBytes: number;
}

/**
 * Estimates when the source sent its answer to the follower's request. The estimate is the time of arrival, `now`, but at most
 * the time of the request plus `HOLD_MS`, the longest time for which a source delays its answer. The cap is needed because the
 * answer may have waited in the network, or for a paused process. With the cap, the estimate is at most `HOLD_MS` too late.
 */
const sentAt = ({ askedAt }: Transfer, now: Millis): Millis => Math.min(now, askedAt + HOLD_MS);

const sizeOf = ({ blocks }: EpochCommit): number =>
  blocks.reduce((sum, { payload }) => sum + BLOCK_BYTES + payload.length, 0);

interface FollowerPorts<T extends Ticket> {
  readonly epochs: EpochChain;
  readonly history: History<T>;
  readonly handover: Handover<T>;
  readonly keys: Keys;
  readonly loop: Loop;
  readonly trace: Tracer;
  /** Returns the peers that can supply commits now, in ascending order. */
  sources(): readonly MemberNumber[];
  /**
   * Whether this peer must not be used as a source of commits. The key of a removed member may be stolen, so such a member is
   * used only if the new epoch cannot begin without it.
   */
  isBarred(source: MemberNumber): boolean;
  send(to: MemberNumber, frame: Frame): void;
  /** Whether this replica may apply the commit, which it may not if work of that commit has ended it. */
  mayApply(commit: EpochCommit<T>): boolean;
  /** Reports that the source has timed out, or has sent invalid data. */
  misbehaved(source: MemberNumber): void;
  verified(batch: Batch, epoch: number): void;
}

export class Follower<T extends Ticket> {
  readonly #ports: FollowerPorts<T>;
  /** The commits that this follower has received and verified, but not applied yet, oldest first. */
  #queue: EpochCommit<T>[] = [];
  #queuedBytes = 0;
  #transfer: Transfer | undefined;
  #lastId = 0;
  #source: MemberNumber = -1;
  #turnEndsAt: Millis = Number.NEGATIVE_INFINITY;
  /** The number of consecutive requests to a source that have yielded no commits. */
  #failures = 0;
  /** The sources whose latest answer was that they no longer have the requested commits. Cleared when a snapshot is restored. */
  readonly #lacking = new Set<MemberNumber>();
  #lapAt: Millis | undefined;
  #pauseUntil: Millis = 0;
  #isNewest = false;
  /**
   * The time at which this follower's state was last up to date, according to its sources. `#queuedCurrentAt` is the value that
   * this time will have once the queued commits are applied.
   */
  currentAt: Millis = Number.NEGATIVE_INFINITY;
  #queuedCurrentAt: Millis = Number.NEGATIVE_INFINITY;
  /** The epoch and the commit point of the snapshot that was restored last. */
  restoredAt: EpochPoint | undefined;
  /** The epoch whose members have attested the snapshot that was restored last. */
  restoredIn: number | undefined;
  /**
   * Whether this replica's state was discarded because it may be wrong. The follower then accepts no commits, only a snapshot,
   * which may be older than the discarded state.
   */
  isDiscarded = false;
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(ports: FollowerPorts<T>) {
    this.#ports = ports;
  }

  get hasCommits(): boolean {
    return this.#queue.length > 0;
  }

  /**
   * Whether this follower has applied all commits that its source had at the time of its last answer. It is false after that
   * source has disconnected or timed out.
   */
  get isCaughtUp(): boolean {
    return this.#isNewest && !this.hasCommits;
  }

  /**
   * Whether the follower needs a snapshot instead of single commits. That is the case if:
   * - It has no state yet, or has discarded its state.
   * - No source has the next commit any more. In Byzantine mode, it suffices that one honest member lacks the commit. Otherwise a
   *   Byzantine source could keep the follower behind by supplying one old commit each time it is asked.
   * - The result of the next commit depended on how an earlier build counted work, which this build cannot reproduce.
   * - The next commit has ended this replica, although an honest member has finished it.
   */
  get needsState(): boolean {
    if (this.index === 0 || (this.#queue[0]?.hasCounterDecided === true && this.#ports.history.lacksCounts))
      return true;
    if (this.#queue[0]?.index === this.index + 1 && !this.#ports.mayApply(this.#queue[0])) return true;
    const { epoch } = this.#ports.epochs;
    if (epoch.fault.byzantine > 0 && stakeOf(epoch, [...this.#lacking]) > epoch.fault.byzantine) return true;
    if (this.#lacking.size === 0) return false;
    const sources = this.#ports.sources();
    return this.#failures >= sources.length && sources.some((source) => this.#lacking.has(source));
  }

  /**
   * The index of the last commit that the follower has applied; 0 if its state is discarded. At 0 the follower needs a snapshot.
   * It cannot simply fetch all commits from the first one on, because a cluster that was started from a backup has data that no
   * commit contains.
   */
  get index(): CommitIndex {
    return this.isDiscarded ? 0 : this.#ports.history.index;
  }

  discardState(): void {
    this.stop();
    this.isDiscarded = true;
    this.currentAt = this.#queuedCurrentAt = Number.NEGATIVE_INFINITY;
  }

  /** Queues commits that need no further proof, such as those that this replica's own runtime has made. */
  add(commits: readonly EpochCommit<T>[]): void {
    this.#queue = this.#queue.concat(commits);
    for (const commit of commits) this.#queuedBytes += sizeOf(commit);
  }

  /**
   * Stops following: cancels the transfer of commits from the source, and drops the received commits that wait to be applied. A
   * commit that is partly applied is kept.
   */
  stop(): void {
    this.#transfer = undefined;
    this.#queue = this.#queue.filter((commit) => commit === this.#ports.history.partial);
    this.#queuedBytes = this.#queue.reduce((sum, commit) => sum + sizeOf(commit), 0);
    this.#succeeded(false);
    this.#lacking.clear();
    this.wakeAt = Number.POSITIVE_INFINITY;
  }

  /**
   * Cancels the current transfer of commits. Call it while a snapshot is being copied. Commits that were already received stay in
   * the queue.
   */
  pause(): void {
    this.#transfer = undefined;
    this.wakeAt = Number.POSITIVE_INFINITY;
  }

  linkDown(member: MemberNumber, now: Millis): void {
    if (this.#source === member) this.#isNewest = false;
    if (this.#transfer?.source === member) this.#failed(now);
  }

  /** Applies queued commits up to `until`. Returns whether more commits can be applied immediately. */
  apply(until: CommitIndex): boolean {
    const { handover, history, loop } = this.#ports;
    const endsAt = loop.now() + APPLY_MS_MAX;
    for (let commit = this.#queue[0]; commit !== undefined; commit = this.#queue[0]) {
      if (commit.index > history.index) {
        if (commit !== history.partial && (commit.index > until || !this.#ports.mayApply(commit))) return false;
        if (history.lacksCounts && commit.hasCounterDecided !== false && commit !== history.partial) {
          // The attestation of a source is the voucher, so the follower fetches the commits of the own runtime again.
          if (commit.hasCounterDecided === undefined) this.stop();
          return false;
        }
        if (loop.now() >= endsAt) return true;
        handover.attach(commit);
        const progress = history.apply(commit);
        if (progress !== "done") return progress === "working";
      }
      handover.applied(commit);
      this.#queue.shift();
      this.#queuedBytes -= sizeOf(commit);
      this.#confirm(loop.now());
    }
    this.currentAt = Math.max(this.currentAt, this.#queuedCurrentAt);
    return false;
  }

  /**
   * Advances the fetching of commits from other replicas. If the source of the current transfer has missed its deadline, the
   * transfer is given up. Then it asks a source for the commits up to `until`, unless a transfer is in progress or received
   * commits still wait to be applied.
   */
  run(now: Millis, until: CommitIndex): void {
    const transfer = this.#transfer;
    if (transfer !== undefined && this.#ports.isBarred(transfer.source)) this.#failed(now);
    else if (transfer !== undefined && now >= this.#deadlineOf(transfer)) {
      this.#isNewest = false;
      this.#ports.misbehaved(transfer.source);
      this.#failed(now);
    }
    if (this.#transfer === undefined && !this.hasCommits && this.index > 0 && now >= this.#pauseUntil)
      this.#ask(now, until);
    if (this.#transfer !== undefined) this.wakeAt = this.#deadlineOf(this.#transfer);
    else this.wakeAt = now < this.#pauseUntil ? this.#pauseUntil : Number.POSITIVE_INFINITY;
  }

  received(from: MemberNumber, answer: Answer, now: Millis): void {
    const transfer = this.#transfer;
    if (transfer?.source !== from || transfer.id !== answer.id) return;
    transfer.heardAt = now;
    if (answer.kind === NO_OFFER && answer.isGone) this.#lacking.add(from);
    else this.#lacking.delete(from);
    if (answer.kind === NO_OFFER) {
      if (!answer.isGone) this.#queuedCurrentAt = sentAt(transfer, now) - answer.ageMs;
      this.#isNewest = !answer.isGone;
      this.#failed(now);
    } else if (!(answer.kind === OFFER ? this.#accept(transfer, answer) : this.#take(transfer, answer, now))) {
      this.#ports.trace("follower-refused", { member: from });
      this.#ports.misbehaved(from);
      this.#failed(now);
    }
  }

  /** Whether members with more than f stake have signed the claim, so that at least one of its signers is honest. */
  isProven({ claim, signatures }: Attested): boolean {
    return isProven(this.#ports.epochs, this.#ports.keys, claim, signatures);
  }

  /** Whether `digest`, the hash of the received commits, equals the hash that `claim` states for them. */
  isClaimed(claim: Claim, digest: Digest): boolean {
    return digest === claim.digest;
  }

  /**
   * Records that a snapshot, attested by the members of `epoch`, has replaced the state. `source` is a peer that has the commits
   * after the snapshot.
   */
  restored(claim: Claim, epoch: number, source: MemberNumber | undefined, now: Millis): void {
    this.stop();
    this.restoredAt = pointOf(claim);
    this.restoredIn = epoch;
    this.isDiscarded = false;
    this.#source = source ?? this.#source;
    this.#turnEndsAt = now + TURN_MS;
    this.#ports.handover.abandon();
    this.#ports.trace("follower-snapshot-restored", { commit: claim.last });
  }

  #deadlineOf({ askedAt, bytes, confirmed, dueAt, heardAt, offered, received }: Transfer): Millis {
    if (confirmed < received) return Number.POSITIVE_INFINITY;
    if (offered === undefined && this.#isNewest) return askedAt + HELD_MS_MAX;
    if (this.#ports.epochs.epoch.fault.byzantine === 0) return heardAt + SILENCE_MS;
    // The source must supply at least 100 bytes per millisecond.
    return Math.min(heardAt + SILENCE_MS, dueAt + bytes / 100);
  }

  #ask(now: Millis, until: CommitIndex): void {
    const sources = this.#ports.sources();
    if (sources.length === 0) return;
    if (now >= this.#turnEndsAt || !sources.includes(this.#source)) {
      this.#source = sources.find((member) => member > this.#source) ?? sources[0]!;
      this.#turnEndsAt = now + TURN_MS;
    }
    this.#lapAt ??= now;
    const id = ++this.#lastId;
    const source = this.#source;
    const { index } = this;
    const times = { askedAt: now, heardAt: now, dueAt: now + TURN_MS };
    this.#transfer = { id, source, index, bytes: 0, received: 0, confirmed: 0, offered: undefined, ...times };
    this.#ports.send(source, {
      kind: FOLLOW,
      id,
      piece: 0,
      index,
      until: Number.isFinite(until) ? until : 0,
      waits: this.#isNewest,
    });
  }

  /**
   * Acknowledges the data received from the source, so that the source sends more. Does nothing while the queue of unapplied
   * commits is full. The time for which the queue was full is not the source's fault, so it is added to the time limit within
   * which the source must finish the transfer.
   */
  #confirm(now: Millis): void {
    const transfer = this.#transfer;
    if (transfer === undefined || transfer.confirmed === transfer.received || this.#queuedBytes > QUEUED_BYTES_MAX)
      return;
    const { id, received, source } = transfer;
    transfer.confirmed = received;
    transfer.dueAt += now - transfer.heardAt;
    transfer.heardAt = now;
    this.#ports.send(source, { kind: FOLLOW, id, piece: received, index: 0, until: 0, waits: false });
  }

  #accept(transfer: Transfer, offer: FrameOf<typeof OFFER>): boolean {
    const all = [offer, ...offer.later];
    // The claims that a feeder passes on may overlap, and may begin with commits that are applied.
    const fits = ({ claim: { first, last } }: Attested, at: number): boolean => {
      const before = all[at - 1]?.claim.last ?? transfer.index;
      return last > before && first > 0 && first <= before + 1;
    };
    if (transfer.offered !== undefined || !all.every(fits) || !all.every((each) => this.isProven(each))) return false;
    const missingBytes = all.reduce((sum, { claim }) => sum + claim.bytes, 0);
    if (missingBytes - all.at(-1)!.claim.bytes > OFFER_BYTES_MAX) return false;
    transfer.offered = { offer, epoch: this.#ports.epochs.epoch.epoch, pieces: [], missingBytes };
    return true;
  }

  #take(transfer: Transfer, { bytes, isLast, piece }: FrameOf<typeof PIECE>, now: Millis): boolean {
    const { offered } = transfer;
    if (offered === undefined || piece !== transfer.received++) return false;
    // A short piece takes far more memory than its length.
    if (bytes.length < (isLast ? 1 : PIECE_BYTES) || bytes.length > offered.missingBytes) return false;
    transfer.bytes += bytes.length;
    offered.missingBytes -= bytes.length;
    offered.pieces.push(bytes);
    if (isLast) {
      const { offer } = offered;
      if (!this.#queueCommits(transfer, offered)) return false;
      if (offer.isNewest) this.#queuedCurrentAt = sentAt(transfer, now) - offer.ageMs;
      this.#succeeded(offer.isNewest);
      // A Byzantine source may ignore the window, or supply commits slowly without end.
      const isTurnOver = this.#ports.epochs.epoch.fault.byzantine > 0 && now >= this.#turnEndsAt + SILENCE_MS;
      if (offer.isLast || offer.isNewest || isTurnOver || this.#queuedBytes > 4 * QUEUED_BYTES_MAX)
        this.#transfer = undefined;
    }
    this.#confirm(now);
    return true;
  }

  #queueCommits(transfer: Transfer, { epoch, offer, pieces }: Offered): boolean {
    const all = pieces.length === 1 ? pieces[0]! : concatBytes(pieces);
    let at = 0;
    transfer.offered = undefined;
    for (const { claim, signatures } of [offer, ...offer.later]) {
      const bytes = all.subarray(at, (at += claim.bytes));
      const decoded = decodeCommits<T>(this.#ports.keys, claim, bytes);
      if (decoded === undefined || !this.isClaimed(claim, decoded.digest)) return false;
      this.add(decoded.commits);
      transfer.index = claim.last;
      this.#ports.verified({ claim, signatures, bytes }, epoch);
    }
    return true;
  }

  #succeeded(isNewest: boolean): void {
    this.#failures = 0;
    this.#isNewest = isNewest;
    this.#pauseUntil = 0;
    this.#lapAt = undefined;
  }

  #failed(now: Millis): void {
    this.#transfer = undefined;
    this.#turnEndsAt = now;
    this.#failures += 1;
    const sources = Math.max(1, this.#ports.sources().length);
    if (this.#failures % sources !== 0) return;
    // A source that has held the request causes no pause.
    this.#pauseUntil =
      (this.#lapAt ?? now) + Math.min(PAUSE_MS_MAX, PAUSE_MS_MIN * 2 ** (this.#failures / sources - 1));
    this.#lapAt = undefined;
  }
}
