// Brings the state up to date without a DAG: for learners, for observers, and for members that lack the last commit of the epoch before.
//
//   idle ──► asking ──► receiving ──► commits are queued and applied, or a snapshot replaces the state ──► idle
//               └───────────┴──► no offer, a false proof, or silence: the next source
//
// The follower applies nothing before an honest member has attested it.
import { type CommitIndex, concatBytes, type Digest, type MemberNumber, type Millis } from "@quorate/core";
import type { MarkListener } from "../marks.ts";
import type { Batch } from "../observers/relay.ts";
import type { Loop, StateRestore, Ticket } from "../ports.ts";
import type { Keys } from "../supervisor-interface.ts";
import { isProven } from "./attestations.ts";
import type { Ends } from "./ends.ts";
import { type Attested, type Claim, FOLLOW, type Frame, type FrameOf, NO_OFFER, OFFER, type PIECE } from "./frames.ts";
import type { Handover } from "./handover.ts";
import { decodeCommits, type EpochCommit, type EpochPoint, type History, pointOf } from "./history.ts";
import { HOLD_MS } from "./source.ts";

const SILENCE_MS = 5000;
/** A follower that has caught up expects an answer earlier: a source holds a request for a second, and attests within another. */
const HELD_MS_MAX = 2500;
/** The follower changes its source after this time, because a Byzantine source could supply commits too slowly. */
const TURN_MS = 10_000;
/** A Byzantine source could send pieces of a snapshot for ever. Each transfer that takes too long doubles the limit. */
const BYZANTINE_TRANSFER_MS = 600_000;
/** The shortest time for one lap through sources that have nothing. It doubles up to its limit. */
const PAUSE_MS_MIN = 5;
const PAUSE_MS_MAX = 500;
/** A turn applies commits for at most this time. */
const APPLY_MS_MAX = 20;

type Answer = FrameOf<typeof OFFER | typeof NO_OFFER | typeof PIECE>;

interface Transfer {
  readonly id: number;
  readonly source: MemberNumber;
  readonly askedAt: Millis;
  readonly takesState: boolean;
  heardAt: Millis;
  offer: FrameOf<typeof OFFER> | undefined;
  /** The epoch in which the offer was proven, and the size of its commits. */
  epoch: number;
  bytesMax: number;
  piece: number;
  /** For commits. */
  readonly pieces: Uint8Array[];
  bytes: number;
  /** For a state. */
  restore: StateRestore | undefined;
}

/** An answer may have waited in the network, or for a process that was paused. It is at most `HOLD_MS` older than this. */
const sentAt = ({ askedAt }: Transfer, now: Millis): Millis => Math.min(now, askedAt + HOLD_MS);

interface FollowerPorts<T extends Ticket> {
  readonly ends: Ends;
  readonly history: History<T>;
  readonly handover: Handover<T>;
  readonly keys: Keys;
  readonly loop: Loop;
  readonly mark: MarkListener;
  /** The peers that can be sources now, in ascending order. */
  sources(): readonly MemberNumber[];
  /** The key of a removed member may be stolen. So that member is a source only while the epoch cannot begin without it. */
  isBarred(source: MemberNumber): boolean;
  send(to: MemberNumber, frame: Frame): void;
  /** The source was silent, or has sent something false. */
  misbehaved(source: MemberNumber): void;
  verified(batch: Batch, epoch: number): void;
  /** A snapshot has replaced the state durably. */
  restored(index: CommitIndex): void;
}

export class Follower<T extends Ticket> {
  readonly #ports: FollowerPorts<T>;
  /** Proven commits that are not applied, oldest first. */
  #queue: EpochCommit<T>[] = [];
  #transfer: Transfer | undefined;
  #lastId = 0;
  #source: MemberNumber = -1;
  /** The last source that was asked for a snapshot. */
  #stateSource: MemberNumber | undefined;
  #turnEndsAt: Millis = Number.NEGATIVE_INFINITY;
  /** Transfers without a result since the last one with a result, and whether a source lacked the commits. */
  #failures = 0;
  #isGone = false;
  /** The sources whose last answer since the last snapshot was that they lack the commits. */
  readonly #lacking = new Set<MemberNumber>();
  #lapAt: Millis | undefined;
  #pauseUntil: Millis = 0;
  #stateMsMax: Millis = BYZANTINE_TRANSFER_MS;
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

