// Agrees with the other members on the work that a commit leaves out, after that work has ended the replicas (safety.md, rules 29 and
// 30). The graph cannot carry that agreement, because the state machine would have to apply a later commit to learn of it.
//
//   failed ── restart ──► promised ── all members have promised ──► proposed ── all have signed ──► applies the commit again
//                            ├── an operator forces a skip ───────► proposed ── a quorum has signed ──┘
//                            └── an honest member has finished the commit ──► copies that member's state
//
// No step depends on a clock. A member proposes only after it has seen the promises of all members. So if it then loses its disk,
// each member that answers its recovery tells it of the commit, and it promises again before it could apply that commit.
import {
  type CommitIndex,
  compareSkips,
  invariant,
  isSigned,
  type MemberNumber,
  type Millis,
  printSkip,
  SKIPS_MAX,
  type Skip,
  type Skips,
} from "@quorate/core";
import { type EpochChain, stakeOf } from "../epochs/epoch-chain.ts";
import type { Frame, FrameOf } from "../epochs/frames.ts";
import type { History } from "../epochs/history.ts";
import { SKIP_DECISION, SKIP_STATUS } from "../frame-kinds.ts";
import type { Commit, Read, Ticket } from "../ports.ts";
import type { FatalWork, ForceRefusal, Keys, SkipPorts, SupervisedMachine } from "../supervisor-interface.ts";
import type { TraceFacts, Tracer } from "../trace-events.ts";
import { type Proposal, type SkipDecision, type SkipPromise, SkipRecords, skipStatement } from "./records.ts";

/** The time after which a member repeats a failed read that would tell it which commits it may have released. */
const CONFIRM_RETRY_MS = 100;
/** The number of skips of one commit after which the members leave out all its remaining commands, to limit the restarts. */
const SINGLE_SKIPS_MAX = 2;
const NO_BYTES = new Uint8Array(0);

type Status = FrameOf<typeof SKIP_STATUS>;

/** What this replica and one peer have told each other on their current link. */
interface Exchange {
  status: Status | undefined;
  /** The peer's signature in `status`, once this replica has verified it. */
  verified: Uint8Array | undefined;
  /** The content of the last status that the peer was sent, as text. Empty if there was nothing to tell. */
  told: string;
  readonly sent: Set<SkipDecision>;
}

interface AgreementPorts<T extends Ticket> {
  readonly cluster: string;
  readonly epochs: EpochChain;
  readonly history: History<T>;
  readonly keys: Keys;
  readonly machine: SupervisedMachine<T>;
  readonly host: SkipPorts | undefined;
  readonly trace: Tracer;
  send(to: MemberNumber, frame: Frame): void;
  /** Whether the cluster does not know this member's block log, as after a lost disk. */
  isUnrecorded(): boolean;
  isCopying(): boolean;
  /** Returns the runtime that can answer a linearizable read; undefined if this replica runs no epoch. */
  reader(): { read(read: Read): void } | undefined;
  /** Called when the replica has new work. `isDecided` says that a new decision is the reason. */
  changed(isDecided: boolean): void;
}

export class SkipAgreement<T extends Ticket> {
  readonly #ports: AgreementPorts<T>;
  readonly #records: SkipRecords;
  readonly #exchanges = new Map<MemberNumber, Exchange>();
  /** The last commit that was passed to `SkipPorts.held`. */
  #reported: CommitIndex = 0;
  #isConfirming = false;
  #confirmAt: Millis = 0;
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(ports: AgreementPorts<T>) {
    const { host } = ports;
    this.#ports = ports;
    this.#records = new SkipRecords(host?.records ?? [], (record) => host?.keep(record));
  }

