// Postpones the commands of a member that has to wait, and charges the member that pays for a unit of work.

import { SYSTEM } from "../../access/principals.ts";
import { isPostponing, postpone } from "../../accounts/postponed.ts";
import { POSTPONEMENT } from "../pipeline.ts";
import type { Runner } from "../runner.ts";
import type { Stage, Work } from "../work.ts";

export const allowance: Stage<Runner> = (work, context, next) => {
  if (!context.isOutermost) return next(work);
  const { allowances, budget, meta } = context;
  const { grownBytes, stepsUsed } = budget;
  const outcome = mustWait(work, context) ? POSTPONEMENT : next(work);
  if (outcome.kind === "postponed") postpone(meta, work.author);
  if (work.payer === undefined || !budget.countsGrowth) return outcome;
  allowances.spend(work.payer, budget.stepsUsed - stepsUsed);
  // The author of a postponed command has to submit it again, and pays for its bytes then.
  if (outcome.kind !== "postponed")
    allowances.spendBytes(work.payer, Math.max(work.logged?.bytes ?? 0, budget.grownBytes - grownBytes));
  return outcome;
};

function mustWait({ author, command, logged, user }: Work, { allowances, meta }: Runner): boolean {
  if (logged === undefined || !(isPostponing(meta, author) || allowances.readyAt(author) > meta.time)) return false;
  const overtakes = command!.stated === 0 && command!.entry?.flags.includes("overtakes") === true;
  return !(overtakes && allowances.takeOvertake(author, logged.command, user === SYSTEM));
}
