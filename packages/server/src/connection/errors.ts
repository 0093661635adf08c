// Errors for commands without a reply. They say whether the command was not applied, or may have been applied, and what to do.
import { WORDS_MAX } from "@quorate/core";
import { byteString, type MachineConfig, mayGrow, mayGrowCaptures, type TableEntry } from "@quorate/machine";
import type { RefusalReason, Words } from "../replica-api.ts";
import type { RunningReplica } from "../running-replica.ts";
import type { RunOptions } from "./entry.ts";

export type CommandLimit = Pick<MachineConfig, "commandBytesMax">;

/** Returns the error text for a command that the replica has refused, and so has not applied. */
export function refusalText(reason: RefusalReason, config: CommandLimit): string {
  switch (reason) {
    case "no-quorum":
      return "NOQUORUM this replica cannot reach a quorum; the command was not applied; ask another replica, or try again later";
    case "recovering":
      return "NOQUORUM this replica is fetching lost or missed data from the other members; the command was not applied; ask another replica";
    case "diverged":
      return "NOQUORUM this replica's state may have diverged; the command was not applied; ask another replica";
    case "stopping":
      return "NOQUORUM this replica is stopping; the command was not applied; ask another replica";
    case "removed":
      return "NOQUORUM this replica was removed from the cluster; the command was not applied; ask another replica";
    case "overloaded":
      return "OVERLOADED the command cannot start in time, because this replica's queue is full or its rate limit is used up; the command was not applied; send it again later, or ask another replica";
    case "too-large":
      return `ERR the command is larger than the maximum of ${config.commandBytesMax} bytes or ${WORDS_MAX} words; it was not applied; split it`;
    case "bad-command":
      return "ERR the command cannot be written to the log: too many words, or a name too long; it was not applied";
    default:
      return `ERR the command was not applied: ${reason satisfies never}`;
  }
}

/**
 * Whether the replica has refused a command because of its own current condition, such as a missing quorum. Such a reason does
 * not depend on the command, so the command may succeed a moment later.
 */
export function isPassing(reason: RefusalReason): boolean {
  return ["no-quorum", "recovering", "diverged", "stopping", "removed"].includes(reason);
}

/** Returns the error text for a command that may have been applied, or may still be applied. */
export function indeterminateText(why: string, { session }: Pick<RunOptions, "session">): string {
  const todo =
    session === undefined
      ? "read before you send it again, or use a session"
      : "send it again under the same number of its session, and it is applied once";
  return `INDETERMINATE ${why}; the command may have been applied or may still be; ${todo}`;
}

export const notInTime = (deadlineMs: number): string => `no answer within ${deadlineMs} ms`;

/** Returns the error text for a read that got no answer. */
export const readFailed = (why: string): string =>
  `NOQUORUM ${why}; nothing was changed; ask again, or ask another replica`;

/** Returns the error text for a command that timed out, or whose connection closed, before it was submitted. */
export const neverSent = (why: string): string => `NOQUORUM ${why}; the command was not applied`;

export const WAS_FROZEN: string = neverSent("this replica was frozen");

export const NO_AUTH = "NOAUTH Authentication required.";

export const OUT_OF_SPACE =
  "OOM the disk of this replica is nearly full: commands that add data are refused; delete keys, or free disk space";

/** Returns an error text if the command may add data while the disk is nearly full, and otherwise undefined. */
export function spaceRefusal(replica: RunningReplica, command: TableEntry, words: Words): string | undefined {
  if (replica.pressure === "none") return undefined;
  const { commands } = replica;
  const args = words.slice(1).map(byteString);
  const grows =
    mayGrow(commands, command, args) ||
    (mayGrowCaptures(commands, command, args) && replica.stats()?.captures?.some(({ isStopped }) => !isStopped));
  return grows ? OUT_OF_SPACE : undefined;
}

export const ACCESS_REVOKED = "NOPERM the user was removed or changed; sign in again";
