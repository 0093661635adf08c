// Converts commands and replies of the machine to plain values.
import { encodeUtf8 } from "@quorate/core";
import { type Reply, refusalCode } from "@quorate/machine";
import type { Value } from "../history/event.ts";

/** The words of a command. */
export type Words = readonly (string | number)[];

export function wordsOf(words: Words): readonly Uint8Array[] {
  return words.map((word) => encodeUtf8(String(word)));
}

/** Encodes a command as an argument of another command: the number of its words, followed by the words. */
export function nested(...words: Words): Words {
  return [words.length, ...words];
}

/** Returns the code of an error reply, which is its first word. Returns undefined for other replies. */
export function errorCode(reply: Reply): string | undefined {
  return reply.kind === "error" ? reply.text.split(" ", 1)[0] : undefined;
}

/**
 * Returns whether the reply is an error that means that the command has not run. `NOSESSION` and `STALE` have this meaning
 * only inside a session.
 */
export function isRejection(reply: Reply, inSession: boolean): boolean {
  const code = refusalCode(reply);
  return isRefusedForGood(reply) || (inSession && (code === "NOSESSION" || code === "STALE"));
}

/** Returns whether the cluster has skipped the command, because work of its commit has ended the replicas. */
export const isSkipped = (reply: Reply): boolean =>
  reply.kind === "error" && reply.text.startsWith("ERR the cluster has skipped");

/** Returns whether the reply says that no repetition of the command in its session will be applied either. */
export const isRefusedForGood = (reply: Reply): boolean => refusalCode(reply) === "REJECTED" || isSkipped(reply);

/** Converts a reply to a JSON value. Bulk strings that contain an integer become numbers. */
export function replyValue(reply: Reply | undefined): Value {
  switch (reply?.kind) {
    case "bulk":
      return /^-?\d+$/.test(reply.value) ? Number(reply.value) : reply.value;
    case "simple":
    case "error":
      return reply.text;
    case "integer":
      return Number(reply.value);
    case "array":
      return reply.items.map(replyValue);
    case "map":
      return reply.entries.flatMap(([key, value]) => [replyValue(key), replyValue(value)]);
    case "dual":
      return replyValue(reply.resp2);
    case "named":
      return reply.entries.map(([key, value]) => [replyValue(key), replyValue(value)]);
    default:
      return null;
  }
}

/** The elements of an array reply; empty for other replies. */
export function listOf(reply: Reply | undefined): readonly Value[] {
  const value = replyValue(reply);
  return Array.isArray(value) ? (value as readonly Value[]) : [];
}

/** Converts a list reply to the value that a history records. An empty list becomes null, like a missing key. */
export function listRead(reply: Reply | undefined): Value {
  const list = listOf(reply);
  return list.length === 0 ? null : list;
}

export function numberOf(reply: Reply | undefined): number | undefined {
  const value = replyValue(reply);
  return typeof value === "number" ? value : undefined;
}
