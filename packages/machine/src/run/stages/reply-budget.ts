// Limits the size of the replies of one commit. They stay in memory until the commit ends.
import { errors } from "../../base/errors.ts";
import { replyBytes } from "../../base/reply.ts";
import type { Runner } from "../runner.ts";
import { refusal, type Stage } from "../work.ts";

/** The size up to which a reply is returned even if a limit for the total size of replies is reached. */
export const SHORT_REPLY_BYTES = 1024;
/**
 * When a retry gets the reply that its session has stored, its member is charged one step for each this many bytes of the reply.
 * The steps pay for decoding and hashing the reply.
 */
const KEPT_BYTES_PER_STEP = 32;

export const replyBudget: Stage<Runner> = (work, context, next) => {
  if (work.logged === undefined) return next(work);
  const { rateLimits, budget, config } = context;
  const { mayBeLarge, stepsUsed } = budget;
  const ordinaryBytes = Math.max(context.replyBytesLeft, SHORT_REPLY_BYTES);
  const bytesMax = Math.min(config.replyBytesMax, mayBeLarge ? config.replyBytesPerCommit : ordinaryBytes);
  work.replyBytesMax = bytesMax;
  const outcome = next(work);
  const bytes = replyBytes(outcome.reply, bytesMax);
  context.loadMeter.replyBytes = bytes;
  // If no steps were used, no command has run: the reply is one that a session has kept.
  if (budget.stepsUsed === stepsUsed) rateLimits.spend(work.author, bytes / KEPT_BYTES_PER_STEP);
  // Only a kept reply can be too large here. The client can request it again.
  if (bytes > bytesMax && outcome.reply.kind !== "error") {
    // Otherwise each further retry in this commit would unpack it in vain.
    context.replyBytesLeft = 0;
    budget.countAsLarge();
    return refusal(errors.replyDeferred.reply());
  }
  if (mayBeLarge && (bytes > ordinaryBytes || !budget.mayBeLarge)) budget.countAsLarge();
  else context.replyBytesLeft -= bytes;
  return outcome;
};
