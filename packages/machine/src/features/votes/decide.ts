// Ends a vote and runs its commands. A vote leaves the state `open` only once, and in the same step, so its commands run once.
import type { Millis } from "@quorate/core";
import type { StepLimit } from "../../accounts/budget.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { type Authority, USER_AUTHORITY } from "../../base/command.ts";
import { shortened } from "../../base/pack-reply.ts";
import { readU48 } from "../../base/packing.ts";
import type { ErrorReply } from "../../base/reply.ts";
import { NO_MEMBER } from "../../cluster/rate-limits.ts";
import type { BuiltInDeadline, KernelContext } from "../../run/kernel-context.ts";
import { runOrAbort } from "../transactions/commands.ts";
import { authorityOf } from "./authority.ts";
import { pollErrors } from "./errors.ts";
import { MEDIAN_STEPS_MAX, medianOf } from "./median.ts";
import { readPanel } from "./panels.ts";
import {
  closePoll,
  discardPoll,
  type Ending,
  type Motion,
  type Poll,
  readBallots,
  readMotion,
  readPoll,
  removePoll,
  VOTE_END,
  writeOutcome,
  writePoll,
} from "./polls.ts";

type Verdict = "approved" | "rejected" | "expired";

/** To read the commands of a vote, or to compute its median. The sizes of a vote keep the work below it. */
const PREPARATION: StepLimit = { steps: MEDIAN_STEPS_MAX, exceeded: pollErrors.voteSteps.reply };

/** `agreed` is the value that has won. If the commit budget is spent, the deciding ballot is postponed. */
export function decide(context: KernelContext, poll: Poll, verdict: Verdict, agreed?: ByteString): Ending {
  const { budget } = context;
  const needsMedian = poll.rule === "median" && verdict === "approved";
  const motion = budget.child(PREPARATION, () => readMotion(context, poll.id));
  if (needsMedian || motion.onApproval.length + motion.onRejection.length > 0) budget.checkCommitBudget();
  const median = (): ByteString => medianOf(budget, readBallots(context, poll.id), poll.length);
  const result = needsMedian ? budget.child(PREPARATION, median) : agreed;
  // The commands can read the verdict and the result.
  writePoll(context, { ...poll, state: verdict });
  if (result !== undefined) writeOutcome(context, poll.id, { result, failure: undefined });
  const failure = runCommands(context, poll, motion, verdict);
  if (failure !== undefined) writeOutcome(context, poll.id, { result, failure: shortened(failure) });
  const ending = failure !== undefined && verdict === "approved" ? "failed" : verdict;
  closePoll(context, poll, ending, startOf(context, poll));
  return ending;
}

/** The member that logs the last ballot states `start`. A Byzantine one must not choose when the keys of the commands expire. */
const startOf = ({ start, time }: KernelContext, { deadline }: Poll): Millis =>
  Math.max(time, Math.min(start, deadline));

function runCommands(context: KernelContext, poll: Poll, motion: Motion, verdict: Verdict): ErrorReply | undefined {
  const commands = verdict === "approved" ? motion.onApproval : motion.onRejection;
  if (commands.length === 0) return undefined;
  const panel = readPanel(context, poll.panel);
  const authority = verdict === "approved" ? authorityOf(poll, panel) : USER_AUTHORITY;
  const user = context.owners.userOf(poll.opener);
  const start = startOf(context, poll);
  const outcome = context.runTask({
    kind: "vote",
    via: "vote",
    user,
    authority,
    start,
    now: start,
    database: motion.database,
    budgetClass: "whole",
    limit: limitOf(context, user, authority),
    run() {
      for (const words of commands) runOrAbort(context, words);
    },
  });
  if (outcome.kind === "done") return undefined;
  const failure = outcome.reply;
  if (verdict !== "approved") return failure;
  const isRefused = failure?.args?.some((arg) => arg.kind === "error" && arg.text.startsWith("NOPERM")) === true;
  return isRefused && panel?.revision !== poll.revision ? pollErrors.panelChangedMeanwhile.reply(failure) : failure;
}

/** A vote gives no user more steps than a command of that user has. No setting lowers the limit of a grant. */
function limitOf({ config, stepLimits }: KernelContext, user: string, authority: Authority): StepLimit {
  const own = stepLimits.ofCommand(user, NO_MEMBER);
  const isGranted = authority.kind === "panel" && authority.rules.length > 0;
  if (!isGranted && own.steps < config.stepsPerVote) return own;
  return { steps: config.stepsPerVote, exceeded: pollErrors.voteSteps.reply };
}

/** The deadline of an open vote decides it. That of a vote that has ended removes it. */
export const voteEnds: BuiltInDeadline = {
  name: VOTE_END,
  runsCommands: true,
  run(context, { id }) {
    const poll = readPoll(context, readU48(id, 0))!;
    if (poll.state !== "open") removePoll(context, poll);
    else decide(context, poll, poll.rule === "median" && poll.cast >= poll.threshold ? "approved" : "expired");
  },
  discard: (context, { id }) => discardPoll(context, readPoll(context, readU48(id, 0))!),
};
