// The records of votes. In code a vote is a poll, because the engine's votes are references between blocks.
//
// A ballot reads and writes a constant number of small records: the vote's record has its tally, and the subject and commands are
// stored separately.

import { invariant, type Millis } from "@quorate/core";
import { type Owner, packOwner, unpackOwner } from "../../access/owners.ts";
import { NO_USER, type OwnerId } from "../../accounts/usage.ts";
import type { ByteString } from "../../base/byte-string.ts";
import type { Arguments } from "../../base/command.ts";
import { tenantPrefix } from "../../base/database-names.ts";
import { endOf } from "../../base/layout.ts";
import { packReply, unpackReply } from "../../base/pack-reply.ts";
import { packList, readU48, sized, Unpacker, u48, varint } from "../../base/packing.ts";
import type { Reply } from "../../base/reply.ts";
import type { KernelContext } from "../../run/kernel-context.ts";
import {
  accountKey,
  addTo,
  ballotsPrefix,
  counterKey,
  DETAILS,
  detailsPrefix,
  ENTRIES,
  MOTIONS,
  numberIn,
  OPEN_POLLS,
  outcomeKey,
  POLLS,
} from "./layout.ts";
import { holdRoster, isSystemPanel, releaseRoster, VOTERS_MAX } from "./panels.ts";

// The index of a rule or a state is its code in records.
const RULES = ["approve", "agree", "median"] as const;
export type Rule = (typeof RULES)[number];

/** The states of a vote. `failed` means that the vote was approved, but one of the commands that run on approval has failed. */
const STATES = ["open", "approved", "failed", "rejected", "expired", "cancelled"] as const;
export type Ending = Exclude<(typeof STATES)[number], "open">;

export interface Poll {
  readonly id: number;
  readonly state: (typeof STATES)[number];
  /** The total weight of the ballots cast so far. */
  readonly cast: number;
  /**
   * The weight of the ballots that count towards the threshold. In a yes-or-no vote, those are the yes ballots. If the voters
   * must agree on a value, they are the ballots for the leading value. For a median, all ballots count.
   */
  readonly support: number;
  readonly rule: Rule;
  readonly threshold: number;
  readonly total: number;
  /**
   * The total weight of dishonest voters that the vote tolerates, if its result is the median of the ballots. Each ballot of such
   * a vote is a list of numbers, and the next field, `length`, is the length of that list. Both fields are 0 for other kinds of
   * votes.
   */
  readonly tolerated: number;
  readonly length: number;
  /** The log time at which voting ends. */
  readonly deadline: Millis;
  readonly keepMs: Millis;
  readonly roster: number;
  /** The version number that the panel had when the vote was opened. Every change of the panel gives it a new one. */
  readonly revision: number;
  readonly panel: ByteString;
  /** The user that opened the vote. The attached commands run with this user's permissions. */
  readonly opener: Owner;
}

/** The content of a vote: its subject, and the commands that it runs. */
export interface Motion {
  readonly subject: ByteString;
  readonly database: number;
  readonly onApproval: readonly Arguments[];
  /** The commands that run if the vote is rejected or expires. */
  readonly onRejection: readonly Arguments[];
}

export interface Ballot {
  readonly weight: number;
  /** The signature of the ballot, in hexadecimal. Empty if the panel lists the voter by user name and not by public key. */
  readonly signature: ByteString;
  readonly value: ByteString;
}

export interface Outcome {
  readonly result: ByteString | undefined;
  /** The error, if one of the commands that the vote ran at its end has failed. */
  readonly failure: Reply | undefined;
}

/** Returns the name under which the change log reports the events of a vote, in place of a key. */
export const changeName = (id: number | string): ByteString => `vote:${id}`;

export const nextPollId = (context: KernelContext): number => addTo(context, counterKey("id"), 1);

/**
 * Returns the owner against whose quota a vote's records count. That is the user that opened the vote. A vote of the operators
 * has no owner, so that it cannot be stopped through its opener: neither by a Byzantine member that fills all users' quotas, nor
 * by an administrator that drops the user.
 */
const payerOf = ({ opener, panel }: Poll): OwnerId => (isSystemPanel(panel) ? NO_USER : opener.id);

/**
 * Stores a new vote and sets its deadline. `digest` is the hash of the vote's subject, settings and commands. A voter with a key
 * signs this hash as part of its ballot.
 */
