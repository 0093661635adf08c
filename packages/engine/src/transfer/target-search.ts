// Chooses the state that a replica copies: the newest one that more than f stake offers in answer to the same request.
//
// An honest member offers its present state, and keeps the later blocks. So no member can make the replica take an old state.
// Members offer a state each time that the log passes a multiple of a step, and each time that it stands still for a step. Honest
// members apply the same commits, so they soon offer the same state, whenever each of them got the request. If a member lags by
// more than the offers that the others keep, the search doubles the step. At the longest step the request stays open, because
// a Byzantine member could otherwise place each step between two requests.
//
// A Byzantine member can also sign a true state that only one honest member has offered, and then spoil the copy in many ways. The
// receiver often cannot tell which signer was to blame. So the search remembers the signers of each failed copy as a set, and waits
// for a state whose signers have failed less often together. That is only a preference, because honest sources can fail too.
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

/** A request without enough answers is repeated after this time. */
const SILENCE_MS: Millis = 5000;
/** The pause after a request that all members have refused doubles up to this time. */
const PAUSE_MS_MAX: Millis = 1000;
const PAUSE_MS_MIN: Millis = 16;
/** From this step on, the search accepts few signers, because a Byzantine member can differ for ever. */
const FEW_SIGNERS_STEP = 4 * STEP_MIN;
/** An honest member makes fewer offers before the request is repeated. Each one costs the check of a signature. */
const CHECKS_MAX = 64;
/** After this time without a target, the search reports the reason. */
const PROBLEM_MS: Millis = 5000;
/** The longest wait for other signers after failed copies. The members close their snapshots after 30 s without a request. */
const GRACE_MS_MAX: Millis = 3 * STEP_MAX;

export type Answer = FrameOf<typeof TARGET | typeof NO_TARGET>;

/** The states that would help a replica. */
export interface Need {
  readonly indexMin: CommitIndex;
  /** A member can continue only from a commit point, or from the last state of an epoch. */
  readonly needsPoint: boolean;
}

export interface Target {
  /** Of the request. */
  readonly id: number;
  readonly claim: Claim;
  /** The newest epoch at the time of the choice. */
  readonly epoch: Epoch;
  readonly sources: readonly MemberNumber[];
  /** The last epoch certificate proves the digest, also if the sources have too little stake. */
  readonly isCertifiedState: boolean;
}

export interface SearchPorts {
  readonly epochs: EpochChain;
  readonly keys: Keys;
  readonly trace: Tracer;
  /** The peers that may supply a state now, in ascending order. */
  sources(): readonly MemberNumber[];
  send(to: MemberNumber, frame: Frame): void;
}

interface Offer {
  readonly claim: Claim;
  /** Equal for equal claims. */
  readonly name: string;
  readonly isHeld: boolean;
}

interface Request {
  readonly frame: FrameOf<typeof TARGET_REQUEST>;
  readonly epoch: Epoch;
  askedAt: Millis;
  /** The states that each member keeps, oldest first. The list is empty until the member has answered. */
  readonly answers: Map<MemberNumber, Offer[] | "refused">;
  /** The number of offers of each member since `askedAt`. */
  readonly checks: Map<MemberNumber, number>;
  /** The members that have offered any state. */
  readonly offerers: MemberNumber[];
  /** Slower members are not awaited after this time. */
  endsAt: Millis | undefined;
  chosen: Offer | undefined;
}

