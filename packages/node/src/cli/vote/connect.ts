// Connects the verbs of `quorate vote` and `quorate audit`. They use the client, because it compares the answers of a Byzantine-tolerant cluster.
import { type Client, connect, IndeterminateError, QuorateError } from "@quorate/client";
import { type Votes, votesOf } from "@quorate/client/votes";
import { UsageError } from "../base/exit-code.ts";
import type { Context } from "../base/io.ts";
import {
  credentialsOf,
  LOCAL_URLS,
  RemoteError,
  type RemoteOptions,
  readUrl,
  withSignInAdvice,
} from "../base/remote.ts";
import { fetchFor } from "../base/remote-tls.ts";
import { signing } from "../base/user-key.ts";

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

export const TRUST_HELP = "trust the single replica of --url; in signed-command mode, a password user needs this";

interface ClientOptions extends RemoteOptions {
  readonly trustReplica?: boolean | undefined;
}

export function withVotes<T>(options: ClientOptions, context: Context, use: (votes: Votes) => Promise<T>): Promise<T> {
  return withClient(options, context, (client) => use(votesOf(client)));
}

export async function withClient<T>(
  options: ClientOptions,
  { env }: Context,
  use: (client: Client) => Promise<T>,
): Promise<T> {
  const urls = (options.url ?? (env["QUORATE_URL"] || undefined))?.split(",").map(readUrl) ?? LOCAL_URLS;
  if (options.trustReplica === true && urls.length > 1)
    throw new UsageError("--trust-replica needs one replica; name it with --url");
  const trust = options.trustReplica === true ? { byzantine: 0, followMembers: false } : {};
  const { user, token } = credentialsOf(options, env);
  const secret = token === undefined ? {} : user === undefined ? { token } : { password: token };
  const credentials = user === undefined ? secret : { ...secret, user };
  const client = connect(urls, { ...credentials, ...trust, fetch: signing(fetchFor(options, env), options, env) });
  try {
    return await use(client);
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    // The replicas accepted the client when it opened its session.
    if (error instanceof IndeterminateError && /NOAUTH|is not bound to/.test(error.message))
      throw new RemoteError(
        "indeterminate",
        "the replicas now refuse this client, so the ballot has probably changed the users; check with quorate vote show, as one of the new users",
        error,
      );
    // Replace the client's message, because it names the client's own option, and advises to send the password to further
    // members.
    const needed = /at least 2f \+ 1 = (\d+) replicas/.exec(error.message)?.[1];
    if (needed !== undefined)
      throw new UsageError(
        `this cluster is in Byzantine mode; give --url at least ${needed} replicas, with commas. With a password or token in signed-command mode, name only your own member, and add --trust-replica`,
      );
    const code = error instanceof IndeterminateError ? "indeterminate" : (CODES[error.code] ?? "failed");
    throw new RemoteError(code, withSignInAdvice(error.code, error.message), error);
  } finally {
    await client.close();
  }
}
