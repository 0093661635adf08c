// Converts between the outcomes of commands and what an observer and its upstream exchange.
import { decodeCommand, isRejection } from "@quorate/core";
import type { Forwarded } from "@quorate/engine";
import { byteString, bytesOf, packReply, unpackReply } from "@quorate/machine";
import type { Outcome, Submission } from "@quorate/server";

/** The block is that of another replica. Its commit proves that a quorum has it. */
const FOREIGN_BLOCK = { round: 0, author: -1 };
const UNKNOWN: Outcome = {
  kind: "indeterminate",
  why: "this observer got no result for the command that it forwarded",
};

/** Runs the command of an observer. */
export function execute(
  submit: (submission: Submission, answer: (outcome: Outcome) => void) => void,
  bytes: Uint8Array,
  answer: (result: Forwarded) => void,
): void {
  const command = decodeCommand(bytes);
  if (isRejection(command)) answer({ kind: "refused" });
  else submit(command as Submission, (outcome) => answer(forwardedOf(outcome)));
}

function forwardedOf(outcome: Outcome): Forwarded {
  if (outcome.kind === "reply") return { kind: "done", index: outcome.index, reply: bytesOf(packReply(outcome.reply)) };
  if (outcome.kind === "indeterminate") return { kind: "unknown" };
  return { kind: outcome.reason === "overloaded" ? "overloaded" : "refused" };
}

export function outcomeOf(result: Forwarded): Outcome {
  if (result.kind === "unknown") return UNKNOWN;
  if (result.kind !== "done")
    return { kind: "refused", reason: result.kind === "refused" ? "no-quorum" : "overloaded" };
  try {
    return { kind: "reply", reply: unpackReply(byteString(result.reply)), index: result.index, block: FOREIGN_BLOCK };
  } catch {
    // The upstream may be Byzantine.
    return UNKNOWN;
  }
}
