// Transfers a snapshot to a member that is too far behind for a catch-up. The receiver requests one piece at a time, so
// a failed link costs one piece. It restores the snapshot only if more than f stake reports the same digest.
//
//   receiver: none ──► copying ──► confirmed and complete: the state is replaced ──► the blocks since then are fetched
//                         └──► refused or abandoned: `CatchUp` chooses the next source
//
// A restart during the copy discards the copy. Afterwards, a checkpoint in the log lets a restart continue from the new
// state.
import { type AuthorIndex, type CommitIndex, type Digest, honestStake, type Millis, type Round } from "@quorate/core";
import type { EpochCore } from "../core.ts";
import type { MarkListener } from "../marks.ts";
import { DIGEST_REQUEST, type Message, STATE, STATE_REQUEST } from "../messages.ts";
import type { CommitPoint } from "../order/commit.ts";
import type { StateMachine, StateRestore, StateSnapshot } from "../ports.ts";
import type { Budgets } from "./budgets.ts";

type Send = (to: AuthorIndex, message: Message) => void;
type StateMessage = Extract<Message, { kind: typeof STATE }>;

/** A snapshot is closed if its receiver asks for no new piece in this time. */
const IDLE_MS = 30_000;
/** Shortest time between two pieces for one member. To read and encrypt a piece blocks the source for a millisecond or two. */
const PIECE_EVERY_MS = 20;
const RETRY_MS = 1000;
/** The receiver abandons a source that is silent for this time. */
const SILENCE_MS = 5000;
/** A Byzantine source could send pieces for ever. Each transfer that takes too long doubles the limit of the next one. */
const BYZANTINE_TRANSFER_MS = 600_000;
const NO_BYTES = new Uint8Array(0);

/**
 * How long the source keeps the blocks since a snapshot whose transfer took `stateMs`. A receiver that needs longer for
 * the blocks than for the snapshot cannot catch up.
 */
export function replayMs(stateMs: Millis): Millis {
  return Math.max(IDLE_MS, stateMs);
}

interface Served {
  readonly snapshot: StateSnapshot;
  readonly point: CommitPoint;
  readonly digest: Digest;
  /** The last piece that was sent: sent again if it was lost. */
  last: StateMessage | undefined;
  readonly openedAt: Millis;
  sentAt: Millis;
  /** The piece that the receiver has requested and not received. */
  wanted: "next" | "last" | undefined;
  /** The log keeps the blocks since the snapshot until this time. Only a new piece extends it. */
  keptUntil: Millis;
  /** Bytes that the log may still grow before the transfer ends. */
  retainedBytesLeft: number;
}

interface SourceOptions {
  readonly machine: StateMachine;
  readonly budgets: Budgets;
  readonly mark: MarkListener;
  /** Other members must be able to confirm the digest. */
  readonly onlyAtCheckpoints: boolean;
  readonly retainedBytesMax: number;
}

/** The sender of snapshots. It serves at most one snapshot to each member. */
export class StateSource {
  readonly #options: SourceOptions;
  readonly #send: Send;
  readonly #served = new Map<AuthorIndex, Served>();
  /** Members that wait for a snapshot at the next checkpoint, and the last commit when they asked. */
  readonly #waiting = new Map<AuthorIndex, CommitIndex>();
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(options: SourceOptions, send: Send) {
    this.#options = options;
    this.#send = send;
  }

