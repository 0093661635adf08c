// Supplies followers with commits, or with a snapshot if the history lacks the commits. Each follower has one transfer. An observer
// cannot attest, so it supplies only commits whose proof it has received.
//
//   waiting ──► attesting ──► sending: an offer with its proof, then one piece for each request
//      └────────────┴──► no offer
import { type CommitIndex, concatBytes, type MemberNumber, type Millis, type Signatures } from "@quorate/core";
import type { MarkListener } from "../marks.ts";
import type { Relay } from "../observers/relay.ts";
import type { StateSnapshot, Ticket } from "../ports.ts";
import type { SupervisedMachine } from "../supervisor-interface.ts";
import { replayMs } from "../sync/state-transfer.ts";
import { ATTEST_MS_MAX, Collection, type CollectorPorts, statementOf, suffices } from "./attestations.ts";
import {
  type ATTESTATION,
  type Attested,
  type Claim,
  type FOLLOW,
  type FrameOf,
  NO_OFFER,
  OFFER,
  PIECE,
} from "./frames.ts";
import { type EpochPoint, type History, STILL_MS } from "./history.ts";

/** A member that runs its epoch holds a request for so long, until it has a new commit. */
export const HOLD_MS: Millis = 1000;
/** Shortest times between two offers, two snapshots and two pieces for one follower. */
const OFFER_EVERY_MS = 10;
const STATE_EVERY_MS = 500;
const PIECE_EVERY_MS = 5;
const PIECE_BYTES = 512 * 1024;
/** After a larger offer, the follower waits longer for the next one. */
const OFFERED_BYTES_PER_MS = 128 * 1024;
/** A transfer ends if the follower asks for no piece in this time. */
const IDLE_MS = 30_000;
/** Further replicas that are no members wait for their snapshot. */
const SNAPSHOTS_MAX = 16;
const NO_BYTES = new Uint8Array(0);

type Request = FrameOf<typeof FOLLOW>;

interface Content extends StateSnapshot {
  readonly claim: Claim;
  readonly later?: readonly Attested[];
  readonly isNewest: boolean;
}

interface Attesting {
  readonly kind: "attesting";
  readonly content: Content;
  readonly collection: Collection;
}

type Stage =
  | { readonly kind: "waiting" }
  | Attesting
  /** `next` is the piece that follows. It is read ahead, so that each piece can say whether it is the last one. */
  | { readonly kind: "sending"; readonly content: Content; next: Uint8Array; piece: number; isWanted: boolean };

interface Transfer {
  readonly request: Request;
  stage: Stage;
  /** When the stage began, or sent its last piece. */
  since: Millis;
}

/** A member that takes a snapshot needs the blocks since then. */
interface Pin {
  readonly index: CommitIndex;
  readonly openedAt: Millis;
  until: Millis;
  /** The pin ends when the weight of all commits passes this value. */
  weightMax: number;
}

interface SourcePorts<T extends Ticket> extends CollectorPorts {
  readonly history: History<T>;
  readonly machine: SupervisedMachine<T>;
  readonly mark: MarkListener;
  readonly retainedBytesMax: number;
  /** The position of the present state; undefined without a runtime. */
  at(): EpochPoint | undefined;
  isRunning(): boolean;
  /** Time since this replica was last known to be up to date. */
  ageMs(): Millis;
  /** Defined on an observer. */
  relay(): Relay | undefined;
}

export class Source<T extends Ticket> {
  readonly #ports: SourcePorts<T>;
  readonly #transfers = new Map<MemberNumber, Transfer>();
  /** By follower: the earliest times of its next offer and its next snapshot. */
  readonly #allowed = new Map<MemberNumber, { offerAt: Millis; stateAt: Millis }>();
  readonly #pins = new Map<MemberNumber, Pin>();
  wakeAt: Millis = Number.POSITIVE_INFINITY;
  /** A transfer waits for a commit. */
  isWaiting = false;

  constructor(ports: SourcePorts<T>) {
    this.#ports = ports;
  }

