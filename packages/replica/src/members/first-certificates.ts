// The epoch certificates that a new replica has before its first link. Old keys can sign another chain from the genesis, and the
// replica would take the chain that reaches it first. So its token names the true one.
import { setTimeout } from "node:timers/promises";
import { decodeEpochCertificate, equalBytes, firstEpoch, type Genesis, isCertificateOf, toHex } from "@quorate/core";
import { hashOfCertificates, type JoinToken } from "@quorate/server";
import { verifySignature } from "../crypto/node-crypto.ts";
import { CertificateFile } from "../disk/log/certificate-file.ts";
import { isData, makeDurably } from "../disk/log/data-directory.ts";
import { nodeFiles } from "../disk/log/node-files.ts";
import { InquiryError } from "../transport/inquiry.ts";
import { DEFAULT_TRANSPORT_TUNING } from "../transport/tuning.ts";
import { certificatesMessage } from "./exchange-certificates.ts";
import { ask, type JoinOptions } from "./join.ts";

/** Stays below the member's limit for inquiries. */
const PAUSE_MS = 2000 / DEFAULT_TRANSPORT_TUNING.inquiriesMax;

/** Rejects with an `InquiryError`, also if the certificates are not those of the token. */
export async function fetchCertificates(
  options: JoinOptions,
  genesis: Genesis,
  token: Pick<JoinToken, "certificatesHash" | "epoch">,
): Promise<readonly Uint8Array[]> {
  const certificates: Uint8Array[] = [];
  const refusal = () => new InquiryError("the member lacks the epochs of the token, or has sent false ones");
  for (let epoch = firstEpoch(genesis); certificates.length < token.epoch; ) {
    if (certificates.length > 0) await setTimeout(PAUSE_MS);
    const answer = await ask(
      options,
      { kind: "certificates", epoch: certificates.length, certificates: [] },
      certificatesMessage,
    );
    if (answer.certificates.length === 0) throw refusal();
    for (const text of answer.certificates.slice(0, token.epoch - certificates.length)) {
      const bytes = Uint8Array.from(Buffer.from(text, "base64"));
      const certificate = decodeEpochCertificate(bytes);
      if (
        certificate === undefined ||
        !isCertificateOf(toHex(options.genesisHash), epoch, certificate, verifySignature)
      )
        throw refusal();
      certificates.push(bytes);
      epoch = certificate.next;
    }
  }
  if (!equalBytes(hashOfCertificates(certificates), token.certificatesHash)) throw refusal();
  return certificates;
}

/** Stores the certificates, unless the directory already has data: those data may belong to another replica. */
export async function keepCertificates(
  directory: string,
  genesisHash: Uint8Array,
  certificates: readonly Uint8Array[],
): Promise<void> {
  await makeDurably(nodeFiles, directory);
  if ((await nodeFiles.list(directory)).some(isData)) return;
  const file = await CertificateFile.open(nodeFiles, directory, genesisHash);
  try {
    for (const certificate of certificates.slice(file.found.length)) file.append(certificate);
  } finally {
    file.close();
  }
}
