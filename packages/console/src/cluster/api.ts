// Requests to the replica that served the page. The credentials stay in this tab.
import { signal } from "@preact/signals";
import type {
  Answer,
  Change,
  ChangeStreamEnd,
  ChangeStreamEvent,
  JsonReply,
  JsonWord,
  Problem,
} from "@quorate/client/api";
import { importUserKey, keyUser } from "@quorate/client/keys";

const STORED = "quorate.authorization";

/** The value of the Authorization header; empty without one. */
export const authorization = signal(sessionStorage.getItem(STORED) ?? "");
/**
 * The `fetch` function that signs each request, if the user has signed in with a private key. Otherwise undefined. The key stays
 * only in the memory of the page, so a reload signs the user out.
 */
export const signingFetch = signal<typeof fetch | undefined>(undefined);
/** Whether the replica has refused a request for lack of valid credentials. */
export const isSignInNeeded = signal(false);

export class RequestError extends Error {
  override readonly name: string = "RequestError";
  readonly code: string;

  constructor(code: string, message: string) {
    super(message);
    this.code = code;
  }
}

export async function request<T>(path: string, body?: object, stop?: AbortSignal): Promise<T> {
  const response = await send(path, body, stop);
  return (await response.json()) as T;
}

export async function download(path: string): Promise<Blob> {
  return await (await send(path)).blob();
}

export async function remove(path: string): Promise<void> {
  await send(path, undefined, undefined, "DELETE");
}

async function send(path: string, body?: object, stop?: AbortSignal, method?: "DELETE"): Promise<Response> {
  const headers = new Headers();
  if (authorization.peek() !== "") headers.set("Authorization", authorization.peek());
  if (body !== undefined) headers.set("Content-Type", "application/json");
  const response = await (signingFetch.peek() ?? fetch)(new URL(path, document.baseURI), {
    method: method ?? (body === undefined ? "GET" : "POST"),
    headers,
    // With credentials, the browser would ask for a password itself.
    credentials: "omit",
    body: body === undefined ? null : JSON.stringify(body),
    signal: stop ?? null,
  });
  if (response.ok) return response;
  const problem = (await response.json().catch(() => undefined)) as Problem | undefined;
  if (response.status === 401) isSignInNeeded.value = true;
  throw new RequestError(problem?.code ?? String(response.status), problem?.detail ?? response.statusText);
}

/** Runs one command and returns its reply. */
export async function run(...words: readonly JsonWord[]): Promise<JsonReply> {
  const { reply } = await request<Extract<Answer, { outcome: "committed" }>>("v1/commands", { words });
  return reply;
}

/** Converts a map reply of the state machine to an object. */
export function fieldsOf(reply: JsonReply): Readonly<Record<string, JsonReply>> {
  const { map } = reply as unknown as { readonly map: readonly (readonly [string, JsonReply])[] };
  return Object.fromEntries(map);
}

export async function signIn(user: string, secret: string): Promise<void> {
  const basic = btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${secret}`)));
  const value = user === "" ? `Bearer ${secret}` : `Basic ${basic}`;
  authorization.value = value;
  try {
    await request("v1/status");
  } catch (error) {
    authorization.value = "";
    throw error;
  }
  sessionStorage.setItem(STORED, value);
  isSignInNeeded.value = false;
}

/** Signs in as a user who authenticates with a private key. `pem` is that key, which never leaves the page. */
export async function signInWithKey(user: string, pem: string): Promise<void> {
  if (!isSecureContext) throw new Error("browsers sign only in pages from HTTPS or localhost");
  signingFetch.value = keyUser({ user, key: await importUserKey(pem) }).fetch;
  try {
    await request("v1/status");
  } catch (error) {
    signingFetch.value = undefined;
    throw error;
  }
  isSignInNeeded.value = false;
}

export function signOut(): void {
  sessionStorage.removeItem(STORED);
  location.reload();
}

/**
 * Watches the keys with a prefix. Calls `onStarted` once the replica has accepted the request, and then `onChange` for all later
 * changes of these keys. Resolves when the stream of changes ends.
 */
export async function watch(
  prefix: string,
  onStarted: () => void,
  onChange: (changes: readonly Change[]) => void,
  stop: AbortSignal,
): Promise<void> {
  const response = await send(`v1/watch?prefix=${encodeURIComponent(prefix)}`, undefined, stop);
  onStarted();
  const decoder = new TextDecoder();
  let text = "";
  for await (const piece of response.body as unknown as AsyncIterable<Uint8Array>) {
    text += decoder.decode(piece, { stream: true });
    const events = text.split("\n\n");
    text = events.pop()!;
    for (const event of events) {
      const data = event.split("\n").find((line) => line.startsWith("data: "));
      if (data === undefined) continue;
      const message = JSON.parse(data.slice("data: ".length)) as ChangeStreamEvent | ChangeStreamEnd;
      if (message.kind === "changes") onChange(message.changes);
    }
  }
}
