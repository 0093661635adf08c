// Runs a command of a block only if its sign-in still holds, and the author may speak for its user. A signed command counts once.

import { SYSTEM } from "../../access/principals.ts";
import { DEFAULT_USER } from "../../access/user-rules.ts";
import { accessErrors } from "../../base/access-errors.ts";
import type { Runner } from "../../run/runner.ts";
import type { Stage } from "../../run/work.ts";
import { admit, recordUse } from "./admission.ts";

export const admission: Stage<Runner> = (work, context, next) => {
  const { command, logged } = work;
  if (logged === undefined) return next(work);
  const { clientSignature, stamp } = logged.command;
  // Replicas write their own commands without a database, and never in parts. A command from parts has the budget class `whole`.
  const isInOnePiece = work.budgetClass === "share";
  const mayBeOfReplicas = isInOnePiece && command!.stated === 0;
  // In crash mode, members trust each other, so only a signature needs a check.
  const needsCheck = context.members.isByzantine || clientSignature !== undefined;
  const definition = mayBeOfReplicas ? command!.entry : undefined;
  const verdict = needsCheck ? admit(context, work.author, logged.command, definition) : "unsigned";
  const isRefusal = typeof verdict !== "string";
  if (isRefusal) return { kind: "done", reply: verdict };
  // A signature proves the user by itself. Another member could also remove the stamp from a signed command.
  if (verdict === "unsigned") {
    if (stamp === undefined) return next(work);
    const isSignedIn = context.guard.holdsSignIn(work.user, stamp);
    if (!isSignedIn) return { kind: "done", reply: accessErrors.signInOutdated.reply() };
    // The cluster got its first user while the command waited. Without a user, its stored work would keep all permissions.
    const isNowDefault = work.user === SYSTEM && context.users.revision > stamp.usersRevision;
    return next(isNowDefault ? context.become({ ...work, user: DEFAULT_USER }) : work);
  }
  // The author states the timestamp. It must not prolong the deadlines that the user has signed.
  const start = Math.max(context.time, Math.min(work.start, logged.command.notAfter));
  const outcome = next(context.become({ ...work, start, now: start, logged: { ...logged, isSignedByUser: true } }));
  if (outcome.kind !== "postponed") recordUse(context, logged.command, outcome.reply);
  return outcome;
};
