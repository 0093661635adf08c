// The terms on which a unit of work runs, and its outcome.

import type { MemberNumber, Millis } from "@quorate/core";
import type { BudgetClass, StepLimit } from "../accounts/budget.ts";
import type { Authority } from "../base/command.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";

/** The way by which work has come. */
export type Via = "client" | "script" | "timer" | "vote" | "module" | "server" | "cluster";

/** For whom, and when, a unit of work runs. `KernelContext` describes the fields that it also has. */
export interface Origin {
  readonly user: string;
  readonly authority: Authority;
  readonly via: Via;
  readonly author: MemberNumber;
  readonly start: Millis;
  readonly now: Millis;
  readonly aheadMs: Millis;
}

export interface Terms extends Origin {
  /** For operators: `command`, the kind of a deadline, `eviction`, ... */
  readonly kind: string;
  readonly database: number;
  /** The tenant that pays, as its database; 0: none. The payers of the outermost unit also pay for the units inside it. */
  readonly tenant: number;
  /** The member that pays in Byzantine mode. The work may name another one while it runs. */
  payer: MemberNumber | undefined;
  readonly budgetClass: BudgetClass;
  readonly limit: StepLimit;
}

/** Work that is no command. The terms that it leaves out are those of the cluster's own work. */
export interface Task extends Partial<Terms> {
  readonly kind: string;
  run(): void;
}

export type Outcome =
  /** The reply may be an error that the work has returned. */
  | { readonly kind: "done"; readonly reply: Reply }
  /** The work has not started, or it was undone. It is charged. */
  | { readonly kind: "failed"; readonly reply: ErrorReply; readonly isOverLimit: boolean }
  /** The commit budget is spent, or the payer has no steps. The work was undone, and its author submits it again. */
  | { readonly kind: "postponed"; readonly reply: ErrorReply };
