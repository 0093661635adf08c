// Derives the outcome of a command from its reply. All interfaces that report outcomes use this file.
//
// The outcome follows from `ErrorReply.effect`, which the kernel sets. A script or a module can imitate the text and the code of any
// error, so the code counts only if a server or the kernel has refused the command before it ran.
import { errors } from "./errors.ts";
import type { Reply } from "./reply.ts";

/** The error with which the kernel withholds a stored reply, because the commit has no room for it. */
const REPLY_DEFERRED = errors.replyDeferred.reply().id;

/** Whether this attempt to run a command has ended with an error, and has left no effect. */
export const isRejected = (reply: Reply): boolean => reply.kind === "error" && reply.effect !== "kept";

/**
 * Returns the code of an error with which a server or the kernel has refused a command before it ran, such as `NOQUORUM`. Returns
 * an empty string for any other reply, also for the command's own error. Only such a code may cause a retry, a new session, or a
 * switch to another replica.
 */
export const refusalCode = (reply: Reply): string =>
  reply.kind === "error" && reply.effect === undefined ? reply.text.split(" ", 1)[0]! : "";

/**
 * Returns the outcome of a command. A command that has failed after an effect is `committed`.
 *
 * `isNumbered` says that the command has a number in a session. If that session has ended, or no longer has the reply, this attempt
 * was not applied. But an earlier one may have been, so the outcome is `indeterminate`.
 */
export function outcomeOf(reply: Reply, isNumbered: boolean): "committed" | "rejected" | "indeterminate" {
  if (reply.kind !== "error" || reply.effect === "kept") return "committed";
  const code = refusalCode(reply);
  if (code === "INDETERMINATE" || (code === "WINDOW" && reply.id === REPLY_DEFERRED)) return "indeterminate";
  return isNumbered && (code === "NOSESSION" || code === "STALE") ? "indeterminate" : "rejected";
}

/** Whether a command has failed without an effect, because a key has another type than it needs. */
export const isWrongType = (reply: Reply): boolean =>
  reply.kind === "error" && reply.effect === "none" && reply.id?.startsWith("WRONGTYPE ") === true;
