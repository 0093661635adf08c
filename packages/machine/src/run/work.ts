// A unit of work: a command, a query, a deadline, a hook, or a step of derived indexes, eviction or garbage. Only `pipeline.ts` runs one.

import type { ByteString } from "../base/byte-string.ts";
import type { LoggedCommand } from "../base/logged-command.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import type { TableEntry } from "./kernel-context.ts";
import type { Outcome, Terms } from "./task.ts";

export interface Work extends Terms {
  replyBytesMax: number;
  /**
   * The command that this unit of work runs, if any. In the log, a command can begin with an extra word, the prefix that names
   * its database. `words` are the command's words without that prefix, and `stated` is the database that it names, or 0 if there
   * is no prefix. `entry` is the command's definition.
   */
  readonly command:
    | { readonly words: readonly ByteString[]; readonly entry?: TableEntry | undefined; readonly stated: number }
    | undefined;
  /**
   * The command in the form in which it came from the log, with its size in the block, and whether its user has signed it.
   * Undefined for work that does not come from a block.
   */
  readonly logged:
    | { readonly command: LoggedCommand; readonly bytes: number; readonly isSignedByUser: boolean }
    | undefined;
  run(): Reply;
}

export type Execute = (work: Work) => Outcome;

/**
 * One stage of the pipeline through which each unit of work passes. It either refuses the unit, or passes it to `next`. What a
 * stage writes itself is not undone if the unit fails.
 */
export type Stage<Context> = (work: Work, context: Context, next: Execute) => Outcome;

export const refusal = (reply: ErrorReply): Outcome => ({ kind: "failed", reply, isOverLimit: false });
