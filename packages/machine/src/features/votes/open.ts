// VOTE.OPEN: parses the terms of a vote, and checks them against its panel and the quotas.

import type { Millis } from "@quorate/core";
import { SYSTEM, userNameOf } from "../../access/principals.ts";
import { rangedInteger, word } from "../../base/arguments.ts";
import { type ByteString, textOf, utf8 } from "../../base/byte-string.ts";
import { type Arguments, USER_AUTHORITY } from "../../base/command.ts";
import { CommandError } from "../../base/command-error.ts";
import { syntaxError } from "../../base/errors.ts";
import type { KernelContext } from "../../run/kernel-context.ts";
import type { RecordKind } from "../../run/module.ts";
import { type Branches, readBranches } from "../transactions/commands.ts";
import { authorityOf } from "./authority.ts";
import { pollErrors } from "./errors.ts";
import { accountKey, addTo, counterKey, DETAILS, OPEN_POLLS, POLLS } from "./layout.ts";
import { NUMBERS_MAX } from "./median.ts";
import { ANY_OPENER, existingPanel, isListed, isSystemPanel, type Panel, requiredWeight } from "./panels.ts";
import { addPoll, type Motion, nextPollId, type Poll, type Rule } from "./polls.ts";
import { digestOf } from "./signature.ts";
import { type Threshold, thresholdArgument, weightOf } from "./threshold.ts";

export const SUBJECT_BYTES_MAX = 1024;
/** The maximum total size of the commands attached to a vote. Each word counts as its length plus one byte. */
export const COMMANDS_BYTES_MAX: number = 64 * 1024;
const DAY_MS = 24 * 3_600_000;
const DURATION_MS_MAX = 366 * DAY_MS;
/** The number of arguments of VOTE.OPEN before its options: the panel, the subject and the duration. */
const FIXED_ARGUMENTS = 3;

interface Options extends Branches {
  rule: Rule;
  tolerated: number;
  length: ByteString | undefined;
  threshold: Threshold | undefined;
  keepMs: Millis;
}

const noOptions = (): Options => ({
  rule: "approve",
  tolerated: 0,
  length: undefined,
  threshold: undefined,
  keepMs: DAY_MS,
  whenTrue: [],
  whenFalse: [],
});

const duration = (arg: ByteString): Millis => rangedInteger(arg, 1, DURATION_MS_MAX, pollErrors.voteDuration);

function readOptions(args: Arguments, options: Options): Options {
  let at = FIXED_ARGUMENTS;
  const value = (): ByteString => {
    if (++at === args.length) throw syntaxError();
    return args[at]!;
  };
  for (; at < args.length; at++) {
    const option = word(args[at]);
    if (option === "agree" && options.rule === "approve") options.rule = option;
    else if (option === "median" && options.rule === "approve") {
      options.rule = option;
      options.tolerated = rangedInteger(value(), 0, Number.MAX_SAFE_INTEGER, pollErrors.toleratedWeight);
    } else if (option === "length" && options.rule === "median") options.length = value();
    else if (option === "threshold") options.threshold = thresholdArgument(value());
    else if (option === "keep") options.keepMs = duration(value());
    else break;
  }
  if (readBranches(args, at, options) !== args.length) throw syntaxError();
  return options;
}

/** Returns the commands that the arguments of VOTE.OPEN attach, up to the first invalid argument. */
export function attachedCommands(args: Arguments): Branches {
  const options = noOptions();
  try {
    readOptions(args, options);
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
  }
  return options;
}

