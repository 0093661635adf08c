// The terms on which a unit of work runs, and its outcome.

import type { MemberNumber, Millis } from "@quorate/core";
import type { BudgetClass, StepLimit } from "../accounts/budget.ts";
import type { Authority } from "../base/command.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";

/** What has started a unit of work, such as a client's command, a script or a timer. */
export type Via = "client" | "script" | "timer" | "vote" | "module" | "server" | "cluster";

/**
 * The user for whom a unit of work runs, the member that has submitted it, and its times. See `CommandContext` and
 * `KernelContext` for the meaning of the fields with the same names.
 */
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
  /** The kind of the work as operators see it, such as `command`, `eviction`, or the kind of a deadline. */
  readonly kind: string;
  readonly database: number;
  /**
   * The number of the database of the tenant whose step quota is charged for the work; 0 if there is none. Nested units of work
   * are charged to the tenant and member of the outermost unit.
   */
  readonly tenant: number;
  /** The member whose rate limit is charged for the work, in Byzantine mode. The work may change it while it runs. */
  payer: MemberNumber | undefined;
  /** The id of the user that has stored the work, if it is a deadline that runs commands. */
  readonly owner?: number | undefined;
  readonly budgetClass: BudgetClass;
  readonly limit: StepLimit;
}

/**
 * A unit of work that is not a command, such as a deadline or eviction. The fields that it leaves out get the values for the
 * cluster's own background work, which has no user and all permissions.
 */
export interface Task extends Partial<Terms> {
  readonly kind: string;
  run(): void;
}

export type Outcome =
  /** The work has run to its end. The reply may be an error that the work has returned. */
  | { readonly kind: "done"; readonly reply: Reply }
  /**
   * The work was refused before it started, or it has failed and was undone. Its member and its tenant are still charged for the
   * steps that it used.
   */
  | { readonly kind: "failed"; readonly reply: ErrorReply; readonly isOverLimit: boolean }
  /**
   * The command must wait, because the commit budget is spent or its member has used up its rate limit. It was not applied, and
   * that member submits it again.
   */
  | { readonly kind: "postponed"; readonly reply: ErrorReply };