export function addPoll(context: KernelContext, poll: Poll, motion: Motion, digest: ByteString): void {
  const { id, deadline, roster } = poll;
  const commands = [motion.onApproval, motion.onRejection].map(packCommands).join("");
  writePoll(context, poll);
  const record = sized(digest) + sized(motion.subject) + varint(motion.database) + commands;
  context.records(MOTIONS).put(u48(id), record, payerOf(poll));
  context.records(OPEN_POLLS).put(u48(id), "", payerOf(poll));
  setDeadline(context, poll, deadline);
  holdRoster(context, roster);
  addTo(context, counterKey("open"), 1);
  context.log.record("vote_opened", tenantPrefix(context.meta.database) + changeName(id), "changed");
}

/** Returns the verdict that the ballots so far have reached, if any. */
export function verdictOf({ rule, cast, support, threshold, total }: Poll): "approved" | "rejected" | undefined {
  if (rule === "median") return cast === total ? "approved" : undefined;
  if (support >= threshold) return "approved";
  return support + (total - cast) < threshold ? "rejected" : undefined;
}

/** Whether the user that owns a vote is suspended, so that the vote's commands must not run. */
export const isSuspended = ({ suspensions }: KernelContext, poll: Poll): boolean => suspensions.hasUser(payerOf(poll));

/** Leaves the end of a decided vote to a deadline that is due at once. Like a timer, it waits while its user is suspended. */
export function deferEnd(context: KernelContext, poll: Poll, agreed: ByteString | undefined): void {
  writePoll(context, poll);
  writeOutcome(context, poll.id, { result: agreed, failure: undefined });
  clearDeadline(context, poll, poll.deadline);
  setDeadline(context, poll, context.time);
}

/** Ends an open vote, and schedules its removal after `keepMs`. */
export function closePoll(context: KernelContext, poll: Poll, ending: Ending, start: Millis): void {
  const { id, deadline, keepMs } = poll;
  writePoll(context, { ...poll, state: ending });
  context.records(OPEN_POLLS).delete(u48(id));
  clearDeadline(context, poll, deadline);
  setDeadline(context, poll, start + keepMs);
  addTo(context, counterKey("open"), -1);
  addTo(context, counterKey(ending), 1);
  context.log.record(`vote_${ending}`, tenantPrefix(context.meta.database) + changeName(id), "changed");
}

/** Removes a vote that has ended. Its ballots are deleted gradually, in the background. */
export function removePoll(context: KernelContext, poll: Poll): void {
  context.records(POLLS).delete(u48(poll.id));
  context.records(MOTIONS).delete(u48(poll.id));
  context.records(DETAILS).drop(detailsPrefix(poll.id));
  context.records(ENTRIES).drop(ballotsPrefix(poll.id));
  releaseRoster(context, poll.roster);
  const account = context.records(DETAILS).get(accountKey(poll.id));
  if (account !== undefined) addTo(context, account, -1);
}

/**
 * Removes a vote whose deadline was discarded without running, for example because its user was dropped. If the vote is still
 * open, it counts as cancelled.
 */
export function discardPoll(context: KernelContext, poll: Poll): void {
  if (poll.state === "open") {
    closePoll(context, poll, "cancelled", 0);
    clearDeadline(context, poll, poll.keepMs);
  }
  removePoll(context, poll);
}

/** The name of the kind of deadline that ends a vote, and later removes it. */
export const VOTE_END = "votes.end";

const setDeadline = (context: KernelContext, poll: Poll, at: Millis): void =>
  context.records(POLLS).setDeadline(VOTE_END, u48(poll.id), at, payerOf(poll));

const clearDeadline = (context: KernelContext, poll: Poll, at: Millis): void =>
  context.records(POLLS).clearDeadline(VOTE_END, u48(poll.id), at, payerOf(poll));

export function writePoll(context: KernelContext, poll: Poll): void {
  const tally = varint(STATES.indexOf(poll.state)) + varint(poll.cast) + varint(poll.support);
  const rule = varint(RULES.indexOf(poll.rule)) + varint(poll.threshold) + varint(poll.total);
  const median = varint(poll.tolerated) + varint(poll.length);
  const times = u48(poll.deadline) + u48(poll.keepMs);
  const origin = varint(poll.roster) + varint(poll.revision) + sized(poll.panel) + packOwner(poll.opener);
  context.records(POLLS).put(u48(poll.id), tally + rule + median + times + origin, payerOf(poll));
}

