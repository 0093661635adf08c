// Supplies states to other replicas. Each receiver has at most one lease: a pinned snapshot, and for a member the blocks since then.
//
//   offering a state at each step of the log ──► serving the chosen state ──► released: keeps only the blocks ──► ended
//
// A source offers states until the receiver has chosen one. A single offer would depend on the moment at which the request arrives,
// and a Byzantine member can time the commits so that honest members never have the same state at that moment.
//
// A lease outlives its link, so that a receiver can continue after its own restart. Only progress extends a lease.
// The source cannot check reported progress, so the bytes that it has read also limit the lease.
import type { CommitIndex, MemberNumber, Millis } from "@quorate/core";
import { TimeBudget } from "../budget.ts";
import type { CollectorPorts } from "../epochs/attestations.ts";
import {
  type Claim,
  type FrameOf,
  type ListedChunk,
  PAGE_CHUNKS,
  PINS_MAX,
  type Place,
  REQUESTS_MAX,
} from "../epochs/frames.ts";
import type { EpochPoint, History } from "../epochs/history.ts";
import {
  CHOICE,
  CHUNK_REQUEST,
  CHUNKS,
  NO_TARGET,
  PAGE,
  type PAGE_REQUEST,
  PROGRESS,
  RELEASE,
  TARGET,
  TARGET_REQUEST,
} from "../frame-kinds.ts";
import type { Tuning } from "../options.ts";
import type { Loop, StateSnapshot, Ticket } from "../ports.ts";
import type { SupervisedMachine, TransferStatus } from "../supervisor-interface.ts";
import { replayMs } from "../sync/catch-up.ts";
import type { Tracer } from "../trace-events.ts";
import { Admission } from "./admission.ts";
import { FIRST_PLACE, isBefore, SnapshotReader } from "./snapshot-reader.ts";
import { REPORT_EVERY_MS } from "./state-receiver.ts";
import { isCertifiedState, targetStatement } from "./target-search.ts";

/**
 * The average interval at which a source may pin new snapshots for one receiver. Together with `SNAPSHOT_BURST_MS`, it allows two
 * per second, and a burst of four.
 */
const SNAPSHOT_EVERY_MS: Millis = 500;
const SNAPSHOT_BURST_MS: Millis = 1500;
const RESUMPTIONS_MAX = 2;
/**
 * The base limit on how long a source keeps a snapshot pinned for one receiver. The receiver cannot extend this time merely by
 * reporting progress. The limit grows only by one millisecond for each byte of the snapshot that the source reads for this
 * receiver, not counting repeated reads.
 */
const UNPAID_MS_MAX: Millis = 3_600_000;
/**
 * The approximate number of bytes of a snapshot that a source reads and hashes at a time to build the manifest. Only a quarter of
 * these bytes (`SCAN_WEIGHT`) count towards the rate limit for sending snapshots.
 */
const SCAN_BYTES = 1024 * 1024;
const SCAN_WEIGHT = 0.25;
/** The minimum number of bytes that each request is charged against the rate limit. */
const REQUEST_BYTES_MIN = 4096;
/** The fraction of its time that a source may spend on all receivers together. */
const SHARE = 1 / 2;
const BURST_MS: Millis = 2;
const NO_BYTES = new Uint8Array(0);

export type StateRequest = FrameOf<
  typeof TARGET_REQUEST | typeof CHOICE | typeof PAGE_REQUEST | typeof CHUNK_REQUEST | typeof RELEASE | typeof PROGRESS
>;

interface Cursor {
  readonly reader: SnapshotReader;
  /**
   * The furthest position in the snapshot that the receiver has read up to; undefined once it has read the last byte. A read
   * counts as progress of the transfer only if it begins here or later, so reading the same part again does not count.
   */
  reached: Place | undefined;
}

interface Pinned {
  readonly claim: Claim;
  readonly snapshot: StateSnapshot;
}

interface Opened {
  readonly snapshot: StateSnapshot;
  readonly scan: Cursor;
  readonly send: Cursor;
  page: { from: Place; readonly chunkBytes: number; readonly chunks: ListedChunk[] } | undefined;
  readonly requests: FrameOf<typeof CHUNK_REQUEST>[];
  /** Whether a request for a page of the manifest is served next. Such requests alternate with those for chunks. */
  isPageNext: boolean;
}