  /** Lowest anchor round of the snapshots that are being served. */
  get round(): Round {
    let least = Number.POSITIVE_INFINITY;
    for (const { point } of this.#served.values()) least = Math.min(least, point.round);
    return least;
  }

  /** A member asks for a piece. `point`: after the last commit. Returns whether the member now waits for a checkpoint. */
  requested(from: AuthorIndex, piece: number, point: CommitPoint, now: Millis): boolean {
    const served = this.#served.get(from);
    // If the snapshot was closed, a new one begins with piece 0, even if the receiver requested a later piece.
    if (piece === 0 || served === undefined) return this.#begin(from, point, now);
    if (served.last !== undefined && !this.#waiting.has(from))
      served.wanted = piece === served.last.piece + 1 && !served.last.isLast ? "next" : "last";
    return false;
  }

  #begin(member: AuthorIndex, point: CommitPoint, now: Millis): boolean {
    const { budgets, machine, onlyAtCheckpoints } = this.#options;
    if (!budgets.allows(member, "snapshots", now)) return false;
    budgets.charge(member, "snapshots", 1, now);
    // If nothing was committed since the last request, the quorum may depend on this member. No checkpoint will come.
    const isStill = this.#waiting.get(member) === point.index;
    if (onlyAtCheckpoints && !isStill) this.#waiting.set(member, point.index);
    else if (machine.index === point.index) this.#open(member, point, now);
    return this.#waiting.has(member);
  }

  /** Opens snapshots for the waiting members. Call it while the state is at a checkpoint. */
  checkpoint(point: CommitPoint, now: Millis): void {
    for (const member of this.#waiting.keys()) this.#open(member, point, now);
  }

  /** Counts bytes that were appended to the log. */
  appended(bytes: number): void {
    if (this.#served.size > 0) for (const served of this.#served.values()) served.retainedBytesLeft -= bytes;
  }

  run(now: Millis): void {
    this.wakeAt = Number.POSITIVE_INFINITY;
    for (const [member, served] of this.#served) {
      if (served.wanted !== undefined) {
        const sendAt = served.sentAt + PIECE_EVERY_MS;
        if (now >= sendAt) this.#sendPiece(member, served, now);
        else this.wakeAt = Math.min(this.wakeAt, sendAt);
      }
      const isOverBudget = served.retainedBytesLeft < 0;
      if (isOverBudget) this.#options.mark("snapshot-expired", { member, commit: served.point.index });
      if (now < served.keptUntil && !isOverBudget) continue;
      served.snapshot.close();
      this.#served.delete(member);
    }
  }

  close(): void {
    for (const { snapshot } of this.#served.values()) snapshot.close();
    this.#served.clear();
  }

  #open(member: AuthorIndex, point: CommitPoint, now: Millis): void {
    const { machine, mark, retainedBytesMax } = this.#options;
    this.#waiting.delete(member);
    this.#served.get(member)?.snapshot.close();
    this.#served.set(member, {
      snapshot: machine.snapshot(),
      point,
      digest: machine.digest(),
      last: undefined,
      openedAt: now,
      sentAt: Number.NEGATIVE_INFINITY,
      wanted: "next",
      keptUntil: now + IDLE_MS,
      retainedBytesLeft: retainedBytesMax,
    });
    mark("snapshot-served", { member, commit: point.index });
  }

  #sendPiece(to: AuthorIndex, served: Served, now: Millis): void {
    if (served.wanted === "next") this.#readPiece(served, now);
    served.sentAt = now;
    served.wanted = undefined;
    this.#send(to, served.last!);
  }

  #readPiece(served: Served, now: Millis): void {
    const { digest, last, openedAt, point, snapshot } = served;
    const piece = last === undefined ? 0 : last.piece + 1;
    const next = snapshot.pieces.next();
    const isLast = next.done === true;
    const bytes = isLast ? NO_BYTES : next.value;
    served.last = { kind: STATE, piece, isLast, digest, point: piece === 0 ? point : undefined, bytes };
    served.keptUntil = now + (isLast ? replayMs(now - openedAt) : IDLE_MS);
    // A large state takes long to copy, and the log grows meanwhile.
    served.retainedBytesLeft += 2 * bytes.length;
    if (isLast) snapshot.close();
  }
}

