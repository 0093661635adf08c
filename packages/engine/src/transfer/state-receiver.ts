// Takes over the state of other members: for a member that is far behind, a learner, a spare or an observer.
//
//   idle ──► searching ──► copying ──► the digest matches: the state is replaced ──► idle
//                ▲────────────┘ too few sources are left, or the digest differs
//
// The old state stays in use until the new one is complete. A false, slow or silent source costs only time.
import type { MemberNumber, Millis } from "@quorate/core";
import type { Claim } from "../epochs/frames.ts";
import type { History } from "../epochs/history.ts";
import { CHUNKS, NO_TARGET, PAGE, PROGRESS } from "../frame-kinds.ts";
import type { Tuning } from "../options.ts";
import type { StateSnapshot, Ticket } from "../ports.ts";
import type { SnapshotProblem, SupervisedMachine, TransferStatus } from "../supervisor-interface.ts";
import { type CopyPorts, StateCopy, type Supply } from "./state-copy.ts";
import { type Answer, type Need, type SearchPorts, type Target, TargetSearch } from "./target-search.ts";

/**
 * How long a source may leave a request unanswered in the first attempt of a state transfer. Each failed attempt doubles the
 * time, up to `SILENCE_MS_MAX`, because a slow link may be the cause.
 */
const SILENCE_MS_MIN: Millis = 5000;
const SILENCE_MS_MAX: Millis = 20_000;
/**
 * The time limit for a state transfer whose sources may all be Byzantine. Such sources could supply chunks slowly, or send an
 * endless manifest. Each attempt that takes too long doubles the limit.
 */
const DOUBTFUL_MS: Millis = 10_000;
/**
 * The time that the receiver of a snapshot allows for each page of the manifest. It abandons the transfer if the pages together
 * are later than that by more than `MANIFEST_DELAY_MS`. Both times double after each attempt that takes too long.
 *
 * The limit applies only if the sources have at most 2f stake. The honest sources may then be too few to prove a page, so
 * Byzantine sources can delay each page.
 */
const PAGE_MS: Millis = 1000;
const MANIFEST_DELAY_MS: Millis = 5000;
/**
 * The pause before the next attempt, after the state machine has refused a copied snapshot. An immediate retry would be useless
 * if the cause is a full disk.
 */
const PAUSE_MS: Millis = 1000;
export const REPORT_EVERY_MS: Millis = 1000;
/**
 * How long a partly copied snapshot that an earlier process has left on the disk is kept after startup. If the replica needs no
 * snapshot in this time, it deletes those data.
 */
const LEFTOVER_MS: Millis = 30_000;

interface ReceiverPorts<T extends Ticket> extends SearchPorts, CopyPorts {
  readonly history: History<T>;
  readonly machine: SupervisedMachine<T>;
  readonly tuning: Tuning;
  /**
   * Writes the commit point of a snapshot, which `claim` contains, to the block log, and calls `done` when it is durable. `done`
   * may run before this function returns.
   */
  keepPoint(claim: Claim, done: () => void): void;
}

export interface Restored extends Target {
  readonly tookMs: Millis;
}

export class StateReceiver<T extends Ticket> {
  readonly #ports: ReceiverPorts<T>;
  readonly #search: TargetSearch;
  #copy: StateCopy | undefined;
  /**
   * Tracks the write of the copied snapshot's commit point to the disk. It is undefined until the snapshot is copied completely.
   * The snapshot replaces the replica's state only once `isDurable` is true.
   */
  #point: { isDurable: boolean } | undefined;
  /**
   * Whether the current state transfer copies from a single source, and uses that source's manifest although no other member has
   * confirmed it. This is allowed only if an epoch certificate contains the digest of the snapshot, because the complete copy can
   * then be checked against that digest.
   */
  #isSingle = false;
  /**
   * The deadline of the state transfer if its sources may all be Byzantine; undefined if at least one source is sure to be
   * honest.
   */
  #doubtfulUntil: Millis | undefined;
  /**
   * The factor by which the time limits of a state transfer are multiplied. It doubles after each attempt that took too long,
   * because the sources may be honest but slow.
   */
  #patience = 1;
  #lastSingle: MemberNumber = -1;
  /** The number of state transfers that have failed since the last one that was completed. */
  #failures = 0;
  #pauseUntil: Millis = Number.NEGATIVE_INFINITY;
  #reportAt: Millis = Number.NEGATIVE_INFINITY;
  #leftover: { readonly state: StateSnapshot; readonly until: Millis } | undefined;
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(ports: ReceiverPorts<T>) {
    this.#ports = ports;
    this.#search = new TargetSearch(ports);
  }

