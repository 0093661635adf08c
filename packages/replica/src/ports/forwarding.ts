// Converts between the outcomes of commands and what an observer and its upstream exchange.
import { type Command, decodeCommand, isRejection } from "@quorate/core";
import type { Forwarded } from "@quorate/engine";
import { type ByteString, byteString, bytesOf, databaseOf, PART, packReply, unpackReply } from "@quorate/machine";
import {
  forwardingRefusal,
  OUT_OF_SPACE,
  type Outcome,
  type RunningReplica,
  type Submission,
  spaceRefusal,
  type Words,
} from "@quorate/server";

/**
 * A placeholder that stands for the block that contains a command which this observer has forwarded. Another replica has made
 * that block. The observer need not know the real block, because the commit of the command already proves that a quorum has it.
 */
const FOREIGN_BLOCK = { round: 0, author: -1 };
const UNKNOWN: Outcome = {
  kind: "indeterminate",
  why: "this observer got no result for the command that it forwarded",
};

/** The origins of what observers forward. If commands are postponed, reports must not wait behind them. */
const ORIGINS = { commands: {}, reports: {}, subscribers: {} };

export const isSubscriberReport = (words: Words): boolean =>
  words.length > 1 && byteString(words[0]!) === "SUBSCRIBERS.REPORT";

export const failed = (text: string): Outcome => ({
  kind: "reply",
  reply: { kind: "error", text },
  index: 0,
  block: undefined,
});

/**
 * Executes a command that an observer has forwarded, like a command of a local client. It comes from one of the observers that
 * `senders` names. `limit` may refuse the command by returning an outcome.
 */
export function execute(
  replica: RunningReplica,
  senders: readonly ByteString[],
  bytes: Uint8Array,
  answer: (result: Forwarded) => void,
  limit: (command: Command) => Outcome | undefined,
): void {
  const command = decodeCommand(bytes);
  if (isRejection(command)) {
    answer({ kind: "refused" });
    return;
  }
  const isShort = replica.pressure !== "none" && addsData(replica, command.words);
  const text = isShort ? OUT_OF_SPACE : forwardingRefusal(replica, command, senders);
  const refusal = text === undefined ? limit(command) : failed(text);
  const writer = command.user === "" ? replica : replica.connections.signedCommands;
  const submission = { ...command, origin: originOf(replica, command) };
  if (refusal !== undefined) answer(forwardedOf(refusal));
  else writer.submit(submission as Submission, (outcome) => answer(forwardedOf(outcome)));
}

function originOf(replica: RunningReplica, { user, words }: Command): object {
  if (isSubscriberReport(words)) return ORIGINS.subscribers;
  const command = replica.connections.names.find(words[0]);
  const isReport = user === "" && command?.flags.includes("overtakes") === true && command.name !== PART;
  return isReport ? ORIGINS.reports : ORIGINS.commands;
}

/**
 * Whether a forwarded command may add data, and so must be refused if the disk is nearly full. One part of a large command that
 * was split up is always assumed to add data, because the part does not show which command it belongs to.
 */
function addsData(replica: RunningReplica, located: Words): boolean {
  const words = databaseOf(located[0] && byteString(located[0])) === 0 ? located : located.slice(1);
  const command = replica.connections.names.find(words[0]);
  return command !== undefined && (command.name === PART || spaceRefusal(replica, command, words) !== undefined);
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