export function readPoll(context: KernelContext, id: number): Poll | undefined {
  const record = context.records(POLLS).get(u48(id));
  if (record === undefined) return undefined;
  const from = new Unpacker(record);
  return {
    id,
    state: STATES[from.varint()]!,
    cast: from.varint(),
    support: from.varint(),
    rule: RULES[from.varint()]!,
    threshold: from.varint(),
    total: from.varint(),
    tolerated: from.varint(),
    length: from.varint(),
    deadline: from.u48(),
    keepMs: from.u48(),
    roster: from.varint(),
    revision: from.varint(),
    panel: from.sized(),
    opener: unpackOwner(from),
  };
}

/** Up to `limit` votes with an id below `before`, newest first. */
export function listPolls(context: KernelContext, onlyOpen: boolean, before: number, limit: number): readonly Poll[] {
  const page = context
    .records(onlyOpen ? OPEN_POLLS : POLLS)
    .range({ from: "", to: u48(before), reverse: true, limit });
  return page.map(([key]) => readPoll(context, readU48(key, 0))!);
}

function openMotion(context: KernelContext, id: number): Unpacker {
  const record = context.records(MOTIONS).get(u48(id));
  invariant(record !== undefined, "a vote has no subject");
  return new Unpacker(record);
}

export const readDigest = (context: KernelContext, id: number): ByteString => openMotion(context, id).sized();

export function readSubject(context: KernelContext, id: number): ByteString {
  const from = openMotion(context, id);
  from.skipSized();
  return from.sized();
}

export function readMotion(context: KernelContext, id: number): Motion {
  const from = openMotion(context, id);
  const commands = (): Arguments[] =>
    Array.from({ length: from.varint() }, () => {
      const words = from.list();
      context.budget.unpack(words.length);
      return words;
    });
  from.skipSized();
  return {
    subject: from.sized(),
    database: from.varint(),
    onApproval: commands(),
    onRejection: commands(),
  };
}

const packCommands = (commands: readonly Arguments[]): ByteString =>
  varint(commands.length) + commands.map(packList).join("");

export function writeBallot(
  context: KernelContext,
  owner: OwnerId,
  id: number,
  voter: ByteString,
  { weight, signature, value }: Ballot,
): void {
  context.records(ENTRIES).put(ballotsPrefix(id) + voter, varint(weight) + sized(signature) + value, owner);
}

export function readBallot(context: KernelContext, id: number, voter: ByteString): Ballot | undefined {
  const record = context.records(ENTRIES).get(ballotsPrefix(id) + voter);
  return record === undefined ? undefined : unpackBallot(record);
}

export function readBallots(context: KernelContext, id: number): readonly Ballot[] {
  const prefix = ballotsPrefix(id);
  const page = context.records(ENTRIES).range({ from: prefix, to: endOf(prefix), limit: VOTERS_MAX });
  return page.map(([, record]) => unpackBallot(record));
}

function unpackBallot(record: ByteString): Ballot {
  const from = new Unpacker(record);
  return { weight: from.varint(), signature: from.sized(), value: from.rest() };
}

export function writeOutcome(context: KernelContext, id: number, { result, failure }: Outcome): void {
  const packed = packList(result === undefined ? [] : [result]) + (failure === undefined ? "" : packReply(failure));
  context.records(DETAILS).put(outcomeKey(id), packed);
}

export function readOutcome(context: KernelContext, id: number): Outcome {
  const from = new Unpacker(context.records(DETAILS).get(outcomeKey(id)) ?? packList([]));
  return { result: from.list()[0], failure: from.done ? undefined : unpackReply(from.rest()) };
}

/** The numbers of panels and votes, for monitoring. */
export interface PollStats {
  readonly panels: number;
  readonly open: number;
  /** The number of votes that have ended so far, by their final state. */
  readonly ended: Readonly<Record<string, number>>;
}

export function pollStats(context: KernelContext): PollStats {
  const count = (name: string): number => numberIn(context.records(DETAILS).peek(counterKey(name)));
  const ended = Object.fromEntries(STATES.slice(1).map((ending) => [ending, count(ending)]));
  return { panels: count("panels"), open: count("open"), ended };
}
