// Agrees with the other members on the work that a commit leaves out, after that work has ended the replicas (safety.md, rules 29 and
// 30). The graph cannot carry that agreement, because the state machine would have to apply a later commit to learn of it.
//
//   failed ── restart ──► promised ── all members have promised ──► proposed ── all have signed ──► applies the commit again
//                            ├── an operator forces a skip ───────► proposed ── a quorum has signed ──┘
//                            └── an honest member has finished the commit ──► copies that member's state
//
// If no member can run a commit, a member that lacks its counts promises too, and the members skip the counters (rule 32).
//
// No step depends on a clock. A member proposes only after it has seen the promises of all members. So if it then loses its disk,
// each member that answers its recovery tells it of the commit, and it promises again before it could apply that commit.
import {
  COUNTERS,
  COUNTERS_OFF,
  COUNTERS_ONCE,
  type CommitIndex,
  compareSkips,
  createCommittee,
  endsWithSkip,
  invariant,
  isSigned,
  type MemberNumber,
  type Millis,
  NOTHING,
  printSkip,
  recordedSkips,
  SKIPS_MAX,
  type Skip,
  type Skips,
  skippedWork,
} from "@quorate/core";
import type { CommitWait } from "../apply/waits.ts";
import { type EpochChain, stakeOf } from "../epochs/epoch-chain.ts";
import type { Frame, FrameOf } from "../epochs/frames.ts";
import type { History } from "../epochs/history.ts";
import {
  type PromiseReport,
  type Proposal,
  type SkipDecision,
  type SkipPromise,
  SkipRecords,
  skipStatement,
} from "../epochs/skip-records.ts";
import { SKIP_DECISION, SKIP_STATUS } from "../frame-kinds.ts";
import type { Agreement, Commit, Read, Ticket } from "../ports.ts";
import type { FatalWork, ForceRefusal, Keys, SkipPorts, SupervisedMachine } from "../supervisor-interface.ts";
import type { TraceFacts, Tracer } from "../trace-events.ts";
import type { Failure, WorkMark } from "./work-mark.ts";

/** The time after which a member repeats a failed read that would tell it which commits it may have released. */
const CONFIRM_RETRY_MS = 100;
/** The number of skips of one commit after which the members leave out all its remaining commands, to limit the restarts. */
const SINGLE_SKIPS_MAX = 2;
const ALL_COMMANDS: Skip = { place: 1, isRest: true };
const NO_BYTES = new Uint8Array(0);

type Status = FrameOf<typeof SKIP_STATUS>;
/** A commit with certain skips. */
type Work = Pick<SkipPromise, "index" | "skips">;

/** What this replica and one peer have told each other on their current link. */
interface Exchange {
  status: Status | undefined;
  /** Whether the signatures in `status` are valid, for those that this replica has verified. */
  readonly verified: Map<PromiseReport, boolean>;
  /** The content of the last status that the peer was sent, as text. Empty if there was nothing to tell. */
  told: string;
  readonly sent: Set<SkipDecision>;
  /**
   * The commit whose forced skip the peer is asked to sign too; 0 if there is none. The request ends with the link, because a much
   * later decision could overrule a long history.
   */
  asked: CommitIndex;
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

export class SkipAgreement<T extends Ticket> implements Agreement {
  readonly #ports: AgreementPorts<T>;
  readonly #records: SkipRecords;
  readonly #exchanges = new Map<MemberNumber, Exchange>();
  /** The last promises that each member has reported during this member's recovery. They outlast the links, as the answers do. */
  readonly #heard = new Map<MemberNumber, readonly PromiseReport[]>();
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
    if (failure !== undefined) this.#promiseAfter(failure, mark);
    mark.resume(history.index);
    this.checkState();
  }

