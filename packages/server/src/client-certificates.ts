// The TLS certificates that clients present. A certificate is valid if the configured authority has issued it for clients. Its
// common name is the user.
import type { Server, Socket } from "node:net";
import type { TLSSocket } from "node:tls";

export type ClientCertificate =
  { readonly kind: "valid"; readonly user: string } | { readonly kind: "invalid"; readonly why: string };

const shown = new WeakMap<Socket, ClientCertificate>();

/** Makes the server record the certificate of each new client, for `clientCertificate`. Call it before the server listens. */
export function readClientCertificates(server: Server): void {
  // Node.js verifies only the first handshake. A renegotiation could replace the certificate, so it is read once.
  server.prependListener("secureConnection", (socket: TLSSocket) => {
    const certificate = certificateOf(socket);
    if (certificate !== undefined) shown.set(socket, certificate);
  });
}

/** Returns the certificate that the client has presented, or undefined if it has presented none. */
export const clientCertificate = (socket: Socket): ClientCertificate | undefined => shown.get(socket);

function certificateOf(socket: TLSSocket): ClientCertificate | undefined {
  const { subject, valid_to: end } = socket.getPeerCertificate() ?? {};
  if (end === undefined) return undefined;
  if (!socket.authorized) return { kind: "invalid", why: String(socket.authorizationError) };
  // A resumed session keeps the result of its first handshake.
  if (Date.parse(end) < Date.now()) return { kind: "invalid", why: "CERT_HAS_EXPIRED" };
  const user: unknown = subject?.CN;
  return typeof user === "string" ? { kind: "valid", user } : { kind: "invalid", why: "it needs one common name" };
}