interface Transfer {
  readonly from: AuthorIndex;
  readonly startedAt: Millis;
  /** An honest member had reached this commit before the request. An older snapshot is refused. */
  readonly indexMin: CommitIndex;
  restore: StateRestore;
  point: CommitPoint | undefined;
  state: Digest;
  /** The piece that is asked for. */
  piece: number;
  isComplete: boolean;
  /** By member: the reported digest of the checkpoint. The source's digest is computed only from its piece 0. */
  readonly reports: Map<AuthorIndex, Digest>;
  /** When the transfer last made progress. */
  heardAt: Millis;
}

/** The receiver of a snapshot. */
export class StateReceiver {
  readonly #core: EpochCore;
  readonly #machine: StateMachine;
  readonly #budgets: Budgets;
  readonly #digestOf: (point: CommitPoint, state: Digest) => Digest;
  readonly #send: Send;
  #transfer: Transfer | undefined;
  #transferMs: Millis;
  /** By member: the commit of its last keep-alive. */
  readonly #reached = new Map<AuthorIndex, CommitIndex>();
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  /** `digestOf`: the digest that members report for a checkpoint. */
  constructor(
    core: EpochCore,
    { budgets, machine }: { readonly budgets: Budgets; readonly machine: StateMachine },
    digestOf: (point: CommitPoint, state: Digest) => Digest,
    send: Send,
  ) {
    this.#core = core;
    this.#machine = machine;
    this.#budgets = budgets;
    this.#digestOf = digestOf;
    this.#send = send;
    this.#transferMs = core.committee.fault.byzantine === 0 ? Number.POSITIVE_INFINITY : BYZANTINE_TRANSFER_MS;
  }

  get isActive(): boolean {
    return this.#transfer !== undefined;
  }

  reached(member: AuthorIndex, index: CommitIndex): void {
    this.#reached.set(member, index);
  }

  /** The highest commit that more than f linked stake reports. In crash mode, each source serves its newest state. */
  get #indexMin(): CommitIndex {
    const { committee, pace } = this.#core;
    const { fault, stakes, thresholds } = committee;
    if (fault.byzantine === 0) return 0;
    let stake = 0;
    const newestFirst = [...this.#reached].filter(([member]) => pace.linked[member]).sort(([, a], [, b]) => b - a);
    return newestFirst.find(([member]) => (stake += stakes[member]!) >= honestStake(thresholds))?.[1] ?? 0;
  }