  /** Turns a failure of the previous process into a promise. Call it before any commit is applied. */
  start(): void {
    const { history, host } = this.#ports;
    if (host === undefined) return;
    const { mark } = host;
    const { failure } = mark;
    // The previous process may have promised already, or may have got a decision since the commit began.
    if (failure?.skips === this.skipsOf(failure?.index ?? 0).length && !this.#records.isHeld(failure.index))
      this.#promise(failure.index, { place: failure.place, seen: mark.seen, isSure: mark.isUnreleased(failure.index) });
    mark.resume(history.index);
    this.checkState();
  }

  skipsOf(index: CommitIndex): Skips {
    return this.#records.skipsOf(index);
  }

  /** Whether this replica has promised not to apply its next commit. */
  get isHeld(): boolean {
    return this.#records.promises.size > 0 && this.#records.isHeld(this.#ports.history.index + 1);
  }

  /** Whether this replica may apply a commit with these skips. */
  mayApply(commit: Commit, skips: Skips): boolean {
    const { index } = commit;
    if (this.#records.mayApply(index, skips)) return true;
    if (this.#reported !== index) this.#ports.host?.held(commit, this.#records.promises.get(index)?.place ?? 0);
    this.#reported = index;
    return false;
  }

  /** Whether this member may not apply its next commit, and can get a later state from an honest member that has finished it. */
  get needsState(): boolean {
    const { epochs, history } = this.#ports;
    return this.isHeld && this.#finishedStake(history.index + 1) > epochs.epoch.fault.byzantine;
  }

  /**
   * Whether this member must take no snapshot, because it has signed a forced proposal that can still become a decision. That
   * decision would discard the copied state, and all members might then be without one.
   */
  get isBound(): boolean {
    const promise = this.#pending;
    if (promise?.proposal?.isForced !== true) return false;
    return this.#finishedStake(promise.index) < this.#ports.epochs.committee.thresholds.quorum;
  }

  /** Whether a peer waits to hear that this replica has applied a commit. */
  get isAwaited(): boolean {
    for (const { status } of this.#exchanges.values()) if (status !== undefined && status.awaited > 0) return true;
    return false;
  }

  /** The stake that must promise and sign, unless an operator forces the skip (safety.md, rule 29). */
  get stakeToSkip(): number {
    return this.#ports.epochs.committee.thresholds.total;
  }

  get fatalWork(): FatalWork | undefined {
    const promise = this.#pending;
    if (promise === undefined) return undefined;
    const { epochs } = this.#ports;
    const promises = this.#promisesFor(promise);
    const numbers = epochs.epoch.members.map(({ number }) => number);
    const finished = this.#finished(promise.index);
    const proposals = [...promises.values()].flatMap(
      ({ proposal }) => proposal?.skips.slice(promise.skips.length) ?? [],
    );
    const place = [promise, ...promises.values()].find((each) => each.place > 0)?.place ?? 0;
    const skip = proposals[0] ?? (isNew(promise.skips, place) ? { place, isRest: false } : { place: 1, isRest: true });
    return {
      index: promise.index,
      name: printSkip(promise.index, skip),
      isCopying:
        epochs.self === undefined || (stakeOf(epochs.epoch, finished) > epochs.epoch.fault.byzantine && !this.isBound),
      isForced: promise.proposal?.isForced === true,
      silent: numbers.filter((member) => !promises.has(member) && !finished.includes(member)),
      unsure: numbers.filter((member) => promises.get(member)?.isSure === false),
      finished,
    };
  }

  /** Proposes a skip at the request of an operator. Returns the reason if this member cannot sign it. */
  force(index: CommitIndex, skip: Skip): ForceRefusal | undefined {
    const promise = this.#pending;
    if (promise?.index !== index || !this.#isMemberFor(index)) return "not-held";
    return this.#force(promise, [...this.skipsOf(index), skip]);
  }

  linkDown(peer: MemberNumber): void {
    this.#exchanges.delete(peer);
  }

  /** Handles the status of another member. The caller must have checked that the sender is a member of the newest epoch. */
  reported(from: MemberNumber, status: Status): void {
    Object.assign(this.#exchangeWith(from), { status, verified: undefined });
    // This cannot wait for the next iteration, because the member's next frame may be its answer to a recovery.
    if (status.promise !== undefined) this.promiseAgain(status.promise.index);
    this.#ports.changed(false);
  }

  /**
   * Promises not to apply a commit if this member has lost its disk, and an honest member has promised that (safety.md, rule 30).
   * The lost disk may have had this member's promise, and other members may still have its signature.
   */
  promiseAgain(index: CommitIndex): void {
    const { epochs, history, host, isUnrecorded } = this.#ports;
    if (host?.mark.isKnown !== false || !isUnrecorded() || index <= history.index || this.#records.isHeld(index))
      return;
    const others = [...this.#promisesFor({ index, skips: this.skipsOf(index) }).keys()];
    if (stakeOf(epochs.epoch, others) > epochs.epoch.fault.byzantine)
      this.#promise(index, { place: 0, seen: 0, isSure: false });
  }

  /** Handles a decision from any peer. Returns false if its signatures are not valid. */
  decided(decision: SkipDecision): boolean {
    const { epochs, keys } = this.#ports;
    const { epoch, index, skips } = decision;
    // The keys of an earlier epoch may be stolen, and a false decision would discard the state.
    if (epoch !== epochs.epoch.epoch || compareSkips(skips, this.skipsOf(index)) <= 0) return true;
    const statement = skipStatement(this.#ports.cluster, epoch, index, decision);
    if (!isSigned(epochs.epoch, this.#stakeFor(decision), statement, decision.signatures, keys.verify)) return false;
    this.#decide(decision);
    return true;
  }

  /**
   * Discards the state if it includes a commit without the work that a decision leaves out. Only a forced decision can cause that.
   * Call it after a snapshot has replaced the state.
   */
  checkState(): void {
    const { epochs, history, host, machine, trace } = this.#ports;
    for (const { epoch, index, skips } of this.#records.decisions.values()) {
      if (epoch !== epochs.epoch.epoch) continue;
      const { partial } = history;
      const applied =
        index <= history.index ? machine.skipsOf(index) : partial?.index === index ? partial.skips : skips;
      if (compareSkips(applied, skips) >= 0) continue;
      trace("skip-overrules-state", { commit: index });
      host?.discardState(index);
      return;
    }
  }

  /**
   * Sends a peer the decisions of its epoch that it lacks, and this member's status if that has changed. Call it before the peer gets
   * the certificate that ends its epoch, and before it gets any frame of the runtime.
   */
  inform(peer: MemberNumber, peerEpoch: number): void {
    const { epochs, history, keys, send } = this.#ports;
    const { decisions, promises } = this.#records;
    if (decisions.size + promises.size + this.#exchanges.size === 0) return;
    const exchange = this.#exchangeWith(peer);
    for (const decision of decisions.values()) {
      if (decision.epoch !== peerEpoch || exchange.sent.has(decision)) continue;
      exchange.sent.add(decision);
      send(peer, { kind: SKIP_DECISION, decision });
    }
    const { epoch, self } = epochs;
    if (self === undefined || peerEpoch !== epoch.epoch || stakeOf(epoch, [peer]) === 0) return;
    const promise = this.#pending;
    const awaited = this.isHeld ? history.index + 1 : this.isBound ? promise!.index : 0;
    const wanted = exchange.status?.awaited ?? 0;
    const passed = wanted <= history.index ? wanted : 0;
    const told = promise === undefined && passed === 0 ? "" : JSON.stringify([epoch.epoch, promise, awaited, passed]);
    if (told === exchange.told) return;
    exchange.told = told;
    const signature = promise?.proposal && keys.sign(self.publicKey, this.#statement(promise.index, promise.proposal));
    const facts = { epoch: epoch.epoch, applied: history.index, awaited };
    send(peer, { kind: SKIP_STATUS, ...facts, promise, signature: signature ?? NO_BYTES });
  }

  run(now: Millis): void {
    this.#confirm(now);
    if (this.#pending === undefined || !this.#isMemberFor(this.#pending.index)) return;
    this.#propose(this.#pending);
    this.#assemble(this.#pending);
  }

  /**
   * Finds out which commits this member may have released, if it has no mark of its earlier processes. A linearizable read sees each
   * commit that a replica has made before (theorem 3), and so each commit that those processes have begun.
   */
  #confirm(now: Millis): void {
    const { changed, history, host, reader } = this.#ports;
    this.wakeAt = Number.POSITIVE_INFINITY;
    if (host === undefined || host.mark.isKnown || this.#isConfirming || reader() === undefined) return;
    if (now < this.#confirmAt) {
      this.wakeAt = this.#confirmAt;
      return;
    }
    this.#isConfirming = true;
    this.#confirmAt = now + CONFIRM_RETRY_MS;
    reader()!.read({
      ready: () => host.mark.confirm(history.index),
      fail: () => {
        this.#isConfirming = false;
        changed(false);
      },
    });
  }

  /** This replica's promise for the highest commit that it may not apply. Only that commit can still be undecided. */
  get #pending(): SkipPromise | undefined {
    let highest: SkipPromise | undefined;
    for (const promise of this.#records.promises.values()) {
      const isLater = promise.index > (highest?.index ?? this.#ports.history.index);
      if (isLater && this.#records.isHeld(promise.index)) highest = promise;
    }
    return highest;
  }

  #isMemberFor(index: CommitIndex): boolean {
    const { epoch, self } = this.#ports.epochs;
    return self !== undefined && index > epoch.start;
  }

  #exchangeWith(peer: MemberNumber): Exchange {
    const exchange = this.#exchanges.get(peer) ?? { status: undefined, verified: undefined, told: "", sent: new Set() };
    this.#exchanges.set(peer, exchange);
    return exchange;
  }

  /** The last status of each linked member of the newest epoch. */
  get #statuses(): readonly (readonly [MemberNumber, Status])[] {
    const { epoch } = this.#ports.epochs.epoch;
    return [...this.#exchanges].flatMap(([peer, { status }]) => (status?.epoch === epoch ? [[peer, status]] : []));
  }

  /** Returns the promises of the members, including this one, that exclude the commit `index` with these skips. */
  #promisesFor({ index, skips }: Pick<SkipPromise, "index" | "skips">): ReadonlyMap<MemberNumber, SkipPromise> {
    const { self } = this.#ports.epochs;
    const own = self === undefined ? [] : [[self.number, { promise: this.#records.promises.get(index) }] as const];
    const fits = (promise: SkipPromise | undefined): promise is SkipPromise =>
      promise?.index === index && compareSkips(promise.proposal?.skips ?? promise.skips, skips) >= 0;
    return new Map(
      [...own, ...this.#statuses].flatMap(([member, { promise }]) => (fits(promise) ? [[member, promise]] : [])),
    );
  }

  #finished(index: CommitIndex): readonly MemberNumber[] {
    return this.#statuses.flatMap(([member, { applied }]) => (applied >= index ? [member] : []));
  }

  #finishedStake(index: CommitIndex): number {
    return stakeOf(this.#ports.epochs.epoch, this.#finished(index));
  }

  #stakeFor({ isForced }: Proposal): number {
    return isForced ? this.#ports.epochs.committee.thresholds.quorum : this.stakeToSkip;
  }

  #statement(index: CommitIndex, proposal: Proposal): Uint8Array {
    return skipStatement(this.#ports.cluster, this.#ports.epochs.epoch.epoch, index, proposal);
  }

  #promise(index: CommitIndex, facts: Pick<SkipPromise, "isSure" | "place" | "seen">): void {
    this.#records.addPromise({ index, skips: this.skipsOf(index), ...facts, proposal: undefined });
    this.#ports.trace("skip-promised", { commit: index, place: facts.place, sure: String(facts.isSure) });
  }

  /** Signs a proposal if all members have promised, or in crash mode if another member's operator has forced one. */
  #propose(own: SkipPromise): void {
    const { committee, epoch } = this.#ports.epochs;
    const promises = this.#promisesFor(own);
    // In Byzantine mode, each operator decides for their own member.
    for (const { proposal } of epoch.fault.byzantine === 0 ? promises.values() : [])
      if (proposal?.isForced === true && this.#force(this.#pending!, proposal.skips) === undefined) return;
    const sure = [...promises].filter(([, { isSure, skips }]) => isSure && compareSkips(skips, own.skips) === 0);
    const stake = (members: typeof sure): number =>
      stakeOf(
        epoch,
        members.map(([member]) => member),
      );
    if (own.proposal !== undefined || !own.isSure || stake(sure) < this.stakeToSkip) return;
    const isAgreed = (place: number): boolean =>
      stake(sure.filter(([, each]) => each.place === place)) >= committee.thresholds.quorum;
    const place = sure.find(([, each]) => isAgreed(each.place))?.[1].place ?? 0;
    const skip = nextSkip(own.skips, place, Math.max(...sure.map(([, { seen }]) => seen)));
    if (skip !== undefined) this.#sign(own, { skips: [...own.skips, skip], isForced: false });
  }

  #force(own: SkipPromise, skips: Skips): ForceRefusal | undefined {
    const { epochs, isCopying } = this.#ports;
    const { committee, epoch } = epochs;
    const order = compareSkips(skips, own.proposal?.skips ?? skips);
    if (order === 0 && own.proposal?.isForced === true) return undefined;
    if (order < 0 || skips.length <= own.skips.length || skips.length > SKIPS_MAX) return "signed-other";
    if (isCopying() || this.#finishedStake(own.index) > epoch.fault.byzantine) return "finished";
    if (stakeOf(epoch, [...this.#promisesFor(own).keys()]) < committee.thresholds.quorum) return "no-quorum";
    this.#sign(own, { skips, isForced: true });
    return undefined;
  }

  #sign(own: SkipPromise, proposal: Proposal): void {
    const { changed, history, trace } = this.#ports;
    const isUnreleased = own.isSure && history.index < own.index && proposal.skips.at(-1)!.place > own.seen;
    invariant(proposal.isForced || isUnreleased, "rule 29: a member signs a skip of work that it may have released");
    this.#records.addPromise({ ...own, proposal });
    trace("skip-proposed", factsOf(own.index, proposal));
    changed(false);
  }

  /** Makes the decision if enough members have signed the same proposal as this one. */
  #assemble({ index, proposal }: SkipPromise): void {
    if (proposal === undefined) return;
    const { epochs, keys } = this.#ports;
    const { epoch, self } = epochs;
    const isSame = (promise: SkipPromise | undefined): boolean =>
      promise?.index === index &&
      promise.proposal?.isForced === proposal.isForced &&
      compareSkips(promise.proposal.skips, proposal.skips) === 0;
    const statement = this.#statement(index, proposal);
    const signatures = new Map<MemberNumber, Uint8Array>();
    for (const [member, { promise, signature }] of this.#statuses) {
      if (!isSame(promise)) continue;
      const [exchange, signer] = [this.#exchangeWith(member), epoch.members.find(({ number }) => number === member)!];
      exchange.verified ??= keys.verify(signer.publicKey, statement, signature) ? signature : NO_BYTES;
      if (exchange.verified !== NO_BYTES) signatures.set(member, signature);
    }
    if (stakeOf(epoch, [self!.number, ...signatures.keys()]) < this.#stakeFor(proposal)) return;
    signatures.set(self!.number, keys.sign(self!.publicKey, statement));
    this.#decide({ epoch: epoch.epoch, index, ...proposal, signatures });
  }

  #decide(decision: SkipDecision): void {
    this.#records.addDecision(decision);
    this.#ports.trace("skip-decided", factsOf(decision.index, decision));
    this.checkState();
    this.#ports.changed(true);
  }
}

const factsOf = (index: CommitIndex, { isForced, skips }: Proposal): TraceFacts => ({
  work: printSkip(index, skips.at(-1)!),
  skips: skips.length,
  forced: String(isForced),
});

const isNew = (skips: Skips, place: number): boolean =>
  place > 0 && !skips.some((skip) => !skip.isRest && skip.place === place);

/**
 * Returns the work to leave out next, or undefined if no skip can help. `place` is the unit that has ended a quorum, or 0 if there is
 * none. Units up to `seen` must stay as they are, because a stale read may have seen their results.
 */
function nextSkip(skips: Skips, place: number, seen: number): Skip | undefined {
  if (skips.length >= SKIPS_MAX) return undefined;
  const hasRest = skips.some(({ isRest }) => isRest);
  if (place > seen && isNew(skips, place) && (hasRest || skips.length < SINGLE_SKIPS_MAX))
    return { place, isRest: false };
  return hasRest ? undefined : { place: seen + 1, isRest: true };
}
