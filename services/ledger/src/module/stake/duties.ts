// The two commands that a replica submits by itself, ETH.READY and ETH.ATTEST. Each is authenticated by a signature, so any
// member may carry it.
import type { MemberNumber } from "@quorate/core";
import {
  type Address,
  type Attestation,
  type Domain,
  encodeAbi,
  type Hex,
  hashAttestation,
  hashPossession,
  keccak,
  Signer,
  toHex,
} from "@quorate/evm";
import type { Ledger } from "../ledger.ts";
import { answerOf, domainOf, NEXT_TERM, STAGE, TERM } from "./records.ts";
import { answerStatement, isAsked, NO_SECRET } from "./roll-call.ts";

export type Duty = { readonly domain: Domain } & (
  | { readonly kind: "attest"; readonly attestation: Attestation }
  /**
   * The duty of a replica to answer a roll call, in which the ledger asks replicas to show that they run and can take a seat.
   * `call` is the number of the roll call.
   *
   * The answers also supply the randomness for the lottery of seats: a replica publishes the hash of a secret in one roll call,
   * and reveals the secret in a later one. `reveals` is the number of the earlier roll call whose secret this answer must reveal.
   */
  | { readonly kind: "ready"; readonly call: number; readonly reveals?: number | undefined }
);

export function dutyOf(ledger: Ledger, replica: MemberNumber): Duty | undefined {
  const stage = STAGE.find(ledger);
  const next = NEXT_TERM.find(ledger);
  const domain = domainOf(ledger);
  if (next?.block !== undefined) {
    const { number: term, seats } = TERM.get(ledger);
    if (next.signatures[seats.findIndex((seat) => seat.replica === replica)] === "0x")
      return { kind: "attest", domain, attestation: { term, number: next.block.number, blockHash: next.block.hash } };
  }
  if (stage === undefined || !isAsked(ledger, stage, replica)) return undefined;
  const reveals = stage.kind === "roll-call" ? answerOf(replica).find(ledger)?.committedIn : undefined;
  return { kind: "ready", domain, call: stage.call, reveals };
}

/**
 * Signs a replica's attestations of ledger blocks, and builds its answers to roll calls, by which it shows that it can take a
 * seat. The attestation key and the secrets for the lottery of seats are derived from the replica's private key, so they need not
 * be stored and survive the loss of a disk.
 */
export class Attester {
  readonly #secret: Hex;
  readonly #signer: Signer;

  constructor(secret: Uint8Array) {
    this.#secret = toHex(secret);
    this.#signer = new Signer(this.#derive("attestation key"));
  }

  get address(): Address {
    return this.#signer.address;
  }

  /**
   * Signs an attestation of a ledger block. Call it only for a finished block in this replica's own state. If the replica attests
   * any other block, its candidate can be slashed.
   */
  attest(domain: Domain, attestation: Attestation): Hex {
    return this.#signer.sign(hashAttestation(domain, attestation));
  }

  provePossession(domain: Domain, account: Address, key: Hex): Hex {
    return this.#signer.sign(hashPossession(domain, account, key));
  }

  /**
   * Returns the command that a candidate's replica must submit to fulfil `duty`. That is `ETH.ATTEST` to attest a ledger block,
   * or `ETH.READY` to answer a roll call, which asks whether the replica is ready for a seat. `sign` must sign with the replica's
   * Ed25519 key.
   */
  fulfil(duty: Duty, { directory, number, sign }: Responder): readonly string[] {
    if (duty.kind === "attest") return ["ETH.ATTEST", `${number}`, this.attest(duty.domain, duty.attestation)];
    const secretOf = (call: number): Uint8Array => this.#derive(`lottery ${duty.domain.cluster} ${call}`);
    const revealed = duty.reveals === undefined ? NO_SECRET : toHex(secretOf(duty.reveals));
    const words = [`${number}`, `${duty.call}`, directory, revealed, toHex(keccak(secretOf(duty.call)))];
    return ["ETH.READY", ...words, sign(answerStatement(words))];
  }

  #derive(purpose: string): Uint8Array {
    return keccak(encodeAbi("(bytes32,string)", [this.#secret, purpose]));
  }
}

interface Responder {
  readonly number: MemberNumber;
  readonly directory: string;
  sign(words: readonly string[]): string;
}