  /** The log must keep the blocks after this commit. */
  pinnedIndex(now: Millis): CommitIndex {
    let least = Number.POSITIVE_INFINITY;
    for (const [follower, { index, until, weightMax }] of this.#pins) {
      if (now < until && this.#ports.history.totalWeight <= weightMax) least = Math.min(least, index);
      else this.#pins.delete(follower);
    }
    return least;
  }

  requested(from: MemberNumber, request: Request, now: Millis): void {
    const transfer = this.#transfers.get(from);
    if (request.piece === 0) {
      this.end(from);
      this.#transfers.set(from, { request, stage: { kind: "waiting" }, since: now });
    } else if (transfer?.request.id === request.id && transfer.stage.kind === "sending")
      transfer.stage.isWanted = request.piece === transfer.stage.piece;
  }

  attested(from: MemberNumber, frame: FrameOf<typeof ATTESTATION>): void {
    for (const { stage } of this.#transfers.values())
      if (stage.kind === "attesting") stage.collection.take(from, frame);
  }

  /** Ends the transfer of a follower, if there is one. */
  end(follower: MemberNumber): void {
    const stage = this.#transfers.get(follower)?.stage;
    if (stage !== undefined && stage.kind !== "waiting") stage.content.close();
    this.#transfers.delete(follower);
  }

  close(): void {
    for (const follower of this.#transfers.keys()) this.end(follower);
  }

  /** `isNoted`: all members have kept a claim about the present state. */
  run(now: Millis, isNoted = false): void {
    this.wakeAt = Number.POSITIVE_INFINITY;
    this.isWaiting = false;
    for (const [follower, transfer] of this.#transfers) {
      if (transfer.stage.kind === "waiting") this.#choose(follower, transfer, now, isNoted);
      if (transfer.stage.kind === "attesting") this.#offer(follower, transfer, transfer.stage, now);
      if (transfer.stage.kind === "sending") this.#sendPiece(follower, transfer, transfer.stage, now);
    }
  }

  /** Whether the time has come. If not, the source wakes then. */
  #isDue(at: Millis, now: Millis): boolean {
    if (now < at) this.wakeAt = Math.min(this.wakeAt, at);
    return now >= at;
  }

  #choose(follower: MemberNumber, transfer: Transfer, now: Millis, isNoted: boolean): void {
    const { at, history, isRunning, relay } = this.#ports;
    const { index, takesState, until, waits } = transfer.request;
    const allowed = this.#allowed.get(follower) ?? { offerAt: now, stateAt: now };
    this.#allowed.set(follower, allowed);
    if (!this.#isDue(allowed.offerAt, now)) return;
    if (index >= history.index) {
      if (!waits || !isRunning() || this.#isDue(transfer.since + HOLD_MS, now)) this.#refuse(follower, transfer, false);
      else this.isWaiting = true;
      return;
    }
    if (relay() !== undefined) {
      // A commit that is not applied yet may remove the follower.
      if (relay()!.last > history.index) this.isWaiting = true;
      else allowed.offerAt = now + OFFER_EVERY_MS + this.#passOn(follower, transfer, relay()!) / OFFERED_BYTES_PER_MS;
      return;
    }
    // The first state of a cluster may be a backup that the follower lacks. The new members may be too few to attest the last commits.
    const needsState = index === 0 || (takesState && this.#isAtEnd);
    const last = needsState ? undefined : history.lastOfClaim(index + 1, until === 0 ? history.index : until);
    if (last !== undefined) {
      const claim = history.claim({ first: index + 1, last }, undefined)!;
      const pieces = piecesOf(history.encode(claim));
      allowed.offerAt = now + OFFER_EVERY_MS + claim.bytes / OFFERED_BYTES_PER_MS;
      this.#attest(transfer, { claim, isNewest: last === history.index, pieces, close: () => undefined }, now);
    } else if (!takesState) this.#refuse(follower, transfer, true);
    else if (!this.#hasRoomForState(follower)) this.isWaiting = true;
    else if (this.#isDue(allowed.stateAt, now) && !history.partial && this.#isAttestable(now, isNoted)) {
      allowed.stateAt = now + STATE_EVERY_MS;
      const noted = isNoted && !this.#isAtEnd ? history.claim({ first: 0, last: history.index }, undefined) : undefined;
      const claim = noted ?? history.stateClaim(this.#isAtEnd ? undefined : at());
      this.#openState(follower, transfer, claim, now);
    } else this.isWaiting = true;
  }

  /** Returns the size of the offer. */
  #passOn(follower: MemberNumber, transfer: Transfer, relay: Relay): number {
    const { history } = this.#ports;
    const { index, until } = transfer.request;
    const batches = index === 0 ? [] : relay.after(index, Math.min(history.index, until || history.index));
    const [first, ...later] = batches;
    const bytes = concatBytes(batches.map((batch) => batch.bytes));
    if (first === undefined) this.#refuse(follower, transfer, true);
    else {
      const isNewest = batches.at(-1)!.claim.last >= history.index;
      const content = { claim: first.claim, later, isNewest, pieces: piecesOf(bytes), close: () => undefined };
      this.#beginSending(follower, transfer, content, first.signatures);
    }
    return bytes.length;
  }

  #hasRoomForState(follower: MemberNumber): boolean {
    const open = [...this.#transfers.values()].filter(
      ({ stage }) => stage.kind !== "waiting" && stage.content.claim.first === 0,
    );
    return open.length < SNAPSHOTS_MAX || this.#ports.ends.epoch.members.some(({ number }) => number === follower);
  }

  get #isAtEnd(): boolean {
    const { ends, history } = this.#ports;
    return ends.last?.next.start === history.index;
  }

  /** Whether the present state needs no other signature, or the other members can give theirs. */
  #isAttestable(now: Millis, isNoted: boolean): boolean {
    const { epoch, self } = this.#ports.ends;
    const isHonestAlone = (self?.stake ?? 0) > epoch.fault.byzantine;
    return isHonestAlone || isNoted || this.#isAtEnd || this.#isDue(this.#ports.history.appliedAt + 2 * STILL_MS, now);
  }

  #openState(follower: MemberNumber, transfer: Transfer, claim: Claim, now: Millis): void {
    const { ends, history, machine, mark, retainedBytesMax } = this.#ports;
    mark("follower-snapshot-served", { member: follower, commit: claim.last });
    if (ends.epoch.members.some(({ number }) => number === follower)) {
      const weightMax = history.totalWeight + retainedBytesMax;
      this.#pins.set(follower, { index: claim.last, openedAt: now, until: now + IDLE_MS, weightMax });
    }
    this.#attest(transfer, { ...machine.snapshot(), claim, isNewest: false }, now);
  }

  #attest(transfer: Transfer, content: Content, now: Millis): void {
    const { ends, keys } = this.#ports;
    const { claim } = content;
    const question = { topic: "log", first: claim.first, last: claim.last } as const;
    const collection = new Collection(this.#ports, question, statementOf(keys, ends.epochOf(claim.last), claim));
    transfer.stage = { kind: "attesting", content, collection };
    transfer.since = now;
    if (!suffices(ends, claim, collection.signatures)) collection.ask();
  }

  #offer(
    follower: MemberNumber,
    transfer: Transfer,
    { collection: { signatures }, content }: Attesting,
    now: Millis,
  ): void {
    if (suffices(this.#ports.ends, content.claim, signatures))
      this.#beginSending(follower, transfer, content, signatures);
    else if (this.#isDue(transfer.since + ATTEST_MS_MAX, now)) this.#refuse(follower, transfer, true);
  }

  #beginSending(follower: MemberNumber, transfer: Transfer, content: Content, signatures: Signatures): void {
    const { claim, isNewest, later = [], pieces } = content;
    const { ageMs, send } = this.#ports;
    send(follower, { kind: OFFER, id: transfer.request.id, claim, signatures, later, isNewest, ageMs: ageMs() });
    transfer.stage = { kind: "sending", content, next: pieces.next().value ?? NO_BYTES, piece: 0, isWanted: true };
    transfer.since = Number.NEGATIVE_INFINITY;
  }

  #sendPiece(
    follower: MemberNumber,
    transfer: Transfer,
    stage: Extract<Stage, { kind: "sending" }>,
    now: Millis,
  ): void {
    if (!stage.isWanted) {
      if (this.#isDue(transfer.since + IDLE_MS, now)) this.end(follower);
      return;
    }
    if (!this.#isDue(transfer.since + PIECE_EVERY_MS, now)) return;
    const { done, value } = stage.content.pieces.next();
    const { next: bytes, piece } = stage;
    this.#ports.send(follower, { kind: PIECE, id: transfer.request.id, piece, isLast: done === true, bytes });
    Object.assign(stage, { next: value, piece: piece + 1, isWanted: false });
    transfer.since = now;
    const pin = stage.content.claim.first === 0 ? this.#pins.get(follower) : undefined;
    if (pin !== undefined) {
      pin.until = now + replayMs(done === true ? now - pin.openedAt : 0);
      pin.weightMax += 2 * bytes.length;
    }
    if (done === true) this.end(follower);
    else this.#isDue(now + IDLE_MS, now);
  }

  #refuse(follower: MemberNumber, { request }: Transfer, isGone: boolean): void {
    this.#ports.send(follower, { kind: NO_OFFER, id: request.id, isGone, ageMs: this.#ports.ageMs() });
    this.end(follower);
  }
}

function* piecesOf(bytes: Uint8Array): Generator<Uint8Array, undefined> {
  for (let at = 0; at < bytes.length; at += PIECE_BYTES) yield bytes.subarray(at, at + PIECE_BYTES);
}
