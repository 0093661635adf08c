// Runs `afterLimit` of a command that a limit has ended and undone.

import { BACKGROUND_LIMIT } from "../../accounts/budget.ts";
import type { Reply } from "../../base/reply.ts";
import { checkDatabase } from "../command-work.ts";
import type { BuiltInCommand } from "../kernel-context.ts";
import type { Runner } from "../runner.ts";
import type { Stage, Work } from "../work.ts";

export const afterLimit: Stage<Runner> = (work, context, next) => {
  const outcome = next(work);
  if (work.budgetClass === "query") return outcome;
  if (outcome.kind !== "failed" || !outcome.isOverLimit) return outcome;
  const keeping = keepingFailure(context, work, outcome.reply);
  if (keeping === undefined) return outcome;
  context.innerReplyBytes = 0;
  // The steps suffice to hash the largest command.
  return next({ ...keeping, budgetClass: "whole", limit: BACKGROUND_LIMIT });
};

/** Returns a unit that runs the hook `afterLimit` instead of the command of `work`; undefined if there is no such hook. */
export function keepingFailure(context: Runner, work: Work, failure: Reply): Work | undefined {
  if (work.command?.entry?.afterLimit === undefined) return undefined;
  const { entry, words } = work.command;
  const run: BuiltInCommand["run"] = (inner, args) => entry.afterLimit!(inner, args, failure);
  return {
    ...work,
    // The command may have failed before its checks, so they run here.
    run() {
      checkDatabase(work);
      return context.runCommand(words, { ...entry, run });
    },
  };
}
