// Ends a vote and runs its commands. A vote leaves the state `open` only once, and in the same step, so its commands run once.
import type { Millis } from "@quorate/core";
import type { ByteString } from "../bytes/byte-string.ts";
import { readU48 } from "../bytes/packing.ts";
import { type Authority, type CommandContext, USER_AUTHORITY } from "../commands/command.ts";
import { OverBudget } from "../commands/command-error.ts";
import { declaredReply, VERBATIM } from "../reply/error-words.ts";
import { bulk, type ErrorReply, type Reply } from "../reply/reply.ts";
import type { StepLimit } from "../state/budget.ts";
import { tenantOfName, withoutTenant } from "../state/databases.ts";
import { POSTPONED } from "../state/postponed.ts";
import type { State } from "../state/state.ts";
import { authorityOf } from "./authority.ts";
import { pollErrors } from "./errors.ts";
import { MEDIAN_STEPS_MAX, medianOf } from "./median.ts";
import { readPanel } from "./panels.ts";
import {
  closePoll,
  type Ending,
  type Motion,
  openerOf,
  type Poll,
  readBallots,
  readMotion,
  readPoll,
  removePoll,
  writeOutcome,
  writePoll,
} from "./polls.ts";

type Verdict = "approved" | "rejected" | "expired";

/** Size of each argument in a kept error. */
const FAILURE_BYTES_MAX = 512;

/** To read the commands of a vote, or to compute its median. The sizes of a vote keep the work below it. */
const PREPARATION: StepLimit = { steps: MEDIAN_STEPS_MAX, exceeded: pollErrors.voteSteps.reply };

/** `agreed` is the value that has won. If the commit has no room for the work, the deciding ballot is postponed. */
export function decide(context: CommandContext, poll: Poll, verdict: Verdict, agreed?: ByteString): Ending {
  const { state } = context;
  const { budget } = state;
  const { isSpent } = budget;
  const needsMedian = poll.rule === "median" && verdict === "approved";
  const motion = budget.aside(PREPARATION, () => readMotion(state, poll.id));
  if (isSpent && (needsMedian || motion.onApproval.length + motion.onRejection.length > 0))
    throw new OverBudget(POSTPONED);
  const median = (): ByteString => medianOf(budget, readBallots(state, poll.id), poll.length);
  const result = needsMedian ? budget.aside(PREPARATION, median) : agreed;
  // The commands can read the verdict and the result.
  writePoll(state, { ...poll, state: verdict });
  if (result !== undefined) writeOutcome(state, poll.id, { result, failure: undefined });
  const failure = runCommands(context, poll, motion, verdict);
  if (failure !== undefined) writeOutcome(state, poll.id, { result, failure: shortened(failure) });
  const ending = failure !== undefined && verdict === "approved" ? "failed" : verdict;
  closePoll(state, poll, ending, startOf(context, poll));
  return ending;
}

/** The member that logs the last ballot states `start`. A Byzantine one must not choose when the keys of the commands expire. */
const startOf = ({ start, time }: CommandContext, { deadline }: Poll): Millis =>
  Math.max(time, Math.min(start, deadline));

function runCommands(context: CommandContext, poll: Poll, motion: Motion, verdict: Verdict): ErrorReply | undefined {
  const commands = verdict === "approved" ? motion.onApproval : motion.onRejection;
  if (commands.length === 0) return undefined;
  const panel = readPanel(context.state, poll.panel);
  const authority = verdict === "approved" ? authorityOf(poll, panel) : USER_AUTHORITY;
  const user = context.state.guard.nameSince(openerOf(poll), motion.usersRevision);
  const start = startOf(context, poll);
  const limit = limitOf(context.state, user, authority);
  const failure = context.runStored({ commands, database: motion.database, user, authority, start, limit });
  if (verdict !== "approved") return failure;
  const isRefused = failure?.args?.some((arg) => arg.kind === "error" && arg.text.startsWith("NOPERM")) === true;
  return isRefused && panel?.revision !== poll.revision ? pollErrors.panelChangedMeanwhile.reply(failure) : failure;
}

/** A vote gives no user more steps than a command of that user has. No setting lowers the limit of a grant. */
function limitOf({ config, stepLimits }: State, user: string, authority: Authority): StepLimit {
  const own = stepLimits.ofCommand(user);
  const isGranted = authority.kind === "panel" && authority.allow.length > 0;
  if (!isGranted && own.steps < config.stepsPerVote) return own;
  return { steps: config.stepsPerVote, exceeded: pollErrors.voteSteps.reply };
}

/** A script can make an error of any size. */
function shortened(reply: Reply): Reply {
  if (reply.kind === "bulk") return bulk(reply.value.slice(0, FAILURE_BYTES_MAX));
  if (reply.kind !== "error") return reply;
  return declaredReply(reply.id ?? VERBATIM, (reply.args ?? [bulk(reply.text)]).map(shortened));
}

/** The deadline of an open vote decides it. That of a vote that has ended removes it. The budget must not be spent. */
export function processPollDeadline(
  state: State,
  runHook: (hook: (context: CommandContext) => void) => void,
  ident: ByteString,
  at: Millis,
): void {
  // The commands of an earlier deadline of this commit may have cancelled the vote.
  if (!state.deadlines.take({ kind: "v", ident, at })) return;
  const database = tenantOfName(ident);
  if (!state.tenants.exists(database)) return;
  state.select(database);
  const poll = readPoll(state, readU48(withoutTenant(ident), 0))!;
  if (poll.state !== "open") {
    removePoll(state, poll);
    return;
  }
  const verdict = poll.rule === "median" && poll.cast >= poll.threshold ? "approved" : "expired";
  const { stepsBeside, stepsUsed } = state.budget;
  runHook((context) => decide(context, poll, verdict));
  const tenant = state.tenants.at(database);
  if (tenant !== undefined)
    state.tenants.spend(
      tenant,
      state.budget.stepsUsed - stepsUsed,
      state.meta.time,
      false,
      state.budget.stepsBeside - stepsBeside,
    );
}
