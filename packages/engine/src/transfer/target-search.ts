// Chooses the state that a replica copies: the newest one that more than f stake offers in answer to the same request.
//
// An honest member offers its current state, and keeps the later blocks. So no member can make the replica take an old state.
// Members offer a state each time that the log passes a multiple of a step, and each time that the log stands still for a step.
// Honest members apply the same commits, so they soon offer the same state, no matter when each of them got the request. If a
// member lags by more than the offers that the others keep, the search doubles the step. At the longest step the request stays
// open, because a Byzantine member could otherwise place each step between two requests.
//
// A Byzantine member can also sign a true state that only one honest member has offered, and then spoil the copy in many ways.
// The receiver often cannot tell which signer was to blame. So the search remembers the signers of each failed copy as a set, and
// waits for a state whose signers have failed less often together. That is only a preference, because honest sources can fail
// too.
import {
  type CommitIndex,
  concatBytes,
  type Epoch,
  encodeUtf8,
  type MemberNumber,
  type Millis,
  toHex,
} from "@quorate/core";
import { statementOf } from "../epochs/attestations.ts";
import { type EpochChain, stakeOf } from "../epochs/epoch-chain.ts";
import { type Claim, type Frame, type FrameOf, OFFERS_MAX, STEP_MAX, STEP_MIN } from "../epochs/frames.ts";
import { pointOf } from "../epochs/history.ts";
import { CHOICE, NO_TARGET, RELEASE, type TARGET, TARGET_REQUEST } from "../frame-kinds.ts";
import type { Keys, SnapshotProblem } from "../supervisor-interface.ts";
import type { Tracer } from "../trace-events.ts";

/** The time after which this replica repeats its request for offers of a snapshot, if too few members have answered it. */
const SILENCE_MS: Millis = 5000;
/**
 * The longest pause before the receiver asks for a snapshot again, after all members have refused to offer one. The pause doubles
 * from `PAUSE_MS_MIN` up to this time.
 */
const PAUSE_MS_MAX: Millis = 1000;
const PAUSE_MS_MIN: Millis = 16;
/**
 * The threshold at which the search for a snapshot settles for one that only few members have signed. It is compared with the
 * interval at which the search asks for offers (`step`), which doubles whenever the members do not offer the same snapshot.
 *
 * Below this threshold, the search waits for a snapshot whose signers have more than 2f stake, so that the honest signers alone
 * can prove and supply it. It cannot wait for that indefinitely, because a Byzantine member can offer different snapshots
 * forever.
 */
const FEW_SIGNERS_STEP = 4 * STEP_MIN;
/**
 * The maximum number of snapshot offers from one member that are verified for one request, because each costs a signature check.
 * An honest member makes fewer offers than this before the request is repeated.
 */
const CHECKS_MAX = 64;
/** The time after which a replica that has found no suitable snapshot to copy reports why it has found none. */
const PROBLEM_MS: Millis = 5000;
/**
 * The longest extra wait for more snapshot offers after a state transfer has failed. The receiver waits in order to find a
 * snapshot whose signers differ from those of the failed transfers. The wait is limited because a member closes the snapshot that
 * it has offered after 30 s without a request.
 */
const GRACE_MS_MAX: Millis = 3 * STEP_MAX;

export type Answer = FrameOf<typeof TARGET | typeof NO_TARGET>;

/** The requirements that a snapshot must meet to be useful to a replica. */
export interface Need {
  readonly indexMin: CommitIndex;
  /**
   * Whether the snapshot must come with its commit point. A member can continue only from a commit point, or from the last state
   * of an epoch.
   */
  readonly needsPoint: boolean;
}

export interface Target {
  /**
   * The id of the `TARGET_REQUEST` frame with which this replica has asked the members for a snapshot. This snapshot was offered
   * in answer to that frame.
   */
  readonly id: number;
  readonly claim: Claim;
  /** The newest epoch that this replica knew when it chose this snapshot for copying. */
  readonly epoch: Epoch;
  readonly sources: readonly MemberNumber[];
  /**
   * Whether the last epoch certificate contains this snapshot's digest. The snapshot is then proven even if the members that
   * offer it have too little stake.
   */
  readonly isCertifiedState: boolean;
}

export interface SearchPorts {
  readonly epochs: EpochChain;
  readonly keys: Keys;
  readonly trace: Tracer;
  /** Returns the peers that may supply a state now, in ascending order. */
  sources(): readonly MemberNumber[];
  send(to: MemberNumber, frame: Frame): void;
}

