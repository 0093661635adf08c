// Proves entries of the chain of receipts to clients. A quorum signs a head only when a client asks for a proof.
//
// One collection runs at a time, and its certificate serves all requests for the entries shortly before its head.
import {
  type Certificate,
  type Chain,
  type ChainLink,
  headStatement,
  type MemberNumber,
  type Millis,
  type Proof,
  RECEIPT_LINKS_MAX,
  signedStake,
} from "@quorate/core";
import type { ATTESTATION } from "../frame-kinds.ts";
import { Collection, type CollectorPorts } from "./attestations.ts";
import type { FrameOf } from "./frames.ts";

const REQUESTS_MAX = 4096;
const REQUEST_MS_MAX: Millis = 2500;
/**
 * The interval at which members are asked again to sign the hash chain of receipts. Asking once is not enough: a request is lost
 * if its link breaks, and a member that is in another epoch returns a signature that is useless here.
 */
const ASK_AGAIN_MS: Millis = 250;

interface ProverPorts extends CollectorPorts {
  readonly cluster: string;
  chain(): Chain;
}

interface Request {
  readonly entry: number;
  readonly fromEpoch: number;
  readonly until: Millis;
  answer(proof: Proof | undefined): void;
}

export class Prover {
  readonly #ports: ProverPorts;
  #requests: Request[] = [];
  #pending: { readonly epoch: number; readonly collection: Collection; askAt: Millis } | undefined;
  /** The newest signatures of a quorum for the hash chain of receipts, and the number of entries that they cover. */
  #certified: (Certificate & { readonly length: number }) | undefined;
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(ports: ProverPorts) {
    this.#ports = ports;
  }

  /**
   * Returns the bytes that a member of the newest epoch signs to certify all receipts up to the one with the number `length`. The
   * receipts form a hash chain, so one hash covers them all. Returns undefined if the state does not keep that entry of the
   * chain.
   */
  statement(length: number): Uint8Array | undefined {
    const { chain, cluster, epochs } = this.#ports;
    const link = chain().link(length);
    return link && headStatement(cluster, epochs.epoch.epoch, length, link.head);
  }

  request(request: Omit<Request, "until">, now: Millis): void {
    if (this.#requests.length >= REQUESTS_MAX) request.answer(undefined);
    else this.#requests.push({ ...request, until: now + REQUEST_MS_MAX });
  }

  attested(from: MemberNumber, frame: FrameOf<typeof ATTESTATION>): void {
    this.#pending?.collection.take(from, frame);
  }

  stop(): void {
    for (const { answer } of this.#requests.splice(0)) answer(undefined);
  }

  run(now: Millis): void {
    const { epoch } = this.#ports.epochs.epoch;
    if (this.#pending?.epoch !== epoch) this.#pending = undefined;
    if (this.#certified?.epoch !== epoch) this.#certified = undefined;
    do {
      if (this.#requests.length > 0) this.#answerAll(now);
    } while (this.#collect(now));
    this.wakeAt = this.#pending?.askAt ?? Number.POSITIVE_INFINITY;
  }

  /** One certificate can answer thousands of requests, whose proofs have mostly the same links. So each link is read only once. */
  #answerAll(now: Millis): void {
    const chain = this.#ports.chain();
    const links = new Map<number, ChainLink | undefined>();
    const linkOf: Chain["link"] = (number) => {
      if (!links.has(number)) links.set(number, chain.link(number));
      return links.get(number);
    };
    this.#requests = this.#requests.filter((request) => !this.#answer(request, linkOf, now));
  }

  /**
   * Answers a client's request for a receipt if the proof is ready. Fails the request if it has timed out, or if the state no
   * longer has its entry of the receipt chain. Returns whether the request is finished.
   */
  #answer({ answer, entry, fromEpoch, until }: Request, linkOf: Chain["link"], now: Millis): boolean {
    const { epochs } = this.#ports;
    const link = linkOf(entry);
    if (link === undefined || now >= until) {
      answer(undefined);
      return true;
    }
    if (this.#certified === undefined || !covers(this.#certified.length, entry)) return false;
    const { epoch, length, signatures } = this.#certified;
    const leaves = Array.from({ length: length - entry }, (_, at) => linkOf(entry + 1 + at)?.leaf);
    if (!leaves.every((leaf) => leaf !== undefined)) return false;
    answer({ previous: link.previous, leaves, epoch, signatures, epochs: epochs.from(fromEpoch) });
    return true;
  }

  /**
   * Collects the members' signatures for the hash chain of receipts. The members are asked to sign the chain up to an entry that
   * is suitable for proving the oldest receipt that a client is waiting for. Returns true if this call finds that the collected
   * signatures have reached a quorum.
   */
  #collect(now: Millis): boolean {
    const { chain, epochs } = this.#ports;
    const [oldest] = this.#requests;
    if (oldest === undefined || !covers(this.#pending?.collection.question.last ?? 0, oldest.entry))
      this.#pending = undefined;
    if (oldest === undefined) return false;
    if (this.#pending === undefined) {
      // A proof has each leaf up to the head, and the state may have removed a later entry of another user.
      let last = oldest.entry;
      while (covers(last + 1, oldest.entry) && chain().link(last + 1) !== undefined) last++;
      const collection = new Collection(this.#ports, { topic: "chain", first: 0, last }, this.statement(last)!);
      this.#pending = { epoch: epochs.epoch.epoch, collection, askAt: now };
    }
    const { askAt, collection, epoch } = this.#pending;
    if (signedStake(epochs.epoch, collection.signatures) >= this.stakeNeeded) {
      this.#certified = { epoch, length: collection.question.last, signatures: collection.signatures };
      this.#pending = undefined;
      return true;
    }
    if (now < askAt) return false;
    collection.ask();
    this.#pending.askAt = now + ASK_AGAIN_MS;
    return false;
  }

  /**
   * The stake that must sign the hash chain of receipts. It is a quorum even in crash mode, so that a client need not trust any
   * single replica.
   */
  get stakeNeeded(): number {
    return this.#ports.epochs.committee.thresholds.quorum;
  }
}

const covers = (length: number, entry: number): boolean => entry <= length && length <= entry + RECEIPT_LINKS_MAX;
