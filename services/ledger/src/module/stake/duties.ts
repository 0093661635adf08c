// What a replica writes by itself. Each of the two commands proves itself by a signature, so any member may carry it.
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
  /** `reveals` is the call whose secret the answer reveals. */
  | { readonly kind: "ready"; readonly call: number; readonly reveals?: number | undefined }
);

export function dutyOf(ledger: Ledger, replica: MemberNumber): Duty | undefined {
  const [stage, next, domain] = [STAGE.find(ledger), NEXT_TERM.find(ledger), domainOf(ledger)];
  if (next?.block !== undefined) {
    const { number: term, seats } = TERM.get(ledger);
    if (next.signatures[seats.findIndex((seat) => seat.replica === replica)] === "0x")
      return { kind: "attest", domain, attestation: { term, number: next.block.number, blockHash: next.block.hash } };
  }
  if (stage === undefined || !isAsked(ledger, stage, replica)) return undefined;
  const reveals = stage.kind === "roll-call" ? answerOf(replica).find(ledger)?.committedIn : undefined;
  return { kind: "ready", domain, call: stage.call, reveals };
}

/** The attestation key and the secrets for the lottery follow from the replica's key. So a lost disk loses neither. */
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

  /** Call it only for a finished block of the own state. Any other attestation can be slashed. */
  attest(domain: Domain, attestation: Attestation): Hex {
    return this.#signer.sign(hashAttestation(domain, attestation));
  }

  provePossession(domain: Domain, account: Address, key: Hex): Hex {
    return this.#signer.sign(hashPossession(domain, account, key));
  }

  /** The command that fulfils a duty. `sign` uses the Ed25519 key. */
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
