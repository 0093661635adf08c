// A client of the HTTP API of a replica.
//
// Another replica is tried only if the connection to the one before failed. A request that was sent and got no response
// may have been applied.
import { PassThrough, Readable } from "node:stream";
import type { ReadableStream } from "node:stream/web";
import type { Problem } from "@quorate/client/api";
import { UsageError } from "./exit-code.ts";
import type { Context } from "./io.ts";
import { certificateRemedy, fetchFor, type RemoteTlsOptions } from "./remote-tls.ts";
import { keyUserOf, signing, type UserKeyOptions } from "./user-key.ts";

export const LOCAL_URLS: readonly string[] = Array.from(
  { length: 9 },
  (_, index) => `http://127.0.0.1:${8_001 + index}`,
);
/**
 * The timeout of a request to a replica. It is longer than the replica's own timeout for a command, so that the replica's answer
 * arrives first.
 */
const TIMEOUT_MS = 15_000;
const DOWNLOAD_MS = 24 * 60 * 60 * 1000;

type RemoteErrorCode =
  | "usage"
  | "unavailable"
  | "indeterminate"
  | "not-allowed"
  | "not-found"
  | "needs-force"
  | "failed-after-effect"
  | "failed";

export class RemoteError extends Error {
  override readonly name: string = "RemoteError";
  readonly code: RemoteErrorCode;

  constructor(code: RemoteErrorCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
  }
}

export interface RemoteOptions extends RemoteTlsOptions, UserKeyOptions {
  readonly url?: string | undefined;
}

export interface RemoteResponse {
  readonly status: number;
  readonly body: unknown;
  /** The replica that responded. */
  readonly url: string;
}

/** Returns the user and the token from the flags, or else from the environment. */
export function credentialsOf(options: RemoteOptions, env: Context["env"]): Omit<RemoteOptions, "url"> {
  const keyUser = keyUserOf(options, env);
  if (keyUser !== undefined) return { user: keyUser.user };
  const user = options.user ?? (env["QUORATE_USER"] || undefined);
  const token = options.token ?? (env["QUORATE_TOKEN"] || undefined);
  if (token === undefined && user !== undefined)
    throw new UsageError(`the password of ${user} is missing: set QUORATE_TOKEN, or give --token`);
  return { user, token };
}

export class Remote {
  /** Whether this client authenticates with a user's private key, and so signs its commands. */
  readonly signs: boolean;
  readonly #urls: readonly string[];
  readonly #isNamed: boolean;
  readonly #send: typeof fetch;
  readonly #headers: Readonly<Record<string, string>>;

  constructor(options: RemoteOptions, env: Context["env"]) {
    const url = options.url ?? (env["QUORATE_URL"] || undefined);
    this.#send = signing(fetchFor(options, env), options, env);
    this.signs = keyUserOf(options, env) !== undefined;
    this.#isNamed = url !== undefined;
    this.#urls = url === undefined ? LOCAL_URLS : [readUrl(url)];
    const { user, token } = credentialsOf(options, env);
    if (token === undefined) {
      this.#headers = {};
      return;
    }
    const basic = () => `Basic ${Buffer.from(`${user}:${token}`, "utf8").toString("base64")}`;
    this.#headers = { authorization: user === undefined ? `Bearer ${token}` : basic() };
  }

  get(path: string): Promise<RemoteResponse> {
    return this.#request(path, { method: "GET" });
  }

  post(path: string, body: unknown): Promise<RemoteResponse> {
    return this.#request(path, {
      method: "POST",
      body: JSON.stringify(body),
      headers: { "content-type": "application/json" },
    });
  }

  delete(path: string): Promise<RemoteResponse> {
    return this.#request(path, { method: "DELETE" });
  }

  /** Sends a GET request, and returns the body of the response as a stream. */
  async download(path: string): Promise<Readable> {
    const { response, url } = await this.#fetch(path, { method: "GET" }, DOWNLOAD_MS);
    if (response.ok && response.body !== null) return downloaded(response.body as ReadableStream, url);
    throw problemError({ status: response.status, body: await readJson(response, url, true), url });
  }

  async #request(path: string, init: RequestInit): Promise<RemoteResponse> {
    const { response, url } = await this.#fetch(path, init, TIMEOUT_MS);
    return { status: response.status, body: await readJson(response, url, init.method === "GET"), url };
  }

  async #fetch(
    path: string,
    init: RequestInit,
    timeoutMs: number,
  ): Promise<{ readonly response: Response; readonly url: string }> {
    let refusal: unknown;
    for (const url of this.#urls) {
      try {
        const headers = { ...this.#headers, ...init.headers };
        const signal = AbortSignal.timeout(timeoutMs);
        const response = await this.#send(`${url}${path}`, { ...init, headers, signal, redirect: "error" });
        return { response, url };
      } catch (error) {
        if (error instanceof RemoteError) throw error;
        const remedy = certificateRemedy(causeCode(error));
        if (remedy !== undefined)
          throw new RemoteError("unavailable", `cannot trust ${url}${reasonOf(error)}; ${remedy}`, error);
        if (!NOT_CONNECTED.has(causeCode(error))) throw noResponse(url, error, init.method === "GET");
        refusal ??= error;
      }
    }
    const where = this.#isNamed ? this.#urls[0] : "127.0.0.1, ports 8001 to 8009";
    const todo = this.#isNamed
      ? "check the address, and that the replica runs"
      : "start a cluster with quorate local, or name a replica with --url";
    throw new RemoteError("unavailable", `cannot connect to ${where}${reasonOf(refusal)}; ${todo}`, refusal);
  }
}