interface Offer {
  readonly claim: Claim;
  /**
   * The statement that members sign to offer this snapshot, in hex. It identifies the snapshot: offers with equal claims have the
   * same name.
   */
  readonly name: string;
  readonly isHeld: boolean;
}

interface Request {
  readonly frame: FrameOf<typeof TARGET_REQUEST>;
  readonly epoch: Epoch;
  askedAt: Millis;
  /**
   * For each member that was asked for a snapshot: the snapshots that it has offered and still keeps, oldest first, or `refused`.
   * The list is empty until the member has answered.
   */
  readonly answers: Map<MemberNumber, Offer[] | "refused">;
  /**
   * For each member, the number of its answers that were checked since the request for a snapshot was last sent (`askedAt`).
   * Answers beyond `CHECKS_MAX` are ignored, because each offer costs a signature check.
   */
  readonly checks: Map<MemberNumber, number>;
  /** The members that have offered at least one snapshot for this request, whether or not it was usable. */
  readonly offerers: MemberNumber[];
  /**
   * The time after which the search for a snapshot stops waiting for the offers of slower members. It is undefined until enough
   * members have made offers.
   */
  endsAt: Millis | undefined;
  chosen: Offer | undefined;
}

/** A member, and a snapshot that it has offered and that meets this replica's requirements. */
type Signed = readonly [MemberNumber, Offer];

export function targetStatement(keys: Keys, epoch: number, claim: Claim, id: number): Uint8Array {
  return concatBytes([encodeUtf8(`quorate target 1\0${id}\0`), statementOf(keys, epoch, claim)]);
}

export function isCertifiedState({ last: certificate }: EpochChain, { digest, last, point }: Claim): boolean {
  return point.length === 0 && certificate?.next.start === last && certificate.digest === digest;
}

export class TargetSearch {
  readonly #ports: SearchPorts;
  #request: Request | undefined;
  #lastId = 0;
  #step = STEP_MIN;
  #pauseMs = PAUSE_MS_MIN;
  #beganAt: Millis = 0;
  /** For each state transfer that has failed since the last successful one, the members that had signed its snapshot. */
  #failed: (readonly MemberNumber[])[] = [];
  problem: SnapshotProblem | undefined;
  /**
   * Whether this replica wants to resume an interrupted state transfer. If so, it asks the members for the snapshot that they
   * still keep pinned for it.
   */
  resumes = false;
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(ports: SearchPorts) {
    this.#ports = ports;
  }

  get isActive(): boolean {
    return this.#request !== undefined;
  }

  /**
   * Whether the members that have offered a snapshot, not necessarily the same one, together have more than 2f stake. The honest
   * ones among them then have more than f. That is enough to prove a snapshot by their signatures alone, without the help of a
   * Byzantine member.
   */
  get hasHonestOffers(): boolean {
    const { epoch, offerers } = this.#request!;
    return this.hasHonestProof(epoch, offerers);
  }

  /**
   * Whether these members have more than 2f stake. The honest ones among them then have more than f, and can prove a snapshot
   * without the help of a Byzantine member.
   */
  hasHonestProof(epoch: Epoch, members: readonly MemberNumber[]): boolean {
    return stakeOf(epoch, members) > 2 * epoch.fault.byzantine;
  }

