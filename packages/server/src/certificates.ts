// TLS certificates of servers. A certificate is checked before it replaces another one, so a running server always has a
// valid certificate. Open connections keep theirs.
import { X509Certificate } from "node:crypto";
import type { Server } from "node:net";
import { createSecureContext, type SecureContextOptions, Server as TlsServer } from "node:tls";

/** Certificate chain and private key, as PEM. */
export interface ServerTls {
  readonly cert: string | Buffer;
  readonly key: string | Buffer;
}

/** The error of OpenSSL if a server cannot use this certificate and key; otherwise undefined. */
export function certificateProblem(tls: ServerTls): string | undefined {
  try {
    createSecureContext(tls);
    return undefined;
  } catch (error) {
    const { message, reason } = error as Error & { reason?: string };
    return reason ?? message;
  }
}

/** When the first certificate of the chain expires. */
export function validUntil({ cert }: ServerTls): string {
  return new X509Certificate(cert).validTo;
}

/** Uses the certificate for new connections. Throws if it is invalid; the server then keeps its certificate. */
export function showCertificate(server: Server, before: SecureContextOptions, tls: ServerTls): void {
  if (!(server instanceof TlsServer)) {
    throw new TypeError("the server has no TLS; configure a certificate before it starts");
  }
  const problem = certificateProblem(tls);
  if (problem !== undefined) throw new TypeError(`invalid certificate or key: ${problem}`);
  server.setSecureContext({ ...before, cert: tls.cert, key: tls.key });
}