interface Lease {
  id: number;
  /**
   * The claim that describes the snapshot that the receiver has chosen. Until the receiver chooses, it describes the first
   * snapshot that was offered.
   */
  claim: Claim;
  /**
   * The most recent snapshots that were offered to the receiver after the first one. They stay pinned until the receiver has
   * chosen one.
   */
  readonly later: Pinned[];
  /** The epoch in which this replica has attested the snapshot. */
  readonly epoch: number;
  readonly openedAt: Millis;
  until: Millis;
  /** The number of bytes of the snapshot that the source has read for this receiver, not counting repeated reads. */
  readBytes: number;
  resumptions: number;
  /**
   * The total number of bytes appended to the block log (`StateSource.logBytes`) above which the source ends this state transfer.
   * The source must keep all blocks after the snapshot for the receiver, so this limit bounds the size of its block log.
   */
  logBytesMax: number;
  /** The open snapshot and its pending requests; undefined after the receiver has released the snapshot. */
  opened: Opened | undefined;
}

interface SourcePorts<T extends Ticket> extends CollectorPorts {
  readonly history: History<T>;
  readonly loop: Loop;
  readonly machine: SupervisedMachine<T>;
  readonly trace: Tracer;
  readonly tuning: Tuning;
  /** Returns the epoch and commit point of the current state; undefined while this replica runs no epoch. */
  at(): EpochPoint | undefined;
  /** Whether the peer is allowed to get a snapshot, and this replica is in a condition to supply one. */
  mayServe(peer: MemberNumber): boolean;
}

