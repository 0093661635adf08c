// The TLS settings of a replica, and the identity of its peers. TLS 1.3 only, with certificates on both sides and
// without session resumption. Only the key of a certificate counts, not its chain, name or dates.
import { constants, type KeyObject } from "node:crypto";
import type { Socket } from "node:net";
import { connect, createSecureContext, type SecureContext, TLSSocket } from "node:tls";
import { type AuthorIndex, toHex } from "@quorate/core";
import { certificateKey, makeCertificate } from "../crypto/certificate.ts";

/** Result of `identify`. */
export type PeerIdentity = { readonly peer: AuthorIndex } | "no-certificate" | "unknown-key";

export class TlsIdentity {
  readonly #context: SecureContext;
  /** By public key, in hex. */
  readonly #members: ReadonlyMap<string, AuthorIndex>;

  constructor(privateKey: KeyObject, publicKeys: readonly Uint8Array[]) {
    this.#members = new Map(publicKeys.map((key, index) => [toHex(key), index]));
    this.#context = createSecureContext({
      key: privateKey.export({ format: "pem", type: "pkcs8" }),
      cert: makeCertificate(privateKey),
      minVersion: "TLSv1.3",
      maxVersion: "TLSv1.3",
      // Without tickets, no session can be resumed.
      secureOptions: constants.SSL_OP_NO_TICKET,
    });
  }

  /** Emits `secure` after the handshake. */
  accept(raw: Socket): TLSSocket {
    return new TLSSocket(raw, {
      isServer: true,
      secureContext: this.#context,
      requestCert: true,
      // The certificates are self-signed; `identify` checks the key.
      rejectUnauthorized: false,
    });
  }

  /** Emits `secureConnect` after the handshake. */
  connect(raw: Socket): TLSSocket {
    return connect({
      socket: raw,
      secureContext: this.#context,
      rejectUnauthorized: false,
      checkServerIdentity: () => undefined,
    });
  }

  /** The peer has proved that it has the key of its certificate. */
  identify(socket: TLSSocket): PeerIdentity {
    const certificate = socket.getPeerX509Certificate();
    if (certificate === undefined || socket.isSessionReused()) return "no-certificate";
    const key = certificateKey(certificate);
    const peer = key === undefined ? undefined : this.#members.get(toHex(key));
    return peer === undefined ? "unknown-key" : { peer };
  }
}