  get isRestoring(): boolean {
    return this.#transfer?.restore !== undefined;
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
   * Byzantine source could supply one old commit in each turn.
   */
  get needsState(): boolean {
    const { fault, members } = this.#ports.ends.epoch;
    const stake = members.reduce((sum, { number, stake }) => sum + (this.#lacking.has(number) ? stake : 0), 0);
    if (fault.byzantine > 0 && stake > fault.byzantine) return true;
    return this.#isGone && this.#failures >= this.#ports.sources().length;
  }

  /** The last commit that the follower need not fetch. */
  get #index(): CommitIndex {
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
  }

  /** Ends the transfer, and drops the commits that are not begun. */
  stop(): void {
    this.#transfer?.restore?.abort();
    this.#transfer = undefined;
    this.#queue = this.#queue.filter((commit) => commit === this.#ports.history.partial);
    this.#succeeded(false);
    this.#lacking.clear();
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
        if (loop.now() >= endsAt) return true;
        handover.attach(commit);
        const progress = history.apply(commit);
        if (progress !== "done") return progress === "working";
      }
      handover.applied(commit);
      this.#queue.shift();
    }
    this.currentAt = Math.max(this.currentAt, this.#queuedCurrentAt);
    return false;
  }

  /** Asks for the commits up to `until`, unless a transfer is under way or commits are queued. */
  run(now: Millis, until: CommitIndex): void {
    const transfer = this.#transfer;
    if (transfer !== undefined && this.#ports.isBarred(transfer.source)) this.#failed(now);
    else if (transfer !== undefined && now >= this.#deadlineOf(transfer)) {
      if (transfer.restore !== undefined && now < transfer.heardAt + SILENCE_MS) this.#stateMsMax *= 2;
      this.#isNewest = false;
      this.#ports.misbehaved(transfer.source);
      this.#failed(now);
    }
    if (this.#transfer === undefined && !this.hasCommits && now >= this.#pauseUntil) this.#ask(now, until);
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
      if (!answer.isGone && !this.isDiscarded) this.#queuedCurrentAt = sentAt(transfer, now) - answer.ageMs;
      this.#isGone ||= answer.isGone;
      this.#isNewest = !answer.isGone && this.#index > 0;
      this.#failed(now);
    } else if (!(answer.kind === OFFER ? this.#accept(transfer, answer) : this.#take(transfer, answer, now))) {
      this.#ports.mark("follower-refused", { member: from });
      this.#ports.misbehaved(from);
      this.#failed(now);
    }
  }

  /** Whether an honest member has attested the claim. */
  isProven({ claim, signatures }: Attested): boolean {
    return isProven(this.#ports.ends, this.#ports.keys, claim, signatures);
  }

  /** Whether commits with this hash are those of the claim. */
  isClaimed(claim: Claim, digest: Digest): boolean {
    return digest === claim.digest;
  }

  #deadlineOf({ askedAt, bytes, heardAt, offer, restore }: Transfer): Millis {
    if (offer === undefined && this.#isNewest) return askedAt + HELD_MS_MAX;
    if (this.#ports.ends.epoch.fault.byzantine === 0) return heardAt + SILENCE_MS;
    // Commits must arrive at 100 bytes in a millisecond.
    return Math.min(heardAt + SILENCE_MS, askedAt + (restore ? this.#stateMsMax : TURN_MS + bytes / 100));
  }

  #ask(now: Millis, until: CommitIndex): void {
    const { send } = this.#ports;
    const sources = this.#ports.sources();
    if (sources.length === 0) return;
    // Another source may still have the commits, which cost less than a snapshot.
    const takesState = this.#index === 0 || this.needsState;
    // Snapshots have their own rotation. Otherwise a Byzantine source could supply each one, and always an old or a false one.
    const lastAsked = takesState ? this.#stateSource : undefined;
    if (lastAsked !== undefined || now >= this.#turnEndsAt || !sources.includes(this.#source)) {
      this.#source = sources.find((member) => member > (lastAsked ?? this.#source)) ?? sources[0]!;
      this.#turnEndsAt = now + TURN_MS;
    }
    if (takesState) this.#stateSource = this.#source;
    this.#lapAt ??= now;
    const [id, source] = [++this.#lastId, this.#source];
    const content = { offer: undefined, epoch: 0, bytesMax: 0, piece: 0, pieces: [], bytes: 0, restore: undefined };
    this.#transfer = { id, source, askedAt: now, heardAt: now, takesState, ...content };
    send(source, {
      kind: FOLLOW,
      id,
      piece: 0,
      index: this.#index,
      until: Number.isFinite(until) ? until : 0,
      takesState,
      waits: this.#isNewest,
    });
  }

  #accept(transfer: Transfer, offer: FrameOf<typeof OFFER>): boolean {
    const { ends, history } = this.#ports;
    const all = [offer, ...offer.later];
    const isState = offer.claim.first === 0;
    // The claims that a feeder passes on may overlap, and may begin with commits that are applied.
    const fits = ({ claim: { first, last } }: Attested, at: number): boolean => {
      const before = all[at - 1]?.claim.last ?? this.#index;
      return (
        last > before && (isState ? transfer.takesState && at === 0 : first > 0 && first <= before + 1 && before > 0)
      );
    };
    if (transfer.offer !== undefined || !all.every(fits) || !all.every((each) => this.isProven(each))) return false;
    transfer.offer = offer;
    transfer.epoch = ends.epoch.epoch;
    transfer.bytesMax = all.reduce((sum, { claim }) => sum + claim.bytes, 0);
    if (isState) transfer.restore = history.restore();
    return true;
  }

  #take(transfer: Transfer, { bytes, isLast, piece }: FrameOf<typeof PIECE>, now: Millis): boolean {
    const { id, offer, restore, source } = transfer;
    if (offer === undefined || piece !== transfer.piece++ || (bytes.length === 0 && !isLast)) return false;
    transfer.bytes += bytes.length;
    if (restore !== undefined) restore.write(bytes);
    else if (transfer.bytes > transfer.bytesMax) return false;
    else transfer.pieces.push(bytes);
    if (!isLast) {
      this.#ports.send(source, {
        kind: FOLLOW,
        id,
        piece: transfer.piece,
        index: 0,
        until: 0,
        takesState: false,
        waits: false,
      });
      return true;
    }
    transfer.restore = undefined;
    if (
      !(restore === undefined
        ? this.#queueCommits([offer, ...offer.later], transfer)
        : this.#replaceState(offer.claim, restore, transfer.epoch))
    )
      return false;
    // The source of a snapshot has the commits after it.
    if (restore !== undefined) this.#turnEndsAt = now + TURN_MS;
    this.#transfer = undefined;
    if (offer.isNewest) this.#queuedCurrentAt = sentAt(transfer, now) - offer.ageMs;
    this.#succeeded(offer.isNewest);
    return true;
  }

  #queueCommits(claims: readonly Attested[], { epoch, pieces }: Transfer): boolean {
    const all = pieces.length === 1 ? pieces[0]! : concatBytes(pieces);
    let at = 0;
    for (const { claim, signatures } of claims) {
      const bytes = all.subarray(at, (at += claim.bytes));
      const decoded = decodeCommits<T>(this.#ports.keys, claim, bytes);
      if (decoded === undefined || !this.isClaimed(claim, decoded.digest)) return false;
      this.add(decoded.commits);
      this.#ports.verified({ claim, signatures, bytes }, epoch);
    }
    return true;
  }

  #replaceState(claim: Claim, restore: StateRestore, epoch: number): boolean {
    if (!restore.finish(claim.last, claim.digest)) return false;
    this.restoredAt = pointOf(claim);
    this.restoredIn = epoch;
    this.#lacking.clear();
    this.isDiscarded = false;
    this.#ports.restored(claim.last);
    this.#ports.handover.abandon();
    this.#ports.mark("follower-snapshot-restored", { commit: claim.last });
    return true;
  }

  #succeeded(isNewest: boolean): void {
    this.#failures = 0;
    this.#isGone = false;
    this.#isNewest = isNewest;
    this.#pauseUntil = 0;
    this.#lapAt = undefined;
  }

  #failed(now: Millis): void {
    this.#transfer?.restore?.abort();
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
