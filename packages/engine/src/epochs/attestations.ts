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
/** The maximum number of waiting attestation requests from one member. At the limit, the oldest request is dropped. */
const REQUESTS_MAX = 16;
/** The longest time for which a member keeps a request to attest a commit that it has not applied yet. */
export const ATTEST_MS_MAX: Millis = 1000;
/** The shortest time between two attestations that this replica signs at the request of the same peer. */
export const ATTEST_EVERY_MS: Millis = 2;
/**
 * The burst allowance of the time budget that limits a replica's work on attestations. The replica may start an attestation this
 * much earlier than the budget would otherwise allow.
 *
 * A source has the same allowance when it asks other members for attestations. So the value must be small enough that one burst
 * of these requests fits into a member's queue (`REQUESTS_MAX`).
 */
export const ATTEST_BURST_MS: Millis = 20;
/** The fraction of its time that a replica may spend on attestations, for all members together. */
const ATTEST_SHARE = 1 / 4;

/**
 * Returns the bytes that a member signs to attest a claim. `epoch` is the epoch of the claim's last commit, as the signer knows
 * it.
 *
 * The bytes include the epoch because a member that has missed the end of an epoch may have a wrong state. Such a member signs
 * with the earlier epoch, so its signature is invalid for every replica that knows the later one.
 */
export function statementOf(keys: Keys, epoch: number, claim: Claim): Uint8Array {
  const writer = new Writer(128);
  writer.varint(epoch);
  writeClaim(writer, claim);
  return concatBytes([DOMAIN, keys.hash(writer.finish())]);
}

/**
 * Whether the signers have enough stake to prove a claim: more than f, the stake that may be Byzantine. Does not verify the
 * signatures.
 */
export function suffices({ epoch }: EpochChain, signatures: Signatures): boolean {
  return signedStake(epoch, signatures) > epoch.fault.byzantine;
}

/**
 * Whether members of the newest epoch with more than f stake have signed the claim (safety.md, rule 27). At least one signer is
 * then honest, and has applied the claimed commits itself. A follower has no DAG against which to check commits, so if less stake
 * sufficed, the Byzantine members could make it accept any commits.
 */
export function isProven(epochs: EpochChain, keys: Keys, claim: Claim, signatures: Signatures): boolean {
  const { epoch } = epochs;
  const statement = statementOf(keys, epochs.epochOf(claim.last), claim);
  return isSigned(epoch, epoch.fault.byzantine + 1, statement, signatures, keys.verify);
}

export interface CollectorPorts {
  readonly epochs: EpochChain;
  readonly keys: Keys;
  /**
   * Signs a statement with this replica's key. Returns undefined if this replica must not sign statements about its state, for
   * example because that state is not proven in the newest epoch.
   */
  sign(statement: Uint8Array): Uint8Array | undefined;
  send(to: MemberNumber, frame: Frame): void;
}

/** Collects the members' valid signatures of one statement, starting with this replica's own signature. */
export class Collection {
  readonly signatures: Map<MemberNumber, Uint8Array> = new Map();
  readonly question: Question;
  readonly #statement: Uint8Array;
  readonly #ports: CollectorPorts;
  /**
   * The members that have answered since the last call of `ask`, which requests their signatures. Only the first answer of each
   * member is verified.
   */
  readonly #answered = new Set<MemberNumber>();

  constructor(ports: CollectorPorts, question: Question, statement: Uint8Array) {
    this.#ports = ports;
    this.question = question;
    this.#statement = statement;
    const own = ports.sign(statement);
    if (own !== undefined) this.signatures.set(ports.epochs.self!.number, own);
  }

  /** Asks each member whose signature is still missing to sign the statement for which this object collects signatures. */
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
  /** Whether this replica has applied the commits, or the entry of the receipt chain, that it is asked to attest. */
  isReached(question: Question): boolean;
  /**
   * Returns this replica's signature for the claim that another member has asked it to attest. Returns undefined if this replica
   * cannot attest it.
   */
  attest(question: Question): Uint8Array | undefined;
  send(to: MemberNumber, frame: Frame): void;
}

/**
 * Answers the requests of other members for this member's attestation, that is, its signature of a claim about commits or
 * receipts. The class limits the share of time that this work takes.
 */
export class Attester {
  readonly #ports: AttesterPorts;
  readonly #requests = new Map<MemberNumber, Requests>();
  readonly #budget: TimeBudget;
  readonly #queue = new BudgetQueue();
  wakeAt: Millis = Number.POSITIVE_INFINITY;
  /**
   * Whether a member's request for an attestation cannot be answered yet, because this replica has not applied the commit that
   * the request is about.
   */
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
