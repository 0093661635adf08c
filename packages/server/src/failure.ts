// What an error reply means for a client: the command was rejected, or its outcome is not known.
import type { Answer } from "@quorate/client/api";
import type { Ending } from "./connection/entry.ts";

export type Failure = Exclude<Answer, { readonly outcome: "committed" }>;

/**
 * Classifies an error reply as `rejected` (the command was not applied) or `indeterminate` (it may have been applied).
 *
 * `isNumbered` says that the command had a sequence number in a session. If that session is unknown, or no longer has the reply
 * for this number, the command was not applied this time. But it may have been applied when it was sent before, so the outcome is
 * `indeterminate`.
 */
export function failureOf(text: string, ending: Ending, isNumbered: boolean): Failure {
  const { code, message } = splitError(text);
  if (ending === "indeterminate") return { outcome: "indeterminate", code: "INDETERMINATE", message };
  // The machine returns this code for a signed command that has run before, if it has not kept the reply.
  if (code === "INDETERMINATE") return { outcome: "indeterminate", code, message };
  if (isNumbered && (code === "NOSESSION" || code === "STALE"))
    return { outcome: "indeterminate", code: "INDETERMINATE", message: `${code} ${message}` };
  return { outcome: "rejected", code, message };
}

/**
 * Splits an error text of Redis or of the machine into code and message. The first word is the code if it is in capitals;
 * otherwise the code is `ERR`.
 */
export function splitError(text: string): { readonly code: string; readonly message: string } {
  const [, code, message] = /^([A-Z][A-Z0-9]+) ([\s\S]+)$/.exec(text) ?? [];
  return code === undefined ? { code: "ERR", message: text } : { code, message: message! };
}