/** Returns the body as a stream that reports a lost connection with a `RemoteError`. */
function downloaded(body: ReadableStream, url: string): Readable {
  const source = Readable.fromWeb(body);
  const bytes = new PassThrough();
  source.on("error", (error) => bytes.destroy(noResponse(url, error, true)));
  bytes.on("close", () => source.destroy());
  return source.pipe(bytes);
}

function noResponse(url: string, error: unknown, isRead: boolean): RemoteError {
  const what = `no response from ${url}${reasonOf(error)}`;
  return isRead
    ? new RemoteError("unavailable", `${what}; name another replica with --url`, error)
    : new RemoteError("indeterminate", `${what}; the command may have been applied: check before you repeat it`, error);
}

const SIGN_IN = "set QUORATE_TOKEN to a token, or QUORATE_USER to a user and QUORATE_TOKEN to its password";

/**
 * Adapts the message of an authentication error to the command line. The replica's message tells the client to send an
 * Authorization header. The new message names the environment variables to set instead.
 */
export function withSignInAdvice(code: string, message: string): string {
  if (code !== "NOAUTH" && code !== "WRONGPASS") return message;
  return `${message.replace(/send Authorization: .*? password/, "sign in")}; ${SIGN_IN}`;
}

/** Converts an HTTP error response of a replica to a `RemoteError`, whose code determines the exit code. */
export function problemError({ status, body, url }: RemoteResponse): RemoteError {
  const { code = "", detail, outcome } = (body ?? {}) as Partial<Problem>;
  const message = detail ?? `${url} responded with status ${status}`;
  if (outcome === "indeterminate") return new RemoteError("indeterminate", message);
  if (status === 401 || status === 403) return new RemoteError("not-allowed", withSignInAdvice(code, message));
  if (status === 503 || status === 507 || status === 429) return new RemoteError("unavailable", message);
  return new RemoteError("failed", message);
}

export function readUrl(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol) || url.username !== "") {
    throw new UsageError(`--url takes an address such as http://127.0.0.1:8001, not ${JSON.stringify(text)}`);
  }
  return url.href.replace(/\/$/, "");
}

async function readJson(response: Response, url: string, isRead: boolean): Promise<unknown> {
  const text = await response.text().catch((error: unknown) => {
    throw noResponse(url, error, isRead);
  });
  try {
    return JSON.parse(text);
  } catch {
    const start = JSON.stringify(text.slice(0, 60));
    throw new RemoteError("failed", `${response.url} is not the HTTP API of a replica: it responded with ${start}`);
  }
}

/** Error codes of a connection that was never made: no byte of the request was sent. */
const NOT_CONNECTED: ReadonlySet<string> = new Set([
  "ECONNREFUSED",
  "ENOTFOUND",
  "EAI_AGAIN",
  "EHOSTUNREACH",
  "ENETUNREACH",
  "UND_ERR_CONNECT_TIMEOUT",
]);

function causeCode(error: unknown): string {
  const cause = (error as { readonly cause?: { readonly code?: unknown; readonly errors?: readonly unknown[] } }).cause;
  if (typeof cause?.code === "string") return cause.code;
  const first = cause?.errors?.[0] as { readonly code?: string } | undefined;
  return first?.code ?? "";
}

function reasonOf(error: unknown): string {
  const code = causeCode(error);
  if (code !== "") return ` (${code})`;
  return (error as Error | undefined)?.name === "TimeoutError" ? ` (${TIMEOUT_MS / 1000} s)` : "";
}

/**
 * Returns the body of a successful response. For an error response, it throws a `RemoteError`. The replica's advice in its
 * message is rewritten for the command line, for example to name `--force`.
 */
export function bodyOf<Body>(response: RemoteResponse): Body {
  if (response.status === 200) return response.body as Body;
  const { code, message } = problemError(response);
  const word = (response.body as Partial<Problem> | null)?.code;
  if (word === "NEEDSFORCE")
    throw new RemoteError("needs-force", `${message}. Nothing has changed. If it is intended, repeat it with --force`);
  const translated = message.replace("MEMBER.CANCEL", "quorate member cancel").replace("with FORCE", "with --force");
  throw new RemoteError(word === "NOTFOUND" ? "not-found" : code, translated);
}
