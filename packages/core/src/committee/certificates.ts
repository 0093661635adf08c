// Certificates: statements with the signatures of members. The chain of epoch certificates leads from the genesis to the current
// committee, so a process that has only the genesis can check every other certificate.
import { concatBytes, encodeUtf8, equalBytes } from "../bytes.ts";
import { Reader } from "../codec/reader.ts";
import { Writer } from "../codec/writer.ts";
import type { Digest, MemberNumber, Millis } from "../ids.ts";
import { SIGNATURE_BYTES } from "../ports.ts";
import { createCommittee, MEMBERS_MAX } from "./committee.ts";
import { type Epoch, readEpoch, writeEpoch } from "./epoch.ts";

/** The signatures of one statement, by the number of the member that signed. */
export type Signatures = ReadonlyMap<MemberNumber, Uint8Array>;

export type Verify = (publicKey: Uint8Array, statement: Uint8Array, signature: Uint8Array) => boolean;

/**
 * The statement that ends an epoch. It says that `next.start` is the last commit of the epoch, and that a quorum of the epoch has
 * the state after that commit on disk.
 */
export interface EpochEnd {
  readonly next: Epoch;
  /** The log time of the epoch's last commit. */
  readonly time: Millis;
  /** The digest of the state after the epoch's last commit. */
  readonly digest: Digest;
}

export interface EpochCertificate extends EpochEnd {
  readonly signatures: Signatures;
}

const DIGEST_BYTES_MAX = 64;

/** Returns the bytes that members sign to end an epoch. `cluster` is the hash of the genesis in hex. */
export function epochEndStatement(cluster: string, header: EpochEnd): Uint8Array {
  const writer = new Writer(512);
  writeHeader(writer, header);
  return concatBytes([encodeUtf8(`quorate end 1\0${cluster}\0`), writer.finish()]);
}

export function encodeEpochCertificate(certificate: EpochCertificate): Uint8Array {
  const writer = new Writer(1024);
  writeHeader(writer, certificate);
  writeSignatures(writer, certificate.signatures);
  return writer.finish();
}

/**
 * Decodes an epoch certificate without checking its signatures. Returns undefined if the bytes are malformed, or are not the
 * canonical encoding. Replicas and clients must accept the same bytes, because a replica passes on the certificate that it stored.
 */
export function decodeEpochCertificate(bytes: Uint8Array): EpochCertificate | undefined {
  const reader = new Reader(bytes);
  const end = {
    next: readEpoch(reader),
    time: reader.varint(),
    digest: reader.sizedHex(DIGEST_BYTES_MAX),
    signatures: readSignatures(reader),
  };
  reader.end();
  return reader.failure === undefined && equalBytes(encodeEpochCertificate(end), bytes) ? end : undefined;
}

/**
 * Whether a quorum of the members of `epoch` has signed the certificate that ends this epoch (safety.md, rule 24). A quorum is
 * required because it has more stake than may fail, so at least one signer is honest and stays up. If all signers could fail,
 * they could name a false next committee, or lose the only copies of the epoch's final state.
 */
export function isCertificateOf(cluster: string, epoch: Epoch, certificate: EpochCertificate, verify: Verify): boolean {
  if (certificate.next.epoch !== epoch.epoch + 1) return false;
  // Clients refuse a certificate with a signer that is not a member, so no replica may store one.
  const signers = epoch.members.filter(({ number }) => certificate.signatures.has(number));
  if (signers.length < certificate.signatures.size) return false;
  const { quorum } = createCommittee(epoch).thresholds;
  return isSigned(epoch, quorum, epochEndStatement(cluster, certificate), certificate.signatures, verify);
}

/** Returns the total stake of the signers that are members of the epoch. Does not verify the signatures. */
export function signedStake({ members }: Epoch, signatures: Signatures): number {
  return members.reduce((sum, { number, stake }) => sum + (signatures.has(number) ? stake : 0), 0);
}

/**
 * Whether the members of the epoch that signed the statement together have at least `stake`, and all their signatures are valid.
 * Ignores signers that are not members.
 */
export function isSigned(
  epoch: Epoch,
  stake: number,
  statement: Uint8Array,
  signatures: Signatures,
  verify: Verify,
): boolean {
  return (
    signedStake(epoch, signatures) >= stake &&
    epoch.members.every(({ number, publicKey }) => {
      const signature = signatures.get(number);
      return signature === undefined || verify(publicKey, statement, signature);
    })
  );
}

export function writeSignatures(writer: Writer, signatures: Signatures): void {
  writer.varint(signatures.size);
  for (const [number, signature] of signatures) {
    writer.varint(number);
    writer.raw(signature);
  }
}

export function readSignatures(reader: Reader): Signatures {
  const length = reader.count(MEMBERS_MAX, SIGNATURE_BYTES);
  return new Map(Array.from({ length }, () => [reader.varint(), reader.take(SIGNATURE_BYTES)] as const));
}

function writeHeader(writer: Writer, { digest, next, time }: EpochEnd): void {
  writeEpoch(writer, next);
  writer.varint(time);
  writer.sizedHex(digest);
}
