// Refuses the commands of a tenant that has used its steps, and charges the tenant that pays for a unit of work.
import { accessErrors } from "../../base/access-errors.ts";
import type { Runner } from "../runner.ts";
import { refusal, type Stage } from "../work.ts";

/** The value of `Work.kind` for the scheduled background work of a feed. */
export const CAPTURE = "change-capture";

/**
 * The most by which a command's timestamp may be ahead of log time when the tenant's step quota is checked. The quota refills
 * with time, and the author of a block can state any timestamp. With this cap, a false timestamp gives a tenant at most this
 * time's worth of steps in advance.
 */
const LEAD_MS_MAX = 60_000;

export const tenant: Stage<Runner> = (work, context, next) => {
  if (work.tenant === 0 || !context.isOutermost) return next(work);
  const { budget, tenants } = context;
  const paying = tenants.at(work.tenant);
  const isQuery = work.budgetClass === "query";
  if (paying === undefined) return next(work);
  // After an idle period, log time is behind the timestamp of the command. A refusal costs nothing: otherwise clients that repeat
  // their commands would keep the tenant without steps.
  const now = isQuery ? work.now : Math.min(work.now, context.time + LEAD_MS_MAX);
  if (work.command !== undefined && tenants.readyAt(paying, isQuery) > now)
    return refusal(accessErrors.tenantSteps.reply(paying.steps));
  const { passiveSteps, stepsUsed } = budget;
  const outcome = next(work);
  const steps = budget.stepsUsed - stepsUsed;
  const ofCaptures = work.kind === CAPTURE ? steps : budget.passiveSteps - passiveSteps;
  // Log time stands still while a cluster only reads.
  tenants.spend(paying, steps, isQuery ? work.now : context.time, isQuery, ofCaptures);
  return outcome;
};