  begin(from: AuthorIndex, now: Millis): void {
    this.#transfer = {
      from,
      startedAt: now,
      indexMin: this.#indexMin,
      restore: this.#machine.restore(),
      point: undefined,
      state: "",
      piece: 0,
      isComplete: false,
      reports: new Map(),
      heardAt: now,
    };
    this.#core.mark("snapshot-requested", { member: from, commit: this.#core.log.point.index });
    this.#ask(now);
  }

  #giveUp(mark: "snapshot-refused" | "snapshot-abandoned"): void {
    this.#core.mark(mark, { member: this.#transfer!.from });
    this.abort();
  }

  abort(): void {
    this.#transfer?.restore.abort();
    this.#transfer = undefined;
    this.wakeAt = Number.POSITIVE_INFINITY;
  }

  run(now: Millis): void {
    if (this.#transfer === undefined) return;
    const { heardAt, startedAt } = this.#transfer;
    if (now >= startedAt + this.#transferMs) {
      this.#transferMs *= 2;
      this.#giveUp("snapshot-abandoned");
    } else if (now < this.wakeAt) return;
    else if (now >= heardAt + SILENCE_MS) this.#giveUp("snapshot-abandoned");
    else this.#ask(now);
  }

  received(from: AuthorIndex, message: StateMessage, now: Millis): void {
    const transfer = this.#transfer;
    if (transfer === undefined || transfer.from !== from || transfer.isComplete) return;
    // A source may start again at piece 0. Only a confirmed snapshot extends the timeout and gets further requests.
    const isConfirmed = transfer.point !== undefined && this.isConfirmed(transfer);
    const isFirst = transfer.point === undefined;
    if (message.point !== undefined) {
      if (!this.#beginAt(transfer, message.point, message.digest, now)) return;
    } else if (message.piece !== transfer.piece || !isConfirmed) return;
    if (isConfirmed || isFirst) transfer.heardAt = now;
    transfer.piece = message.piece + 1;
    if (message.isLast) transfer.isComplete = true;
    else transfer.restore.write(message.bytes);
    this.#ask(now);
  }

  /** Takes piece 0. Returns whether the transfer continues. */
  #beginAt(transfer: Transfer, point: CommitPoint, state: Digest, now: Millis): boolean {
    const { from } = transfer;
    if (!this.isAhead(point) || point.index < transfer.indexMin || !this.#budgets.allows(from, "snapshots", now)) {
      this.#giveUp("snapshot-refused");
      return false;
    }
    if (transfer.piece > 0) {
      this.#budgets.charge(from, "snapshots", 1, now);
      transfer.restore.abort();
      transfer.restore = this.#machine.restore();
    }
    transfer.point = point;
    transfer.state = state;
    transfer.reports.clear();
    transfer.reports.set(from, this.#digestOf(point, state));
    return true;
  }

  /** Another member reports the digest of a checkpoint. */
  reported(from: AuthorIndex, checkpoint: CommitIndex, digest: Digest, now: Millis): void {
    const transfer = this.#transfer;
    if (transfer?.point?.index !== checkpoint || from === transfer.from || this.isConfirmed(transfer)) return;
    transfer.reports.set(from, digest);
    if (this.isConfirmed(transfer)) this.#ask(now);
    else if (this.#hasHonest(transfer.reports, (other) => other !== transfer.reports.get(transfer.from)))
      this.#giveUp("snapshot-refused");
  }

  /** Restores a complete and confirmed snapshot. Returns its source, its commit point and the start of the transfer. */
  finish(): { readonly from: AuthorIndex; readonly point: CommitPoint; readonly startedAt: Millis } | undefined {
    const transfer = this.#transfer;
    if (transfer?.point === undefined || !transfer.isComplete || !this.isConfirmed(transfer)) return undefined;
    const { from, point, restore, startedAt, state } = transfer;
    this.#transfer = undefined;
    this.wakeAt = Number.POSITIVE_INFINITY;
    // The commit log may have advanced during the copy.
    if (!this.isAhead(point)) restore.abort();
    else if (restore.finish(point.index, state)) return { from, point, startedAt };
    this.#core.mark("snapshot-refused", { member: from });
    return undefined;
  }

  /**
   * Whether the snapshot is newer than the commit log, and not older than the state. After a restart, the state may be
   * ahead of the commit log.
   */
  isAhead({ index }: CommitPoint): boolean {
    return index > this.#core.log.point.index && index >= this.#machine.index;
  }

  /** Whether an honest member has this state. */
  isConfirmed({ from, reports }: Transfer): boolean {
    return this.#hasHonest(reports, (digest) => digest === reports.get(from));
  }

  #hasHonest(reports: ReadonlyMap<AuthorIndex, Digest>, isMeant: (digest: Digest) => boolean): boolean {
    const { stakes, thresholds } = this.#core.committee;
    let stake = 0;
    for (const [member, digest] of reports) if (isMeant(digest)) stake += stakes[member]!;
    return stake >= honestStake(thresholds);
  }

  #ask(now: Millis): void {
    const transfer = this.#transfer;
    if (transfer === undefined) return;
    this.wakeAt = now + RETRY_MS;
    if (transfer.point === undefined || this.isConfirmed(transfer)) {
      if (!transfer.isComplete) this.#send(transfer.from, { kind: STATE_REQUEST, piece: transfer.piece });
      return;
    }
    for (const [member, isLinked] of this.#core.pace.linked.entries())
      if (isLinked && !transfer.reports.has(member))
        this.#send(member, { kind: DIGEST_REQUEST, checkpoint: transfer.point.index });
  }
}
