// The records of votes. In code a vote is a poll, because the engine's votes are references between blocks.
//
// A ballot reads and writes a constant number of small records: the vote has its tally, and subject and commands lie apart.

import { invariant, type Millis } from "@quorate/core";
import type { ByteString } from "../bytes/byte-string.ts";
import { packList, readU48, sized, Unpacker, u48, varint } from "../bytes/packing.ts";
import type { Arguments } from "../commands/command.ts";
import { packReply, unpackReply } from "../reply/pack-reply.ts";
import type { Reply } from "../reply/reply.ts";
import { tenantOf } from "../state/databases.ts";
import type { Deadline } from "../state/deadlines.ts";
import { endOf } from "../state/layout.ts";
import { type Owner, packOwner, unpackOwner } from "../state/owners.ts";
import type { State } from "../state/state.ts";
import {
  addTo,
  ballotsPrefix,
  counterKey,
  detailsPrefix,
  motionKey,
  numberIn,
  OPEN_POLLS,
  outcomeKey,
  POLLS,
} from "./layout.ts";
import { holdRoster, releaseRoster, VOTERS_MAX } from "./panels.ts";
import { countClosed, countRemoved } from "./poll-quotas.ts";

// The index of a rule or a state is its code in records.
const RULES = ["approve", "agree", "median"] as const;
export type Rule = (typeof RULES)[number];

/** `failed`: the vote reached its threshold, and a command for approval failed. */
const STATES = ["open", "approved", "failed", "rejected", "expired", "cancelled"] as const;
export type Ending = Exclude<(typeof STATES)[number], "open">;

export interface Poll {
  readonly id: number;
  readonly state: (typeof STATES)[number];
  /** The weight of all ballots. */
  readonly cast: number;
  /** The weight that counts towards the threshold: of yes, of the leading value, or of all ballots for a median. */
  readonly support: number;
  readonly rule: Rule;
  readonly threshold: number;
  readonly total: number;
  /** For a median: the dishonest weight that it tolerates, and the numbers in a ballot. Otherwise 0. */
  readonly tolerated: number;
  readonly length: number;
  /** Log time. */
  readonly deadline: Millis;
  readonly keepMs: Millis;
  readonly roster: number;
  /** Of the panel, when the vote was opened. */
  readonly revision: number;
  readonly panel: ByteString;
  /** The attached commands run with its permissions. */
  readonly opener: Owner;
}

/** What a vote is about. */
export interface Motion {
  readonly subject: ByteString;
  readonly database: number;
  readonly onApproval: readonly Arguments[];
  /** Also for expiry. */
  readonly onRejection: readonly Arguments[];
}

export interface Ballot {
  readonly weight: number;
  /** In hexadecimal; empty for a user. */
  readonly signature: ByteString;
  readonly value: ByteString;
}

export interface Outcome {
  readonly result: ByteString | undefined;
  /** The error of an attached command. */
  readonly failure: Reply | undefined;
}

/** The key of a vote's entries in the change log. */
export const changeName = (id: number | string): ByteString => `vote:${id}`;

export const nextPollId = (state: State): number => addTo(state, counterKey("id"), 1);

/** A vote with its tally and its deadline takes as much as so many short records. */
const POLL_RECORDS = 8;

/** `digest` is the hash of the terms that signatures cover. */
export function addPoll(state: State, poll: Poll, motion: Motion, digest: ByteString): void {
  const { id, deadline, roster } = poll;
  const commands = [motion.onApproval, motion.onRejection].map(packCommands).join("");
  writePoll(state, poll);
  const record = sized(digest) + sized(motion.subject) + varint(motion.database) + commands;
  state.scoped.put(motionKey(id), record);
  state.scoped.count(detailsPrefix(id), POLL_RECORDS, record.length);
  state.scoped.put(OPEN_POLLS + u48(id), "");
  state.deadlines.add(deadlineOf(state, poll, deadline));
  holdRoster(state, roster);
  addTo(state, counterKey("open"), 1);
  state.log.record("vote_opened", state.scoped.nameOf(changeName(id)), "changed");
}

/** Ends an open vote, and keeps it for its time. */
export function closePoll(state: State, poll: Poll, ending: Ending, start: Millis): void {
  const { id, deadline, keepMs } = poll;
  writePoll(state, { ...poll, state: ending });
  state.scoped.delete(OPEN_POLLS + u48(id));
  state.deadlines.remove(deadlineOf(state, poll, deadline));
  state.deadlines.add(deadlineOf(state, poll, start + keepMs));
  countClosed(state, poll, poll.opener.name);
  addTo(state, counterKey("open"), -1);
  addTo(state, counterKey(ending), 1);
  state.log.record(`vote_${ending}`, state.scoped.nameOf(changeName(id)), "changed");
}

