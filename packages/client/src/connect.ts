// Creates a client from URLs and options. Validates both, and sends nothing before the first command.

import { Deadline, sleep } from "./base/clock.ts";
import { QuorateError, RejectedError } from "./base/errors.ts";
import type { Log } from "./base/log.ts";
import { type Client, createClient } from "./client.ts";
import { discoverFaults } from "./request/discover-faults.ts";
import { followMembers } from "./request/follow-members.ts";
import { Http } from "./request/http.ts";
import { findNearReplicas } from "./request/near-replicas.ts";
import { QuorumSender } from "./request/quorum-sender.ts";
import { Replicas } from "./request/replicas.ts";
import type { RequestSender } from "./request/request-sender.ts";
import { SingleReplicaSender } from "./request/single-replica-sender.ts";

/** The credentials, the time limits and the fault model of a client. */
export interface ConnectOptions {
  /** Longest wait for the outcome of a command. Default: 15 s. */
  readonly timeoutMs?: number;
  /** Longest wait for one replica before the client tries another. Default: 3 s. */
  readonly attemptMs?: number;
  /** A token that authenticates the client. The alternative is `user` with `password`, which may also be part of the URLs. */
  readonly token?: string;
  readonly user?: string;
  readonly password?: string;
  /**
   * The number of replicas that may be Byzantine (f). Above 0, the client accepts a result only if f + 1 replicas agree,
   * and needs the URLs of at least 2f + 1. `"auto"`, the default, reads f from the replicas, and follows its changes.
   */
  readonly byzantine?: number | "auto";
  /**
   * Whether the client learns the URLs of all members, and drops those of removed members. With `false`, it uses only the given
   * URLs, for example that of a proxy. The default is true, except in browsers, because a page's content security policy may
   * allow only certain URLs.
   */
  readonly followMembers?: boolean;
  /** The timeout of the client's session: it expires after this much log time without a write. Default: 10 min. */
  readonly sessionMs?: number;
  /** Sends the requests. Default: the global `fetch`. */
  readonly fetch?: typeof fetch;
  /** A function that receives the client's events, such as failovers, new sessions and contradicting answers of replicas. */
  readonly log?: Log;
}

/**
 * Returns a client of the cluster whose replicas have these URLs. One URL is enough. With several, the client continues
 * with another replica when one fails.
 *
 * @example
 * const client = connect(["http://127.0.0.1:8001", "http://127.0.0.1:8002"]);
 * await client.set("greeting", "hello");
 */
export function connect(urls: string | readonly string[], options: ConnectOptions = {}): Client {
  const { timeoutMs = 15_000, attemptMs = 3_000, sessionMs = 600_000, byzantine = "auto", log = () => {} } = options;
  const targets = parseUrls(typeof urls === "string" ? [urls] : urls);
  const credentials = { ...targets, ...options };
  const http = new Http(new Replicas(targets.urls, log), {
    fetch: options.fetch ?? ((...args) => globalThis.fetch(...args)),
    headers: authorization(credentials),
    attemptMs,
  });
  const closed = new AbortController();
  let changed = new AbortController();
  let faults = byzantine === "auto" ? undefined : byzantine;
  const findNear = findNearReplicas(http, closed.signal);
  // A Byzantine replica could attract the client with quick answers, and then delay its commands again and again.
  http.onAnswer = (replica) => faults === 0 && findNear(replica);
  const createSender = (): RequestSender => {
    assertEnoughUrls(http.replicas.all.length, faults!);
    if (faults === 0) return new SingleReplicaSender(http, { sessionMs, log });
    return new QuorumSender(http, { byzantine: faults!, sessionMs, user: signingUser(credentials), log });
  };
  let sender = faults === undefined ? undefined : createSender();
  const follow = (): void => {
    const takesUrls = options.followMembers ?? !("location" in globalThis);
    if (!takesUrls && byzantine !== "auto") return;
    followMembers(http, closed.signal, {
      // A client that tolerates fewer faults than the cluster relies on the given replicas.
      takesUrls: (bound) => takesUrls && (byzantine === "auto" || bound <= byzantine),
      faults: () => faults!,
      update(bound, isMoved) {
        const isNew = byzantine === "auto" && bound !== faults;
        // Running calls keep their sender. Its sessions expire after their timeout.
        if (isNew) [faults, sender] = [bound, undefined];
        http.replicas.prefersNear = faults === 0;
        if (!isNew && !(isMoved && faults! > 0)) return;
        changed.abort();
        changed = new AbortController();
      },
    });
  };
  if (faults !== undefined) follow();
  let discovery: Promise<void> | undefined;
  const discover = async (): Promise<void> => {
    try {
      faults = await discoverFaults(http, new Deadline(timeoutMs));
      follow();
    } finally {
      discovery = undefined;
    }
  };
  return createClient({
    http,
    user: credentials.user,
    async sender(deadline) {
      if (faults === undefined) await beforeDeadline((discovery ??= discover()), deadline);
      return (sender ??= createSender());
    },
    changed: () => changed.signal,
    closed,
    timeoutMs,
    log,
  });
}

