// Supplies followers with commits. Each follower has one stream. An observer cannot attest, so it supplies only commits whose proof
// it has received.
//
//   waiting ──► attesting ──► sending: an offer with its proof, then its pieces ──► waiting, until the follower has caught up
//      └────────────┴──► no offer
//
// An honest follower rarely asks for a commit twice. So repeated requests have their own, small budget of time.
import { type CommitIndex, concatBytes, type MemberNumber, type Millis } from "@quorate/core";
import { BudgetQueue, TimeBudget } from "../budget.ts";
import { type ATTESTATION, type FOLLOW, NO_OFFER, OFFER, PIECE } from "../frame-kinds.ts";
import type { Loop, Ticket } from "../ports.ts";
import {
  ATTEST_BURST_MS,
  ATTEST_EVERY_MS,
  ATTEST_MS_MAX,
  Collection,
  type CollectorPorts,
  statementOf,
  suffices,
} from "./attestations.ts";
import type { Attested, Claim, FrameOf } from "./frames.ts";
import type { History } from "./history.ts";
import type { Relay } from "./relay.ts";

/**
 * The maximum time for which a member delays its answer to a follower that asks for a commit that does not exist yet. A member
 * waits for the commit only while it is running the protocol of its epoch.
 */
export const HOLD_MS: Millis = 1000;
/** The shortest time between two batches of commits that a source sends to one follower. */
const OFFER_EVERY_MS = 10;
/** The size of each piece of an offer, except the last one. */
export const PIECE_BYTES: number = 256 * 1024;
/**
 * The maximum number of data frames (pieces) that a source has sent and its follower has not acknowledged. This many pieces fill
 * at most half of a link's send queue.
 */
const WINDOW_PIECES = 32;
/**
 * The rate limit, in bytes per millisecond, for the commits that a source sends to one follower. After each batch of commits, the
 * source pauses for the batch's size divided by this rate, in addition to the fixed pause `OFFER_EVERY_MS`.
 */
const OFFERED_BYTES_PER_MS = 128 * 1024;
/**
 * The time after which a source ends a stream of commits, and the follower must ask again. This lets the follower change its
 * source without losing data in transit.
 */
const STREAM_MS = 5000;
/** The time after which a stream of commits is closed if the follower acknowledges no data. */
const IDLE_MS = 30_000;
/**
 * The fraction of its time that a source may spend on preparing commits that a follower has not requested before.
 * `REPEATED_SHARE` is the fraction for commits that the follower requests again.
 */
const NEW_SHARE = 1 / 2;
const REPEATED_SHARE = 1 / 8;

type Request = FrameOf<typeof FOLLOW>;

interface Content {
  readonly bytes: Uint8Array;
  readonly isNewest: boolean;
}

type Stage =
  | { readonly kind: "waiting" }
  | ({ readonly kind: "attesting"; readonly claim: Claim; readonly collection: Collection } & Content)
  | { readonly kind: "sending"; rest: Uint8Array; readonly isLast: boolean };

interface Stream {
  readonly request: Request;
  readonly startedAt: Millis;
  /** The last commit that the follower already has, or that the source has announced to it in this stream. */
  index: CommitIndex;
  /** The number of data frames (pieces) sent. `confirmed` is the number that the follower has acknowledged. */
  sent: number;
  confirmed: number;
  stage: Stage;
  /**
   * The time at which this stream of commits entered its current `stage`, or at which it last sent a data frame to the follower.
   */
  since: Millis;
}

interface SourcePorts<T extends Ticket> extends CollectorPorts {
  readonly history: History<T>;
  readonly loop: Loop;
  isRunning(): boolean;
  /** Returns the time since this replica was last known to be up to date. */
  ageMs(): Millis;
  /** Returns the store of verified commits if this replica is an observer, and otherwise undefined. */
  relay(): Relay | undefined;
}

