// Two replicas without a link exchange the certificates that end epochs. The replica that is behind learns the current keys, or
// that it was removed. Each certificate can be verified by itself, so neither side trusts the other.
import type { Supervisor } from "@quorate/engine";
import { listOf } from "@quorate/server";
import { z } from "zod";
import { INQUIRY_BYTES_MAX } from "../transport/inquiry.ts";
import type { Inquire } from "../transport/transport.ts";

export type CertificateHolder = Pick<Supervisor, "certificatesFrom" | "epoch" | "takeCertificate">;

/**
 * The request or answer in an exchange of epoch certificates. `epoch` is the sender's newest epoch, and `certificates` are those
 * that the receiver lacks, in base64.
 */
export interface CertificatesMessage {
  readonly kind: "certificates";
  readonly epoch: number;
  readonly certificates: readonly string[];
}

/**
 * The maximum number of epoch certificates in one message. It is limited because the receiver must sync each certificate to its
 * disk.
 */
const CERTIFICATES_MAX = 64;

export const certificatesMessage: z.ZodType<CertificatesMessage> = z.object({
  kind: z.literal("certificates"),
  epoch: z.int().nonnegative(),
  certificates: listOf(z.string()).max(CERTIFICATES_MAX),
});

/** The maximum number of requests in one exchange. The remaining certificates follow in the next exchange. */
const REQUESTS_MAX = 8;

/**
 * Exchanges epoch certificates with another replica, so that the replica that is behind catches up. Rejects if the other side
 * does not answer.
 */
export async function exchangeCertificates(own: CertificateHolder, inquire: Inquire): Promise<void> {
  let theirs = own.epoch.epoch;
  for (let count = 0; count < REQUESTS_MAX; count++) {
    const answer = certificatesMessage.safeParse(await inquire(messageFor(own, theirs))).data;
    if (answer === undefined) return;
    const hasProgress = take(own, answer) || answer.epoch !== theirs;
    theirs = answer.epoch;
    if (!hasProgress || theirs === own.epoch.epoch) return;
  }
}

export function answerCertificates(own: CertificateHolder, request: CertificatesMessage): CertificatesMessage {
  take(own, request);
  return messageFor(own, request.epoch);
}

/**
 * Adds the certificates of a message, and returns whether this replica's epoch has advanced. Stops at the first certificate that
 * is refused, so that a message costs at most one useless check.
 */
function take(own: CertificateHolder, { certificates }: CertificatesMessage): boolean {
  const before = own.epoch;
  for (const end of certificates) if (!own.takeCertificate(Uint8Array.from(Buffer.from(end, "base64")))) break;
  return own.epoch !== before;
}

function messageFor(own: CertificateHolder, theirs: number): CertificatesMessage {
  const certificates: string[] = [];
  let bytes = 1024;
  for (const certificate of own.certificatesFrom(theirs).slice(0, CERTIFICATES_MAX)) {
    const text = certificate.toBase64();
    bytes += text.length;
    if (bytes > INQUIRY_BYTES_MAX) break;
    certificates.push(text);
  }
  return { kind: "certificates", epoch: own.epoch.epoch, certificates };
}
