// Connects the verbs of `quorate vote`. They use the client, because it compares the answers of a Byzantine-tolerant cluster.
import { connect, IndeterminateError, QuorateError } from "@quorate/client";
import { type Votes, votesOf } from "@quorate/client/votes";
import type { Context } from "../io.ts";
import { credentialsOf, LOCAL_URLS, RemoteError, type RemoteOptions, readUrl } from "../remote.ts";
import { fetchFor } from "../remote-tls.ts";
import { signing } from "../user.ts";

const CODES: Readonly<Record<string, RemoteError["code"]>> = {
  USAGE: "usage",
  NOTFOUND: "not-found",
  NOAUTH: "not-allowed",
  WRONGPASS: "not-allowed",
  NOPERM: "not-allowed",
  NOVOTER: "not-allowed",
  UNAVAILABLE: "unavailable",
  NOQUORUM: "unavailable",
  OVERLOADED: "unavailable",
  LOADING: "unavailable",
};

export async function withVotes<T>(
  options: RemoteOptions,
  { env }: Context,
  use: (votes: Votes) => Promise<T>,
): Promise<T> {
  const urls = (options.url ?? (env["QUORATE_URL"] || undefined))?.split(",").map(readUrl) ?? LOCAL_URLS;
  const { user, token } = credentialsOf(options, env);
  const secret = token === undefined ? {} : user === undefined ? { token } : { password: token };
  const credentials = user === undefined ? secret : { ...secret, user };
  const client = connect(urls, { ...credentials, fetch: signing(fetchFor(options, env), options, env) });
  try {
    return await use(votesOf(client));
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    // The replicas accepted the client when it opened its session.
    if (error instanceof IndeterminateError && /NOAUTH|is not bound to/.test(error.message))
      throw new RemoteError(
        "indeterminate",
        "the replicas now refuse this client, so the ballot has probably changed the users; check with quorate vote show, as one of the new users",
        error,
      );
    const code = error instanceof IndeterminateError ? "indeterminate" : (CODES[error.code] ?? "failed");
    throw new RemoteError(code, error.message, error);
  } finally {
    await client.close();
  }
}
