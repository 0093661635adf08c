// Chooses the state that a replica copies: the newest one that more than f stake offers in answer to the same request.
//
// An honest member offers its present state, and keeps the later blocks. So no member can make the replica take an old state.
// Members pin a state when the log passes a multiple of a step. If they pin different states, the search doubles the step.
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
import { type Ends, stakeOf } from "../epochs/ends.ts";
import {
  type Claim,
  type Frame,
  type FrameOf,
  NO_TARGET,
  RELEASE,
  STEP_MAX,
  STEP_MIN,
  type TARGET,
  TARGET_REQUEST,
} from "../epochs/frames.ts";
import type { MarkListener } from "../marks.ts";
import type { Keys } from "../supervisor-interface.ts";

/** A request without enough answers is repeated after this time. */
const SILENCE_MS: Millis = 5000;
/** The pause after a request that all members have refused doubles up to this time. */
const PAUSE_MS_MAX: Millis = 1000;
const PAUSE_MS_MIN: Millis = 16;
/** From this step on, the search accepts few signers, because a Byzantine member can differ for ever. */
const FEW_SIGNERS_STEP = 4 * STEP_MIN;

export type Answer = FrameOf<typeof TARGET | typeof NO_TARGET>;

/** The states that would help a replica. */
export interface Need {
  readonly indexMin: CommitIndex;
  /** A runtime can continue only from a commit point. */
  readonly needsPoint: boolean;
}

export interface Target {
  /** Of the request. */
  readonly id: number;
  readonly claim: Claim;
  /** The newest epoch at the time of the choice. */
  readonly epoch: Epoch;
  readonly sources: readonly MemberNumber[];
  /** The last End proves the digest, also if the sources have too little stake. */
  readonly isEndState: boolean;
}

export interface SearchPorts {
  readonly ends: Ends;
  readonly keys: Keys;
  readonly mark: MarkListener;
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
  readonly askedAt: Millis;
  readonly answers: Map<MemberNumber, Offer | "open" | "refused">;
  /** The members that have offered any state. */
  readonly offerers: MemberNumber[];
  /** Slower members are not awaited after this time. */
  endsAt: Millis | undefined;
  /** The name of the chosen offer. */
  chosen: string | undefined;
}

export function targetStatement(keys: Keys, epoch: number, claim: Claim, id: number): Uint8Array {
  return concatBytes([encodeUtf8(`quorate target 1\0${id}\0`), statementOf(keys, epoch, claim)]);
}

export function isEndState({ last: end }: Ends, { digest, last, point }: Claim): boolean {
  return point.length === 0 && end?.next.start === last && end.digest === digest;
}

