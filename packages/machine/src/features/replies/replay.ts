// Refuses a command whose time has passed. Runs a numbered command of a session once, and keeps its reply.

import { unsignedCommand } from "@quorate/core";
import { SIGNATURE_STEPS } from "../../accounts/budget.ts";
import { POSTPONED } from "../../accounts/postponed.ts";
import { bytesOf, utf8 } from "../../base/byte-string.ts";
import { errors } from "../../base/errors.ts";
import type { ErrorReply } from "../../base/reply.ts";
import { POSTPONEMENT } from "../../run/pipeline.ts";
import type { Runner } from "../../run/runner.ts";
import { SHORT_REPLY_BYTES } from "../../run/stages/reply-budget.ts";
import { refusal, type Stage, type Work } from "../../run/work.ts";
import { type Session, Sessions } from "./sessions.ts";

/**
 * The reply to a command without a session whose expiry time (`notAfter`) has passed. Recognize it with `===`, because a script
 * can return an error with the same text, but not this object.
 */
export const EXPIRED: ErrorReply = errors.commandExpired.reply();

export const replay: Stage<Runner> = (work, context, next) => {
  if (work.logged === undefined) return next(work);
  const { notAfter, session: numbering } = work.logged.command;
  const isLate = notAfter < context.time;
  if (numbering === undefined) return isLate ? refusal(EXPIRED) : next(work);
  context.savepoints.mark();
  const sessions = new Sessions(context);
  const id = utf8(numbering.id);
  const session = sessions.read(id);
  if (session === undefined) return refusal(errors.sessionEnded.reply());
  const error = sessions.isForeign(session, work.user)
    ? errors.foreignSession.reply()
    : checkSignature(work, context, session);
  if (error !== undefined) return refusal(error);
  const reply = sessions.run(id, session, {
    numbering,
    start: work.start,
    isLate,
    blocks: work.command?.entry?.blocks !== undefined,
    replyBytesMax: work.replyBytesMax,
    run(spareBytes) {
      work.replyBytesMax = Math.min(work.replyBytesMax, Math.max(SHORT_REPLY_BYTES, spareBytes));
      return next(work).reply;
    },
  });
  return reply === POSTPONED ? POSTPONEMENT : { kind: "done", reply };
};

/** Returns an error if the session is bound to a client key, and neither that key nor a key of the user has signed the command. */
function checkSignature({ author, logged }: Work, context: Runner, session: Session): ErrorReply | undefined {
  const { command, isSignedByUser } = logged!;
  if (session.clientKey === "" || isSignedByUser) return undefined;
  context.rateLimits.spend(author, SIGNATURE_STEPS);
  const { clientSignature, words } = command;
  const unsigned = { ...command, words: words.map(bytesOf) };
  const isSigned =
    clientSignature !== undefined &&
    context.members.cluster.verify(bytesOf(session.clientKey), unsignedCommand(unsigned), clientSignature);
  return isSigned ? undefined : errors.clientSignature.reply();
}