  /** Advances the search, and returns the chosen snapshot (the target) once there is one. Call it until it returns a target. */
  run(now: Millis, need: Need): Target | undefined {
    this.wakeAt = Number.POSITIVE_INFINITY;
    if (this.#request?.epoch !== this.#ports.epochs.epoch) this.#begin(now, need);
    const request = this.#request;
    if (request === undefined) return undefined;
    this.askOthers();
    const offers = this.#fitting(request, need);
    const isEnough = this.isHonest(
      request.epoch,
      offers.map(([member]) => member),
    );
    const best = this.#best(request, offers);
    if (isEnough || best !== undefined)
      request.endsAt ??= now + this.patienceMs(now - request.askedAt, request.frame.step);
    const isAnswered = ![...request.answers.values()].some(isOpen);
    const waitMs = isAnswered ? this.#pauseMs : request.frame.step + SILENCE_MS;
    const graceMs = best === undefined ? 0 : this.#graceMs(request, signersOf(offers, best));
    const endsAt = (request.endsAt ?? request.askedAt + waitMs) + graceMs;
    const isDue = (isAnswered && graceMs === 0) || now >= endsAt;
    if (best !== undefined && isDue && !this.#lacksSigners(request, offers, best)) return this.#choose(request, best);
    if (now < endsAt) this.wakeAt = endsAt;
    else {
      const unfit = request.offerers.length > 0 ? "unfit" : "no-offer";
      this.#report(isEnough ? "different" : offers.length > 0 ? "too-few" : unfit, need, now);
      this.#pauseMs = Math.min(PAUSE_MS_MAX, 2 * this.#pauseMs);
      if (isEnough && this.staysOpen(request.frame)) this.#repeat(request, now);
      else {
        if (isEnough) this.widen();
        this.#begin(now, need);
      }
      this.wakeAt = now;
    }
    return undefined;
  }

  /**
   * Whether this replica keeps its request for a snapshot open when the members have offered different snapshots, instead of
   * replacing it by a new request. It does so once `step`, the interval at which the members offer new snapshots, is at its
   * maximum, unless the request resumes an earlier copy.
   *
   * While a request is open, the members offer a new snapshot at the regular interval `step`, so they eventually offer the same
   * one. If the request were always replaced, the commit at which that happens could fall between two requests each time.
   */
  staysOpen({ resumes, step }: Request["frame"]): boolean {
    return step === STEP_MAX && !resumes;
  }

  /** Sends the current request for a snapshot to the sources that have not been asked yet. */
  askOthers(): void {
    const { answers, frame } = this.#request!;
    for (const member of this.#ports.sources()) {
      if (answers.has(member)) continue;
      answers.set(member, []);
      this.#ports.send(member, frame);
    }
  }

  /**
   * Handles a member's offer of a snapshot, or its refusal. Returns true if a snapshot is already chosen and the member has now
   * offered the same one, so that it becomes a further source.
   */
  received(from: MemberNumber, answer: Answer): boolean {
    const request = this.#request;
    const offers = request?.answers.get(from);
    if (request?.frame.id !== answer.id || offers === undefined || offers === "refused") return false;
    const { answers, checks, chosen, offerers } = request;
    const count = (checks.get(from) ?? 0) + 1;
    if (offers.some(({ name }) => name === chosen?.name) || count > CHECKS_MAX) return false;
    checks.set(from, count);
    const offer = answer.kind === NO_TARGET ? "refused" : this.#check(from, answer, request);
    if (offer === "refused") {
      answers.set(from, offer);
      return false;
    }
    if (!offerers.includes(from)) offerers.push(from);
    if (offers.push(offer) > OFFERS_MAX) offers.splice(1, 1);
    return chosen !== undefined && this.#announceChoice(from);
  }

  /**
   * Tells a reconnected member again which snapshot was chosen, because that frame may have been lost when the previous link
   * broke.
   */
  linkUp(member: MemberNumber): void {
    const offers = this.#request?.answers.get(member);
    if (this.#request?.chosen !== undefined && offers !== undefined && offers !== "refused")
      this.#announceChoice(member);
  }

  linkDown(member: MemberNumber): void {
    const { answers, chosen } = this.#request ?? {};
    const offers = answers?.get(member);
    // Without the link, a member offers no further state. So it is asked again, unless the choice has settled its part.
    const isSettled =
      chosen !== undefined && (offers === "refused" || offers?.some(({ name }) => name === chosen.name));
    if (isSettled !== true) answers?.delete(member);
  }

  /**
   * Records which members had signed a snapshot whose transfer has failed. A Byzantine signer may have caused the failure, so the
   * search for the next snapshot prefers other signers.
   *
   * Nothing is recorded if the signers had more than 2f stake. The honest ones among them could then have completed the transfer
   * alone, so the failure does not show that any signer is Byzantine.
   */
  failed({ epoch, sources }: Pick<Target, "epoch" | "sources">): void {
    if (!this.hasHonestProof(epoch, sources)) this.#failed.push(sources);
  }

  /**
   * Doubles the interval (`step`), up to `STEP_MAX`, at which the members pin new snapshots and offer them to this replica. This
   * replica names the interval in its requests. A longer interval makes it more likely that all honest members offer the same
   * snapshot. It also makes this replica wait longer for their offers.
   */
  widen(): void {
    this.#step = Math.min(STEP_MAX, 2 * this.#step);
    this.resumes = false;
  }

  /**
   * Ends the search for a snapshot, and tells the members that they need no longer keep their offered snapshots pinned. The
   * members in `keepers` are asked to still keep the blocks that follow the chosen snapshot.
   */
  end(keepers: readonly MemberNumber[] = []): void {
    for (const [member, answer] of this.#request?.answers ?? [])
      if (answer !== "refused") this.#release(member, keepers.includes(member));
    this.#request = this.problem = undefined;
    this.#pauseMs = PAUSE_MS_MIN;
    this.wakeAt = Number.POSITIVE_INFINITY;
  }

  /**
   * Resets the search for a snapshot after a successful state transfer. Failed attempts make the search ask for offers at longer
   * intervals, and avoid the members that had signed the failed snapshots. The next search starts again with the shortest
   * interval (`STEP_MIN`), and avoids no member.
   */
  narrow(): void {
    this.#step = STEP_MIN;
    this.#failed = [];
  }

  /**
   * Returns how long to wait for further offers once enough members have offered a snapshot. `elapsedMs` is the time that those
   * offers have taken, and `step` is the interval at which members pin new snapshots.
   *
   * The wait is needed because the first offers may come from members that are behind. A member that has applied no commit for
   * `step` pins its current state, however old that is, and so can answer before the members that are up to date.
   */
  patienceMs(elapsedMs: Millis, step: number): Millis {
    return elapsedMs + 2 * step;
  }

  /**
   * Whether these members have enough stake to include an honest one (safety.md, rule 27). A state or a page of its manifest
   * counts only if such a set has sent it. Otherwise the Byzantine members could give this replica any state.
   */
  isHonest(epoch: Epoch, members: readonly MemberNumber[]): boolean {
    return stakeOf(epoch, members) > epoch.fault.byzantine;
  }

  #begin(now: Millis, { indexMin }: Need): void {
    const { epochs, trace, sources } = this.#ports;
    if (this.#request === undefined) {
      if (sources().length === 0) return;
      this.#beganAt = now;
      trace("snapshot-requested", { commit: indexMin });
    }
    const frame = {
      kind: TARGET_REQUEST,
      id: ++this.#lastId,
      indexMin,
      step: this.#step,
      resumes: this.resumes,
    } as const;
    this.#request = {
      frame,
      epoch: epochs.epoch,
      askedAt: now,
      answers: new Map(),
      checks: new Map(),
      offerers: [],
      endsAt: undefined,
      chosen: undefined,
    };
  }

  /**
   * Sends the request for a snapshot again, and keeps the offers so far. Members that have made offers then keep their snapshots
   * pinned for longer. Members that have refused are asked anew.
   */
  #repeat(request: Request, now: Millis): void {
    request.askedAt = now;
    request.endsAt = undefined;
    request.checks.clear();
    for (const [member, answer] of request.answers)
      if (answer === "refused") request.answers.delete(member);
      else this.#ports.send(member, request.frame);
  }

  #report(why: SnapshotProblem["why"], { indexMin }: Need, now: Millis): void {
    if (now < this.#beganAt + PROBLEM_MS) return;
    if (why !== this.problem?.why) this.#ports.trace("snapshot-unavailable", { why, commit: indexMin });
    this.problem = { why, indexMin };
  }

  #check(
    from: MemberNumber,
    { claim, id, isHeld, signature }: FrameOf<typeof TARGET>,
    { epoch }: Request,
  ): Offer | "refused" {
    const { epochs, keys, trace } = this.#ports;
    const statement = targetStatement(keys, epoch.epoch, claim, id);
    const signer = epoch.members.find(({ number }) => number === from);
    // A member that has missed the epoch certificate may have a false state of the epoch before. So only the epoch certificate
    // proves such a state.
    const isSigned =
      signer !== undefined && claim.last > epoch.start && keys.verify(signer.publicKey, statement, signature);
    if (isSigned || isCertifiedState(epochs, claim)) return { claim, name: toHex(statement), isHeld };
    if (epochs.epoch === epoch) trace("snapshot-refused", { member: from, commit: claim.last });
    return "refused";
  }

