// The secret with which replicas form a cluster and join it. A proof is valid on one TLS connection, and in one direction.
import { createHmac, timingSafeEqual } from "node:crypto";
import type { TLSSocket } from "node:tls";

const EXPORTER_LABEL = "EXPORTER-quorate-join-secret";
const PROOF_BYTES = 32;

type Side = "asks" | "answers";

export class JoinSecret {
  readonly #secret: string;

  constructor(secret: string) {
    this.#secret = secret;
  }

  proof(socket: TLSSocket, side: Side): Uint8Array {
    const exported = socket.exportKeyingMaterial(PROOF_BYTES, EXPORTER_LABEL, Buffer.from(side));
    return createHmac("sha256", this.#secret).update(exported).digest();
  }

  isProof(proof: Uint8Array | undefined, socket: TLSSocket, side: Side): boolean {
    return proof?.length === PROOF_BYTES && timingSafeEqual(proof, this.proof(socket, side));
  }
}

/** The join secret, and the function that answers the requests of replicas that have proved that they know it. */
export interface SecretServer {
  readonly secret: JoinSecret;
  readonly answer: (request: unknown) => Promise<unknown>;
}