  #promiseAfter({ index, place, skips: count }: Failure, mark: WorkMark): void {
    const decided = this.skipsOf(index);
    // The previous process may have promised already, or may have got a decision since the commit began.
    if (count < decided.length || (count === decided.length && this.#records.isHeld(index))) return;
    // A follower can get skips without their decision. It then promises the highest skips of that length.
    const skips = count === decided.length ? decided : Array.from({ length: count }, () => ALL_COMMANDS);
    const isSure = skips === decided && mark.isUnreleased(index);
    // An unsure promise leads to no signature by itself, so it ends with this process. The next start then tries the work again,
    // which loses no write if, for example, the heap was only too small.
    this.#promise({ index, skips, place, seen: mark.seen, isSure }, isSure);
  }

  get skipCount(): number {
    return this.skipsOf(this.#ports.history.index + 1).length;
  }

  get isVouched(): boolean {
    return this.#ports.host?.mark.vouchesFor(this.#ports.history.index + 1) === true;
  }

  get maySign(): boolean {
    const mark = this.#ports.host?.mark;
    const index = this.#ports.history.index + 1;
    if (!this.isHeld) return mark?.isUnreleased(index) === true && !mark.mayHaveDecided(index);
    return this.#records.promises.get(index)!.isSure;
  }

  promiseForCounters(): void {
    const { changed, history, host } = this.#ports;
    const index = history.index + 1;
    invariant(this.maySign && !this.isHeld, "rule 32: a member gives up counters that may have decided");
    this.#promise({ index, skips: this.skipsOf(index), place: COUNTERS, seen: host!.mark.seen, isSure: true }, true);
    changed(false);
  }

  skipsOf(index: CommitIndex): Skips {
    return this.#records.skipsOf(index);
  }

  /** Whether this replica has promised not to apply its next commit. */
  get isHeld(): boolean {
    return this.#records.promises.size > 0 && this.#records.isHeld(this.#ports.history.index + 1);
  }

  get wait(): CommitWait {
    return this.#pending[0]?.place === COUNTERS ? "counter-skip" : "fatal-work";
  }

  /** Whether this replica may apply a commit with these skips. */
  mayApply(commit: Commit, skips: Skips): boolean {
    const { index } = commit;
    if (this.#records.mayApply(index, skips)) return true;
    const place = this.#records.promises.get(index)?.place;
    if (this.#reported !== index && place !== undefined && place !== COUNTERS) this.#ports.host?.held(commit, place);
    this.#reported = index;
    return false;
  }

  /** Whether this member may not apply its next commit, and can get a later state from an honest member that has finished it. */
  get needsState(): boolean {
    return this.isHeld && this.#isHonestAmong(this.#finished(this.#ports.history.index + 1));
  }

  /**
   * Whether this member must take no snapshot, because it has signed a forced proposal that can still become a decision. That
   * decision would discard the copied state, and all members might then be without one.
   */
  get isBound(): boolean {
    const { quorum } = this.#ports.epochs.committee.thresholds;
    return this.#pending.some(
      ({ index, proposal }) => proposal?.isForced === true && this.#finishedStake(index) < quorum,
    );
  }

  /** Whether a peer waits to hear that this replica has applied a commit. */
  get isAwaited(): boolean {
    for (const { status } of this.#exchanges.values())
      if (status !== undefined && status.reports.length > 0) return true;
    return false;
  }

  /** The stake that must promise and sign, unless an operator forces the skip (safety.md, rule 29). */
  get stakeToSkip(): number {
    return this.#ports.epochs.committee.thresholds.total;
  }

  get fatalWork(): FatalWork | undefined {
    const [promise] = this.#pending;
    if (promise === undefined) return undefined;
    const { epochs } = this.#ports;
    const promises = this.#promisesFor(promise);
    const numbers = epochs.epoch.members.map(({ number }) => number);
    const finished = this.#finished(promise.index);
    return {
      index: promise.index,
      name: printSkip(promise.index, this.#skipToForce(promise)),
      isCopying: epochs.self === undefined || (this.#isHonestAmong(finished) && !this.isBound),
      isForced: promise.proposal?.isForced === true,
      silent: numbers.filter((member) => !promises.has(member) && !finished.includes(member)),
      unsure: numbers.filter((member) => promises.get(member)?.isSure === false),
      finished,
    };
  }

  /** Proposes a skip at the request of an operator. Returns the reason if this member cannot sign it. */
  force(index: CommitIndex, asked: Skip): ForceRefusal | undefined {
    // The state must record a forced skip of the counters, so that a missing member can see that it is overruled.
    const skip = asked.place === COUNTERS ? COUNTERS_OFF : asked;
    const own = this.#pending.find((promise) => promise.index === index);
    if (own === undefined || !this.#isMemberFor(index)) return "not-held";
    // The members must sign the same list, although only some of them may know the last decision.
    const signed = this.#trusted(own, ({ proposal }) => (proposal?.isForced ? proposal.skips : undefined));
    const isSameWork = (list: Skips): boolean => endsWithSkip(list, skip) && compareSkips(list, own.skips) > 0;
    const list = signed.findLast(isSameWork) ?? [...own.skips, skip];
    // A Byzantine member can withhold a decision until this member has signed a higher list. Others may have finished with it.
    const afterDecision = [...this.skipsOf(index), skip];
    const refusal = this.#force(
      own,
      skip.place === NOTHING.place && afterDecision.length > list.length ? afterDecision : list,
    );
    if (refusal !== undefined) return refusal;
    for (const exchange of this.#exchanges.values()) exchange.asked = index;
    this.#ports.changed(false);
    return undefined;
  }

  linkDown(peer: MemberNumber): void {
    this.#exchanges.delete(peer);
  }

  /** Handles the status of another member. The caller must have checked that the sender is a member of the newest epoch. */
  reported(from: MemberNumber, status: Status): void {
    const exchange = this.#exchangeWith(from);
    exchange.status = status;
    exchange.verified.clear();
    // This cannot wait for the next iteration, because the member's next frame may be its answer to a recovery.
    this.promiseAgain(from, status.reports);
    this.#ports.changed(false);
  }

  /**
   * Promises not to apply a commit if this member has lost its disk, and an honest member has promised that (safety.md, rule 30).
   * The lost disk may have had this member's promise, and other members may still have its signature.
   */
  promiseAgain(from: MemberNumber, reports: readonly PromiseReport[]): void {
    const { history, host, isUnrecorded } = this.#ports;
    if (reports.length === 0 || host?.mark.isKnown !== false || !isUnrecorded()) return;
    this.#heard.set(from, reports);
    for (const { index, place } of reports.map(({ promise }) => promise)) {
      const work = { index, skips: this.skipsOf(index) };
      const others = [...this.#heard].filter(([, heard]) => heard.some(({ promise }) => excludes(promise, work)));
      if (
        index > history.index &&
        !this.#records.isHeld(index) &&
        this.#isHonestAmong(others.map(([member]) => member))
      )
        this.#promise({ ...work, place: place === COUNTERS ? place : 0, seen: 0, isSure: false }, true);
    }
  }

  /** Handles a decision from any peer. Returns false if its signatures are not valid. */
  decided(decision: SkipDecision, isFromMember: boolean): boolean {
    const { cluster, epochs, history, keys } = this.#ports;
    const { epoch, index, isForced, signatures, skips } = decision;
    const isCurrent = epoch === epochs.epoch.epoch;
    // The keys of an earlier epoch may be stolen. So its decision is not kept, and only discards a state that has begun that epoch
    // and has not ended it. The members do not need such a state.
    const isInEpoch = index > 0 && [index, history.index + 1].every((at) => epochs.epochOf(at) === epoch);
    const matters = isCurrent
      ? compareSkips(skips, this.skipsOf(index)) > 0
      : isFromMember && isForced && isInEpoch && this.#isOverruledBy(decision);
    if (!matters) return true;
    const signers = epochs.at(epoch);
    const stake = isForced ? createCommittee(signers).thresholds.quorum : this.stakeToSkip;
    if (!isSigned(signers, stake, skipStatement(cluster, epoch, index, decision), signatures, keys.verify))
      return false;
    if (isCurrent) this.#decide(decision);
    else this.#discardState(index);
    return true;
  }

  /**
   * Discards the state if it includes a commit without the work that a decision leaves out. Only a forced decision can cause that.
   * Call it after a snapshot has replaced the state.
   */
  checkState(): void {
    const { epoch } = this.#ports.epochs.epoch;
    const decision = [...this.#records.decisions.values()].find(
      (each) => each.epoch === epoch && this.#isOverruledBy(each),
    );
    if (decision !== undefined) this.#discardState(decision.index);
  }

  /**
   * Sends a peer the decisions that it may lack, and this member's status if that has changed. Call it before the peer gets the
   * certificate that ends its epoch, and before it gets any frame of the runtime.
   */
  inform(peer: MemberNumber, peerEpoch: number): void {
    const { epochs, history, keys, send } = this.#ports;
    const { decisions, promises } = this.#records;
    if (decisions.size + promises.size + this.#exchanges.size === 0) return;
    const exchange = this.#exchangeWith(peer);
    for (const decision of decisions.values()) {
      // The peer's state can be from an earlier epoch than its certificates.
      const isNeeded = decision.epoch === peerEpoch || (decision.isForced && decision.epoch < peerEpoch);
      if (!isNeeded || exchange.sent.has(decision)) continue;
      exchange.sent.add(decision);
      send(peer, { kind: SKIP_DECISION, decision });
    }
    const { epoch, self } = epochs;
    if (self === undefined || peerEpoch !== epoch.epoch || stakeOf(epoch, [peer]) === 0) return;
    const own = [...this.#pending, ...this.#consents].map((promise) => ({
      promise,
      isAsking: exchange.asked === promise.index,
    }));
    const passed = (exchange.status?.reports ?? [])
      .map(({ promise }) => promise.index)
      .filter((at) => at <= history.index);
    const told = own.length + passed.length === 0 ? "" : JSON.stringify([epoch.epoch, own, passed]);
    if (told === exchange.told) return;
    exchange.told = told;
    const signatureOf = ({ index, proposal }: SkipPromise): Uint8Array =>
      proposal === undefined ? NO_BYTES : keys.sign(self.publicKey, this.#statement(index, proposal));
    const reports = own.map((report) => ({ ...report, signature: signatureOf(report.promise) }));
    send(peer, { kind: SKIP_STATUS, epoch: epoch.epoch, applied: history.index, reports });
  }

  run(now: Millis): void {
    this.#confirm(now);
    for (const { index } of this.#pending) {
      if (!this.#isMemberFor(index)) continue;
      this.#propose(this.#records.promises.get(index)!);
      this.#assemble(this.#records.promises.get(index)!);
    }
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

  /**
   * This replica's promises for the lowest and the highest commit that it may not apply. The lowest one stops it. They differ if it
   * has failed again while it replayed its log, and the members may then be deciding on the highest one.
   */
  get #pending(): readonly SkipPromise[] {
    const records = this.#records;
    const { history } = this.#ports;
    if (records.promises.size === 0) return [];
    return [...records.promises.values()]
      .filter(({ index }) => index > history.index && records.isHeld(index))
      .sort((one, other) => one.index - other.index)
      .filter((_, position, all) => position === 0 || position === all.length - 1);
  }

  /**
   * The proposal, if any, with which the other members get the same result of a commit as this member, which has finished it. The
   * member signs such a proposal without a promise (safety.md, rule 32).
   */
  get #consents(): readonly SkipPromise[] {
    const { history, machine, reader } = this.#ports;
    for (const { promise } of this.#statuses.flatMap(([, { reports }]) => reports)) {
      const { index, proposal } = promise;
      if (proposal === undefined || index > history.index || !this.#isMemberFor(index) || reader() === undefined)
        continue;
      const skips = this.skipsOf(index);
      const isHarmless =
        compareSkips(proposal.skips, [...skips, proposal.isForced ? NOTHING : COUNTERS_ONCE]) === 0 &&
        compareSkips(recordedSkips(skips), machine.skipsOf(index)) === 0 &&
        (proposal.isForced || index > (machine.counterDecidedAt ?? 0));
      // Each decision stays on the disk, so Byzantine members alone must not cause one.
      const signers = this.#reportsFor({ index, skips }).filter((report) => isSame(report.promise.proposal, proposal));
      if (isHarmless && this.#isHonestAmong(signers.map(({ member }) => member)))
        return [{ index, skips, place: COUNTERS, seen: 0, isSure: false, hasCounterDecided: false, proposal }];
    }
    return [];
  }

  #isHonestAmong(members: readonly MemberNumber[]): boolean {
    const { epoch } = this.#ports.epochs;
    return stakeOf(epoch, members) > epoch.fault.byzantine;
  }

  #isOverruledBy({ index, skips }: SkipDecision): boolean {
    // A consent binds no member, so a Byzantine one can reveal such a decision when all have gone on with another one. They would
    // then all discard their states. The comparison of the digests finds a member whose state really differs.
    if (recordedSkips(skips).length < skips.length) return false;
    const { history, machine } = this.#ports;
    const { partial } = history;
    const applied = index <= history.index ? machine.skipsOf(index) : partial?.index === index ? partial.skips : skips;
    return compareSkips(applied, skips) < 0;
  }

  #discardState(index: CommitIndex): void {
    this.#ports.trace("skip-overrules-state", { commit: index });
    this.#ports.host?.mark.overruled(index);
    this.#ports.host?.discardState(index);
  }

  #isMemberFor(index: CommitIndex): boolean {
    const { epoch, self } = this.#ports.epochs;
    return self !== undefined && index > epoch.start;
  }

  #exchangeWith(peer: MemberNumber): Exchange {
    const exchange = this.#exchanges.get(peer) ?? {
      status: undefined,
      verified: new Map(),
      told: "",
      sent: new Set(),
      asked: 0,
    };
    this.#exchanges.set(peer, exchange);
    return exchange;
  }

  /** The last status of each linked member of the newest epoch. */
  get #statuses(): readonly (readonly [MemberNumber, Status])[] {
    const { epoch } = this.#ports.epochs.epoch;
    return [...this.#exchanges].flatMap(([peer, { status }]) => (status?.epoch === epoch ? [[peer, status]] : []));
  }

  /** Returns the reports of the other members whose promises exclude this work. */
  #reportsFor(work: Work): readonly (PromiseReport & { readonly member: MemberNumber })[] {
    return this.#statuses.flatMap(([member, { reports }]) => {
      const report = reports.find(({ promise }) => excludes(promise, work));
      return report === undefined ? [] : [{ ...report, member }];
    });
  }

  /** Returns the promises of the members, including this one, that exclude this work. */
  #promisesFor(work: Work): ReadonlyMap<MemberNumber, SkipPromise> {
    const { self } = this.#ports.epochs;
    const own = this.#records.promises.get(work.index);
    const promises = new Map(this.#reportsFor(work).map(({ member, promise }) => [member, promise]));
    return self !== undefined && own !== undefined && excludes(own, work) ? promises.set(self.number, own) : promises;
  }

  /** Returns the lists of skips that `listOf` finds in the promise of this member or of an honest one, in ascending order. */
  #trusted(work: Work, listOf: (promise: SkipPromise) => Skips | undefined): readonly Skips[] {
    const lists = [...this.#promisesFor(work)].flatMap(([member, promise]) => {
      const list = listOf(promise);
      return list === undefined ? [] : [{ member, list }];
    });
    const membersWith = (list: Skips): readonly MemberNumber[] =>
      lists.filter((each) => compareSkips(each.list, list) === 0).map(({ member }) => member);
    return lists
      .filter(
        ({ list, member }) => member === this.#ports.epochs.self?.number || this.#isHonestAmong(membersWith(list)),
      )
      .map(({ list }) => list)
      .sort(compareSkips);
  }

  /** Returns the skip that an operator should force. A Byzantine member must not choose it, because it could name innocent work. */
  #skipToForce(own: SkipPromise): Skip {
    const failedAt = ({ place }: SkipPromise) =>
      isNew(skippedWork(own.skips), place) ? [{ place, isRest: false }] : undefined;
    const list = this.#trusted(own, ({ proposal }) => proposal?.skips).at(-1) ?? this.#trusted(own, failedAt).at(-1);
    const skip = list?.at(-1);
    // The work of a member that has finished can stand, because the earlier build gets the same result.
    if (skip?.place === COUNTERS)
      return this.#finished(own.index).length > 0 || endsWithSkip(own.proposal?.skips ?? [], COUNTERS_ONCE)
        ? NOTHING
        : COUNTERS_OFF;
    if (skip?.place === NOTHING.place) return NOTHING;
    // The place from which the members leave out all commands can come from a Byzantine member, and lie after the fatal work.
    return skip === undefined || (skip.isRest && own.proposal?.isForced !== true) ? ALL_COMMANDS : skip;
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

  #promise(promise: Omit<SkipPromise, "hasCounterDecided" | "proposal">, isDurable: boolean): void {
    // A loss of power destroys the mark, but not the promise.
    const hasCounterDecided = this.#ports.host!.mark.mayHaveDecided(promise.index);
    const records = this.#records;
    const whole = { ...promise, hasCounterDecided, proposal: undefined };
    if (isDurable) records.addPromise(whole);
    else records.promises.set(promise.index, whole);
    const place = promise.place === COUNTERS ? "counters" : promise.place;
    this.#ports.trace("skip-promised", { commit: promise.index, place, sure: String(promise.isSure) });
  }

  /** Signs a proposal if all members have promised, or in crash mode if another member's operator has forced one. */
  #propose(own: SkipPromise): void {
    const { epoch } = this.#ports.epochs;
    // In Byzantine mode, each operator decides for their own member.
    for (const { isAsking, promise } of epoch.fault.byzantine === 0 ? this.#reportsFor(own) : [])
      if (isAsking && promise.proposal?.isForced && this.#force(own, promise.proposal.skips) === undefined) return;
    const skip =
      own.proposal === undefined && own.isSure && own.skips.length < SKIPS_MAX ? this.#agreedSkip(own) : undefined;
    if (skip !== undefined) this.#sign(own, { skips: [...own.skips, skip], isForced: false });
  }

  /** Returns the skip that follows from the promises of all members; undefined if one is missing, or if no skip can help. */
  #agreedSkip(own: SkipPromise): Skip | undefined {
    const { committee, epoch } = this.#ports.epochs;
    const sure = [...this.#promisesFor(own)].filter(
      ([, { isSure, skips }]) => isSure && compareSkips(skips, own.skips) === 0,
    );
    const promised = sure.map(([member]) => member);
    const stoppedAt = (place: number) => sure.flatMap(([member, each]) => (each.place === place ? [member] : []));
    const areAll = (members: readonly MemberNumber[]): boolean => stakeOf(epoch, members) >= this.stakeToSkip;
    const deciding = sure.flatMap(([member, each]) => (each.hasCounterDecided ? [member] : []));
    // The counters go first, even if work has ended some members, because the other build may have repaired that defect.
    if (this.#isHonestAmong(stoppedAt(COUNTERS)) && !this.#isHonestAmong(deciding)) {
      if (own.hasCounterDecided) return undefined;
      if (areAll(promised)) return COUNTERS_OFF;
      const finished = this.#finished(own.index);
      return areAll([...promised, ...finished]) && !this.#isHonestAmong(finished) ? COUNTERS_ONCE : undefined;
    }
    if (!areAll(promised)) return undefined;
    const agreed = sure.find(
      ([, { place }]) => place !== COUNTERS && stakeOf(epoch, stoppedAt(place)) >= committee.thresholds.quorum,
    );
    return nextSkip(skippedWork(own.skips), agreed?.[1].place ?? 0, Math.max(...sure.map(([, { seen }]) => seen)));
  }

  #force(own: SkipPromise, skips: Skips): ForceRefusal | undefined {
    const { epochs, isCopying } = this.#ports;
    const { committee, epoch } = epochs;
    const order = compareSkips(skips, own.proposal?.skips ?? skips);
    if (order < 0 || compareSkips(skips, own.skips) <= 0 || skips.length > SKIPS_MAX) return "signed-other";
    // Only more than f honest stake is sure to attest a snapshot.
    if (isCopying() || this.#finishedStake(own.index) > 2 * epoch.fault.byzantine) return "finished";
    const consenting = endsWithSkip(skips, NOTHING) ? this.#finished(own.index) : [];
    if (stakeOf(epoch, [...this.#promisesFor(own).keys(), ...consenting]) < committee.thresholds.quorum)
      return "no-quorum";
    if (order > 0 || own.proposal?.isForced !== true) this.#sign(own, { skips, isForced: true });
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
    const isSigning = ({ promise }: PromiseReport): boolean =>
      promise.index === index && isSame(promise.proposal, proposal);
    const statement = this.#statement(index, proposal);
    const signatures = new Map<MemberNumber, Uint8Array>();
    for (const [member, { reports }] of this.#statuses) {
      const report = reports.find(isSigning);
      const { verified } = this.#exchangeWith(member);
      if (report === undefined) continue;
      const { publicKey } = epoch.members.find(({ number }) => number === member)!;
      if (!verified.has(report)) verified.set(report, keys.verify(publicKey, statement, report.signature));
      if (verified.get(report) === true) signatures.set(member, report.signature);
    }
    if (stakeOf(epoch, [self!.number, ...signatures.keys()]) < this.#stakeFor(proposal)) return;
    signatures.set(self!.number, keys.sign(self!.publicKey, statement));
    this.#decide({ epoch: epoch.epoch, index, ...proposal, signatures });
  }

  #decide(decision: SkipDecision): void {
    if (decision.isForced) this.#ports.host?.mark.overruled(decision.index);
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

const isSame = (one: Proposal | undefined, other: Proposal): boolean =>
  one?.isForced === other.isForced && compareSkips(one.skips, other.skips) === 0;

/** Whether a promise forbids to apply this work. */
const excludes = (promise: SkipPromise, { index, skips }: Work): boolean =>
  promise.index === index && compareSkips(promise.proposal?.skips ?? promise.skips, skips) >= 0;

/** Whether a skip of the unit at `place` can help. After a skip of all commands, it can again, because it then precedes all stages. */
const isNew = (skips: Skips, place: number): boolean =>
  place > 0 && !skips.slice(skips.findLastIndex(({ isRest }) => isRest) + 1).some((skip) => skip.place === place);

/**
 * Returns the work to leave out next, or undefined if no skip can help. `place` is the unit that has ended a quorum, or 0 if there is
 * none. Units up to `seen` must stay as they are, because a stale read may have seen their results.
 */
function nextSkip(skips: Skips, place: number, seen: number): Skip | undefined {
  const hasRest = skips.some(({ isRest }) => isRest);
  if (place > seen && isNew(skips, place) && (hasRest || skips.length < SINGLE_SKIPS_MAX))
    return { place, isRest: false };
  return hasRest ? undefined : { place: seen + 1, isRest: true };
}
