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

/** A receiver gets two snapshots in a second, and four at once. */
const SNAPSHOT_EVERY_MS: Millis = 500;
const SNAPSHOT_BURST_MS: Millis = 1500;
const RESUMPTIONS_MAX = 2;
/** A lease keeps its snapshot for at most this long, plus a millisecond for each byte of progress that the source has read. */
const UNPAID_MS_MAX: Millis = 3_600_000;
/** An iteration scans about this many bytes. The rate limit counts a quarter of them. */
const SCAN_BYTES = 1024 * 1024;
const SCAN_WEIGHT = 0.25;
/** Each request counts as at least this many bytes. */
const REQUEST_BYTES_MIN = 4096;
/** The share of its time that a source spends on all receivers together. */
const SHARE = 1 / 2;
const BURST_MS: Millis = 2;
const NO_BYTES = new Uint8Array(0);

export type StateRequest = FrameOf<
  typeof TARGET_REQUEST | typeof CHOICE | typeof PAGE_REQUEST | typeof CHUNK_REQUEST | typeof RELEASE | typeof PROGRESS
>;

interface Cursor {
  readonly reader: SnapshotReader;
  /** A read is progress if it begins here or later. Undefined after the last byte. */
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
  /** Pages and chunks take turns. */
  isPageNext: boolean;
}

interface Lease {
  id: number;
  /** The chosen state. Until the choice, the first offered one. */
  claim: Claim;
  /** Until the choice: the newest of the further offered states. */
  readonly later: Pinned[];
  /** The epoch in which this replica has vouched for the state. */
  readonly epoch: number;
  readonly openedAt: Millis;
  until: Millis;
  /** The bytes that the source has read for the first time. */
  readBytes: number;
  resumptions: number;
  /** The lease ends when the block log has grown to this many bytes. */
  logBytesMax: number;
  /** Undefined after the release. */
  opened: Opened | undefined;
}

interface SourcePorts<T extends Ticket> extends CollectorPorts {
  readonly history: History<T>;
  readonly loop: Loop;
  readonly machine: SupervisedMachine<T>;
  readonly trace: Tracer;
  readonly tuning: Tuning;
  /** The position of the present state; undefined without a runtime. */
  at(): EpochPoint | undefined;
  /** Whether the peer may have the state, and this replica may supply it. */
  mayServe(peer: MemberNumber): boolean;
}

export class StateSource<T extends Ticket> {
  readonly #ports: SourcePorts<T>;
  /** The requests for which this replica still offers states. */
  readonly #waiting = new Map<MemberNumber, FrameOf<typeof TARGET_REQUEST>>();
  /** The lease that was served last comes last. */
  readonly #leases = new Map<MemberNumber, Lease>();
  /** By receiver: the earliest time of its next snapshot. */
  readonly #allowedAt = new Map<MemberNumber, Millis>();
  readonly #reports = new Map<MemberNumber, { readonly status: TransferStatus; readonly at: Millis }>();
  readonly #budget: TimeBudget;
  /** A peer that has got a seat needs no turn any more. */
  readonly #admission = new Admission({
    readBytes: (peer) => (this.#isMember(peer) ? undefined : this.#leases.get(peer)?.readBytes),
    revoke: (peer) => this.#revoke(peer),
  });
  /** The owner adds the size of each record that it appends to the block log. */
  logBytes = 0;
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(ports: SourcePorts<T>) {
    this.#ports = ports;
    this.#budget = new TimeBudget(ports.loop, SHARE, BURST_MS);
  }

  /** A receiver waits for a state. */
  get isWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  /** The block log must keep the blocks after this commit. */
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

  /** Call it after each flush. The store cannot use the space of replaced entries again while a snapshot is open. */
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

  /** Call it after each commit of the runtime. All members see the same commits, and so pin the same state. */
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

  /** A member cannot use a state without its commit point. After a start, the point exists only when the runtime has read the block log. */
  awaitsPoint(peer: MemberNumber): boolean {
    const { at, epochs, history } = this.#ports;
    return this.#isMember(peer) && history.index > epochs.epoch.start && at() === undefined;
  }

  #lastOffered(peer: MemberNumber): CommitIndex {
    const lease = this.#leases.get(peer);
    return (lease?.later.at(-1) ?? lease)?.claim.last ?? -1;
  }

  /** Always true. A canary of the simulator replaces this getter, to show that a single offer lets the transfer stall. */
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

  /** Returns whether this replica may vouch for the state, and has offered it. */
  #offer(peer: MemberNumber, id: number, claim: Claim, isHeld: boolean, now: Millis): boolean {
    const { epochs, keys, mayServe, send, sign } = this.#ports;
    const isOfEpoch = claim.last > epochs.epoch.start;
    const signature = isOfEpoch ? sign(targetStatement(keys, epochs.epoch.epoch, claim, id)) : undefined;
    const mayOffer = mayServe(peer) && (signature !== undefined || isCertifiedState(epochs, claim));
    const isOffered = mayOffer && (isHeld || this.#isMember(peer) || this.#admission.admits(peer, now));
    if (isOffered) send(peer, { kind: TARGET, id, claim, isHeld, signature: signature ?? NO_BYTES });
    return isOffered;
  }

  /** Offers the present state, and keeps a snapshot of it. */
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

  /** Does one unit of work. The source then rests for as long as the work took, and keeps to its rate. */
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

  /** Continues the requested page, and sends it if it is complete. Returns the bytes that it has read. */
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

  /** The receiver may take all its chunks from elsewhere. */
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
