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
import type { Batch } from "./relay.ts";
import { HOLD_MS } from "./source.ts";

const SILENCE_MS = 5000;
/** A follower that has caught up expects an answer earlier: a source holds a request for a second, and attests within another. */
const HELD_MS_MAX = 2500;
/** The follower changes its source after this time, because a Byzantine source could supply commits too slowly. */
const TURN_MS = 10_000;
/** With more bytes of queued commits, the follower confirms no piece. So the source pauses. */
const QUEUED_BYTES_MAX = 8 * 1024 * 1024;
/** Memory of a block besides its payload, roughly. */
const BLOCK_BYTES = 256;
/** The shortest time for one lap through sources that have nothing. It doubles up to its limit. */
const PAUSE_MS_MIN = 5;
const PAUSE_MS_MAX = 500;
/** An iteration applies commits for at most this time. */
const APPLY_MS_MAX = 20;

type Answer = FrameOf<typeof OFFER | typeof NO_OFFER | typeof PIECE>;

interface Transfer {
  readonly id: number;
  readonly source: MemberNumber;
  readonly askedAt: Millis;
  heardAt: Millis;
  /** The time by which the source must have supplied `bytes`, without the time that these bytes may take. */
  dueAt: Millis;
  bytes: number;
  /** The last commit that is applied or queued. */
  index: CommitIndex;
  /** Numbers of pieces. */
  received: number;
  confirmed: number;
  offered: Offered | undefined;
}

interface Offered {
  readonly offer: FrameOf<typeof OFFER>;
  /** The epoch in which the offer was proven. */
  readonly epoch: number;
  readonly pieces: Uint8Array[];
  missingBytes: number;
}

/** An answer may have waited in the network, or for a process that was paused. It is at most `HOLD_MS` older than this. */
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
  /** The peers that can be sources now, in ascending order. */
  sources(): readonly MemberNumber[];
  /** The key of a removed member may be stolen. So that member is a source only while the epoch cannot begin without it. */
  isBarred(source: MemberNumber): boolean;
  send(to: MemberNumber, frame: Frame): void;
  /** The source was silent, or has sent something false. */
  misbehaved(source: MemberNumber): void;
  verified(batch: Batch, epoch: number): void;
}

export class Follower<T extends Ticket> {
  readonly #ports: FollowerPorts<T>;
  /** Proven commits that are not applied, oldest first. */
  #queue: EpochCommit<T>[] = [];
  #queuedBytes = 0;
  #transfer: Transfer | undefined;
  #lastId = 0;
  #source: MemberNumber = -1;
  #turnEndsAt: Millis = Number.NEGATIVE_INFINITY;
  /** Transfers without a result since the last one with a result. */
  #failures = 0;
  /** The sources whose last answer since the last snapshot was that they lack the commits. */
  readonly #lacking = new Set<MemberNumber>();
  #lapAt: Millis | undefined;
  #pauseUntil: Millis = 0;
  #isNewest = false;
  /** When the state was last up to date, as the sources say, and the same with the queued commits. */
  currentAt: Millis = Number.NEGATIVE_INFINITY;
  #queuedCurrentAt: Millis = Number.NEGATIVE_INFINITY;
  /** The position of the last snapshot. */
  restoredAt: EpochPoint | undefined;
  /** The epoch whose members have proven the last snapshot. */
  restoredIn: number | undefined;
  /** The state may be false. The follower takes only a snapshot, of any index. */
  isDiscarded = false;
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(ports: FollowerPorts<T>) {
    this.#ports = ports;
  }

  get hasCommits(): boolean {
    return this.#queue.length > 0;
  }

  /** Whether the state includes all commits that the last source had. */
  get isCaughtUp(): boolean {
    return this.#isNewest && !this.hasCommits;
  }

  /**
   * Whether no source has the next commit any more. In Byzantine mode, one honest member that lacks it suffices, because a
   * Byzantine source could supply one old commit in each turn. A newer build also cannot apply a commit in which a counter has decided.
   */
  get needsState(): boolean {
    if (this.index === 0 || (this.#queue[0]?.hasCounterDecided === true && this.#ports.history.lacksCounts))
      return true;
    const { epoch } = this.#ports.epochs;
    if (epoch.fault.byzantine > 0 && stakeOf(epoch, [...this.#lacking]) > epoch.fault.byzantine) return true;
    if (this.#lacking.size === 0) return false;
    const sources = this.#ports.sources();
    return this.#failures >= sources.length && sources.some((source) => this.#lacking.has(source));
  }

  /** The last commit that the follower need not fetch. The first state of a cluster may be a backup, so 0 needs a snapshot. */
  get index(): CommitIndex {
    return this.isDiscarded ? 0 : this.#ports.history.index;
  }

  discardState(): void {
    this.stop();
    this.isDiscarded = true;
    this.currentAt = this.#queuedCurrentAt = Number.NEGATIVE_INFINITY;
  }

  /** Takes commits that the own runtime has made. */
  add(commits: readonly EpochCommit<T>[]): void {
    this.#queue = this.#queue.concat(commits);
    for (const commit of commits) this.#queuedBytes += sizeOf(commit);
  }

  /** Ends the transfer, and drops the commits that are not begun. */
  stop(): void {
    this.#transfer = undefined;
    this.#queue = this.#queue.filter((commit) => commit === this.#ports.history.partial);
    this.#queuedBytes = this.#queue.reduce((sum, commit) => sum + sizeOf(commit), 0);
    this.#succeeded(false);
    this.#lacking.clear();
    this.wakeAt = Number.POSITIVE_INFINITY;
  }

  /** Ends the stream while a snapshot is copied. */
  pause(): void {
    this.#transfer = undefined;
    this.wakeAt = Number.POSITIVE_INFINITY;
  }

  linkDown(member: MemberNumber, now: Millis): void {
    if (this.#source === member) this.#isNewest = false;
    if (this.#transfer?.source === member) this.#failed(now);
  }

  /** Applies queued commits up to `until`. Returns whether more can be applied at once. */
  apply(until: CommitIndex): boolean {
    const { handover, history, loop } = this.#ports;
    const endsAt = loop.now() + APPLY_MS_MAX;
    for (let commit = this.#queue[0]; commit !== undefined; commit = this.#queue[0]) {
      if (commit.index > history.index) {
        if (commit.index > until && commit !== history.partial) return false;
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

  /** Asks for the commits up to `until`, unless a transfer is under way or commits are queued. */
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

  /** Whether an honest member has attested the claim. */
  isProven({ claim, signatures }: Attested): boolean {
    return isProven(this.#ports.epochs, this.#ports.keys, claim, signatures);
  }

  /** Whether commits with this hash are those of the claim. */
  isClaimed(claim: Claim, digest: Digest): boolean {
    return digest === claim.digest;
  }

  /** A snapshot that the members of this epoch have proven has replaced the state. `source` has the commits after it. */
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
    // Commits must arrive at 100 bytes in a millisecond.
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
    const [id, source, { index }] = [++this.#lastId, this.#source, this];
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

  /** Lets the source send more pieces, if the queue has room. The source is not to blame for the time without room. */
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
    transfer.offered = { offer, epoch: this.#ports.epochs.epoch.epoch, pieces: [], missingBytes };
    return true;
  }

  #take(transfer: Transfer, { bytes, isLast, piece }: FrameOf<typeof PIECE>, now: Millis): boolean {
    const { offered } = transfer;
    if (offered === undefined || piece !== transfer.received++) return false;
    if (bytes.length === 0 || bytes.length > offered.missingBytes) return false;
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
