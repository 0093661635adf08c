// The kernel decides when the scheduled work of a module may run, and which member pays for it. The module only describes that work.

import type { MemberNumber, Millis } from "@quorate/core";
import { SYSTEM } from "../access/principals.ts";
import type { DerivedIndex } from "../accounts/meta.ts";
import { NO_MEMBER } from "../cluster/rate-limits.ts";
import { isCapture } from "../keys/derived-indexes.ts";
import type { KernelContext } from "./kernel-context.ts";
import type { Attempt, ScheduledWork } from "./module.ts";

/** Paused work is tried again after this time. A limit rarely changes, but the readers of a change capture often make space. */
const PAUSE_MS = 1000;
const CAPTURE_PAUSE_MS = 250;

/** Runs one turn, or schedules it for the time at which its payers have steps. Returns its work in steps. */
export function runTurn(
  context: KernelContext,
  derivedIndex: DerivedIndex,
  work: ScheduledWork,
  stepsMax: number,
): number {
  const { derivedIndexes, time } = context;
  const at = readyAt(context, derivedIndex, work);
  const pauseMs = isCapture(derivedIndex) ? CAPTURE_PAUSE_MS : PAUSE_MS;
  derivedIndexes.schedule(derivedIndex, Math.min(time + pauseMs, Math.ceil(at)));
  if (at > time) return 0;
  if (work.payer !== undefined) context.bill(work.payer);
  return work.run({ stepsMax, attempt: (run) => attempt(context, run) });
}

function readyAt(
  context: KernelContext,
  derivedIndex: DerivedIndex,
  { addsData, isPaused, payer }: ScheduledWork,
): Millis {
  const { rateLimits, meta, tenants, time } = context;
  if (isPaused === true || (addsData === true && isFull(context))) return Infinity;
  if (payer === undefined) return time;
  const tenant = tenants.at(meta.database);
  return Math.max(
    time,
    // The commands of a member come first. Timers have no such claim to the shared rate limit.
    payer === NO_MEMBER ? rateLimits.readyAt(payer) : rateLimits.spareAt(payer),
    tenant === undefined ? 0 : isCapture(derivedIndex) ? tenants.capturesReadyAt : tenants.readyAt(tenant, false),
  );
}

function isFull({ keys, meta, tenants }: KernelContext): boolean {
  const quota = tenants.at(meta.database)?.bytes ?? 0;
  return keys.isFull || (quota > 0 && tenants.usageOf(meta.database).bytes > quota);
}

function attempt(context: KernelContext, run: () => void): Attempt {
  const { budget, meta, stepLimits, tenants } = context;
  const { stepsUsed } = budget;
  const [tenant, usage] = [tenants.at(meta.database), tenants.usageOf(meta.database)];
  const outcome = context.runTask({
    kind: "index",
    budgetClass: "whole",
    limit: stepLimits.ofCommand(SYSTEM, NO_MEMBER),
    run() {
      run();
      if (tenant !== undefined) tenants.checkGrowth(tenant, usage, false);
    },
  });
  return { isDone: outcome.kind === "done", steps: budget.stepsUsed - stepsUsed };
}

/**
 * Bills the running deadline to the member with the most steps left, if that member has half of the steps that it can save. Its
 * commands get the other half. Returns the log time from which the member has these steps.
 */
export function billOneOf(context: KernelContext, members: readonly MemberNumber[]): Millis {
  const { rateLimits, time } = context;
  if (members.length === 0) return time;
  const payer = members.reduce((best, other) => (rateLimits.spareAt(other) < rateLimits.spareAt(best) ? other : best));
  const at = rateLimits.spareAt(payer);
  if (at <= time) context.bill(payer);
  return at;
}
