// Runs `afterLimit` of a command that a limit has ended and undone.

import { BACKGROUND_LIMIT } from "../../accounts/budget.ts";
import { checkDatabase } from "../command-work.ts";
import type { BuiltInCommand } from "../kernel-context.ts";
import type { Runner } from "../runner.ts";
import type { Stage } from "../work.ts";

export const afterLimit: Stage<Runner> = (work, context, next) => {
  const outcome = next(work);
  if (work.budgetClass === "query") return outcome;
  if (outcome.kind !== "failed" || !outcome.isOverLimit || work.command?.entry?.afterLimit === undefined)
    return outcome;
  const { entry, words } = work.command;
  const run: BuiltInCommand["run"] = (inner, args) => entry.afterLimit!(inner, args, outcome.reply);
  context.innerReplyBytes = 0;
  // The limit may have ended the command before its checks, so they run again. The steps suffice to hash the largest command.
  return next({
    ...work,
    budgetClass: "whole",
    limit: BACKGROUND_LIMIT,
    run() {
      checkDatabase(work);
      return context.runCommand(words, { ...entry, run });
    },
  });
};