/** Removes a vote that has ended. The garbage list deletes its ballots in steps. */
export function removePoll(state: State, poll: Poll): void {
  state.scoped.delete(POLLS + u48(poll.id));
  state.scoped.delete(motionKey(poll.id));
  state.scoped.drop(detailsPrefix(poll.id));
  releaseRoster(state, poll.roster);
  countRemoved(state, poll, poll.opener.name);
}

/** Removes a vote whose deadline was removed. If it is open, it counts as cancelled. */
export function discardPoll(state: State, poll: Poll): void {
  if (poll.state === "open") {
    closePoll(state, poll, "cancelled", 0);
    state.deadlines.remove(deadlineOf(state, poll, poll.keepMs));
  }
  removePoll(state, poll);
}

/** The kind of the deadline of a vote. */
export const VOTE_END = "vote";

const deadlineOf = ({ meta }: State, { id, opener }: Poll, at: Millis): Deadline => ({
  tenant: tenantOf(meta.database),
  owner: opener.id,
  kind: VOTE_END,
  at,
  id: u48(id),
});

export function writePoll(state: State, poll: Poll): void {
  const tally = varint(STATES.indexOf(poll.state)) + varint(poll.cast) + varint(poll.support);
  const rule = varint(RULES.indexOf(poll.rule)) + varint(poll.threshold) + varint(poll.total);
  const median = varint(poll.tolerated) + varint(poll.length);
  const times = u48(poll.deadline) + u48(poll.keepMs);
  const origin = varint(poll.roster) + varint(poll.revision) + sized(poll.panel) + packOwner(poll.opener);
  state.scoped.put(POLLS + u48(poll.id), tally + rule + median + times + origin);
}

export function readPoll(state: State, id: number): Poll | undefined {
  const record = state.scoped.get(POLLS + u48(id));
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
export function listPolls(state: State, onlyOpen: boolean, before: number, limit: number): readonly Poll[] {
  const prefix = onlyOpen ? OPEN_POLLS : POLLS;
  const page = state.scoped.range({ from: prefix, to: prefix + u48(before), reverse: true, limit });
  return page.map(([key]) => readPoll(state, readU48(key, prefix.length))!);
}

function openMotion(state: State, id: number): Unpacker {
  const record = state.scoped.get(motionKey(id));
  invariant(record !== undefined, "a vote has no subject");
  return new Unpacker(record);
}

export const readDigest = (state: State, id: number): ByteString => openMotion(state, id).sized();

export function readSubject(state: State, id: number): ByteString {
  const from = openMotion(state, id);
  from.skipSized();
  return from.sized();
}

export function readMotion(state: State, id: number): Motion {
  const from = openMotion(state, id);
  const commands = (): Arguments[] =>
    Array.from({ length: from.varint() }, () => {
      const words = from.list();
      state.budget.unpack(words.length);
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

export function writeBallot(state: State, id: number, voter: ByteString, { weight, signature, value }: Ballot): void {
  state.scoped.put(ballotsPrefix(id) + voter, varint(weight) + sized(signature) + value);
  state.scoped.count(detailsPrefix(id), 2, voter.length + signature.length + value.length);
}

export function readBallot(state: State, id: number, voter: ByteString): Ballot | undefined {
  const record = state.scoped.get(ballotsPrefix(id) + voter);
  return record === undefined ? undefined : unpackBallot(record);
}

export function readBallots(state: State, id: number): readonly Ballot[] {
  const prefix = ballotsPrefix(id);
  const page = state.scoped.range({ from: prefix, to: endOf(prefix), limit: VOTERS_MAX });
  return page.map(([, record]) => unpackBallot(record));
}

function unpackBallot(record: ByteString): Ballot {
  const from = new Unpacker(record);
  return { weight: from.varint(), signature: from.sized(), value: from.rest() };
}

export function writeOutcome(state: State, id: number, { result, failure }: Outcome): void {
  const packed = packList(result === undefined ? [] : [result]) + (failure === undefined ? "" : packReply(failure));
  state.scoped.put(outcomeKey(id), packed);
  state.scoped.count(detailsPrefix(id), 1, packed.length);
}

export function readOutcome(state: State, id: number): Outcome {
  const from = new Unpacker(state.scoped.get(outcomeKey(id)) ?? packList([]));
  return { result: from.list()[0], failure: from.done ? undefined : unpackReply(from.rest()) };
}

/** Counts for monitoring. */
export interface PollCensus {
  readonly panels: number;
  readonly open: number;
  /** All votes so far, by how they ended. */
  readonly ended: Readonly<Record<string, number>>;
}

export function pollCensus({ scoped }: State): PollCensus {
  const count = (name: string): number => numberIn(scoped.peek(counterKey(name)));
  const ended = Object.fromEntries(STATES.slice(1).map((ending) => [ending, count(ending)]));
  return { panels: count("panels"), open: count("open"), ended };
}
