// Leaves out the work that operators have named, because it stops replicas. A skipped deadline or hook is suspended.
import { errors } from "../../base/errors.ts";
import type { Runner } from "../runner.ts";
import { refusal, type Stage } from "../work.ts";

export const skip: Stage<Runner> = (work, context, next) => {
  const { skipped } = context;
  if (skipped.size === 0 || !context.isOutermost || work.budgetClass === "query") return next(work);
  const isSkipped = skipped.has(context.workName) || (work.logged !== undefined && skipped.has(String(context.index)));
  return isSkipped ? refusal(errors.skipped.reply()) : next(work);
};