  #fitting({ answers }: Request, { indexMin, needsPoint }: Need): readonly Signed[] {
    const fits = ({ claim }: Offer): boolean =>
      claim.last >= indexMin && (!needsPoint || claim.point.length > 0 || isCertifiedState(this.#ports.epochs, claim));
    return [...answers].flatMap(([member, offers]) =>
      offers === "refused" ? [] : offers.filter(fits).map((offer) => [member, offer] as const),
    );
  }

  /**
   * Selects the snapshot to copy, among the offers that are proven. It takes the first of these that exists:
   *
   * - if a transfer is being resumed, a snapshot that an honest member has kept pinned since this replica's earlier request
   * - the newest snapshot whose signers have more than 2f stake, so that the honest ones among them suffice to supply it
   * - the newest of the snapshots whose signers have failed least often in earlier transfers
   */
  #best({ epoch, frame }: Request, offers: readonly Signed[]): Offer | undefined {
    const held = offers.filter(([, { isHeld }]) => isHeld);
    const needsCertificateAlone = ({ claim }: Offer): boolean =>
      !this.hasHonestOffers && isCertifiedState(this.#ports.epochs, claim);
    const failuresOf = (offer: Offer): number => this.#failuresOf(signersOf(offers, offer));
    const proven = offers
      .map(([, offer]) => offer)
      .filter(({ claim }) => hasOwnPoint(claim, epoch))
      .filter((offer) => this.isHonest(epoch, signersOf(offers, offer)) || needsCertificateAlone(offer))
      .sort((left, right) => right.claim.last - left.claim.last);
    return (
      proven.find((offer) => frame.resumes && this.isHonest(epoch, signersOf(held, offer))) ??
      proven.find((offer) => this.hasHonestProof(epoch, signersOf(offers, offer))) ??
      proven.toSorted((left, right) => failuresOf(left) - failuresOf(right))[0]
    );
  }

  /** Returns the number of failed state transfers in which all of these members were sources. */
  #failuresOf(signers: readonly MemberNumber[]): number {
    return this.#failed.filter((failed) => signers.every((member) => failed.includes(member))).length;
  }

