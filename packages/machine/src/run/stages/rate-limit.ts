// Postpones the commands of a member that has to wait, and charges the member that pays for a unit of work.

import { SYSTEM } from "../../access/principals.ts";
import { isPostponing, postpone } from "../../accounts/postponed.ts";
import { POSTPONEMENT } from "../pipeline.ts";
import type { Runner } from "../runner.ts";
import type { Stage, Work } from "../work.ts";

export const rateLimit: Stage<Runner> = (work, context, next) => {
  if (!context.isOutermost) return next(work);
  const { rateLimits, budget, meta } = context;
  const { grownBytes, stepsUsed } = budget;
  const outcome = mustWait(work, context) ? POSTPONEMENT : next(work);
  if (outcome.kind === "postponed") postpone(meta, work.author);
  if (work.payer === undefined || !budget.countsGrowth) return outcome;
  rateLimits.spend(work.payer, budget.stepsUsed - stepsUsed);
  // The author of a postponed command has to submit it again, and pays for its bytes then.
  if (outcome.kind !== "postponed")
    rateLimits.spendBytes(work.payer, Math.max(work.logged?.bytes ?? 0, budget.grownBytes - grownBytes));
  return outcome;
};

function mustWait({ author, command, logged, user }: Work, { rateLimits, meta }: Runner): boolean {
  if (logged === undefined || !(isPostponing(meta, author) || rateLimits.readyAt(author) > meta.time)) return false;
  const overtakes = command!.stated === 0 && command!.entry?.flags.includes("overtakes") === true;
  return !(overtakes && rateLimits.takeOvertake(author, logged.command, user === SYSTEM));
}