export class TargetSearch {
  readonly #ports: SearchPorts;
  #request: Request | undefined;
  #lastId = 0;
  #step = STEP_MIN;
  #pauseMs = PAUSE_MS_MIN;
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
    return stakeOf(epoch, offerers) > 2 * epoch.fault.byzantine;
  }

  /** Call it until it returns a target. */
  run(now: Millis, need: Need): Target | undefined {
    this.wakeAt = Number.POSITIVE_INFINITY;
    if (this.#request?.epoch !== this.#ports.ends.epoch) this.#begin(now, need);
    const request = this.#request;
    if (request === undefined) return undefined;
    this.askOthers();
    const offers = [...request.answers].filter((entry): entry is [MemberNumber, Offer] => fits(entry[1], need));
    const isEnough = this.isHonest(
      request.epoch,
      offers.map(([member]) => member),
    );
    const best = this.#best(request, offers);
    if (isEnough || best !== undefined)
      request.endsAt ??= now + this.patienceMs(now - request.askedAt, request.frame.step);
    const isAnswered = ![...request.answers.values()].includes("open");
    const endsAt = isAnswered
      ? request.askedAt + this.#pauseMs
      : (request.endsAt ?? request.askedAt + request.frame.step + SILENCE_MS);
    if (best !== undefined && (isAnswered || now >= endsAt) && !this.#lacksSigners(request, best))
      return this.#choose(request, best);
    if (now < endsAt) this.wakeAt = endsAt;
    else {
      if (isEnough) this.widen();
      this.#pauseMs = Math.min(PAUSE_MS_MAX, 2 * this.#pauseMs);
      this.#begin(now, need);
      this.wakeAt = now;
    }
    return undefined;
  }

  /** Sends the request to the sources that have not got it. */
  askOthers(): void {
    const { answers, frame } = this.#request!;
    for (const member of this.#ports.sources()) {
      if (answers.has(member)) continue;
      answers.set(member, "open");
      this.#ports.send(member, frame);
    }
  }

  /** Returns whether the member is a further source of the chosen target. */
  received(from: MemberNumber, answer: Answer): boolean {
    const request = this.#request;
    if (request?.frame.id !== answer.id || request.answers.get(from) !== "open") return false;
    const offer = answer.kind === NO_TARGET ? "refused" : this.#check(from, answer, request);
    request.answers.set(from, offer);
    if (offer !== "refused") request.offerers.push(from);
    if (request.chosen === undefined || offer === "refused") return false;
    if (offer.name !== request.chosen) this.#release(from, false);
    return offer.name === request.chosen;
  }

  linkDown(member: MemberNumber): void {
    const request = this.#request;
    if (request?.chosen === undefined || request.answers.get(member) === "open") request?.answers.delete(member);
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
    this.#request = undefined;
    this.#pauseMs = PAUSE_MS_MIN;
    this.wakeAt = Number.POSITIVE_INFINITY;
  }

  narrow(): void {
    this.#step = STEP_MIN;
  }

  /** How long slower members are awaited. A member that is behind is idle, and so answers first. */
  patienceMs(elapsedMs: Millis, step: number): Millis {
    return elapsedMs + 2 * step;
  }

  /** Whether one of these members is honest. */
  isHonest(epoch: Epoch, members: readonly MemberNumber[]): boolean {
    return stakeOf(epoch, members) > epoch.fault.byzantine;
  }

  #begin(now: Millis, { indexMin }: Need): void {
    const { ends, mark, sources } = this.#ports;
    if (this.#request === undefined) {
      if (sources().length === 0) return;
      mark("snapshot-requested", { commit: indexMin });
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
      epoch: ends.epoch,
      askedAt: now,
      answers: new Map(),
      offerers: [],
      endsAt: undefined,
      chosen: undefined,
    };
  }

  #check(
    from: MemberNumber,
    { claim, id, isHeld, signature }: FrameOf<typeof TARGET>,
    { epoch }: Request,
  ): Offer | "refused" {
    const { ends, keys, mark } = this.#ports;
    const statement = targetStatement(keys, epoch.epoch, claim, id);
    const signer = epoch.members.find(({ number }) => number === from);
    // A member that has missed the End may have a false state of the epoch before. So only the End proves such a state.
    const isSigned =
      signer !== undefined && claim.last > epoch.start && keys.verify(signer.publicKey, statement, signature);
    if (isSigned || isEndState(ends, claim)) return { claim, name: toHex(statement), isHeld };
    if (ends.epoch === epoch) mark("snapshot-refused", { member: from, commit: claim.last });
    return "refused";
  }

  /** Of the proven offers: one that an honest member has held since an earlier request, or else the newest one. */
  #best({ epoch, frame }: Request, offers: readonly (readonly [MemberNumber, Offer])[]): Offer | undefined {
    const isBacked = ({ name }: Offer, onlyHeld: boolean): boolean =>
      this.isHonest(
        epoch,
        offers.filter(([, other]) => other.name === name && (other.isHeld || !onlyHeld)).map(([member]) => member),
      );
    const proven = offers
      .map(([, offer]) => offer)
      .filter((offer) => isBacked(offer, false) || (!this.hasHonestOffers && isEndState(this.#ports.ends, offer.claim)))
      .sort((left, right) => right.claim.last - left.claim.last);
    return proven.find((offer) => frame.resumes && isBacked(offer, true)) ?? proven[0];
  }

  /** Whether a Byzantine signer could delay each page of this offer, and another request may find more signers. */
  #lacksSigners({ answers, epoch, frame }: Request, { name }: Offer): boolean {
    if (frame.resumes || frame.step >= FEW_SIGNERS_STEP || !this.hasHonestOffers) return false;
    const signers = [...answers].flatMap(([member, answer]) =>
      typeof answer !== "string" && answer.name === name ? member : [],
    );
    return stakeOf(epoch, signers) <= 2 * epoch.fault.byzantine;
  }

  #choose(request: Request, { claim, name }: Offer): Target {
    const sources: MemberNumber[] = [];
    for (const [member, answer] of request.answers) {
      if (typeof answer === "string") continue;
      if (answer.name === name) sources.push(member);
      else this.#release(member, false);
    }
    request.chosen = name;
    sources.sort((left, right) => left - right);
    return {
      id: request.frame.id,
      claim,
      epoch: request.epoch,
      sources,
      isEndState: isEndState(this.#ports.ends, claim),
    };
  }

  #release(member: MemberNumber, keepsLog: boolean): void {
    this.#request!.answers.set(member, "refused");
    this.#ports.send(member, { kind: RELEASE, id: this.#request!.frame.id, keepsLog });
  }
}

function fits(answer: Offer | string, { indexMin, needsPoint }: Need): boolean {
  return typeof answer !== "string" && answer.claim.last >= indexMin && (answer.claim.point.length > 0 || !needsPoint);
}
