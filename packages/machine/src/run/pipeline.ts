// Runs every unit of work: through the stages, and then inside a savepoint and a meter. Work that throws is undone.
//
// This file imports no feature. `stages.ts` lists the stages.

import { InvariantError } from "@quorate/core";
import { isStackOverflow } from "@quorate/counters";
import { POSTPONED } from "../accounts/postponed.ts";
import { DeclaredError, Interruption, OverBudget } from "../base/command-error.ts";
import { errors } from "../base/errors.ts";
import { type ErrorReply, replyBytes, withEffect } from "../base/reply.ts";
import { hasOnlyBytes, notBytes } from "../base/storable.ts";
import { StoreFailure } from "../store/store.ts";
import type { KernelContext } from "./kernel-context.ts";
import type { Outcome } from "./task.ts";
import type { Execute, Stage, Work } from "./work.ts";

export const POSTPONEMENT: Outcome = { kind: "postponed", reply: POSTPONED };

export interface Executor extends KernelContext {
  /** Whether the running unit of work is not nested inside another one. */
  readonly isOutermost: boolean;
  readonly isQuery: boolean;
  /**
   * Reports an unexpected exception, one that is not from `declareErrors`, to this replica through the callback `defect`. The
   * exception's text can differ between replicas, so it does not enter the state.
   */
  reportDefect(error: unknown): void;
}

export function pipeline<Context extends Executor>(stages: readonly Stage<Context>[], context: Context): Execute {
  return stages.reduceRight<Execute>(
    (next, stage) => (work) => stage(work, context, next),
    (work) => contain(work, context),
  );
}

function contain(work: Work, context: Executor): Outcome {
  const { budget, isOutermost } = context;
  const outer = context.meta.database;
  const before = isOutermost ? context.savepoints.mark() : context.savepoints.save();
  budget.begin(work.budgetClass, work.limit, work.command?.words);
  try {
    context.databases.select(work.database);
    const reply = work.run();
    budget.tally.check();
    if (!context.isQuery && !hasOnlyBytes(reply)) throw notBytes("each text in a reply");
    return { kind: "done", reply };
  } catch (thrown) {
    context.savepoints.rollback(before);
    const error = checkedError(thrown, work);
    const isOverLimit = error instanceof OverBudget;
    if (isOverLimit && (error.declared === POSTPONED || !budget.isWhole) && work.budgetClass === "share")
      return POSTPONEMENT;
    return { kind: "failed", reply: failureOf(error, work.command?.words[0] ?? work.kind, context), isOverLimit };
  } finally {
    budget.end();
    if (!isOutermost) context.savepoints.release(before);
    context.databases.select(outer);
  }
}

/**
 * Returns the error, or `replyTooLarge` if it exceeds the reply limit. The limit applies to errors too, because they can quote an
 * argument or the result of a program. An error that no record could hold becomes a defect.
 */
function checkedError(error: unknown, { replyBytesMax }: Work): unknown {
  if (!(error instanceof DeclaredError)) return error;
  if (replyBytes(error.declared, replyBytesMax) > replyBytesMax)
    return new OverBudget(errors.replyTooLarge.reply(replyBytesMax));
  return hasOnlyBytes(error.declared) ? error : notBytes("each argument of an error");
}

/**
 * Converts an exception of work that was undone to an error reply. An unexpected exception is a defect, but it occurs on all replicas
 * alike, so it gets a generic reply. Exceptions that may occur on only some replicas must not become replies, and are thrown
 * again: broken invariants, failures of the store, and stack overflows.
 */
export function failureOf(
  error: unknown,
  name: string,
  context: Pick<Executor, "isQuery" | "reportDefect">,
): ErrorReply {
  if (error instanceof DeclaredError) return withEffect(error.declared, "none");
  if (error instanceof InvariantError || error instanceof StoreFailure) throw error;
  if (error instanceof Interruption && context.isQuery) throw error;
  if (isStackOverflow(error))
    throw new InvariantError(
      `'${name.toLowerCase()}' ran out of stack; the depth at which this occurs can differ between replicas`,
      { cause: error },
    );
  context.reportDefect(error);
  return withEffect(errors.commandDefect.reply(name.toLowerCase()), "none");
}
