// Describes a command that is not committed to a client: it was rejected, or its outcome is not known.
import type { Answer } from "@quorate/client/api";
import { type ByteString, type ErrorReply, outcomeOf, type Reply, textOf } from "@quorate/machine";

export type Failure = Exclude<Answer, { readonly outcome: "committed" }>;

/**
 * Returns the answer for a command that is `rejected` or `indeterminate`, and undefined for a committed one. `isNumbered` says that
 * the command had a sequence number in a session.
 */
export function failureOf(reply: Reply, isNumbered: boolean): Failure | undefined {
  const outcome = outcomeOf(reply, isNumbered);
  if (reply.kind !== "error" || outcome === "committed") return undefined;
  const { code, message } = partsOf(reply);
  if (outcome === "rejected") return { outcome, code, message, ...(reply.effect === undefined ? {} : { ran: true }) };
  return { outcome, code: "INDETERMINATE", message: code === "INDETERMINATE" ? message : `${code} ${message}` };
}

/** Returns the code and the message of an error reply. Bytes that are not UTF-8 become replacement characters. */
export const partsOf = ({ text }: ErrorReply): ReturnType<typeof splitError> => splitError(readable(text));

const readable = (text: ByteString): string => textOf(text) ?? Buffer.from(text, "latin1").toString("utf8");

/**
 * Splits an error text of Redis or of the machine into code and message. The first word is the code if it is in capitals;
 * otherwise the code is `ERR`.
 */
export function splitError(text: string): { readonly code: string; readonly message: string } {
  const [, code, message] = /^([A-Z][A-Z0-9]+) ([\s\S]+)$/.exec(text) ?? [];
  return code === undefined ? { code: "ERR", message: text } : { code, message: message! };
}
