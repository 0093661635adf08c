// Attestations prove commits to a follower, and the chain of receipts to a client. A claim is proven to a follower if an
// honest member has signed it. In crash mode, the signature of the source suffices. Members sign only on request.
//
// Only members of the newest epoch attest, also for older commits. An earlier committee may have had a lower Byzantine bound, and
// the key of a removed member may be stolen.
import {
  concatBytes,
  encodeUtf8,
  isSigned,
  type MemberNumber,
  type Millis,
  type Signatures,
  signedStake,
  Writer,
} from "@quorate/core";
import { BudgetQueue, TimeBudget } from "../budget.ts";
import { ATTEST, ATTESTATION } from "../frame-kinds.ts";
import type { Loop } from "../ports.ts";
import type { Keys } from "../supervisor-interface.ts";
import type { EpochChain } from "./epoch-chain.ts";
import { type Claim, type Frame, type FrameOf, type Question, writeClaim } from "./frames.ts";

const DOMAIN = encodeUtf8("quorate attestation 1\0");
/** Requests of one member that wait. An older one makes room. */
const REQUESTS_MAX = 16;
/** A request for a commit that is not applied yet waits this long. */
export const ATTEST_MS_MAX: Millis = 1000;
/** Shortest time between two attestations for one member. */
export const ATTEST_EVERY_MS: Millis = 2;
/** The requests that a source sends in such a burst fit into `REQUESTS_MAX`. */
export const ATTEST_BURST_MS: Millis = 20;
/** The share of the time for the attestations of all members. */
const ATTEST_SHARE = 1 / 4;

/**
 * The bytes that a member signs for a claim. `epoch` is that of the claim's last commit.
 *
 * A member that has missed an epoch certificate may have a false state, and names an earlier epoch. So its signature does not count
 * for a replica that has the epoch certificate.
 */
export function statementOf(keys: Keys, epoch: number, claim: Claim): Uint8Array {
  const writer = new Writer(128);
  writer.varint(epoch);
  writeClaim(writer, claim);
  return concatBytes([DOMAIN, keys.hash(writer.finish())]);
}

/** Whether these signatures prove a claim, if they are valid. */
export function suffices({ epoch }: EpochChain, signatures: Signatures): boolean {
  return signedStake(epoch, signatures) > epoch.fault.byzantine;
}

/**
 * Whether more than f stake of the newest epoch has signed the claim (safety.md, rule 27). One signer is then honest, and has applied
 * these commits itself. A follower has no graph, so with less stake the Byzantine members could give it any commits.
 */
export function isProven(epochs: EpochChain, keys: Keys, claim: Claim, signatures: Signatures): boolean {
  const { epoch } = epochs;
  const statement = statementOf(keys, epochs.epochOf(claim.last), claim);
  return isSigned(epoch, epoch.fault.byzantine + 1, statement, signatures, keys.verify);
}

export interface CollectorPorts {
  readonly epochs: EpochChain;
  readonly keys: Keys;
  /** The own signature; undefined if this replica may not vouch for its state. */
  sign(statement: Uint8Array): Uint8Array | undefined;
  send(to: MemberNumber, frame: Frame): void;
}

/** The valid signatures of one statement, beginning with the own one. */
export class Collection {
  readonly signatures: Map<MemberNumber, Uint8Array> = new Map();
  readonly question: Question;
  readonly #statement: Uint8Array;
  readonly #ports: CollectorPorts;
  /** Each member has one attempt for each request. */
  readonly #answered = new Set<MemberNumber>();

  constructor(ports: CollectorPorts, question: Question, statement: Uint8Array) {
    this.#ports = ports;
    this.question = question;
    this.#statement = statement;
    const own = ports.sign(statement);
    if (own !== undefined) this.signatures.set(ports.epochs.self!.number, own);
  }

  /** Asks the members whose signature is missing. */
  ask(): void {
    const { epochs, send } = this.#ports;
    this.#answered.clear();
    for (const { number } of epochs.epoch.members)
      if (!this.signatures.has(number)) send(number, { kind: ATTEST, ...this.question });
  }

  take(from: MemberNumber, { first, last, signature, topic }: FrameOf<typeof ATTESTATION>): void {
    const { question } = this;
    const { epochs, keys } = this.#ports;
    if (question.topic !== topic || question.first !== first || question.last !== last) return;
    const signer = this.#answered.has(from) ? undefined : epochs.epoch.members.find(({ number }) => number === from);
    this.#answered.add(from);
    if (signer !== undefined && keys.verify(signer.publicKey, this.#statement, signature))
      this.signatures.set(from, signature);
  }
}

interface Requests {
  waiting: { readonly question: Question; readonly until: Millis }[];
  allowedAt: Millis;
}

interface AttesterPorts {
  readonly loop: Loop;
  /** Whether the state has reached the subject. */
  isReached(question: Question): boolean;
  /** The own signature of the answer; undefined if this replica cannot give it. */
  attest(question: Question): Uint8Array | undefined;
  send(to: MemberNumber, frame: Frame): void;
}

/** Answers the requests of other members. */
export class Attester {
  readonly #ports: AttesterPorts;
  readonly #requests = new Map<MemberNumber, Requests>();
  readonly #budget: TimeBudget;
  readonly #queue = new BudgetQueue();
  wakeAt: Millis = Number.POSITIVE_INFINITY;
  /** A request waits for a commit. */
  isWaiting = false;

  constructor(ports: AttesterPorts) {
    this.#ports = ports;
    this.#budget = new TimeBudget(ports.loop, ATTEST_SHARE, ATTEST_BURST_MS);
  }

  requested(from: MemberNumber, question: Question, now: Millis): void {
    const requests = this.#requests.get(from) ?? { waiting: [], allowedAt: now };
    this.#requests.set(from, requests);
    if (requests.waiting.push({ question, until: now + ATTEST_MS_MAX }) > REQUESTS_MAX) requests.waiting.shift();
  }

  linkDown(member: MemberNumber): void {
    this.#requests.delete(member);
  }

  run(now: Millis): void {
    const { attest, isReached, loop, send } = this.#ports;
    this.wakeAt = Number.POSITIVE_INFINITY;
    this.isWaiting = false;
    for (const [member, requests] of this.#queue.sorted(this.#requests)) {
      requests.waiting = requests.waiting.filter(({ until }) => until > now);
      const findDue = (): number => requests.waiting.findIndex(({ question }) => isReached(question));
      if (findDue() >= 0 && now >= requests.allowedAt && this.#queue.admits(member, this.#budget, now)) {
        const startedAt = loop.now();
        const { question } = requests.waiting.splice(findDue(), 1)[0]!;
        const signature = attest(question);
        if (signature !== undefined) send(member, { ...question, kind: ATTESTATION, signature });
        requests.allowedAt = now + ATTEST_EVERY_MS;
        this.#budget.charge(startedAt);
      }
      if (findDue() >= 0) this.wakeAt = Math.min(this.wakeAt, Math.max(requests.allowedAt, this.#budget.dueAt));
      this.isWaiting ||= requests.waiting.length > 0;
    }
  }
}
