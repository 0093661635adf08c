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
  readOutcome,
  readPoll,
  removePoll,
  VOTE_END,
  verdictOf,
  writeOutcome,
  writePoll,
} from "./polls.ts";

type Verdict = "approved" | "rejected" | "expired";

/**
 * The step limit for reading the commands that are attached to a vote, or for computing the median of its ballots. The size
 * limits of a vote keep that work below this limit.
 */
const PREPARATION: StepLimit = { steps: MEDIAN_STEPS_MAX, exceeded: pollErrors.voteSteps.reply };

/**
 * Ends a vote with a verdict, runs the commands that are attached to it, and returns the vote's final state. `agreed` is the
 * winning value, if the voters had to agree on one. If there is such work to do and the commit budget is spent, it throws, and
 * the ballot that decides the vote is postponed to a later commit.
 */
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

/**
 * Returns the time from which the commands attached to a vote count durations, such as the lifetime of a key. It is the timestamp
 * `start` of the deciding ballot, but no later than the vote's deadline. The cap is needed because the member that submits the
 * ballot chooses that timestamp, and a Byzantine member must not choose when the keys expire.
 */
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
  const isRefused = failure.args?.some((arg) => arg.kind === "error" && arg.id?.startsWith("NOPERM ")) === true;
  return isRefused && panel?.revision !== poll.revision ? pollErrors.panelChangedMeanwhile.reply(failure) : failure;
}

/**
 * Returns the step limit for the commands that are attached to a vote. It is `stepsPerVote`, or the step limit of the user that
 * opened the vote if that is lower, so a user gains no steps through a vote. Commands that run with the permissions of the panel
 * always get `stepsPerVote`, which no setting lowers.
 */
function limitOf({ config, stepLimits }: KernelContext, user: string, authority: Authority): StepLimit {
  const own = stepLimits.ofCommand(user, NO_MEMBER);
  const isGranted = authority.kind === "panel" && authority.rules.length > 0;
  if (!isGranted && own.steps < config.stepsPerVote) return own;
  return { steps: config.stepsPerVote, exceeded: pollErrors.voteSteps.reply };
}

/** The kind of deadline for votes. It decides a vote that is still open, and removes a vote that has already ended. */
export const voteEnds: BuiltInDeadline = {
  name: VOTE_END,
  runsCommands: true,
  run(context, { id }) {
    const poll = readPoll(context, readU48(id, 0))!;
    const deferred = verdictOf(poll);
    if (poll.state !== "open") removePoll(context, poll);
    else if (deferred !== undefined) decide(context, poll, deferred, readOutcome(context, poll.id).result);
    else decide(context, poll, poll.rule === "median" && poll.cast >= poll.threshold ? "approved" : "expired");
  },
  discard: (context, { id }) => discardPoll(context, readPoll(context, readU48(id, 0))!),
};
