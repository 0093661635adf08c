// Byzantine mode: the format of signatures and certificates. A member signs the hash of a list of digests, and so each of these
// blocks. A certificate has one signature of each signer, in the order of the members:
//
//   member 1 · count 1 · for each digest: its place among the earlier new ones, or 0 and the digest · signature 64
//
// Members mostly sign the same blocks, so these back-references make a certificate much shorter. They only save bytes: a reader
// restores each list, and checks the signature for that list. So no back-reference can make a signature count for another block.
import { type AuthorIndex, concatBytes, Reader, SIGNATURE_BYTES, Writer } from "@quorate/core";
import { CERTIFICATE_BYTES_MAX, DIGEST_BYTES } from "./block.ts";

/** One signature of a member that covers several blocks. The member signs the hash of the list of their digests. */
export interface BlockSignature {
  /** The digests of the signed blocks, concatenated. */
  readonly digests: Uint8Array;
  readonly signature: Uint8Array;
  /**
   * The digests of the signed blocks as strings, for use as map keys. A cache of `keysIn(digests)`; absent if that has not been
   * computed.
   */
  readonly keys?: readonly string[];
}

const BLOCKS_MAX_FLOOR = 4;
const SIGNER_BYTES = 2 + SIGNATURE_BYTES;

/** The size limits that the block signatures and certificates of one committee must meet to be well-formed. */
export class CertificateForm {
  readonly members: number;
  /**
   * The maximum number of blocks that one signature covers. With up to 43 members, one signature can cover a whole round. With
   * more members, the size limit of a certificate determines it: the certificate must still fit if every member signs a list of
   * entirely different blocks.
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

/** Converts the digest of a block to a string, for use as a map key. */
export const keyOf = (digest: Uint8Array): string =>
  String.fromCharCode.apply(undefined, digest as unknown as number[]);

export function keysIn(digests: Uint8Array): readonly string[] {
  const keys: string[] = [];
  for (let at = 0; at < digests.length; at += DIGEST_BYTES) keys.push(keyOf(digests.subarray(at, at + DIGEST_BYTES)));
  return keys;
}

export function encodeSignatures(signatures: ReadonlyMap<AuthorIndex, BlockSignature>): Uint8Array {
  const writer = new Writer(signatures.size * (SIGNER_BYTES + BLOCKS_MAX_FLOOR * DIGEST_BYTES));
  /**
   * The position of each distinct block digest that has been written to the certificate, counted from 1. If a digest occurs
   * again, only this position is written.
   */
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

/** Decodes the signatures of a certificate, by member. Returns undefined if the bytes are malformed. */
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
  for (let last = -1; reader.remaining > 0;) {
    const member = reader.byte();
    const count = reader.byte();
    if (count > form.blocksMax) return undefined;
    const digests = concatBytes(Array.from({ length: count }, readDigest));
    const signed = { digests, signature: reader.take(SIGNATURE_BYTES) };
    if (member <= last || member >= form.members || !form.admits(signed)) return undefined;
    signatures.set(member, signed);
    last = member;
  }
  return signatures;
}
