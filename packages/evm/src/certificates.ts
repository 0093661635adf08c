// The certificates of a ledger with stake. `Certificates.sol` of the ledger checks the same values in a contract.
import { concatBytes } from "@noble/hashes/utils.js";
import { type AbiValue, encodeAbi, hashSignature } from "./abi.ts";
import { type Address, fromHex, type Hex, keccak, toBigInt, toHex } from "./bytes.ts";
import { type RecoverKey, recoverKey, recoverSigner } from "./signature.ts";

/** What each signature covers besides its message. */
export interface Domain {
  /** The hash of the genesis. A restored cluster has another one. */
  readonly cluster: Hex;
  readonly chainId: number;
}

/** The members whose attestations count in one term. */
export interface Committee {
  readonly term: number;
  readonly attesters: readonly Address[];
  readonly stakes: readonly number[];
}

export interface Attestation {
  readonly term: number;
  readonly number: number;
  readonly blockHash: Hex;
}

export interface Certificate {
  readonly committee: Committee;
  readonly number: number;
  readonly blockHash: Hex;
  /** In the order of the attesters. A missing signature is `0x`. */
  readonly signatures: readonly Hex[];
}

export interface CertifiedHeader {
  readonly certificate: Certificate;
  /** In RLP. */
  readonly header: Hex;
}

/** The header names the next committee. */
export interface Handover extends CertifiedHeader {
  readonly next: Committee;
}

export interface ReceiptProof extends CertifiedHeader {
  /** They lead from the term of the request to that of the certificate. */
  readonly handovers: readonly Handover[];
  /** Of the transaction in its block. */
  readonly index: number;
  /** The nodes of each trie, from its root on. */
  readonly transactionPath: readonly Hex[];
  readonly receiptPath: readonly Hex[];
}

const hashOf = (type: string, values: readonly AbiValue[]): Uint8Array => keccak(encodeAbi(type, values));

/**
 * The `extraData` of each header is this hash of the committee that attests next. Throws if a number has another type: the text "3"
 * would have the hash of 3, but not its arithmetic.
 */
export function hashCommittee({ cluster }: Pick<Domain, "cluster">, { attesters, stakes, term }: Committee): Hex {
  if (![term, ...stakes].every(Number.isSafeInteger)) throw new TypeError("a term or a stake is no integer");
  return toHex(hashOf("(bytes32,uint64,address[],uint32[])", [cluster, term, attesters, stakes]));
}

/** EIP-712. Each field is one word. */
function hashStruct(type: string, fields: readonly AbiValue[]): Uint8Array {
  return keccak(concatBytes(...[hashSignature(type), ...fields].map((field) => encodeAbi("uint256", field))));
}

function hashMessage({ chainId, cluster }: Domain, type: string, fields: readonly AbiValue[]): Uint8Array {
  const names = ["Quorate", "1"].map(hashSignature);
  const domainType = "EIP712Domain(string name,string version,uint256 chainId,bytes32 salt)";
  const domain = hashStruct(domainType, [...names, chainId, cluster]);
  return keccak(concatBytes(Uint8Array.of(0x19, 0x01), domain, hashStruct(type, fields)));
}

export function hashAttestation(domain: Domain, { blockHash, number, term }: Attestation): Uint8Array {
  return hashMessage(domain, "Attestation(uint64 term,uint64 number,bytes32 blockHash)", [term, number, blockHash]);
}

/** An attestation key signs it when `account` registers that key with the Ed25519 key `key`. */
export function hashPossession(domain: Domain, account: Address, key: Hex): Uint8Array {
  return hashMessage(domain, "Possession(address account,bytes32 key)", [account, key]);
}

/** `signature` is r, s, and 27 or 28. Undefined if it is invalid. */
export function signerOf(hash: Uint8Array, signature: unknown, recover: RecoverKey = recoverKey): Address | undefined {
  if (typeof signature !== "string" || !/^0x[\da-f]{130}$/.test(signature)) return undefined;
  const bytes = fromHex(signature);
  const [r, s] = [toBigInt(bytes.subarray(0, 32)), toBigInt(bytes.subarray(32, 64))];
  return recoverSigner(hash, { r, s, parity: bytes[64]! - 27 }, recover);
}

/** Whether these members have more than two thirds of the stake. */
export function isSupermajority(stakes: readonly number[], counts: (at: number) => boolean): boolean {
  return stakes.reduce((lead, stake, at) => lead + (counts(at) ? stake : -2 * stake), 0) > 0;
}

/** Whether a supermajority of the `trusted` committee has signed, and no signature is invalid. */
export function isCertified(domain: Domain, trusted: Hex, certificate: Certificate): boolean {
  const { committee, signatures } = certificate;
  if (hashCommittee(domain, committee) !== trusted || signatures.length !== committee.attesters.length) return false;
  const hash = hashAttestation(domain, { ...certificate, term: committee.term });
  return (
    isSupermajority(committee.stakes, (at) => signatures[at] !== "0x") &&
    signatures.every((signature, at) => signature === "0x" || signerOf(hash, signature) === committee.attesters[at])
  );
}