  get isCopying(): boolean {
    return this.#copy !== undefined;
  }

  get isActive(): boolean {
    return this.#search.isActive;
  }

  get problem(): SnapshotProblem | undefined {
    return this.#search.problem;
  }

  status(now: Millis): TransferStatus | undefined {
    return this.#copy?.status(now);
  }

  start(now: Millis): void {
    const state = this.#ports.machine.leftover();
    this.#leftover = state && { state, until: now + LEFTOVER_MS };
    this.#search.resumes = state !== undefined;
  }

  /**
   * Aborts the search for a snapshot, and any transfer in progress. Call it when the replica needs no snapshot, or must not use
   * the snapshot that it is copying.
   */
  stop(now: Millis): void {
    this.#copy?.options.restore.abort();
    this.#endCopy();
    this.#search.end();
    if (now >= (this.#leftover?.until ?? now)) this.#dropLeftover();
    this.wakeAt = this.#leftover?.until ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Stops copying the snapshot because the process exits. The sources keep their snapshots, and the part that is already copied
   * stays on the disk, so that the next start can continue the copy.
   */
  close(): void {
    this.#endCopy();
  }

  linkUp(member: MemberNumber): void {
    this.#search.linkUp(member);
    this.#copy?.linkUp(member);
  }

  linkDown(member: MemberNumber, now: Millis): void {
    this.#search.linkDown(member);
    this.#copy?.linkDown(member, now);
  }

  received(from: MemberNumber, frame: Answer | Supply, now: Millis): void {
    const copy = this.#copy;
    if (frame.kind === PAGE || frame.kind === CHUNKS) copy?.received(from, frame, now);
    else if (this.#search.received(from, frame) && !this.#isSingle) copy!.add(from, now);
    else if (frame.kind === NO_TARGET && frame.id === copy?.options.target.id) copy.refused(from);
  }

  /**
   * Advances the search for a snapshot, and then its transfer. Returns the snapshot's description once it has replaced the state.
   * Call it while the replica needs or copies a snapshot.
   */
  run(now: Millis, need: Need): Restored | undefined {
    this.wakeAt = this.#pauseUntil;
    if (now < this.#pauseUntil) return undefined;
    const copy = this.#copy ?? this.#begin(now, need);
    this.wakeAt = this.#search.wakeAt;
    if (copy === undefined) return undefined;
    const { restore, target } = copy.options;
    // Blocks or commits may have arrived during the copy.
    if (target.claim.last < need.indexMin) {
      this.stop(now);
      this.wakeAt = now;
      return undefined;
    }
    if (target.epoch === this.#ports.epochs.epoch) this.#search.askOthers();
    const isLate = this.#point === undefined && (this.isLate(copy, now) || this.isManifestLate(copy, now));
    const progress = this.#advance(copy, isLate, now);
    if (progress === "syncing") return undefined;
    if (progress === "copying") {
      if (now >= this.#reportAt) this.#report(copy, now);
      this.wakeAt = Math.min(copy.wakeAt, this.#reportAt);
      return undefined;
    }
    if (isLate) this.#patience *= 2;
    const { fetchedBytes, doneBytes } = copy.status(now);
    const facts = { commit: target.claim.last, doneBytes, fetchedBytes };
    this.#endCopy();
    if (progress === "stuck") restore.abort();
    else if (restore.finish(target.claim.last, target.claim.digest)) {
      const tookMs = now - copy.startedAt;
      this.#ports.trace("snapshot-copied", { ...facts, tookMs: Math.round(tookMs) });
      this.#search.end(copy.sources);
      this.#search.narrow();
      this.#failures = 0;
      this.#patience = 1;
      this.#dropLeftover();
      this.stop(now);
      return { ...target, sources: copy.sources, tookMs };
    }
    this.#ports.trace("snapshot-abandoned", { ...facts, sources: copy.sources.join() });
    this.#search.end();
    this.#search.widen();
    this.#search.failed(target);
    this.#failures += 1;
    // The restore may have lacked the space.
    if (progress === "complete") this.#dropLeftover();
    this.wakeAt = this.#pauseUntil = now + (progress === "stuck" ? 0 : PAUSE_MS);
    return undefined;
  }

  #advance(copy: StateCopy, isLate: boolean, now: Millis): "copying" | "syncing" | "complete" | "stuck" {
    if (this.#point === undefined) {
      const progress = isLate || (this.#isSingle && this.#search.hasHonestOffers) ? "stuck" : copy.run(now);
      const { claim } = copy.options.target;
      if (progress !== "complete" || claim.point.length === 0) return progress;
      const point = { isDurable: false };
      this.#point = point;
      this.#ports.keepPoint(claim, () => {
        point.isDurable = true;
      });
    }
    return this.#point.isDurable ? "complete" : "syncing";
  }

  /**
   * Whether the state transfer must be abandoned because its manifest arrives too slowly, and Byzantine sources may be the cause.
   *
   * Sources with more than f stake must agree on each page of the manifest. If all sources together have at most 2f stake, the
   * honest ones alone may have too little for that. A Byzantine source can then delay every page, by staying silent, answering
   * slowly or reconnecting. The receiver cannot tell which source is to blame, so it limits the total delay of the manifest.
   */
  isManifestLate(copy: StateCopy, now: Millis): boolean {
    if (this.#search.hasHonestProof(copy.options.target.epoch, copy.sources)) return false;
    return copy.manifestDelayMs(this.#patience * PAGE_MS, now) > this.#patience * MANIFEST_DELAY_MS;
  }

  /**
   * Whether a state transfer has exceeded its time limit. The limit applies only while the sources have so little stake that all
   * of them may be Byzantine. Their stake is taken from the newest epoch, because a source may have lost its stake since the
   * snapshot was chosen.
   */
  isLate({ sources, startedAt }: StateCopy, now: Millis): boolean {
    if (this.#search.isHonest(this.#ports.epochs.epoch, sources)) this.#doubtfulUntil = undefined;
    else this.#doubtfulUntil ??= now + Math.max(this.#patience * DOUBTFUL_MS, now - startedAt);
    return now >= (this.#doubtfulUntil ?? Number.POSITIVE_INFINITY);
  }

  #begin(now: Millis, need: Need): StateCopy | undefined {
    const { history, machine, trace, tuning } = this.#ports;
    const target = this.#search.run(now, need);
    if (target === undefined) return undefined;
    let { sources } = target;
    // The new members may be too few to prove a manifest, or the one that failed. The epoch certificate still proves the whole state.
    const mayLackProof = this.#failures > 0 || !this.#search.isHonest(target.epoch, sources);
    const isSingle = (this.#isSingle = target.isCertifiedState && mayLackProof && !this.#search.hasHonestOffers);
    if (isSingle) {
      this.#lastSingle = sources.find((member) => member > this.#lastSingle) ?? sources[0]!;
      sources = [this.#lastSingle];
    }
    trace("snapshot-chosen", {
      commit: target.claim.last,
      sources: sources.join(),
      manifest: isSingle ? "unproven" : "proven",
    });
    // Do not use a state with a partly applied commit as a local source, because taking its snapshot would complete that commit
    // immediately.
    const own = history.index > 0 && history.partial === undefined ? [machine.snapshot()] : [];
    const leftover = this.#leftover === undefined ? [] : [{ ...this.#leftover.state, close: () => undefined }];
    this.#copy = new StateCopy(
      this.#ports,
      {
        target,
        restore: history.restore(),
        locals: [...leftover, ...own],
        chunkBytes: tuning.chunkBytes,
        silenceMs: Math.min(SILENCE_MS_MAX, SILENCE_MS_MIN * 2 ** this.#failures),
        proves: (senders) => (isSingle ? senders.length > 0 : this.#search.isHonest(target.epoch, senders)),
      },
      now,
    );
    for (const member of sources) this.#copy.add(member, now);
    return this.#copy;
  }

  #report(copy: StateCopy, now: Millis): void {
    const frame = { kind: PROGRESS, id: copy.options.target.id, place: copy.place, status: copy.status(now) } as const;
    for (const member of this.#ports.sources()) this.#ports.send(member, frame);
    this.#reportAt = now + REPORT_EVERY_MS;
  }

  #endCopy(): void {
    for (const local of this.#copy?.options.locals ?? []) local.close();
    this.#copy = this.#point = this.#doubtfulUntil = undefined;
  }

  #dropLeftover(): void {
    this.#leftover?.state.close();
    this.#leftover = undefined;
    this.#search.resumes = false;
  }
}
