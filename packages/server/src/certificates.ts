// TLS certificates of servers. A certificate is checked before it replaces another one, so a running server always has a
// valid certificate. Open connections keep theirs.
import { createPrivateKey, X509Certificate } from "node:crypto";
import { isIP, type Server } from "node:net";
import {
  createSecureContext,
  DEFAULT_ECDH_CURVE,
  type SecureContextOptions,
  type TlsOptions,
  Server as TlsServer,
} from "node:tls";

/** Certificate chain and private key, as PEM. */
export interface ServerTls {
  readonly cert: string | Buffer;
  readonly key: string | Buffer;
  /** The certificate authorities, as PEM. A client can sign in with a certificate that one of them has issued. */
  readonly ca?: string | Buffer | undefined;
}

/** The groups for the key exchange. Before version 3.5, OpenSSL also accepts ffdhe8192, which takes 100 ms for each handshake. */
export const TLS_GROUPS: string = /^3\.[0-4]\./.test(process.versions.openssl)
  ? "X25519:P-256:X448:P-384:P-521"
  : DEFAULT_ECDH_CURVE;

/** The error of OpenSSL if a server cannot use this certificate and key; otherwise undefined. */
export function certificateProblem({ cert, key }: ServerTls): string | undefined {
  return problemOf(() => {
    createSecureContext({ cert, key });
    // OpenSSL accepts a key of another type than that of the certificate, and then fails each handshake.
    if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) throw new Error("key values mismatch");
  });
}

/**
 * Returns the reason why `ca` is not a valid list of certificates, or undefined if it is valid. Node.js itself would ignore
 * invalid certificates.
 */
export function authorityProblem(ca: string | Buffer): string | undefined {
  const certificates = certificatesIn(ca);
  if (certificates.length === 0) return "no certificate";
  return problemOf(() => certificates.map((text) => new X509Certificate(text)));
}

/** Returns the certificates in a PEM text, including an incomplete one. */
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

/**
 * Returns a function that reports whether the certificate is valid for a host name or an IP address, as a client would check it.
 */
export function hostTestOf({ cert }: ServerTls): (host: string) => boolean {
  const certificate = new X509Certificate(cert);
  return (host) => (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined;
}

/** Returns the expiry date of the first certificate of the chain. */
export function validUntil({ cert }: ServerTls): string {
  return new X509Certificate(cert).validTo;
}

/**
 * Returns the options of a TLS server. If `ca` is given, the server asks clients for a certificate. Clients without a valid
 * certificate can still connect, and can then sign in with a password or a token.
 */
export function tlsOptions({ ca, ...others }: ServerTls): TlsOptions {
  // Without a list, Node.js trusts the public authorities.
  const trust = { ca: ca === undefined ? [] : [ca], requestCert: ca !== undefined, rejectUnauthorized: false };
  return { ...others, ...trust, ecdhCurve: TLS_GROUPS };
}

/**
 * Makes the server use the certificate in `tls` for new connections. Throws if the certificate is invalid; the server then keeps
 * its current one.
 */
export function showCertificate(server: Server, before: SecureContextOptions, tls: ServerTls): void {
  if (!(server instanceof TlsServer)) {
    throw new TypeError("the server has no TLS; configure a certificate before it starts");
  }
  const problem = certificateProblem(tls) ?? (tls.ca === undefined ? undefined : authorityProblem(tls.ca));
  if (problem !== undefined) throw new TypeError(`invalid certificate or key: ${problem}`);
  server.setSecureContext({ ...before, ...tlsOptions(tls) });
}