/** An offer that fits the need, and its member. */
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
  /** The signers of each failed copy since the last complete one. */
  #failed: (readonly MemberNumber[])[] = [];
  problem: SnapshotProblem | undefined;
  /** Asks for the state that the members still hold for this replica, of which it has a part. */
  resumes = false;
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(ports: SearchPorts) {
    this.#ports = ports;
  }

  get isActive(): boolean {
    return this.#request !== undefined;
  }

  /** Whether the honest members that have answered can prove a target without any other member. */
  get hasHonestOffers(): boolean {
    const { epoch, offerers } = this.#request!;
    return this.hasHonestProof(epoch, offerers);
  }

  /** Whether the honest ones among these members can prove a target without any other member. */
  hasHonestProof(epoch: Epoch, members: readonly MemberNumber[]): boolean {
    return stakeOf(epoch, members) > 2 * epoch.fault.byzantine;
  }

  /** Call it until it returns a target. */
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

  /** Whether a request with different offers continues, so that no step falls between two requests. */
  staysOpen({ resumes, step }: Request["frame"]): boolean {
    return step === STEP_MAX && !resumes;
  }

  /** Sends the request to the sources that have not got it. */
  askOthers(): void {
    const { answers, frame } = this.#request!;
    for (const member of this.#ports.sources()) {
      if (answers.has(member)) continue;
      answers.set(member, []);
      this.#ports.send(member, frame);
    }
  }

  /** Returns whether the member is a further source of the chosen target. */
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

  /** Sends the choice again, because the frame may have been lost when the previous link broke. */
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

  /** Records the signers of a failed copy. If they had more than 2f stake, an honest one has failed, and the set tells nothing. */
  failed({ epoch, sources }: Pick<Target, "epoch" | "sources">): void {
    if (!this.hasHonestProof(epoch, sources)) this.#failed.push(sources);
  }

  /** Makes it more likely that all honest members pin the same state, and that the search awaits them. */
  widen(): void {
    this.#step = Math.min(STEP_MAX, 2 * this.#step);
    this.resumes = false;
  }

  /** Lets the members close their snapshots. `keepers` still keep the blocks since the target. */
  end(keepers: readonly MemberNumber[] = []): void {
    for (const [member, answer] of this.#request?.answers ?? [])
      if (answer !== "refused") this.#release(member, keepers.includes(member));
    this.#request = this.problem = undefined;
    this.#pauseMs = PAUSE_MS_MIN;
    this.wakeAt = Number.POSITIVE_INFINITY;
  }

  /** A copy is complete. The next search begins with the shortest step, and forgets the failed copies. */
  narrow(): void {
    this.#step = STEP_MIN;
    this.#failed = [];
  }

  /** How long slower members are awaited. A member that is behind is idle, and so answers first. */
  patienceMs(elapsedMs: Millis, step: number): Millis {
    return elapsedMs + 2 * step;
  }

  /**
   * Whether one of these members is honest (safety.md, rule 27). A state or a page of its manifest counts only if such a set has
   * sent it. Otherwise the Byzantine members could give this replica any state.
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

  /** Keeps the offers. The members extend their leases, and those that have refused get another chance. */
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
   * Of the proven offers: one that an honest member has held since an earlier request. Otherwise the newest one that needs no
   * Byzantine source, and then the newest one of those whose signers have failed least often.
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

  /** The number of failed copies that had all these signers. */
  #failuresOf(signers: readonly MemberNumber[]): number {
    return this.#failed.filter((failed) => signers.every((member) => failed.includes(member))).length;
  }

  /** How much longer the search waits for further members if these signers have failed before. It grows with each failed copy. */
  #graceMs({ answers, frame }: Request, signers: readonly MemberNumber[]): Millis {
    const willing = [...answers].flatMap(([member, answer]) => (answer === "refused" ? [] : member));
    const mayImprove = this.#failuresOf(willing) < this.#failuresOf(signers);
    return mayImprove ? Math.min(GRACE_MS_MAX, this.#failed.length * frame.step) : 0;
  }

  /** Whether a Byzantine signer could delay each page of this offer, and a later offer may find more signers. */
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
   * Names the chosen state to a member that has offered it, and releases a member that has passed it. Any other member may still
   * offer that state. Returns whether the member is a source.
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

/** Whether the commit point of a claim is missing, or is that of the claim's last commit in this epoch. */
function hasOwnPoint(claim: Claim, { epoch, members }: Epoch): boolean {
  const at = pointOf(claim);
  return (
    at === undefined ||
    (at.epoch === epoch && at.point.index === claim.last && at.point.credits.length === members.length)
  );
}

/** Whether the member has the request, and has not answered. */
const isOpen = (answer: readonly Offer[] | "refused" | undefined): boolean => answer?.length === 0;

const signersOf = (offers: readonly Signed[], { name }: Offer): readonly MemberNumber[] =>
  offers.flatMap(([member, other]) => (other.name === name ? member : []));
