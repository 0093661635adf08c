// Byzantine mode: the form of signatures and certificates. A member signs the hash of a list of digests, and so each of these blocks.
// A certificate has one signature of each signer, in the order of the members:
//
//   member 1 · count 1 · for each digest: its place among the earlier new ones, or 0 and the digest · signature 64
//
// Members mostly sign the same blocks, so places make a certificate much shorter. They only save bytes: a reader restores each list,
// and checks the signature for that list. So no place in a certificate can make a signature count for another block.
import { type AuthorIndex, concatBytes, Reader, SIGNATURE_BYTES, Writer } from "@quorate/core";
import { CERTIFICATE_BYTES_MAX, DIGEST_BYTES } from "./block.ts";

/** A member's signature for the hash of several digests. */
export interface BlockSignature {
  /** Digests of the blocks, one after the other. */
  readonly digests: Uint8Array;
  readonly signature: Uint8Array;
  /** `keysIn(digests)`, if they are known. */
  readonly keys?: readonly string[];
}

const BLOCKS_MAX_FLOOR = 4;
const SIGNER_BYTES = 2 + SIGNATURE_BYTES;

/** The limits of the signatures and certificates of one committee. */
export class CertificateForm {
  readonly members: number;
  /**
   * The most blocks that one signature covers: a whole round of up to 43 members. With more members, it is
   * as many as fit a certificate in which all members sign and no digest repeats.
   */
  readonly blocksMax: number;

  constructor(members: number) {
    const fitting = Math.floor((CERTIFICATE_BYTES_MAX / members - SIGNER_BYTES) / (1 + DIGEST_BYTES));
    this.members = members;
    this.blocksMax = Math.max(BLOCKS_MAX_FLOOR, Math.min(members, fitting));
  }

  /** Whether a signature has its exact size, and covers one to `blocksMax` whole digests. */
  admits({ digests, signature }: BlockSignature): boolean {
    const count = digests.length / DIGEST_BYTES;
    return Number.isInteger(count) && count >= 1 && count <= this.blocksMax && signature.length === SIGNATURE_BYTES;
  }
}

export function isFor({ digests }: BlockSignature, digest: Uint8Array): boolean {
  for (let at = 0; at < digests.length; at += DIGEST_BYTES)
    if (digest.every((byte, offset) => byte === digests[at + offset])) return true;
  return false;
}

/** The digest of a block as a key of a map. */
export const keyOf = (digest: Uint8Array): string =>
  String.fromCharCode.apply(undefined, digest as unknown as number[]);

export function keysIn(digests: Uint8Array): readonly string[] {
  const keys: string[] = [];
  for (let at = 0; at < digests.length; at += DIGEST_BYTES) keys.push(keyOf(digests.subarray(at, at + DIGEST_BYTES)));
  return keys;
}

export function encodeSignatures(signatures: ReadonlyMap<AuthorIndex, BlockSignature>): Uint8Array {
  const writer = new Writer(signatures.size * (SIGNER_BYTES + BLOCKS_MAX_FLOOR * DIGEST_BYTES));
  /** The place of each digest that the certificate contains, from 1. */
  const places = new Map<string, number>();
  for (const member of [...signatures.keys()].sort((a, b) => a - b)) {
    const { digests, keys, signature } = signatures.get(member)!;
    writer.byte(member);
    writer.byte(digests.length / DIGEST_BYTES);
    writeRepeating(writer, digests, keys ?? keysIn(digests), places);
    writer.raw(signature);
  }
  return writer.finish();
}

function writeRepeating(
  writer: Writer,
  digests: Uint8Array,
  keys: readonly string[],
  places: Map<string, number>,
): void {
  for (const [at, key] of keys.entries()) {
    const place = places.get(key);
    writer.varint(place ?? 0);
    if (place !== undefined) continue;
    writer.raw(digests.subarray(at * DIGEST_BYTES, (at + 1) * DIGEST_BYTES));
    places.set(key, places.size + 1);
  }
}

/** The signatures of a certificate by member; undefined if the bytes do not have the form. */
export function decodeSignatures(
  bytes: Uint8Array,
  form: CertificateForm,
): ReadonlyMap<AuthorIndex, BlockSignature> | undefined {
  const reader = new Reader(bytes);
  const signatures = new Map<AuthorIndex, BlockSignature>();
  const earlier: Uint8Array[] = [];
  const readDigest = (): Uint8Array => {
    const place = reader.varintUpTo(earlier.length, "too-large");
    return earlier[(place > 0 ? place : earlier.push(reader.take(DIGEST_BYTES))) - 1]!;
  };
  for (let last = -1; reader.remaining > 0; ) {
    const [member, count] = [reader.byte(), reader.byte()];
    if (count > form.blocksMax) return undefined;
    const digests = concatBytes(Array.from({ length: count }, readDigest));
    const signed = { digests, signature: reader.take(SIGNATURE_BYTES) };
    if (member <= last || member >= form.members || !form.admits(signed)) return undefined;
    signatures.set(member, signed);
    last = member;
  }
  return signatures;
}
