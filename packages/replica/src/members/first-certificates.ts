// The epoch certificates that a new replica has before its first link. Old keys can sign another chain from the genesis, and the
// replica would take the chain that reaches it first. So the replica's join token names the true chain.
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

/**
 * The pause between two requests for epoch certificates. It keeps a joining replica below the rate at which a member answers
 * replicas that have no link to it.
 */
const PAUSE_MS = 2000 / DEFAULT_TRANSPORT_TUNING.inquiriesMax;

/**
 * Fetches the epoch certificates from a member, up to the epoch that the join token names, and verifies them. Rejects with an
 * `InquiryError` if that fails, or if the certificates do not have the hash in the token.
 */
export async function fetchCertificates(
  options: JoinOptions,
  genesis: Genesis,
  token: Pick<JoinToken, "certificatesHash" | "epoch">,
): Promise<readonly Uint8Array[]> {
  const certificates: Uint8Array[] = [];
  const refusal = () => new InquiryError("the member lacks the epochs of the token, or has sent false ones");
  for (let epoch = firstEpoch(genesis); certificates.length < token.epoch;) {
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

/**
 * Stores the epoch certificates in the data directory of a joining replica. Does nothing if the directory already has data,
 * because those data may belong to another replica.
 */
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
