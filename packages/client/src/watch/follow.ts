// Streams the change log from a revision on. If a replica fails, the stream continues at another.
//
// Invariant: each change is delivered once, in the order of revisions, without gaps. If that is impossible, it throws.
import type { Change, ChangeStreamEnd, ChangeStreamEvent } from "../base/api.ts";
import { Deadline, monotonic, orAborted } from "../base/clock.ts";
import type { Word } from "../base/command.ts";
import { WatchError } from "../base/errors.ts";
import type { Log } from "../base/log.ts";
import type { Http } from "../request/http.ts";
import type { Replica } from "../request/replicas.ts";
import { isTemporary } from "../request/temporary.ts";
import { readMessages, type StreamMessage } from "./event-stream.ts";

/** The keys that a watch covers: one key, all keys with a prefix, or all keys. */
export type WatchFilter =
  | { readonly key: Word; readonly prefix?: never; readonly all?: never }
  | { readonly prefix: Word; readonly key?: never; readonly all?: never }
  | { readonly all: true; readonly key?: never; readonly prefix?: never };

export interface FollowOptions {
  readonly http: Http;
  readonly log: Log;
  readonly filter: WatchFilter;
  /**
   * Whether the watch asks for the new value of each changed key. If so, it omits a change if the key has changed again since,
   * because the key's current value then belongs to the later change.
   */
  readonly values: boolean;
  readonly signal: AbortSignal;
  /** The only replica to follow. By default, the stream moves to another replica after a failure. */
  readonly only?: Replica;
  /**
   * Reads the newest revision of the cluster. The watch uses it to tell a revision that does not exist from one that a lagging
   * replica does not have yet.
   */
  readonly lastRevision: () => Promise<number>;
}

export async function* follow(from: number, options: FollowOptions): AsyncGenerator<ChangeStreamEvent> {
  const { http, log, signal, only } = options;
  const deadline = new Deadline(Number.POSITIVE_INFINITY, signal);
  let next = from;
  for (let attempt = 0; ; attempt++) {
    const replica = await http.replicas.nextForWatch(deadline, only);
    if (replica === undefined) return;
    if (attempt > 0) log({ kind: "watch-resumed", url: replica.url, revision: next });
    const sentAt = monotonic();
    const stop = new AbortController();
    const onAbort = (): void => stop.abort();
    signal.addEventListener("abort", onAbort);
    if (signal.aborted) stop.abort();
    let reason = "the stream ended";
    let hasAnswered = false;
    try {
      for await (const event of stream(replica, next, options, stop)) {
        if (event.kind === "end") {
          reason = `${event.code}: ${event.message}`;
          await throwIfFinal(event, next, options);
          break;
        }
        hasAnswered = true;
        http.replicas.recordAnswer(replica);
        if (event.kind === "changes") {
          const changes = event.changes.filter(({ revision }) => revision >= next);
          if (changes.length > 0) {
            assertContiguous(changes, next, options, replica);
            yield { ...event, changes };
          }
        } else yield event;
        next = Math.max(next, event.next);
      }
    } catch (error) {
      if (error instanceof WatchError) throw error;
      reason = error instanceof Error ? error.message : String(error);
    } finally {
      stop.abort();
      signal.removeEventListener("abort", onAbort);
      http.replicas.watchEnded(replica);
    }
    if (signal.aborted) return;
    // A stream that worked and then broke does not mean that the replica fails other requests.
    if (!hasAnswered) http.replicas.recordFailure(replica, `watch: ${reason}`, sentAt);
  }
}

async function* stream(
  replica: Replica,
  from: number,
  { http, filter, values }: FollowOptions,
  stop: AbortController,
): AsyncGenerator<StreamMessage> {
  const timer = setTimeout(() => stop.abort(), http.attemptMs);
  const path = `/v1/watch?${queryOf(filter)}${values ? "values=true&" : ""}from=${from}`;
  const request = { method: "GET", path, accept: "text/event-stream" } as const;
  const opened = orAborted(http.open(replica, request, stop.signal), stop.signal);
  const response = await opened.finally(() => clearTimeout(timer));
  if (response.status === 200 && response.body !== null) return yield* readMessages(response.body, stop);
  const problem = (await orAborted(response.json(), stop.signal)) as {
    readonly code?: string;
    readonly detail?: string;
  };
  const { code = `HTTP ${response.status}`, detail = "" } = problem;
  const end = { kind: "end", message: `${code} ${detail}` } as const;
  const lower = code.toLowerCase();
  if (lower === "compacted" || lower === "gap") yield { ...end, code: lower };
  else yield { ...end, code: isTemporary({ code }) || response.status >= 500 ? "unavailable" : "not-allowed" };
}

/** Throws a `WatchError` if the end message of a stream means that no replica can continue the watch. */
async function throwIfFinal(
  { code, message }: ChangeStreamEnd,
  next: number,
  { lastRevision }: FollowOptions,
): Promise<void> {
  if (code === "unavailable" || code === "slow") return;
  // A replica that lags reports a gap for revisions that it does not have yet.
  if (code === "gap" && next <= (await lastRevision()) + 1) return;
  const advice = {
    compacted: "these changes are no longer stored: read the state again, then watch from its revision",
    gap: "the revision belongs to another history: read the state again, then watch from its revision",
    "not-allowed": "check the credentials and the permissions of the user",
  }[code];
  throw new WatchError(code, `the watch cannot continue at revision ${next}: ${message}; ${advice}`, next);
}

/**
 * Throws unless the revisions of the changes are in order, starting at `next`. If the watch covers all keys and does not ask for
 * values, no revision may be missing. Otherwise the revisions only need to increase.
 */
function assertContiguous(
  changes: readonly Change[],
  next: number,
  { filter, values }: FollowOptions,
  replica: Replica,
): void {
  let last = next - 1;
  for (const { revision } of changes) {
    const isNext = filter.all === true && !values ? revision === last + 1 : revision > last;
    if (!isNext) throw new WatchError("gap", `${replica.url} sent revision ${revision} after ${last}`, last + 1);
    last = revision;
  }
}

function queryOf({ key, prefix }: WatchFilter): string {
  if (key !== undefined) return `key=${percentEncoded(key)}&`;
  return prefix === undefined ? "" : `prefix=${percentEncoded(prefix)}&`;
}

/** Percent-encodes a word for a URL. It also accepts bytes, because a key need not be UTF-8. */
function percentEncoded(word: Word): string {
  if (!(word instanceof Uint8Array)) return encodeURIComponent(String(word));
  return Array.from(word, (byte) => `%${byte.toString(16).padStart(2, "0")}`).join("");
}
