// Collects certificates from the members, on request. A lagging member is asked again, and an invalid signature is ignored.
import { setTimeout } from "node:timers/promises";
import {
  type Certificate,
  type CertifiedHeader,
  type Handover,
  type Hex,
  hashAttestation,
  isSupermajority,
  type ReceiptProof,
  signerOf,
} from "@quorate/evm";
import type { RunningReplica } from "@quorate/server";
import type { RawHeader, ReceiptPath, TermReport } from "../module/stake/index.ts";
import { nativeRecover } from "../recover.ts";
import type { Caller } from "../rpc/caller.ts";
import { INTERNAL_ERROR, LIMIT_EXCEEDED, RpcError, SERVER_ERROR } from "../rpc/rpc-error.ts";
import { attestOwn, PEER_SERVICE } from "./validator.ts";

const COLLECT_MS = 5000;
const AGAIN_MS = 50;
/**
 * The maximum number of ledger blocks for which a replica collects the members' signatures at the same time. It is limited
 * because each such collection queues one request on the link to every other member.
 */
const COLLECTIONS_MAX = 64;

type Block = Pick<Certificate, "blockHash" | "number">;

export class CertificateCollector {
  readonly #replica: RunningReplica;
  readonly #recover = nativeRecover();
  readonly #collections = new Map<number, Promise<Certificate>>();

  constructor(replica: RunningReplica) {
    this.#replica = replica;
  }

  /** Returns the header of a block with a certificate from the members, or null if there is no such block. */
  async certificate(caller: Caller, block: unknown): Promise<CertifiedHeader | null> {
    const found: RawHeader | null = JSON.parse(await caller.query("quorate_getRawHeader", [block]));
    return found && { certificate: await this.#certify(caller, found), header: found.header };
  }

  async #certify(caller: Caller, { blockHash, number }: Block): Promise<Certificate> {
    const running = this.#collections.get(number);
    if (running !== undefined) return await running;
    if (this.#collections.size >= COLLECTIONS_MAX)
      throw new RpcError(LIMIT_EXCEEDED, "too many certificates at once; try again in a moment");
    const collection = this.#collect(caller, { number, blockHash });
    this.#collections.set(number, collection);
    return await collection.finally(() => this.#collections.delete(number));
  }

  /**
   * Returns the proof of a transaction's receipt, or null if the transaction has no receipt. If `fromTerm` is given, the proof
   * includes the handovers from that term on, which a light client needs to trust the committee that has signed the proof.
   */
  async receiptProof(caller: Caller, hash: unknown, fromTerm: unknown): Promise<ReceiptProof | null> {
    const found: ReceiptPath | null = JSON.parse(await caller.query("quorate_getReceiptPath", [hash]));
    if (found === null) return null;
    const certificate = await this.#certify(caller, found);
    const { term } = certificate.committee;
    const handovers: Handover[] = JSON.parse(await caller.queryLocally("quorate_getHandovers", [fromTerm ?? term]));
    const { number: _, blockHash: __, ...path } = found;
    return { handovers: handovers.filter(({ next }) => next.term <= term), certificate, ...path };
  }

  async #collect(caller: Caller, block: Block): Promise<Certificate> {
    const signed = new Map<number, Hex[]>();
    for (const end = performance.now() + COLLECT_MS; performance.now() < end; await setTimeout(AGAIN_MS)) {
      const report: TermReport = JSON.parse(await caller.queryLocally("quorate_getTerm", []));
      if (!report.replicas.includes(this.#replica.number!))
        throw new RpcError(SERVER_ERROR, "this replica has no seat; ask a member for certificates");
      const { committee } = report;
      const signatures = signed.get(committee.term) ?? committee.stakes.map((): Hex => "0x");
      signed.set(committee.term, signatures);
      if (await this.#ask(report, block, signatures)) return { committee, ...block, signatures: [...signatures] };
    }
    throw new RpcError(INTERNAL_ERROR, "NOQUORUM too few members have attested the block; try again");
  }

  /**
   * Asks the members for the attestations of a ledger block that are still missing in `signatures`, and fills them in. Resolves
   * to true as soon as members with more than two thirds of the stake have attested. Resolves to false if all requests have ended
   * without reaching that.
   */
  #ask(report: TermReport, block: Block, signatures: Hex[]): Promise<boolean> {
    const { attesters, stakes, term } = report.committee;
    const replica = this.#replica;
    const hash = hashAttestation(report, { ...block, term });
    const suffices = (): boolean => isSupermajority(stakes, (at) => signatures[at] !== "0x");
    return new Promise((resolve, reject) => {
      const asked = report.replicas.map(async (member, at) => {
        if (signatures[at] !== "0x") return;
        const answer = await (member === replica.number
          ? attestOwn(replica, term, block.number)
          : replica.peers.request(PEER_SERVICE, member, [term, block.number]));
        if (!suffices() && signerOf(hash, answer, this.#recover) === attesters[at]) signatures[at] = answer as Hex;
        if (suffices()) resolve(true);
      });
      Promise.all(asked).then(() => resolve(suffices()), reject);
    });
  }
}