async function beforeDeadline<T>(promise: Promise<T>, deadline: Deadline): Promise<T> {
  const done = new AbortController();
  const signals = deadline.signal === undefined ? [done.signal] : [done.signal, deadline.signal];
  const timeout = sleep(deadline.remainingMs, AbortSignal.any(signals)).then((): never => {
    throw new RejectedError("UNAVAILABLE", "nothing was sent: no replica reported its status in time");
  });
  return await Promise.race([promise, timeout]).finally(() => done.abort());
}

/**
 * Throws unless there are at least 2f + 1 URLs for f Byzantine replicas. With that many, the Byzantine replicas can neither
 * outvote the others nor prevent f + 1 equal answers.
 */
function assertEnoughUrls(urls: number, faults: number): void {
  if (!Number.isSafeInteger(faults) || faults < 0)
    throw new QuorateError("USAGE", `byzantine must be a number of replicas or "auto", not ${faults}`);
  const needed = faults === 0 ? 1 : 2 * faults + 1;
  if (urls >= needed) return;
  throw new QuorateError(
    "USAGE",
    `a cluster with ${faults} Byzantine replicas needs the URLs of at least 2f + 1 = ${needed} replicas, but connect() ` +
      `got ${urls}: add URLs, or pass { byzantine: 0 } to trust each replica`,
  );
}

/**
 * Returns the user name to put into signed commands. Throws if the credentials have a token but no user name, because the client
 * cannot derive the name from the token.
 */
function signingUser({ token, user }: Credentials): string {
  if (token !== undefined && user === undefined)
    throw new QuorateError(
      "USAGE",
      "writes to a Byzantine-tolerant cluster need the user name: pass `user` with the token",
    );
  return user ?? "";
}

type Credentials = Pick<ConnectOptions, "token" | "user" | "password">;

function parseUrls(texts: readonly string[]): Credentials & { readonly urls: readonly string[] } {
  if (texts.length === 0) throw new QuorateError("USAGE", "connect() needs the URL of at least one replica");
  let credentials: Credentials = {};
  const urls = texts.map((text) => {
    const url = parseUrl(text);
    if (url === undefined || !/^https?:$/.test(url.protocol))
      throw new QuorateError("USAGE", `"${text}" is not the URL of a replica, such as http://127.0.0.1:8001`);
    if (url.username !== "")
      credentials = { user: decodeURIComponent(url.username), password: decodeURIComponent(url.password) };
    return url.origin + url.pathname.replace(/\/$/, "");
  });
  return { urls: [...new Set(urls)], ...credentials };
}

/** Parses a URL, and returns undefined if it is invalid. It avoids `URL.canParse`, which some supported browsers lack. */
function parseUrl(text: string): URL | undefined {
  try {
    return new URL(text);
  } catch {
    return undefined;
  }
}

function authorization({ token, user = "", password }: Credentials): Record<string, string> {
  if (token !== undefined) return { authorization: `Bearer ${token}` };
  if (password === undefined) return {};
  const pair = new TextEncoder().encode(`${user}:${password}`);
  return { authorization: `Basic ${btoa(String.fromCharCode(...pair))}` };
}
