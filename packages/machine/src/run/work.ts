// A unit of work: a command, a query, a deadline, a hook, or a step of derived indexes, eviction or garbage. Only `pipeline.ts` runs one.

import type { ByteString } from "../base/byte-string.ts";
import type { LoggedCommand } from "../base/logged-command.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import type { TableEntry } from "./kernel-context.ts";
import type { Outcome, Terms } from "./task.ts";

export interface Work extends Terms {
  replyBytesMax: number;
  /** Of a command: its words without the database, its definition, and the database that it has stated. */
  readonly command:
    | { readonly words: readonly ByteString[]; readonly entry?: TableEntry | undefined; readonly stated: number }
    | undefined;
  /** Of a command in a block. */
  readonly logged:
    | { readonly command: LoggedCommand; readonly bytes: number; readonly isSignedByUser: boolean }
    | undefined;
  run(): Reply;
}

export type Execute = (work: Work) => Outcome;

/** A stage refuses a unit of work, or passes it to `next`. What a stage writes is not undone with the work. */
export type Stage<Context> = (work: Work, context: Context, next: Execute) => Outcome;

export const refusal = (reply: ErrorReply): Outcome => ({ kind: "failed", reply, isOverLimit: false });
