// Sends one HTTP request to one replica. The result distinguishes requests that were certainly not sent: such a write is
// certainly not applied.
import type { Rejection } from "../base/api.ts";
import { type Deadline, monotonic, orAborted, sleep } from "../base/clock.ts";
import type { Replica, Replicas } from "./replicas.ts";
import { isTemporary } from "./temporary.ts";

export type Exchange =
  | { readonly kind: "response"; readonly status: number; readonly body: unknown }
  /** The request was not sent, because no connection was made. */
  | { readonly kind: "unsent"; readonly reason: string }
  /** No valid response arrived, but the replica may have received the request. */
  | { readonly kind: "lost"; readonly reason: string };

export interface HttpRequest {
  readonly method: "GET" | "POST";
  readonly path: string;
  readonly body?: unknown;
  readonly accept?: string;
}

export interface HttpOptions {
  readonly fetch: typeof fetch;
  readonly headers: Readonly<Record<string, string>>;
  /** The longest time to wait for the response of one replica. */
  readonly attemptMs: number;
}

interface JsonResponse {
  readonly status: number;
  readonly body: unknown;
}

/** The error codes of failed connection attempts. */
const CONNECTION_ERRORS = new Set([
  "ECONNREFUSED",
  "ENOTFOUND",
  "EAI_AGAIN",
  "EHOSTUNREACH",
  "ENETUNREACH",
  "UND_ERR_CONNECT_TIMEOUT",
]);

export class Http {
  readonly replicas: Replicas;
  readonly attemptMs: number;
  /** Called with the epoch of each replica that responds. */
  onEpoch: ((epoch: number) => void) | undefined;
  /** Called after each answer to a request. */
  onAnswer: ((replica: Replica) => void) | undefined;
  readonly #options: HttpOptions;

  constructor(replicas: Replicas, options: HttpOptions) {
    this.replicas = replicas;
    this.attemptMs = options.attemptMs;
    this.#options = options;
  }

  /** Sends a request, and records whether the replica answered. Never throws. */
  async request(
    replica: Replica,
    request: HttpRequest,
    deadline: Deadline,
    attemptMs: number = this.attemptMs,
  ): Promise<Exchange> {
    const sentAt = monotonic();
    const timeoutMs = Math.max(1, Math.min(attemptMs, deadline.remainingMs));
    const stop = new AbortController();
    const timer = setTimeout(() => stop.abort(), timeoutMs);
    const onAbort = (): void => stop.abort();
    deadline.signal?.addEventListener("abort", onAbort);
    if (deadline.isAborted) stop.abort();
    const fail = (kind: "unsent" | "lost", reason: string): Exchange => {
      this.replicas.recordFailure(replica, reason, sentAt);
      return { kind, reason };
    };
    try {
      const { status, body } = await orAborted(this.#fetchJson(replica, request, stop.signal), stop.signal);
      if (body === undefined) return fail("lost", `HTTP ${status} without a JSON body`);
      if (status < 500 && !isRefusal(body)) {
        replica.tripMs = Math.min(replica.tripMs, monotonic() - sentAt);
        this.replicas.recordAnswer(replica);
        this.onAnswer?.(replica);
      }
      return { kind: "response", status, body };
    } catch (error) {
      if (deadline.isAborted) return { kind: "lost", reason: "aborted by the caller" };
      if (stop.signal.aborted) return fail("lost", `no answer within ${Math.round(timeoutMs)} ms`);
      const code = systemErrorCode(error);
      const reason = code ?? (error instanceof Error ? error.message : String(error));
      return fail(CONNECTION_ERRORS.has(code ?? "") ? "unsent" : "lost", reason);
    } finally {
      clearTimeout(timer);
      deadline.signal?.removeEventListener("abort", onAbort);
    }
  }

  /**
   * Sends a GET request, and returns the body of the response, or undefined if the request fails. It does not affect which
   * replica gets the next command.
   */
  async probe(replica: Replica, path: string, closed: AbortSignal): Promise<unknown> {
    return (await this.#get(replica, path, closed))?.body;
  }

  /** Asks a replica whether it is ready. The replica answers without the other members, so this takes one round trip. */
  async isReady(replica: Replica, closed: AbortSignal): Promise<boolean> {
    return (await this.#get(replica, "/readyz", closed))?.status === 200;
  }

  async #get(replica: Replica, path: string, closed: AbortSignal): Promise<JsonResponse | undefined> {
    const stop = new AbortController();
    void sleep(this.attemptMs, AbortSignal.any([closed, stop.signal])).then(() => stop.abort());
    const response = await this.#fetchJson(replica, { method: "GET", path }, stop.signal).catch(() => undefined);
    stop.abort();
    return response;
  }

  /** Sends a request, and returns the response as soon as its headers arrive. Errors of `fetch` pass through. */
  open(
    replica: Replica,
    { method, path, body, accept = "application/json" }: HttpRequest,
    signal: AbortSignal,
  ): Promise<Response> {
    const { fetch } = this.#options;
    const headers = { ...this.#options.headers, accept };
    const init = {
      method,
      signal,
      headers: body === undefined ? headers : { ...headers, "content-type": "application/json" },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
      cache: "no-store",
      credentials: "omit",
      redirect: "error",
    } as const;
    return fetch(replica.url + path, init);
  }

  async #fetchJson(replica: Replica, request: HttpRequest, signal: AbortSignal): Promise<JsonResponse> {
    const response = await this.open(replica, request, signal);
    const epoch = response.headers.get("quorate-epoch");
    if (epoch !== null) this.onEpoch?.(Number(epoch));
    return { status: response.status, body: await readJson(response) };
  }
}

/** Whether the replica answered, but cannot serve requests now. */
function isRefusal(body: unknown): boolean {
  const problem = body as Partial<Rejection> & { readonly answers?: readonly Partial<Rejection>[] };
  return isTemporary(problem.answers?.[0] ?? problem);
}

/** The maximum size of a response body. It is above the size of any valid reply. */
const BODY_BYTES_MAX = 256 * 1024 * 1024;

/**
 * Reads and parses the body of a response. Returns undefined if the response is not JSON, which means that it comes from a proxy
 * and not from a replica.
 */
async function readJson(response: Response): Promise<unknown> {
  const decoder = new TextDecoder("utf-8", { fatal: true });
  let text = "";
  let bytes = 0;
  for (const reader = response.body?.getReader(); reader !== undefined;) {
    const { done, value } = await reader.read();
    if (done) break;
    bytes += value.length;
    if (bytes > BODY_BYTES_MAX) {
      await reader.cancel();
      throw new Error(`the body exceeds ${BODY_BYTES_MAX} bytes`);
    }
    text += decoder.decode(value, { stream: true });
  }
  const type = response.headers.get("content-type") ?? "";
  return /^application\/(problem\+)?json/.test(type) ? JSON.parse(text) : undefined;
}

/** The system's error code behind an error of `fetch`. */
function systemErrorCode(error: unknown): string | undefined {
  const cause = (error as { readonly cause?: unknown } | undefined)?.cause;
  const code = (cause as { readonly code?: unknown } | undefined)?.code;
  return typeof code === "string" ? code : undefined;
}