export class StateSource<T extends Ticket> {
  readonly #ports: SourcePorts<T>;
  /** The requests of the receivers that have not chosen a snapshot yet, so that this replica keeps offering newer ones. */
  readonly #waiting = new Map<MemberNumber, FrameOf<typeof TARGET_REQUEST>>();
  /**
   * For each receiver of a state transfer, the snapshot that this source has pinned for it, with the limits on how long it stays
   * pinned (a `Lease`). The map is in round-robin order, so the receiver that was served last comes last.
   */
  readonly #leases = new Map<MemberNumber, Lease>();
  /** For each receiver, the earliest time at which its next snapshot may be pinned. */
  readonly #allowedAt = new Map<MemberNumber, Millis>();
  readonly #reports = new Map<MemberNumber, { readonly status: TransferStatus; readonly at: Millis }>();
  readonly #budget: TimeBudget;
  /**
   * Limits the number of non-members for which this source pins a snapshot at the same time. A peer that has become a member no
   * longer counts against that limit.
   */
  readonly #admission = new Admission({
    readBytes: (peer) => (this.#isMember(peer) ? undefined : this.#leases.get(peer)?.readBytes),
    revoke: (peer) => this.#revoke(peer),
  });
  /** The total size of the records that have been appended to the block log. The supervisor adds the size of each record. */
  logBytes = 0;
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(ports: SourcePorts<T>) {
    this.#ports = ports;
    this.#budget = new TimeBudget(ports.loop, SHARE, BURST_MS);
  }

  /** Whether a replica has asked this source for a snapshot, and has not yet chosen one of the offered snapshots. */
  get isWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  /**
   * Returns the oldest commit of any snapshot that a member is copying, or has just copied, from this replica. The block log must
   * keep all blocks after that commit, so that the member can catch up. Returns `Infinity` if there is no such snapshot.
   */
  pinnedIndex(now: Millis): CommitIndex {
    this.#expire(now);
    let least = Number.POSITIVE_INFINITY;
    for (const [peer, { claim }] of this.#leases) if (this.#isMember(peer)) least = Math.min(least, claim.last);
    return least;
  }

  requested(from: MemberNumber, request: StateRequest, now: Millis): void {
    this.#expire(now);
    const lease = this.#leases.get(from);
    const opened = lease?.id === request.id ? lease.opened : undefined;
    if (request.kind === TARGET_REQUEST) this.#takeRequest(from, request, now);
    else if (request.kind === RELEASE) this.#release(from, request, now);
    else if (request.kind === PROGRESS) {
      this.#reports.set(from, { status: request.status, at: now });
      if (opened !== undefined) this.#noteProgress(lease!, opened.send, request.place, now);
    } else if (request.kind === CHOICE) {
      if (opened !== undefined) this.#choose(from, lease!, request.last);
    } else if (opened === undefined) this.#ports.send(from, { kind: NO_TARGET, id: request.id });
    else if (request.kind !== CHUNK_REQUEST) opened.page = { ...request, chunks: [] };
    else if (opened.requests.length < REQUESTS_MAX) opened.requests.push(request);
  }

  reportOf(peer: MemberNumber, now: Millis): TransferStatus | undefined {
    const report = this.#reports.get(peer);
    return report !== undefined && now < report.at + 3 * REPORT_EVERY_MS ? report.status : undefined;
  }

  linkDown(peer: MemberNumber): void {
    this.#reports.delete(peer);
    this.#waiting.delete(peer);
    const opened = this.#leases.get(peer)?.opened;
    if (opened !== undefined) forgetRequests(opened);
  }

  /**
   * Ends the transfer with the oldest pinned snapshot if the store's file is growing too large for the disk. While a snapshot is
   * pinned, the store cannot reuse the space of replaced entries. Call it after each flush.
   */
  flushed(): void {
    const { machine, trace } = this.#ports;
    if (!machine.outgrowsDisk()) return;
    const open = [...this.#leases].filter(([, { opened }]) => opened !== undefined);
    const [oldest] = open.sort(([, left], [, right]) => left.openedAt - right.openedAt);
    if (oldest === undefined) return;
    const [peer, { claim }] = oldest;
    trace("snapshot-expired", { member: peer, commit: claim.last });
    this.#revoke(peer);
  }

  close(): void {
    for (const peer of this.#leases.keys()) this.#end(peer);
  }

  /**
   * Offers the state after a commit to the receivers that wait for a snapshot. Call it after each commit; `timeBefore` is the log
   * time before that commit. Each receiver has requested an interval, `step`. The state is pinned and offered to it if log time
   * has passed a multiple of `step`, or if the commit's index is such a multiple. This rule depends only on the commits, so all
   * members pin the same state.
   */
  applied(timeBefore: Millis, at: EpochPoint, now: Millis): void {
    const { index, time } = this.#ports.history;
    for (const [peer, request] of this.#waiting) {
      const { step } = request;
      // Log time may stand still.
      const isStep = Math.floor(time / step) > Math.floor(timeBefore / step) || index % step === 0;
      if (isStep && now >= (this.#allowedAt.get(peer) ?? now)) this.#pin(peer, request, at, now);
    }
  }

  run(now: Millis): void {
    const { at, history } = this.#ports;
    this.wakeAt = Number.POSITIVE_INFINITY;
    this.#expire(now);
    for (const [peer, request] of this.#waiting) {
      if (history.index <= this.#lastOffered(peer)) continue;
      // If the cluster needs the receiver for a quorum, no further commit comes.
      const stillAt = Math.max(history.appliedAt + request.step, this.#allowedAt.get(peer) ?? now);
      if (!this.#isDue(stillAt, now) || history.partial !== undefined) continue;
      if (this.awaitsPoint(peer)) this.#isDue(now + request.step, now);
      else this.#pin(peer, request, at(), now);
    }
    for (const [peer, lease] of this.#leases) {
      this.#isDue(lease.until, now);
      if (!hasRequests(lease) || !this.#isDue(this.#budget.dueAt, now)) continue;
      this.#serve(peer, lease, now);
      this.wakeAt = now;
      return;
    }
  }

  /**
   * Whether a snapshot cannot be offered to this peer yet, because the commit point of the current state is unknown. A member
   * cannot use a snapshot without that point. After a restart, the point is known only once the runtime has read the block log.
   */
  awaitsPoint(peer: MemberNumber): boolean {
    const { at, epochs, history } = this.#ports;
    return this.#isMember(peer) && history.index > epochs.epoch.start && at() === undefined;
  }

  #lastOffered(peer: MemberNumber): CommitIndex {
    const lease = this.#leases.get(peer);
    return (lease?.later.at(-1) ?? lease)?.claim.last ?? -1;
  }

  /**
   * Whether the source keeps offering newer snapshots after the first one; always true. A canary of the simulator overrides this
   * getter, to show that a transfer can stall if each source offers only one snapshot.
   */
  get offersAgain(): boolean {
    return true;
  }

  #isDue(at: Millis, now: Millis): boolean {
    if (now < at) this.wakeAt = Math.min(this.wakeAt, at);
    return now >= at;
  }

  #isMember(peer: MemberNumber): boolean {
    return this.#ports.epochs.epoch.members.some(({ number }) => number === peer);
  }

  #expire(now: Millis): void {
    const { trace, mayServe, send } = this.#ports;
    for (const [peer, lease] of this.#leases) {
      const isOverBudget = this.logBytes > lease.logBytesMax;
      if (isOverBudget) trace("snapshot-expired", { member: peer, commit: lease.claim.last });
      if (now < lease.until && !isOverBudget && mayServe(peer)) continue;
      if (hasRequests(lease) || this.#waiting.has(peer)) send(peer, { kind: NO_TARGET, id: lease.id });
      this.#end(peer);
    }
  }

  #revoke(peer: MemberNumber): void {
    this.#ports.send(peer, { kind: NO_TARGET, id: this.#leases.get(peer)!.id });
    this.#end(peer);
  }

  #end(peer: MemberNumber): void {
    const lease = this.#leases.get(peer);
    if (lease === undefined) return;
    this.#stopOffering(peer, lease);
    lease.opened?.snapshot.close();
    this.#leases.delete(peer);
  }

  #stopOffering(peer: MemberNumber, { later }: Lease): void {
    this.#waiting.delete(peer);
    for (const { snapshot } of later.splice(0)) snapshot.close();
  }

  #choose(peer: MemberNumber, lease: Lease, last: CommitIndex): void {
    const at = lease.later.findIndex(({ claim }) => claim.last === last);
    if (at >= 0) {
      const { claim, snapshot } = lease.later.splice(at, 1)[0]!;
      lease.opened!.snapshot.close();
      lease.opened = openedOf(snapshot);
      lease.claim = claim;
    }
    if (lease.claim.last === last) this.#stopOffering(peer, lease);
    else this.#revoke(peer);
  }

  #release(peer: MemberNumber, { id, keepsLog }: FrameOf<typeof RELEASE>, now: Millis): void {
    if (keepsLog) this.#reports.delete(peer);
    if (this.#waiting.get(peer)?.id === id) this.#waiting.delete(peer);
    const lease = this.#leases.get(peer);
    if (lease?.id !== id || lease.opened === undefined) return;
    this.#stopOffering(peer, lease);
    lease.opened.snapshot.close();
    lease.opened = undefined;
    lease.until = now + replayMs(now - lease.openedAt);
    if (!keepsLog) this.#end(peer);
  }

  #takeRequest(peer: MemberNumber, request: FrameOf<typeof TARGET_REQUEST>, now: Millis): void {
    const { epochs, history, mayServe, send } = this.#ports;
    const { id, indexMin, resumes } = request;
    const held = this.#leases.get(peer);
    // The receiver repeats a request whose offers it still needs.
    if (held !== undefined && this.#waiting.get(peer)?.id === id) {
      extend(held, now);
      return;
    }
    this.#waiting.delete(peer);
    if (resumes && held?.opened !== undefined && held.epoch === epochs.epoch.epoch && held.claim.last >= indexMin) {
      held.id = id;
      this.#stopOffering(peer, held);
      forgetRequests(held.opened);
      // The receiver begins again with the first page, and that must count as progress.
      if (held.resumptions++ < RESUMPTIONS_MAX) held.opened.scan.reached = held.opened.send.reached = FIRST_PLACE;
      if (!this.#offer(peer, id, held.claim, true, now)) send(peer, { kind: NO_TARGET, id });
      return;
    }
    this.#end(peer);
    if (mayServe(peer) && history.index >= Math.max(indexMin, epochs.epoch.start)) this.#waiting.set(peer, request);
    else send(peer, { kind: NO_TARGET, id });
  }

  /**
   * Offers the peer the snapshot that `claim` describes, and returns whether the offer was sent. It is sent only if the peer may
   * copy a snapshot now, and if this replica can vouch for the claim, either by signing it or because an epoch certificate names
   * that state.
   */
  #offer(peer: MemberNumber, id: number, claim: Claim, isHeld: boolean, now: Millis): boolean {
    const { epochs, keys, mayServe, send, sign } = this.#ports;
    const isOfEpoch = claim.last > epochs.epoch.start;
    const signature = isOfEpoch ? sign(targetStatement(keys, epochs.epoch.epoch, claim, id)) : undefined;
    const mayOffer = mayServe(peer) && (signature !== undefined || isCertifiedState(epochs, claim));
    const isOffered = mayOffer && (isHeld || this.#isMember(peer) || this.#admission.admits(peer, now));
    if (isOffered) send(peer, { kind: TARGET, id, claim, isHeld, signature: signature ?? NO_BYTES });
    return isOffered;
  }

  /** Pins a snapshot of the current state for the peer, and offers that snapshot to the peer. */
  #pin(peer: MemberNumber, { id }: FrameOf<typeof TARGET_REQUEST>, at: EpochPoint | undefined, now: Millis): void {
    const { epochs, history, machine, trace, send, tuning } = this.#ports;
    const { epoch, start } = epochs.epoch;
    const lease = this.#leases.get(peer);
    const earliest = now - SNAPSHOT_BURST_MS;
    this.#allowedAt.set(peer, Math.max(earliest, this.#allowedAt.get(peer) ?? earliest) + SNAPSHOT_EVERY_MS);
    const claim = history.stateClaim(history.index === start ? undefined : at);
    // All states of a lease belong to one epoch. The receiver may have chosen one of them, so a later failure refuses nothing.
    if ((lease !== undefined && lease.epoch !== epoch) || !this.#offer(peer, id, claim, false, now)) {
      this.#waiting.delete(peer);
      if (lease === undefined) send(peer, { kind: NO_TARGET, id });
      return;
    }
    const snapshot = machine.snapshot();
    trace("snapshot-served", { member: peer, commit: claim.last });
    if (!this.offersAgain) this.#waiting.delete(peer);
    if (lease !== undefined) {
      if (lease.later.push({ claim, snapshot }) === PINS_MAX) lease.later.shift()!.snapshot.close();
      return;
    }
    const limits = { until: now + replayMs(0), readBytes: 0, logBytesMax: this.logBytes + tuning.retainedBytesMax };
    const opened = openedOf(snapshot);
    this.#leases.set(peer, { id, claim, later: [], epoch, openedAt: now, opened, resumptions: 0, ...limits });
  }

  /**
   * Serves one request of a receiver, for a page of the manifest or for chunks. Before the next request, the source pauses for as
   * long as the work took, or longer if its rate limit requires that.
   */
  #serve(peer: MemberNumber, lease: Lease, now: Millis): void {
    const { loop, send, tuning } = this.#ports;
    const opened = lease.opened!;
    const startedAt = loop.now();
    const scans = opened.page !== undefined && (opened.isPageNext || opened.requests.length === 0);
    let charged = 0;
    if (scans) charged = SCAN_WEIGHT * this.#scan(peer, lease, now);
    else {
      const { from, size } = opened.requests.shift()!;
      send(peer, { kind: CHUNKS, id: lease.id, bytes: this.#read(lease, opened.send, from, size, now) });
      charged = size;
    }
    opened.isPageNext = !scans;
    const rateMs = (1000 * Math.max(REQUEST_BYTES_MIN, charged)) / tuning.snapshotBytesPerSecond;
    this.#budget.charge(startedAt, rateMs);
    this.#leases.delete(peer);
    this.#leases.set(peer, lease);
  }

  /**
   * Reads more of the pinned snapshot to build the page of its manifest that the peer has requested, and sends that page if it is
   * complete. Returns the number of bytes read.
   */
  #scan(peer: MemberNumber, lease: Lease, now: Millis): number {
    const { keys, send } = this.#ports;
    const opened = lease.opened!;
    const page = opened.page!;
    let scanned = 0;
    while (scanned < SCAN_BYTES && opened.page !== undefined) {
      const bytes = this.#read(lease, opened.scan, page.from, page.chunkBytes, now);
      const end = opened.scan.reader.place;
      scanned += bytes.length;
      page.from = end ?? FIRST_PLACE;
      page.chunks.push({ size: bytes.length, hash: keys.hash(bytes), end: page.from });
      if (end !== undefined && page.chunks.length < PAGE_CHUNKS) continue;
      send(peer, { kind: PAGE, id: lease.id, chunks: page.chunks, isLast: end === undefined });
      opened.page = undefined;
    }
    return scanned;
  }

  #read(lease: Lease, cursor: Cursor, from: Place, size: number, now: Millis): Uint8Array {
    const bytes = cursor.reader.read(from, size);
    if (size === 0 || cursor.reached === undefined || isBefore(from, cursor.reached)) return bytes;
    cursor.reached = cursor.reader.place;
    // A large state takes long to copy, and the block log grows meanwhile.
    lease.logBytesMax += bytes.length;
    lease.readBytes += bytes.length;
    extend(lease, now);
    return bytes;
  }

  /**
   * Keeps the snapshot pinned for longer if the receiver reports that it has copied more of it. The source has to rely on this
   * report, because the receiver may fetch all its chunks from other sources.
   */
  #noteProgress(lease: Lease, cursor: Cursor, place: Place, now: Millis): void {
    if (cursor.reached === undefined || !isBefore(cursor.reached, place)) return;
    cursor.reached = place;
    extend(lease, now);
  }
}

function openedOf(snapshot: StateSnapshot): Opened {
  const cursor = (): Cursor => ({ reader: new SnapshotReader(snapshot), reached: FIRST_PLACE });
  return { snapshot, scan: cursor(), send: cursor(), page: undefined, requests: [], isPageNext: true };
}

const hasRequests = ({ opened }: Lease): boolean =>
  opened !== undefined && (opened.page !== undefined || opened.requests.length > 0);

function extend(lease: Lease, now: Millis): void {
  lease.until = Math.min(lease.openedAt + UNPAID_MS_MAX + lease.readBytes, now + replayMs(now - lease.openedAt));
}

function forgetRequests(opened: Opened): void {
  opened.page = undefined;
  opened.requests.length = 0;
}