export class Source<T extends Ticket> {
  readonly #ports: SourcePorts<T>;
  readonly #streams = new Map<MemberNumber, Stream>();
  /** For each follower, the earliest time at which it may be sent the next batch of commits. */
  readonly #allowedAt = new Map<MemberNumber, Millis>();
  /**
   * For each follower, the highest commit that this source has prepared for sending to it. If the follower asks for an earlier
   * commit, it is repeating a request. The time for serving such requests is limited by a separate budget, `#repeated`.
   */
  readonly #reached = new Map<MemberNumber, CommitIndex>();
  readonly #new: TimeBudget;
  readonly #repeated: TimeBudget;
  readonly #queue = new BudgetQueue();
  wakeAt: Millis = Number.POSITIVE_INFINITY;
  /**
   * Whether the request of a follower is waiting for this replica to apply another commit. If so, the supervisor must run this
   * source again after the next commit.
   */
  isWaiting = false;

  constructor(ports: SourcePorts<T>) {
    this.#ports = ports;
    this.#new = new TimeBudget(ports.loop, NEW_SHARE, ATTEST_BURST_MS);
    this.#repeated = new TimeBudget(ports.loop, REPEATED_SHARE, ATTEST_BURST_MS);
  }

  requested(from: MemberNumber, request: Request, now: Millis): void {
    const stream = this.#streams.get(from);
    const { id, index, piece } = request;
    if (piece === 0)
      this.#streams.set(from, {
        request,
        startedAt: now,
        index,
        sent: 0,
        confirmed: 0,
        stage: { kind: "waiting" },
        since: now,
      });
    else if (stream?.request.id === id) stream.confirmed = Math.min(piece, stream.sent);
  }

  attested(from: MemberNumber, frame: FrameOf<typeof ATTESTATION>): void {
    for (const { stage } of this.#streams.values()) if (stage.kind === "attesting") stage.collection.take(from, frame);
  }

  /** Ends the stream of commits that this source sends to a follower, if there is one. */
  end(follower: MemberNumber): void {
    this.#streams.delete(follower);
  }

  run(now: Millis): void {
    this.wakeAt = Number.POSITIVE_INFINITY;
    this.isWaiting = false;
    for (const [follower, stream] of this.#queue.sorted(this.#streams)) {
      if (stream.stage.kind === "waiting") this.#choose(follower, stream, now);
      if (stream.stage.kind === "attesting") this.#awaitProof(follower, stream, stream.stage, now);
      if (stream.stage.kind === "sending") this.#sendPieces(follower, stream, stream.stage, now);
    }
  }

  /** The maximum number of data frames (pieces) that may be sent to a follower without its acknowledgement. */
  get windowPieces(): number {
    return WINDOW_PIECES;
  }

  /** Whether the time `at` has been reached. If not, schedules a wake-up for that time. */
  #isDue(at: Millis, now: Millis): boolean {
    if (now < at) this.wakeAt = Math.min(this.wakeAt, at);
    return now >= at;
  }

  #choose(follower: MemberNumber, stream: Stream, now: Millis): void {
    const { epochs, history, isRunning, loop } = this.#ports;
    const { index, request } = stream;
    const relay = this.#ports.relay();
    const until = Math.min(history.index, request.until || history.index);
    if (!this.#isDue(this.#allowedAt.get(follower) ?? now, now)) return;
    if (index >= history.index) {
      if (!request.waits || !isRunning() || this.#isDue(stream.since + HOLD_MS, now))
        this.#refuse(follower, stream, false);
      else this.isWaiting = true;
      return;
    }
    // A commit that is not applied yet may remove the follower.
    if (relay !== undefined && relay.last > history.index) {
      this.isWaiting = true;
      return;
    }
    const reached = this.#reached.get(follower) ?? 0;
    const budget = index < reached ? this.#repeated : this.#new;
    if (!this.#queue.admits(follower, budget, now)) {
      this.wakeAt = Math.min(this.wakeAt, budget.dueAt);
      return;
    }
    const startedAt = loop.now();
    const bytes = relay ? this.#passOn(follower, stream, relay, until, now) : this.#attest(stream, until, now);
    const { stage } = stream;
    this.#reached.set(follower, Math.max(reached, stage.kind === "attesting" ? stage.claim.last : stream.index));
    // Other members drop requests that come faster than they attest.
    const hasAsked = stage.kind === "attesting" && !suffices(epochs, stage.collection.signatures);
    budget.charge(startedAt, hasAsked ? ATTEST_EVERY_MS / budget.share : 0);
    if (bytes === undefined) this.#refuse(follower, stream, true);
    else this.#allowedAt.set(follower, now + OFFER_EVERY_MS + bytes / OFFERED_BYTES_PER_MS);
  }

  /**
   * Offers a follower the next commits from `relay`, in which an observer keeps the commits that it has received together with
   * the members' signatures for them. Only an observer uses this method. Returns the size of the commits in bytes, or undefined
   * if `relay` no longer has them.
   */
  #passOn(follower: MemberNumber, stream: Stream, relay: Relay, until: CommitIndex, now: Millis): number | undefined {
    const batches = relay.after(stream.index, until);
    if (batches.length === 0) return undefined;
    const bytes = concatBytes(batches.map((batch) => batch.bytes));
    this.#offer(
      follower,
      stream,
      batches,
      { bytes, isNewest: batches.at(-1)!.claim.last >= this.#ports.history.index },
      now,
    );
    return bytes.length;
  }

  /**
   * Prepares the next commits for a follower, and starts to collect the members' signatures that prove them. Returns their size
   * in bytes, or undefined if this replica no longer has these commits in memory.
   */
  #attest(stream: Stream, until: CommitIndex, now: Millis): number | undefined {
    const { epochs, history, keys } = this.#ports;
    const first = stream.index + 1;
    const last = history.lastOfClaim(first, until);
    if (last === undefined) return undefined;
    const claim = history.claim({ first, last })!;
    const collection = new Collection(
      this.#ports,
      { topic: "log", first, last },
      statementOf(keys, epochs.epochOf(last), claim),
    );
    stream.stage = {
      kind: "attesting",
      claim,
      collection,
      bytes: history.encode(claim),
      isNewest: last === history.index,
    };
    stream.since = now;
    if (!suffices(epochs, collection.signatures)) collection.ask();
    return claim.bytes;
  }

  #awaitProof(follower: MemberNumber, stream: Stream, stage: Extract<Stage, { kind: "attesting" }>, now: Millis): void {
    const { signatures } = stage.collection;
    if (suffices(this.#ports.epochs, signatures))
      this.#offer(follower, stream, [{ claim: stage.claim, signatures }], stage, now);
    else if (this.#isDue(stream.since + ATTEST_MS_MAX, now)) this.#refuse(follower, stream, true);
  }

  #offer(
    follower: MemberNumber,
    stream: Stream,
    claims: readonly Attested[],
    { bytes, isNewest }: Content,
    now: Millis,
  ): void {
    const { ageMs, send } = this.#ports;
    const { id, until } = stream.request;
    const { claim, signatures } = claims[0]!;
    stream.index = claims.at(-1)!.claim.last;
    const isLast = isNewest || (until > 0 && stream.index >= until) || now >= stream.startedAt + STREAM_MS;
    send(follower, { kind: OFFER, id, claim, signatures, later: claims.slice(1), isNewest, isLast, ageMs: ageMs() });
    stream.stage = { kind: "sending", rest: bytes, isLast };
    stream.since = now;
  }

  #sendPieces(follower: MemberNumber, stream: Stream, stage: Extract<Stage, { kind: "sending" }>, now: Millis): void {
    while (stage.rest.length > 0 && stream.sent - stream.confirmed < this.windowPieces) {
      const bytes = stage.rest.subarray(0, PIECE_BYTES);
      stage.rest = stage.rest.subarray(bytes.length);
      this.#ports.send(follower, {
        kind: PIECE,
        id: stream.request.id,
        piece: stream.sent++,
        isLast: stage.rest.length === 0,
        bytes,
      });
      stream.since = now;
    }
    if (stage.rest.length > 0 ? this.#isDue(stream.since + IDLE_MS, now) : stage.isLast) this.end(follower);
    else if (stage.rest.length === 0) {
      stream.stage = { kind: "waiting" };
      this.wakeAt = Math.min(this.wakeAt, this.#allowedAt.get(follower)!);
    }
  }

  #refuse(follower: MemberNumber, { request }: Stream, isGone: boolean): void {
    this.#ports.send(follower, { kind: NO_OFFER, id: request.id, isGone, ageMs: this.#ports.ageMs() });
    this.end(follower);
  }
}
