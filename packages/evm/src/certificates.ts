// The certificates of a ledger with stake. `Certificates.sol` of the ledger checks the same values in a contract.
import { concatBytes } from "@noble/hashes/utils.js";
import { type AbiValue, encodeAbi, hashSignature } from "./abi.ts";
import { type Address, fromHex, type Hex, keccak, toBigInt, toHex } from "./bytes.ts";
import { type RecoverKey, recoverKey, recoverSigner } from "./signature.ts";

/** The signing domain: the values that each signature covers in addition to its message. */
export interface Domain {
  /** The hash of the cluster's genesis. A restored cluster has a different hash. */
  readonly cluster: Hex;
  readonly chainId: number;
}

/**
 * The committee of one term of a ledger: the addresses whose signatures can certify a ledger block in that term, and the stake of
 * each address.
 */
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
  /** The signatures, in the order of the committee's attesters. A missing signature is `0x`. */
  readonly signatures: readonly Hex[];
}

export interface CertifiedHeader {
  readonly certificate: Certificate;
  /** The RLP-encoded block header. */
  readonly header: Hex;
}

/**
 * A block header of the ledger that names the next committee, together with the signatures that certify the header, and with that
 * next committee.
 */
export interface Handover extends CertifiedHeader {
  readonly next: Committee;
}

export interface ReceiptProof extends CertifiedHeader {
  /**
   * The chain of handovers that leads to the committee that has signed this proof. It starts at the term that the verifier has
   * named in its request, whose committee the verifier already trusts.
   */
  readonly handovers: readonly Handover[];
  /** The index of the transaction in its block. */
  readonly index: number;
  /** The nodes on the path through the transaction trie, starting at the root. `receiptPath` is the same for the receipt trie. */
  readonly transactionPath: readonly Hex[];
  readonly receiptPath: readonly Hex[];
}

const hashOf = (type: string, values: readonly AbiValue[]): Uint8Array => keccak(encodeAbi(type, values));

/**
 * Returns the hash of a committee. Each block header of the ledger has such a hash in its `extraData`, for the committee that
 * signs the following blocks. Throws if the term or a stake is not an integer, because the string "3" would hash like 3 but
 * behave differently in arithmetic.
 */
export function hashCommittee({ cluster }: Pick<Domain, "cluster">, { attesters, stakes, term }: Committee): Hex {
  if (![term, ...stakes].every(Number.isSafeInteger)) throw new TypeError("a term or a stake is no integer");
  return toHex(hashOf("(bytes32,uint64,address[],uint32[])", [cluster, term, attesters, stakes]));
}

/** Hashes a struct as EIP-712 defines. Each field must be encodable as one 32-byte word. */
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

/**
 * Returns the hash that a validator signs with its attestation key, to prove that it has this key. The attestation key is the key
 * with which it signs ledger blocks. The proof is needed when `account` registers the attestation key together with the Ed25519
 * key `key`.
 */
export function hashPossession(domain: Domain, account: Address, key: Hex): Uint8Array {
  return hashMessage(domain, "Possession(address account,bytes32 key)", [account, key]);
}

/**
 * Returns the address that signed `hash`, or undefined if the signature is invalid. `signature` consists of r, s, and the byte 27
 * or 28.
 */
export function signerOf(hash: Uint8Array, signature: unknown, recover: RecoverKey = recoverKey): Address | undefined {
  if (typeof signature !== "string" || !/^0x[\da-f]{130}$/.test(signature)) return undefined;
  const bytes = fromHex(signature);
  const r = toBigInt(bytes.subarray(0, 32));
  const s = toBigInt(bytes.subarray(32, 64));
  return recoverSigner(hash, { r, s, parity: bytes[64]! - 27 }, recover);
}

/** Whether the members for whose index `counts` returns true have more than two thirds of the total stake. */
export function isSupermajority(stakes: readonly number[], counts: (at: number) => boolean): boolean {
  return stakes.reduce((lead, stake, at) => lead + (counts(at) ? stake : -2 * stake), 0) > 0;
}

/**
 * Whether a certificate is valid: its committee has the hash `trusted`, members with more than two thirds of the stake have
 * signed, and no signature is invalid.
 */
export function isCertified(domain: Domain, trusted: Hex, certificate: Certificate): boolean {
  const { committee, signatures } = certificate;
  if (hashCommittee(domain, committee) !== trusted || signatures.length !== committee.attesters.length) return false;
  const hash = hashAttestation(domain, { ...certificate, term: committee.term });
  return (
    isSupermajority(committee.stakes, (at) => signatures[at] !== "0x") &&
    signatures.every((signature, at) => signature === "0x" || signerOf(hash, signature) === committee.attesters[at])
  );
}
