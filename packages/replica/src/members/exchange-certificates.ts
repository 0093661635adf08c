// Two replicas without a link exchange the certificates that end epochs. The one that is behind learns the present keys, or that it
// was removed. Each certificate proves itself, so neither side trusts the other.
import type { Supervisor } from "@quorate/engine";
import { listOf } from "@quorate/server";
import { z } from "zod";
import { INQUIRY_BYTES_MAX } from "../transport/inquiry.ts";
import type { Inquire } from "../transport/transport.ts";

export type CertificateHolder = Pick<Supervisor, "certificatesFrom" | "epoch" | "takeCertificate">;

/** `epoch` is the newest one of the sender, and `ends` are certificates that the receiver lacks. */
export interface CertificatesMessage {
  readonly kind: "certificates";
  readonly epoch: number;
  readonly certificates: readonly string[];
}

/** Each certificate costs the receiver a sync. */
const CERTIFICATES_MAX = 64;

export const certificatesMessage: z.ZodType<CertificatesMessage> = z.object({
  kind: z.literal("certificates"),
  epoch: z.int().nonnegative(),
  certificates: listOf(z.string()).max(CERTIFICATES_MAX),
});

/** The rest follows in the next exchange. */
const REQUESTS_MAX = 8;

/** Rejects if the other side does not answer. */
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

/** Stops at the first certificate that is refused, so that a message costs at most one useless check. */
function take(own: CertificateHolder, { certificates }: CertificatesMessage): boolean {
  const before = own.epoch;
  for (const end of certificates) if (!own.takeCertificate(Uint8Array.from(Buffer.from(end, "base64")))) break;
  return own.epoch !== before;
}

function messageFor(own: CertificateHolder, theirs: number): CertificatesMessage {
  const certificates: string[] = [];
  let bytes = 1024;
  for (const certificate of own.certificatesFrom(theirs).slice(0, CERTIFICATES_MAX)) {
    const text = Buffer.from(certificate).toString("base64");
    bytes += text.length;
    if (bytes > INQUIRY_BYTES_MAX) break;
    certificates.push(text);
  }
  return { kind: "certificates", epoch: own.epoch.epoch, certificates };
}
