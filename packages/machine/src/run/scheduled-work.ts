// The kernel decides when the scheduled work of a module may run, and which member pays for it. The module only describes that work.

import type { MemberNumber, Millis } from "@quorate/core";
import { SYSTEM } from "../access/principals.ts";
import { READ_BYTES_PER_STEP } from "../accounts/budget.ts";
import type { DerivedIndex } from "../accounts/meta.ts";
import { NO_MEMBER } from "../cluster/rate-limits.ts";
import { isCapture } from "../keys/derived-indexes.ts";
import type { KernelContext } from "./kernel-context.ts";
import type { Attempt, ScheduledWork } from "./module.ts";

/**
 * The time after which the paused background work of a derived index is tried again. For a feed, the shorter `CAPTURE_PAUSE_MS`
 * applies, because its readers often free the space that it waits for. Other work can continue only when a limit is raised, which
 * is rare.
 */
const PAUSE_MS = 1000;
const CAPTURE_PAUSE_MS = 250;

/**
 * Runs one part of a derived index's scheduled work. If the work is paused, or if
 * the member or tenant that pays for it has no steps left, the function only schedules the work for later.
 */
export function runTurn(
  context: KernelContext,
  derivedIndex: DerivedIndex,
  work: ScheduledWork,
  stepsMax: number,
): void {
  const { derivedIndexes, time } = context;
  const at = readyAt(context, derivedIndex, work);
  const pauseMs = isCapture(derivedIndex) ? CAPTURE_PAUSE_MS : PAUSE_MS;
  derivedIndexes.schedule(derivedIndex, Math.min(time + pauseMs, Math.ceil(at)));
  if (at > time) return;
  if (work.payer !== undefined) context.bill(work.payer);
  work.run({ stepsMax, attempt: (run) => attempt(context, run) });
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

function isFull({ derivedIndexes, keys, meta, tenants }: KernelContext): boolean {
  const quota = tenants.at(meta.database)?.bytes ?? 0;
  return keys.isFull || (quota > 0 && tenants.usageOf(meta.database).bytes + derivedIndexes.pendingBytes > quota);
}

function attempt(context: KernelContext, run: () => void): Attempt {
  const { budget, meta, stepLimits, tenants } = context;
  const { stepsUsed, usedReadBytes } = budget;
  const tenant = tenants.at(meta.database);
  const usage = tenants.usageOf(meta.database);
  const outcome = context.runTask({
    kind: "index",
    budgetClass: "whole",
    limit: stepLimits.ofCommand(SYSTEM, NO_MEMBER),
    run() {
      run();
      if (tenant !== undefined) tenants.checkGrowth(tenant, usage, false, context.derivedIndexes.pendingBytes);
    },
  });
  const readSteps = Math.floor((budget.usedReadBytes - usedReadBytes) / READ_BYTES_PER_STEP);
  return { isDone: outcome.kind === "done", steps: Math.max(budget.stepsUsed - stepsUsed, readSteps) };
}

/**
 * Chooses which of `members` pays for the running deadline, and returns the log time from which that member can pay. If that is
 * now or earlier, the member becomes the deadline's payer; otherwise the deadline must wait until then.
 *
 * A member can pay once its token bucket of steps is at least half full, because the other half is reserved for its commands. The
 * function chooses the member that reaches this level first.
 */
export function billOneOf(context: KernelContext, members: readonly MemberNumber[]): Millis {
  const { rateLimits, time } = context;
  if (members.length === 0) return time;
  const payer = members.reduce((best, other) => (rateLimits.spareAt(other) < rateLimits.spareAt(best) ? other : best));
  const at = rateLimits.spareAt(payer);
  if (at <= time) context.bill(payer);
  return at;
}
