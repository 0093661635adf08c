// TLS certificates of servers. A certificate is checked before it replaces another one, so a running server always has a
// valid certificate. Open connections keep theirs.
import { createPrivateKey, X509Certificate } from "node:crypto";
import { isIP, type Server } from "node:net";
import { createSecureContext, type SecureContextOptions, type TlsOptions, Server as TlsServer } from "node:tls";

/** Certificate chain and private key, as PEM. */
export interface ServerTls {
  readonly cert: string | Buffer;
  readonly key: string | Buffer;
  /** The authorities whose client certificates sign in, as PEM. */
  readonly ca?: string | Buffer | undefined;
}

/** The error of OpenSSL if a server cannot use this certificate and key; otherwise undefined. */
export function certificateProblem({ cert, key }: ServerTls): string | undefined {
  return problemOf(() => {
    createSecureContext({ cert, key });
    // OpenSSL accepts a key of another type than that of the certificate, and then fails each handshake.
    if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) throw new Error("key values mismatch");
  });
}

/** Why this is no list of certificates; undefined if it is one. Node.js would ignore the invalid ones. */
export function authorityProblem(ca: string | Buffer): string | undefined {
  const certificates = certificatesIn(ca);
  if (certificates.length === 0) return "no certificate";
  return problemOf(() => certificates.map((text) => new X509Certificate(text)));
}

/** Including an incomplete one. */
function certificatesIn(pem: string | Buffer): readonly string[] {
  return String(pem).match(/-----BEGIN CERTIFICATE-----[^-]*(-----END CERTIFICATE-----)?/g) ?? [];
}

function problemOf(check: () => unknown): string | undefined {
  try {
    check();
    return undefined;
  } catch (error) {
    const { message, reason } = error as Error & { reason?: string };
    return reason ?? message;
  }
}

/** Returns a test of whether a client that checks the certificate accepts it for a host name or an IP address. */
export function hostTestOf({ cert }: ServerTls): (host: string) => boolean {
  const certificate = new X509Certificate(cert);
  return (host) => (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined;
}

/** When the first certificate of the chain expires. */
export function validUntil({ cert }: ServerTls): string {
  return new X509Certificate(cert).validTo;
}

/** Clients without a valid certificate connect too, and sign in with a secret. */
export function tlsOptions({ ca, ...others }: ServerTls): TlsOptions {
  // Without a list, Node.js trusts the public authorities.
  return { ...others, ca: ca === undefined ? [] : [ca], requestCert: ca !== undefined, rejectUnauthorized: false };
}

/** Uses the certificate for new connections. Throws if it is invalid; the server then keeps its certificate. */
export function showCertificate(server: Server, before: SecureContextOptions, tls: ServerTls): void {
  if (!(server instanceof TlsServer)) {
    throw new TypeError("the server has no TLS; configure a certificate before it starts");
  }
  const problem = certificateProblem(tls) ?? (tls.ca === undefined ? undefined : authorityProblem(tls.ca));
  if (problem !== undefined) throw new TypeError(`invalid certificate or key: ${problem}`);
  server.setSecureContext({ ...before, ...tlsOptions(tls) });
}
