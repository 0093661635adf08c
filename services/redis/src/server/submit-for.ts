// Lets a command of the server write to the log for its client, with the user and the stamp of that client.
import { type ByteString, bytesOf, type Reply } from "@quorate/machine";
import {
  type Connection,
  DEFAULT_DEADLINE_MS,
  indeterminateText,
  type RunningReplica,
  refusalText,
  WAS_FROZEN,
} from "@quorate/server";
import { error } from "./replies.ts";

export type Sender = Pick<Connection, "actor" | "stamp">;

/** These commands keep their order, also across connections. */
const ORIGIN = {};

export function submitFor(
  replica: RunningReplica,
  { actor, stamp }: Sender,
  words: readonly ByteString[],
): Promise<Reply> {
  if (replica.connections.freezes.isThawing()) return Promise.resolve(error(WAS_FROZEN));
  const submission = { words: words.map(bytesOf), user: actor, stamp, notAfter: replica.now() + DEFAULT_DEADLINE_MS };
  return new Promise((resolve) =>
    replica.submit({ ...submission, origin: ORIGIN }, (outcome) => {
      if (outcome.kind === "reply") resolve(outcome.reply);
      else if (outcome.kind === "refused") resolve(error(refusalText(outcome.reason, replica.machineConfig)));
      else resolve(error(indeterminateText(outcome.why, {})));
    }),
  );
}
