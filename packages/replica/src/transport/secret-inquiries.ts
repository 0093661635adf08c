// Inquiries with the join secret, for a replica that may not have a genesis yet.
import type { KeyObject } from "node:crypto";
import { type Address, SILENT } from "@quorate/server";
import { inquire } from "./inquiry.ts";
import type { JoinSecret, SecretServer } from "./join-secret.ts";
import { Listener } from "./listener.ts";
import { RefusalLog } from "./refusal-log.ts";
import { TlsIdentity } from "./tls-identity.ts";
import { DEFAULT_TRANSPORT_TUNING as TUNING } from "./tuning.ts";

/**
 * The placeholder for the genesis hash of a replica that has no genesis. It equals no real hash, so the replica refuses all
 * links, and all requests that are not authenticated with the join secret.
 */
const NO_GENESIS = new Uint8Array();

export interface SecretInquiryOptions {
  readonly address: Address;
  readonly secret: JoinSecret;
  readonly privateKey: KeyObject;
  readonly signal: AbortSignal;
}

/**
 * Sends an inquiry that is authenticated with the join secret, and resolves with the answer. Rejects with an `InquiryError` if
 * that fails.
 */
export function inquireWithSecret({ privateKey, ...options }: SecretInquiryOptions, request: object): Promise<unknown> {
  const identity = new TlsIdentity(privateKey);
  return inquire({ ...options, identity, genesisHash: NO_GENESIS, withinMs: TUNING.handshakeMs }, request);
}

/**
 * Listens on the port for peers, and answers only requests that are authenticated with the join secret. Resolves with a function
 * that frees the port.
 */
export async function listenWithSecret(
  { host, port }: Address,
  privateKey: KeyObject,
  secretServer: SecretServer,
): Promise<() => Promise<void>> {
  const identity = new TlsIdentity(privateKey);
  const listener = new Listener({
    cluster: { clusterId: "", genesisHash: NO_GENESIS },
    identity: () => identity,
    // Members dial the key of a lost volume until it is replaced.
    refusals: new RefusalLog(SILENT),
    tuning: TUNING,
    peerOf: () => undefined,
    answer: async () => undefined,
    secretServer,
  });
  await listener.open(host, port);
  return () => listener.close();
}
