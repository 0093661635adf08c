// Verifies receipts and epoch certificates with the genesis alone. Every byte of a receipt is covered by a check.
//
// The methods yield their hashes and signatures to the caller, because WebCrypto is asynchronous and the simulator is not.
import { equalBytes } from "../bytes.ts";
import { Reader } from "../codec/reader.ts";
import {
  decodeEpochCertificate,
  type EpochCertificate,
  epochEndStatement,
  type Signatures,
  signedStake,
} from "./certificates.ts";
import { createCommittee } from "./committee.ts";
import type { Epoch } from "./epoch.ts";
import { decodeReceipt, headInput, headStatement, leafInput, type Receipt } from "./receipts.ts";

/**
 * A cryptographic operation that the verifier asks its caller to perform. The result is the SHA-256 of the bytes, or whether the
 * Ed25519 signature is valid.
 */
export type CryptoTask =
  | { readonly kind: "hash"; readonly bytes: Uint8Array }
  | { readonly kind: "verify"; readonly key: Uint8Array; readonly bytes: Uint8Array; readonly signature: Uint8Array };

export type Verification<Result> = Generator<CryptoTask, Result, Uint8Array | boolean>;

export class ProofError extends Error {
  override readonly name: string = "ProofError";
}

export class ReceiptVerifier {
  readonly #cluster: string;
  readonly #first: Epoch;
  /** The verified epoch certificates, indexed by the epoch that each one ends. */
  readonly #epochs: { readonly end: EpochCertificate; readonly bytes: Uint8Array }[] = [];

  /** Creates a verifier that trusts the epoch `first` of the genesis. `cluster` is the hash of the genesis in hex. */
  constructor(cluster: string, first: Epoch) {
    this.#cluster = cluster;
    this.#first = first;
  }

  /** The newest verified epoch. */
  get epoch(): Epoch {
    return this.#epochAt(this.#epochs.length);
  }

  /** The encoded epoch certificates that have been verified, oldest first. */
  get epochs(): readonly Uint8Array[] {
    return this.#epochs.map(({ bytes }) => bytes);
  }

  /** Verifies and stores the certificate that ends the epoch with this number. Throws a `ProofError` if verification fails. */
  *addEpoch(number: number, bytes: Uint8Array): Verification<void> {
    const epoch = this.#epochAt(number);
    if (this.#epochs[number] !== undefined && equalBytes(this.#epochs[number].bytes, bytes)) return;
    const end = decodeEpochCertificate(bytes);
    if (end?.next.epoch !== number + 1) throw new ProofError(`the certificate of epoch ${number} is malformed`);
    const statement = epochEndStatement(this.#cluster, end);
    yield* this.#checkQuorum(`the certificate of epoch ${number}`, epoch, statement, end.signatures);
    const known = (this.#epochs[number] ??= { end, bytes });
    if (!equalBytes(epochEndStatement(this.#cluster, known.end), statement))
      throw new ProofError(
        `a quorum has signed two different epoch certificates of epoch ${number}; its keys are not secret`,
      );
  }

  /**
   * Verifies that a quorum has applied the entry of a receipt, and returns the decoded receipt. Throws a `ProofError` if
   * verification fails.
   */
  *verify(bytes: Uint8Array): Verification<Receipt> {
    const receipt = decodeReceipt(bytes);
    if (receipt === undefined) throw new ProofError("the receipt is malformed");
    const { epochs, entry, epoch, leaves, previous, signatures } = receipt;
    const length = new Reader(entry).varint() + leaves.length;
    if (!Number.isSafeInteger(length)) throw new ProofError("the number of the entry is too large");
    for (const [at, end] of epochs.entries()) yield* this.addEpoch(epoch - epochs.length + at, end);
    let head = previous;
    for (const leaf of [yield* hash(leafInput(entry)), ...leaves]) head = yield* hash(headInput(head, leaf));
    const statement = headStatement(this.#cluster, epoch, length, head);
    yield* this.#checkQuorum("the entry", this.#epochAt(epoch), statement, signatures);
    return receipt;
  }

  stakeNeeded(epoch: Epoch): number {
    return createCommittee(epoch).thresholds.quorum;
  }

  #epochAt(number: number): Epoch {
    if (number > this.#epochs.length)
      throw new ProofError(
        `the certificate of epoch ${this.#epochs.length} is missing; get the receipt with all epoch certificates`,
      );
    return this.#epochs[number - 1]?.end.next ?? this.#first;
  }

  *#checkQuorum(what: string, epoch: Epoch, bytes: Uint8Array, signatures: Signatures): Verification<void> {
    if (signedStake(epoch, signatures) < this.stakeNeeded(epoch))
      throw new ProofError(`${what} lacks the signatures of a quorum of epoch ${epoch.epoch}`);
    for (const [number, signature] of signatures) {
      const key = epoch.members.find((member) => member.number === number)?.publicKey;
      if (key === undefined || (yield { kind: "verify", key, bytes, signature }) !== true)
        throw new ProofError(`${what} has an invalid signature; it is altered, or belongs to another genesis`);
    }
  }
}

function* hash(bytes: Uint8Array): Verification<Uint8Array> {
  return (yield { kind: "hash", bytes }) as Uint8Array;
}
