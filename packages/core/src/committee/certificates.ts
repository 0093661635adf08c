// Certificates: statements with the signatures of members. The chain of epoch certificates leads from the genesis to the present
// committee, so a process that has only the genesis can check every other certificate.
import { concatBytes, encodeUtf8 } from "../bytes.ts";
import { Reader } from "../codec/reader.ts";
import { Writer } from "../codec/writer.ts";
import type { Digest, MemberNumber, Millis } from "../ids.ts";
import { SIGNATURE_BYTES } from "../ports.ts";
import { createCommittee, MEMBERS_MAX } from "./committee.ts";
import { type Epoch, readEpoch, writeEpoch } from "./epoch.ts";

/** Signatures of one statement. */
export type Signatures = ReadonlyMap<MemberNumber, Uint8Array>;

export type Verify = (publicKey: Uint8Array, statement: Uint8Array, signature: Uint8Array) => boolean;

/** The last commit of an epoch is `next.start`. A quorum of that epoch has the state after it on disk. */
export interface EpochEnd {
  readonly next: Epoch;
  /** Log time of the commit. */
  readonly time: Millis;
  /** Digest of the state after the commit. */
  readonly digest: Digest;
}

export interface EpochCertificate extends EpochEnd {
  readonly signatures: Signatures;
}

const DIGEST_BYTES_MAX = 64;

/** The bytes that members sign. `cluster` is the hash of the genesis in hex. */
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

/** Undefined if the bytes are malformed. Checks no signature. */
export function decodeEpochCertificate(bytes: Uint8Array): EpochCertificate | undefined {
  const reader = new Reader(bytes);
  const end = {
    next: readEpoch(reader),
    time: reader.varint(),
    digest: reader.sizedHex(DIGEST_BYTES_MAX),
    signatures: readSignatures(reader),
  };
  reader.end();
  return reader.failure === undefined ? end : undefined;
}

/**
 * Whether a quorum of this epoch has signed the certificate as its end (safety.md, rule 24). A quorum has more stake than may
 * fail. If all signers could fail, they could name a false committee, or lose the only copies of the last state.
 */
export function isCertificateOf(cluster: string, epoch: Epoch, certificate: EpochCertificate, verify: Verify): boolean {
  if (certificate.next.epoch !== epoch.epoch + 1) return false;
  const { quorum } = createCommittee(epoch).thresholds;
  return isSigned(epoch, quorum, epochEndStatement(cluster, certificate), certificate.signatures, verify);
}

/** The stake of the members of this epoch among the signers. */
export function signedStake({ members }: Epoch, signatures: Signatures): number {
  return members.reduce((sum, { number, stake }) => sum + (signatures.has(number) ? stake : 0), 0);
}

/** Whether members of the epoch with this much stake have signed, and none of them falsely. Ignores other signers. */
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
