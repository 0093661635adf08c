// Decides by its credentials whether a request may use this replica.
import type { IncomingMessage } from "node:http";
import { CommandError } from "@quorate/machine";
import { clientCertificate, hasSignedCommands, splitError, userOfSignIn } from "@quorate/server";
import type { WebSocket } from "ws";
import type { Exchange, ServerContext } from "./exchange.ts";
import { type HttpProblem, problem, WRONG_SECRET } from "./problem.ts";

const quoted = (text: string): string => JSON.stringify(text.slice(0, 100));

/**
 * Returns the user that the client's TLS certificate names. Returns undefined if the client has no valid certificate, or if that
 * user may not sign in with a certificate.
 */
export function certifiedUser({ server, request }: Exchange): string | undefined {
  const certificate = clientCertificate(request.socket);
  return certificate?.kind === "valid" && server.access.acceptsCertificate(certificate.user)
    ? certificate.user
    : undefined;
}

/** The WebSocket close code for a policy violation (RFC 6455). */
const POLICY_VIOLATION = 1008;

/**
 * Closes a WebSocket when its credentials stop being valid. HTTP requests are authenticated one by one, but a WebSocket only when
 * it opens. So this function repeats the sign-in whenever the user loses a secret or a permission, and closes the WebSocket if
 * that sign-in fails. Returns a function that stops these checks.
 */
export function keepSignedIn(
  socket: WebSocket,
  { access }: Pick<ServerContext, "access">,
  user: string | undefined,
  signIn: () => Promise<string | undefined>,
): () => void {
  if (user === undefined || socket.readyState === socket.CLOSED) return () => {};
  const stop = access.onRevoked(user, async () => {
    if ((await signIn().catch(() => undefined)) !== user) socket.close(POLICY_VIOLATION, "access revoked");
  });
  socket.once("close", stop);
  return () => {
    socket.off("close", stop);
    stop();
  };
}

/**
 * Authenticates a request, and returns the name of its user. That is the user of the Authorization header, or else of the client
 * certificate, or else the user for anonymous clients. Returns undefined if the cluster has no users.
 */
export async function authenticate(exchange: Exchange): Promise<string | undefined> {
  const { server, request } = exchange;
  const header = request.headers.authorization;
  if (header === undefined) {
    const certified = certifiedUser(exchange);
    if (certified !== undefined) return certified;
    const { anonymous } = server.access;
    if (anonymous !== undefined) return anonymous || undefined;
    throw notSignedIn(exchange);
  }
  const [, scheme = "", credentials = ""] = /^(\S+) +(\S+) *$/.exec(header) ?? [];
  const signIn = async (): Promise<string | undefined> => {
    if (!isKeySignIn(request)) {
      const [user, secret] = /^bearer$/i.test(scheme)
        ? [undefined, credentials]
        : basicCredentials(scheme, credentials);
      return await server.access.signIn(user, secret, exchange.client);
    }
    if (server.replica.usersRevision === undefined) throw notSignedIn(exchange);
    return userOfSignIn(server.replica, credentials);
  };
  const name = await signIn().catch((error: unknown) => {
    if (!(error instanceof CommandError)) throw error;
    const { code, message } = splitError(error.reply);
    throw problem(code, message);
  });
  if (name === undefined) throw problem("WRONGPASS", WRONG_SECRET);
  return name;
}

export const isKeySignIn = ({ headers }: IncomingMessage): boolean => /^key /i.test(headers.authorization ?? "");

/** Throws an `HttpProblem` unless the signed-in user has the access that the route needs. */
export function checkNeed({ need, request, server: { access, replica }, signIn }: Exchange): void {
  const refusal = access.refusalFor(need, signIn.user ?? "");
  if (refusal !== undefined) {
    const { code, message } = splitError(refusal);
    if (need === "sign-in" || need === "rules") throw problem(code, message);
    throw problem("NOPERM", `only administrators may do this (${message})`);
  }
  // No signed command covers such a request. Another member may have seen the signed sign-in, and can repeat it.
  if (need === "replica-admin" && isKeySignIn(request) && hasSignedCommands(replica))
    throw problem(
      "NOPERM",
      `this needs an administrator of this replica; sign in as a password user that is bound to ${replica.name}`,
    );
}

/**
 * Returns the error for a request without valid credentials. A replica that has not loaded its users answers LOADING instead,
 * because credentials would not help.
 */
function notSignedIn({ server: { access }, request }: Exchange): HttpProblem {
  const { code, message } = splitError(access.refusalFor("sign-in", "") ?? "NOAUTH");
  if (code !== "NOAUTH") return problem(code, message);
  const todo = "send Authorization: Bearer TOKEN, or Basic with user name and password";
  const certificate = clientCertificate(request.socket);
  if (certificate === undefined) return problem("NOAUTH", todo);
  const why =
    certificate.kind === "invalid"
      ? certificate.why
      : `${quoted(certificate.user)} is not an enabled user of this replica`;
  return problem("NOAUTH", `the client certificate was refused (${why}); use another one, or ${todo}`);
}

function basicCredentials(scheme: string, credentials: string): readonly [user: string, secret: string] {
  const text = Buffer.from(credentials, "base64").toString("utf8");
  const colon = text.indexOf(":");
  if (!/^basic$/i.test(scheme) || colon < 0)
    throw problem("NOAUTH", "invalid Authorization header; send Bearer TOKEN, or Basic with user name and password");
  return [text.slice(0, colon), text.slice(colon + 1)];
}