/** Runs VOTE.OPEN, and returns the id of the new vote. */
export function openPoll(context: KernelContext, args: Arguments): number {
  const { user } = context;
  const [name = "", subject = "", durationMs = ""] = args;
  const deadline = context.start + duration(durationMs);
  const options = readOptions(args, noOptions());
  const { rule, tolerated, keepMs, whenTrue, whenFalse } = options;
  const motion = {
    subject,
    database: context.meta.database,
    onApproval: whenTrue,
    onRejection: whenFalse,
  };
  checkSize(motion);
  const panel = existingPanel(context, name);
  const threshold = thresholdOf(panel, options);
  checkGrant(context, panel, threshold);
  const poll: Poll = {
    id: nextPollId(context),
    state: "open",
    cast: 0,
    support: 0,
    rule,
    threshold,
    total: panel.total,
    tolerated,
    length: lengthOf(panel, options),
    deadline,
    keepMs,
    roster: panel.roster,
    revision: panel.revision,
    panel: name,
    opener: context.owners.of(user),
  };
  checkQuotas(context, poll);
  // The attached commands are checked again when they run. This check lets the opener see the error.
  context.budget.step(whenTrue.length + whenFalse.length);
  for (const words of whenTrue) context.check(words, authorityOf(poll, panel));
  for (const words of whenFalse) context.check(words, USER_AUTHORITY);
  addPoll(context, poll, motion, digestOf(context, poll, motion));
  return poll.id;
}

/**
 * Throws if the user that opens a vote already has too many votes. For the cluster's own panels (`system:`), the votes are
 * counted separately for each pair of a user and the member that submits the command. Otherwise a Byzantine member could prevent
 * all such votes, by opening enough votes in each user's name to fill that user's quota.
 */
function checkQuotas(context: KernelContext, { id, opener, panel }: Poll): void {
  const { openVotesPerUserMax, votesPerUserMax } = context.config;
  if (isSystemPanel(panel)) {
    const account = counterKey(utf8(`${context.author} ${userNameOf(opener.name)}`));
    if (addTo(context, account, 1) > openVotesPerUserMax) throw pollErrors.tooManyVotes(openVotesPerUserMax);
    context.records(DETAILS).put(accountKey(id), account);
    return;
  }
  const countOf = (kind: RecordKind): number => context.records(kind).usageOf(opener.id).count;
  if (countOf(OPEN_POLLS) >= openVotesPerUserMax) throw pollErrors.tooManyOpenVotes(openVotesPerUserMax);
  if (countOf(POLLS) >= votesPerUserMax) throw pollErrors.tooManyVotes(votesPerUserMax);
}

function checkSize({ subject, onApproval, onRejection }: Motion): void {
  if (subject === "" || subject.length > SUBJECT_BYTES_MAX || textOf(subject) === undefined)
    throw pollErrors.voteSubject(SUBJECT_BYTES_MAX);
  let bytes = 0;
  for (const words of [...onApproval, ...onRejection]) for (const { length } of words) bytes += length + 1;
  if (bytes > COMMANDS_BYTES_MAX) throw pollErrors.voteTooLarge(COMMANDS_BYTES_MAX);
}

/**
 * Returns the threshold of a new vote, as a total weight of voters. If the command states no threshold, the result is the least
 * weight that is a majority, meets the minimum that the panel requires, and exceeds twice `tolerated`, but at most the panel's
 * total weight. `tolerated` is the weight of dishonest voters that a vote on a median must withstand. Throws if the threshold
 * does not exceed twice that weight.
 */
function thresholdOf(panel: Panel, { threshold: stated, tolerated }: Options): number {
  const { total } = panel;
  const least = Math.max(weightOf("majority", total), requiredWeight(panel), 2 * tolerated + 1);
  const threshold = stated === undefined ? Math.min(least, total) : weightOf(stated, total);
  if (threshold <= 2 * tolerated) throw pollErrors.toleratesTooMuch(threshold, tolerated);
  return threshold;
}

function lengthOf({ voters }: Panel, { rule, length = "1" }: Options): number {
  const max = Math.floor(NUMBERS_MAX / voters);
  return rule === "median" ? rangedInteger(length, 1, max, () => pollErrors.vectorLength(max)) : 0;
}

function checkGrant(context: KernelContext, { grant, name, total }: Panel, threshold: number): void {
  const { user } = context;
  if (grant === undefined) return;
  if (user !== SYSTEM && !grant.openers.some((opener) => opener.name === ANY_OPENER || isListed(context, opener, user)))
    throw pollErrors.notAnOpener(name);
  const least = weightOf(grant.threshold, total);
  if (threshold < least) throw pollErrors.thresholdTooLow(name, least);
}
