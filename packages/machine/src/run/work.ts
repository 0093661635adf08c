// A unit of work: a command, a query, a deadline, a hook, or a step of projections, eviction or garbage. Only `pipeline.ts` runs one.
import type { MemberNumber, Millis } from "@quorate/core";
import type { ByteString } from "../bytes/byte-string.ts";
import type { LoggedCommand } from "../bytes/logged-command.ts";
import type { Authority, CommandContext } from "../commands/command.ts";
import type { TableEntry } from "../commands/table.ts";
import type { ErrorReply, Reply } from "../reply/reply.ts";
import type { Grant, StepLimit } from "../state/budget.ts";

/** The way by which work has come. */
export type Via = "client" | "script" | "timer" | "vote" | "module" | "server" | "cluster";

/** For whom, and when, a unit of work runs. `CommandContext` describes the fields that it also has. */
export interface Origin {
  readonly user: string;
  readonly authority: Authority;
  readonly via: Via;
  readonly author: MemberNumber;
  readonly start: Millis;
  readonly now: Millis;
  readonly aheadMs: Millis;
}

export interface Work extends Origin {
  /** For operators: `command`, the kind of a deadline, `eviction`, ... */
  readonly kind: string;
  readonly database: number;
  /** The tenant that pays, as its database; 0: none. The payers of the outermost unit also pay for the units inside it. */
  readonly tenant: number;
  /** The member that pays in Byzantine mode. The work may name another one while it runs. */
  payer: MemberNumber | undefined;
  readonly grant: Grant;
  readonly limit: StepLimit;
  replyBytesMax: number;
  /** Of a command: its words without the database, its definition, and the database that it has stated. */
  readonly command:
    | { readonly words: readonly ByteString[]; readonly entry?: TableEntry | undefined; readonly stated: number }
    | undefined;
  /** Of a command in a block. */
  readonly logged:
    | { readonly command: LoggedCommand; readonly bytes: number; readonly isSignedByUser: boolean }
    | undefined;
  run(context: CommandContext): Reply;
}

export type Outcome =
  /** The reply may be an error that the work has returned. */
  | { readonly kind: "done"; readonly reply: Reply }
  /** The work has not started, or it was undone. It is charged. */
  | { readonly kind: "failed"; readonly reply: ErrorReply; readonly isOverLimit: boolean }
  /** The commit or the payer has no room. The work was undone, and its author submits it again. */
  | { readonly kind: "postponed"; readonly reply: ErrorReply };

export type Execute = (work: Work) => Outcome;

/** A stage refuses a unit of work, or passes it to `next`. What a stage writes is not undone with the work. */
export type Stage<Context> = (work: Work, context: Context, next: Execute) => Outcome;

export const refusal = (reply: ErrorReply): Outcome => ({ kind: "failed", reply, isOverLimit: false });

/** What a caller says about work that is no command. */
export interface Task extends Partial<Omit<Work, "command" | "logged" | "run">> {
  readonly kind: string;
  run(context: CommandContext): void;
}
