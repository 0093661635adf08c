// Reads pages of the replicated change log, and converts them to JSON. A page has no gaps, or is an end with the reason.
import type { Change, ChangedValue, ChangeStreamEnd } from "@quorate/client/api";
import { type ByteString, bytesOf, type Reply } from "@quorate/machine";
import { type Outcome, type RunningReplica, splitError, type Words } from "@quorate/server";
import { readable, toJsonBytes, toJsonReply } from "./json-reply.ts";

/** A change, and its key in bytes for filters. */
export interface LoggedChange {
  readonly key: ByteString;
  readonly change: Change;
}

export interface ChangePage {
  readonly kind: "page";
  readonly changes: readonly LoggedChange[];
  readonly next: number;
}

/** The first revision in the log, and the revision that the next change will get. */
export interface ChangeRange {
  readonly kind: "range";
  readonly first: number;
  readonly next: number;
}

const wordsOf = (...words: readonly (string | number)[]): Words => words.map((word) => bytesOf(String(word)));

const RANGE = wordsOf("CHANGES.RANGE");

export function readChanges(replica: RunningReplica, from: number, count: number): ChangePage | ChangeStreamEnd {
  const reply = readHere(replica, wordsOf("CHANGES.READ", from, "COUNT", count));
  if (reply.kind === "end") return reply;
  const [next, changes] = reply.kind === "array" ? reply.items : [];
  if (next?.kind !== "integer" || changes?.kind !== "array") return unexpected;
  return { kind: "page", changes: changes.items.map(loggedChange), next: Number(next.value) };
}

/**
 * The type and value of a changed key. Undefined if the key has changed again: then a later change has them. Only this makes the
 * value that of the revision, because the change log stores no values.
 */
export function changedValue(
  replica: RunningReplica,
  { key, change }: LoggedChange,
  user: string,
): ChangedValue | undefined {
  const reply = readHere(replica, [bytesOf("CHANGES.VALUES"), bytesOf(key)], user);
  // The value is too large to read.
  if (reply.kind === "end") return { type: "other", value: null };
  const [found] = reply.kind === "array" ? reply.items : [];
  const [revision, type, value] = found?.kind === "array" ? found.items : [];
  if (value === undefined || integerOf(revision) !== change.revision) return undefined;
  return { type: bulkOf(type), value: toJsonReply(value) };
}

export function changeRange(replica: RunningReplica): ChangeRange | ChangeStreamEnd {
  return rangeOf(readHere(replica, RANGE));
}

/** The range including every change that was acknowledged before this call. */
export function syncedRange(replica: RunningReplica, deadlineMs: number): Promise<ChangeRange | ChangeStreamEnd> {
  return new Promise((resolve) => {
    const late = unavailable(`no answer about the change log within ${deadlineMs} ms; use another replica`);
    const timer = setTimeout(() => resolve(late), deadlineMs).unref();
    replica.read(RANGE, (outcome) => {
      clearTimeout(timer);
      resolve(rangeOf(replyOf(outcome)));
    });
  });
}

type ReplyOrEnd = Exclude<Reply, { kind: "error" }> | ChangeStreamEnd;

export function unavailable(message: string): ChangeStreamEnd {
  return { kind: "end", code: "unavailable", message };
}

const unexpected: ChangeStreamEnd = unavailable("unexpected reply from the change log; use another replica");

/** Reading throws if the store is broken. The replica handles that; watches resume on another replica. */
function readHere(replica: RunningReplica, words: Words, user?: string): ReplyOrEnd {
  try {
    return replyOf(replica.readStale(words, user));
  } catch (error) {
    return unavailable(`the change log cannot be read (${String(error)}); use another replica`);
  }
}

function rangeOf(reply: ReplyOrEnd): ChangeRange | ChangeStreamEnd {
  if (reply.kind === "end") return reply;
  const [first, last] = reply.kind === "array" ? reply.items : [];
  if (first?.kind !== "integer" || last?.kind !== "integer") return unexpected;
  return { kind: "range", first: Number(first.value), next: Number(last.value) + 1 };
}

function replyOf(outcome: Outcome): ReplyOrEnd {
  if (outcome.kind === "refused")
    return unavailable(`this replica cannot read the change log (${outcome.reason}); use another replica`);
  if (outcome.kind === "indeterminate") return unavailable(`${outcome.why}; try again, or use another replica`);
  if (outcome.reply.kind !== "error") return outcome.reply;
  const { code, message } = splitError(readable(outcome.reply.text));
  if (code === "COMPACTED")
    return { kind: "end", code: "compacted", message: `${message}; read the keys again, and watch from now on` };
  if (code === "GAP")
    return { kind: "end", code: "gap", message: `${message}; the revision does not exist in this cluster` };
  return unavailable(message);
}

function loggedChange(reply: Reply): LoggedChange {
  const [revision, event, key, index, time] = reply.kind === "array" ? reply.items : [];
  const bytes = bulkOf(key);
  return {
    key: bytes,
    change: {
      revision: integerOf(revision),
      event: bulkOf(event),
      key: toJsonBytes(bytes),
      index: integerOf(index),
      time: integerOf(time),
    },
  };
}

const bulkOf = (reply: Reply | undefined): ByteString => (reply?.kind === "bulk" ? reply.value : "");
const integerOf = (reply: Reply | undefined): number => (reply?.kind === "integer" ? Number(reply.value) : 0);