  /**
   * Returns the extra time to wait for more members to offer a snapshot, before this replica accepts the snapshot that `signers`
   * have signed. The time is 0 unless these signers were the sources of a failed state transfer, and further signers could avoid
   * the same failure. It grows with each failed transfer.
   */
  #graceMs({ answers, frame }: Request, signers: readonly MemberNumber[]): Millis {
    const willing = [...answers].flatMap(([member, answer]) => (answer === "refused" ? [] : member));
    const mayImprove = this.#failuresOf(willing) < this.#failuresOf(signers);
    return mayImprove ? Math.min(GRACE_MS_MAX, this.#failed.length * frame.step) : 0;
  }

  /**
   * Whether the receiver should skip this offered snapshot and ask for offers again, because the snapshot has too few signers and
   * a later one may have more. The signers are too few if their total stake is at most 2f. The honest ones alone may then not
   * suffice to confirm the manifest, so a Byzantine signer could delay each of its pages.
   */
  #lacksSigners({ epoch, frame }: Request, offers: readonly Signed[], offer: Offer): boolean {
    if (frame.resumes || frame.step >= FEW_SIGNERS_STEP || !this.hasHonestOffers) return false;
    return !this.hasHonestProof(epoch, signersOf(offers, offer));
  }

  #choose(request: Request, offer: Offer): Target {
    request.chosen = offer;
    this.problem = undefined;
    const sources = [...request.answers]
      .filter(([member, answer]) => answer !== "refused" && this.#announceChoice(member))
      .map(([member]) => member)
      .sort((left, right) => left - right);
    return {
      id: request.frame.id,
      claim: offer.claim,
      epoch: request.epoch,
      sources,
      isCertifiedState: isCertifiedState(this.#ports.epochs, offer.claim),
    };
  }

  /**
   * Tells a member which snapshot this replica has chosen, if the member has offered that snapshot, and returns whether it has.
   *
   * If the member has not, but has offered another snapshot of the same or a later commit, it is told to close its snapshots. Any
   * other member gets no message, because it may still offer the chosen snapshot later.
   */
  #announceChoice(member: MemberNumber): boolean {
    const { answers, chosen, frame } = this.#request!;
    const offers = answers.get(member) as Offer[];
    const isSource = offers.some(({ name }) => name === chosen!.name);
    if (isSource) this.#ports.send(member, { kind: CHOICE, id: frame.id, last: chosen!.claim.last });
    else if (offers.some(({ claim }) => claim.last >= chosen!.claim.last)) this.#release(member, false);
    return isSource;
  }

  #release(member: MemberNumber, keepsLog: boolean): void {
    this.#request!.answers.set(member, "refused");
    this.#ports.send(member, { kind: RELEASE, id: this.#request!.frame.id, keepsLog });
  }
}

/**
 * Whether the commit point in the claim of a snapshot is consistent: it belongs to this epoch and to the snapshot's last commit.
 * Also true if the claim has no commit point.
 */
function hasOwnPoint(claim: Claim, { epoch, members }: Epoch): boolean {
  const at = pointOf(claim);
  return (
    at === undefined ||
    (at.epoch === epoch && at.point.index === claim.last && at.point.credits.length === members.length)
  );
}

/** Whether the entry for a member's answer shows that the member has been asked for a snapshot, but has not answered yet. */
const isOpen = (answer: readonly Offer[] | "refused" | undefined): boolean => answer?.length === 0;

const signersOf = (offers: readonly Signed[], { name }: Offer): readonly MemberNumber[] =>
  offers.flatMap(([member, other]) => (other.name === name ? member : []));
