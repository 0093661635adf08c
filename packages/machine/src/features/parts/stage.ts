// Stores the parts of a large command. After the last part, the whole command runs in its place.
import { POSTPONED } from "../../accounts/postponed.ts";
import { loggedWork } from "../../run/command-work.ts";
import { POSTPONEMENT } from "../../run/pipeline.ts";
import type { Runner } from "../../run/runner.ts";
import type { Stage } from "../../run/work.ts";
import { admission } from "../replies/admission-stage.ts";

export const parts: Stage<Runner> = (work, context, next) => {
  const { command, logged } = work;
  if (logged === undefined || command!.entry?.unwrap === undefined || command!.stated !== 0) return next(work);
  context.savepoints.mark();
  const inner = command!.entry.unwrap(context, command!.words.slice(1));
  if ("kind" in inner) return inner === POSTPONED ? POSTPONEMENT : { kind: "done", reply: inner };
  // The author may have extended the time while the parts waited for large commands.
  const { notAfter } = logged.command;
  const whole = notAfter > inner.notAfter && inner.clientSignature === undefined ? { ...inner, notAfter } : inner;
  const { replyBytesMax } = work;
  // The parts are gone, so the command must not be postponed.
  const unit = { ...loggedWork(context, whole, 0, work), budgetClass: "whole", replyBytesMax } as const;
  return admission(context.become(unit), context, next);
};
