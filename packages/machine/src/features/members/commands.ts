// Commands that change the members of the cluster. A refused command changes nothing.

import {
  applyChange,
  type Change,
  type Composition,
  ConfigurationError,
  createCommittee,
  type EpochMember,
  equalBytes,
  fromHex,
  lowersTolerance,
  MEMBERS_MAX,
  type Millis,
  memberStatement,
  membersAfter,
  OPERATORS_PANEL,
  PUBLIC_KEY_BYTES,
  SIGNATURE_BYTES,
  STAKE_TOTAL_MAX,
  toHex,
  toleranceOf,
  WINDOW_MAX,
  WINDOW_MEMBERS_MAX,
} from "@quorate/core";
import { SIGNATURE_STEPS } from "../../accounts/budget.ts";
import { rangedInteger, word } from "../../base/arguments.ts";
import { ByteMap } from "../../base/byte-map.ts";
import { type ByteString, utf8 } from "../../base/byte-string.ts";
import { type Arguments, NO_KEYS } from "../../base/command.ts";
import { CommandError, type DeclaredErrors, declareErrors } from "../../base/command-error.ts";
import { shown, syntaxError } from "../../base/errors.ts";
import { array, bulk, bulkOrNull, integer, OK, type Reply, simple } from "../../base/reply.ts";
import {
  type Cluster,
  type DeathReport,
  type Invitation,
  type Learner,
  presentObservers,
  type Roster,
} from "../../cluster/members.ts";
import type { BuiltInFamily, KernelContext } from "../../run/kernel-context.ts";
import { checkMayEnterByzantineMode } from "../users/trust.ts";
import { createOperators, dismissOperators } from "../votes/operators.ts";
import { readPanel } from "../votes/panels.ts";
import { thresholdArgument } from "../votes/threshold.ts";
import { prepareKeyRemoval } from "./key-removal.ts";
import { checkNoObserver, feedersOf, removeObserver } from "./observers.ts";
import { prepareDigester } from "./selection.ts";

const WORDS = {
  memberName: "ERR the name of a member has 1 to 63 letters, digits, dots, hyphens or underscores",
  memberAddress: "ERR the address of a member is host:port, with at most 255 characters",
  memberHex: "ERR give the {0} as {1} bytes in lower-case hex",
  memberUnknown: "ERR there is no member '{0}'; the members are {1}",
  memberTaken: "ERR '{0}' is a member already; choose another name, or replace that member",
  memberPending: "ERR a change of '{0}' is under way; wait for it, or end it with MEMBER.CANCEL",
  memberTooManyPending:
    "ERR at most {0} replicas can join at the same time; wait for one, or end it with MEMBER.CANCEL",
  memberTooMany: "ERR a cluster has at most {0} members; remove one first",
  memberLast: "ERR the last member cannot be removed; add another one first",
  memberStakeTotal: "ERR the stakes may add up to at most {0}; divide them by a common factor",
  memberBounds:
    "ERR a crash bound of {0} and a Byzantine bound of {1} need a total stake of {2}, but the members would have {3}; add a member first, or lower the bounds",
  memberBoundsCount:
    "ERR a crash bound of {0} and a Byzantine bound of {1} need {2} members, but the cluster would have {3}; add a member first, or lower the bounds",
  memberLowers:
    "ERR the change lowers the tolerance from {0} stopped and {1} Byzantine members to {2} and {3}; repeat it with FORCE if that is intended",
  memberWindowByzantine: "ERR Byzantine mode has no window; it needs MEMBER.WINDOW 1, which is the default",
  memberWindowMembers: "ERR a window above 1 allows at most {0} members; remove one, or run MEMBER.WINDOW 1",
  memberOperatorsMissing: "ERR Byzantine mode needs operators; add OPERATORS with a threshold and their keys",
  memberOperatorsNotNow:
    "ERR only the command that enters Byzantine mode names operators; later, their own vote runs PANEL.SET",
  memberFixed:
    "NOPERM the genesis names no operators, so the members cannot change; restore a backup into a cluster with operators",
  memberNeedsVote:
    "NOPERM in Byzantine mode, only a vote of the operators can change the members; attach the command to a vote of the panel '{0}'",
  memberSelected: "NOPERM stake selects the members of this cluster; use quorate stake",
  memberNotInvited: "ERR the token for '{0}' is used, cancelled or expired; ask for a new one",
  memberNoLearner: "ERR there is no joining member '{0}'",
  memberBehind: "ERR the joining member '{0}' lacks {1} commits; it asks again when it has caught up",
  memberSignature: "NOPERM the signature of the {0} is not valid",
  memberKeyInUse: "ERR the key belongs to '{0}' already; make a new key",
  memberNoSpare: "ERR there is no spare '{0}'",
  memberNoAuthor: "ERR only a member can write this report",
} as const;

const errors: DeclaredErrors<typeof WORDS> = declareErrors("kernel", WORDS);

/** The maximum number of learners and open invitations together. */
const PENDING_MAX = 16;
const INVITATION_MS = 3_600_000;
const INVITATION_MS_MAX = 30 * 24 * 3_600_000;
const DIRECTORY_BYTES = 16;
/**
 * How long a member's report that other members are dead counts towards replacing them by a spare. Members repeat their report
 * each second.
 */
const REPORT_MS = 5000;
/**
 * How far a learner's state may be behind when the learner becomes a member. It may be behind by this much log time or, as in a
 * quiet cluster, by `LAG_COMMITS_MAX` commits. The lag is limited because the next epoch has to wait for the new member to catch
 * up.
 */
const LAG_MS_MAX = 2000;
const LAG_COMMITS_MAX = 16;
/**
 * The reply to a change of the members that cannot take effect yet, because the replicas must first hash the whole state with
 * another hash function. The client repeats the command until it gets another reply.
 */
const PREPARING = simple("PREPARING");

function memberName(arg: ByteString): string {
  if (!/^[A-Za-z0-9._-]{1,63}$/.test(arg)) throw errors.memberName();
  return arg;
}

function memberAddress(arg: ByteString): string {
  const port = arg.length > 255 ? undefined : /^(?:[A-Za-z0-9._-]+|\[[0-9A-Fa-f:.]+\]):([0-9]{1,5})$/.exec(arg)?.[1];
  if (!(Number(port) >= 1 && Number(port) <= 65_535)) throw errors.memberAddress();
  return arg;
}

function hexBytes(arg: ByteString, what: string, bytes: number): Uint8Array {
  if (arg.length !== 2 * bytes || !/^[0-9a-f]+$/.test(arg)) throw errors.memberHex(what, bytes);
  return fromHex(arg);
}

const stakeOf = (arg: ByteString): number => rangedInteger(arg, 1, STAKE_TOTAL_MAX);

/** Parses a command's options into their values, by lower-case name. `arities` has the number of values of each option. */
function optionsOf(args: Arguments, arities: Readonly<Record<string, number>>): ByteMap<Arguments> {
  const options = new ByteMap<Arguments>();
  for (let at = 0; at < args.length;) {
    const name = word(args[at++]);
    if (!Object.hasOwn(arities, name) || options.has(name) || at + arities[name]! > args.length) throw syntaxError();
    options.set(name, args.slice(at, (at += arities[name]!)));
  }
  return options;
}

function memberNamed({ members }: Roster, name: ByteString): EpochMember {
  const member = members.find((other) => utf8(other.name) === name);
  if (member === undefined)
    throw errors.memberUnknown(shown(name), shown(utf8(members.map(({ name }) => name).join(", "))));
  return member;
}

function checkSignature(
  cluster: Cluster,
  signer: string,
  key: Uint8Array,
  words: Arguments,
  signature: ByteString,
): void {
  const bytes = hexBytes(signature, "signature", SIGNATURE_BYTES);
  if (!cluster.verify(key, memberStatement(cluster.id, words), bytes)) throw errors.memberSignature(signer);
}

function checkNewKey({ learners, members, observers }: Roster, key: Uint8Array): void {
  const owner = [...members, ...learners, ...observers].find(({ publicKey }) => equalBytes(publicKey, key));
  if (owner !== undefined) throw errors.memberKeyInUse(utf8(owner.name));
}

/**
 * Returns the current members, learners and invitations if the running command may change them, and throws otherwise. In
 * Byzantine mode, a change needs a vote of the operators: no single user may make it, not even one with a signing key.
 */
function rosterToChange(context: KernelContext): Roster {
  if (context.members.areSelected) throw errors.memberSelected();
  if (context.isByzantine && !context.access.isApprovedBy(OPERATORS_PANEL))
    throw readPanel(context, OPERATORS_PANEL) ? errors.memberNeedsVote(OPERATORS_PANEL) : errors.memberFixed();
  return context.members.roster;
}

/**
 * Returns the committee after a change. Throws if that committee is invalid, or if it tolerates fewer faults and `isForced` is
 * false.
 */
function changed(before: Composition, change: Change, isForced: boolean): Composition {
  const after = possible(before, change);
  if (isForced || !lowersTolerance(before, after)) return after;
  const was = toleranceOf(before);
  const is = toleranceOf(after);
  throw errors.memberLowers(was.stopped.any, was.byzantine.any, is.stopped.any, is.byzantine.any);
}

/**
 * Returns the committee after a change, or throws an error reply if that committee is invalid.
 *
 * `applyChange` reports an invalid committee with a `ConfigurationError`, whose text may differ between versions. That text must
 * not become a reply, because replies are hashed into the digests, which must be equal on all replicas. So this function finds
 * the cause again, and throws its own error for it.
 */
function possible(before: Composition, change: Change): Composition {
  try {
    return applyChange(before, change);
  } catch (error) {
    if (!(error instanceof ConfigurationError)) throw error;
  }
  const members = membersAfter(before.members, change);
  const total = members.reduce((sum, { stake }) => sum + stake, 0);
  if (members.length === 0) throw errors.memberLast();
  if (members.length > MEMBERS_MAX) throw errors.memberTooMany(MEMBERS_MAX);
  if (total > STAKE_TOTAL_MAX) throw errors.memberStakeTotal(STAKE_TOTAL_MAX);
  const { byzantine, crash } = change.kind === "fault" ? change.fault : { ...before.fault, crash: 0 };
  if ((change.kind === "window" ? change : before).window > 1) {
    if (byzantine > 0) throw errors.memberWindowByzantine();
    if (members.length > WINDOW_MEMBERS_MAX) throw errors.memberWindowMembers(WINDOW_MEMBERS_MAX);
  }
  throw errors[total === members.length ? "memberBoundsCount" : "memberBounds"](
    crash,
    byzantine,
    3 * byzantine + 2 * crash + 1,
    total,
  );
}

/**
 * Begins a new epoch with a change of the committee, and returns the epoch's number as a reply. `takeEffect` makes the further
 * writes to the state that the change requires.
 *
 * A change that removes a member's key may have to wait until the state is hashed with the cryptographic hash function. The reply
 * is then `PREPARING`, and `takeEffect` is not called.
 */
function beginEpoch(context: KernelContext, change: Change, isForced: boolean, takeEffect?: () => void): Reply {
  const { index, members } = context;
  const next = changed(members.roster, change, isForced);
  if (!prepareKeyRemoval(context, next)) return PREPARING;
  takeEffect?.();
  members.beginEpoch(index, next);
  return integer(members.roster.epoch);
}

const promotionOf = (member: Learner): Change => ({ kind: "put", member, replaces: member.replaces });

const openInvitations = ({ invitations }: Roster, time: Millis): readonly Invitation[] =>
  invitations.filter(({ expiresAt }) => expiresAt > time);

function invite(context: KernelContext, [name, token, ...rest]: Arguments): Reply {
  const roster = rosterToChange(context);
  const options = optionsOf(rest, { stake: 1, replace: 1, spare: 1, observer: 0, from: 1, ttl: 1, force: 0 });
  const [stake, replace, spare, ttl] = ["stake", "replace", "spare", "ttl"].map((option) => options.get(option)?.[0]);
  if (spare !== undefined && (stake ?? replace) !== undefined) throw syntaxError();
  const isObserver = options.has("observer");
  if (isObserver ? (stake ?? replace ?? spare) !== undefined : options.has("from")) throw syntaxError();
  const replaced = replace === undefined ? undefined : memberNamed(roster, replace);
  const invitation: Invitation = {
    number: roster.nextNumber,
    name: memberName(name!),
    stake: stake === undefined ? (replaced?.stake ?? 1) : stakeOf(stake),
    publicKey: hexBytes(token!, "key", PUBLIC_KEY_BYTES),
    address: "",
    directory: "",
    replaces: replaced?.number,
    isForced: options.has("force"),
    spareAfterMs: spare === undefined ? 0 : rangedInteger(spare, 1, INVITATION_MS_MAX),
    reports: [],
    expiresAt: context.start + (ttl === undefined ? INVITATION_MS : rangedInteger(ttl, 1, INVITATION_MS_MAX)),
  };
  const invitations = openInvitations(roster, context.time);
  const pending = [...roster.learners, ...invitations];
  const rival = pending.find((other) => other.name === name || (replaced && other.replaces === replaced.number));
  if (rival !== undefined) throw errors.memberPending(rival.name);
  if (roster.members.some((member) => member.name === name && member !== replaced)) throw errors.memberTaken(name!);
  if (pending.length >= PENDING_MAX) throw errors.memberTooManyPending(PENDING_MAX);
  checkNewKey(roster, invitation.publicKey);
  checkNoObserver(roster, name!);
  if (spare === undefined && !isObserver) changed(roster, promotionOf(invitation), invitation.isForced);
  const feeders = isObserver ? feedersOf(roster, invitations.length, options.get("from")?.[0]) : undefined;
  context.members.update({
    invitations: [...invitations, { ...invitation, feeders }],
    nextNumber: roster.nextNumber + 1,
  });
  return integer(invitation.number);
}

/**
 * Validates the arguments of MEMBER.JOIN, and returns the joining replica. The arguments must be signed with the replica's key,
 * and with the join token of an unexpired invitation. If the replica has already joined with this name and key, no invitation is
 * needed. Throws a `CommandError` if a check fails.
 */
export function checkJoin(cluster: Cluster, roster: Roster, time: Millis, args: Arguments): Learner | EpochMember {
  const [name = "", key = "", address = "", tokenSignature = "", keySignature = ""] = args;
  const publicKey = hexBytes(key, "key", PUBLIC_KEY_BYTES);
  const statement = ["join", memberName(name), key, memberAddress(address)];
  checkSignature(cluster, "key", publicKey, statement, keySignature);
  const known = [...roster.learners, ...roster.members, ...presentObservers(roster)].find((other) =>
    equalBytes(other.publicKey, publicKey),
  );
  if (known?.name === name) return known;
  checkNewKey(roster, publicKey);
  const invitation = openInvitations(roster, time).find((other) => other.name === name);
  if (invitation === undefined) throw errors.memberNotInvited(name);
  checkSignature(cluster, "token", invitation.publicKey, statement, tokenSignature);
  const { expiresAt: _, ...learner } = invitation;
  return { ...learner, publicKey, address };
}

function join({ budget, members, time }: KernelContext, args: Arguments): Reply {
  budget.step(2 * SIGNATURE_STEPS);
  const { roster } = members;
  const learner = checkJoin(members.cluster, roster, time, args);
  const invitations = roster.invitations.filter(({ number }) => number !== learner.number);
  const { feeders } = learner as Invitation;
  if (invitations.length === roster.invitations.length) return integer(learner.number);
  if (feeders !== undefined)
    members.update({ invitations, observers: [...roster.observers, { ...learner, feeders, removedAt: 0 }] });
  else members.update({ invitations, learners: [...roster.learners, learner as Learner] });
  return integer(learner.number);
}

function promote(context: KernelContext, [name, directory, index, time, signature]: Arguments): Reply {
  const { budget, members } = context;
  budget.step(SIGNATURE_STEPS);
  const { learners } = members.roster;
  const learner = learners.find((other) => other.name === name && other.spareAfterMs === 0);
  if (learner === undefined) throw errors.memberNoLearner(shown(name!));
  hexBytes(directory!, "directory", DIRECTORY_BYTES);
  // A learner that has missed an epoch certificate may have a false state.
  const statement = ["ready", name!, directory!, String(members.roster.epoch), index!, time!];
  checkSignature(members.cluster, "learner", learner.publicKey, statement, signature!);
  const lagCommits = context.index - rangedInteger(index!, 0, Number.MAX_SAFE_INTEGER);
  const lagMs = context.time - rangedInteger(time!, 0, Number.MAX_SAFE_INTEGER);
  if (lagCommits > LAG_COMMITS_MAX && lagMs > LAG_MS_MAX) throw errors.memberBehind(name!, lagCommits);
  const namesake = members.roster.members.find((member) => member.name === name && member.number === learner.replaces);
  return beginEpoch(context, promotionOf({ ...learner, directory: directory! }), learner.isForced, () => {
    members.update({ learners: learners.filter((other) => other !== learner) });
    if (namesake !== undefined) context.guard.passSeat(namesake.number, learner.number);
  });
}

/**
 * Returns the member that sends a report about itself with the running command. That is the author of the block that contains the
 * command. Throws unless `signature` is this member's signature of `statement`.
 *
 * Being the author is not proof enough, because a member's blocks also contain the commands of its clients. A Byzantine member
 * could connect as such a client, and send a report in this member's name.
 */
function reporter(
  { author, budget, members }: KernelContext,
  statement: (member: EpochMember) => Arguments,
  signature: ByteString,
): EpochMember {
  const member = members.roster.members.find(({ number }) => number === author);
  if (member === undefined) throw errors.memberNoAuthor();
  budget.step(SIGNATURE_STEPS);
  checkSignature(members.cluster, "member", member.publicKey, statement(member), signature);
  return member;
}

/**
 * Runs MEMBER.DIRECTORY, with which a member records the id of its current block log. The member signs the command. Its signature
 * covers the previous id as well as the new one, so an earlier command cannot be replayed.
 */
function recordDirectory(context: KernelContext, [directory = "", signature]: Arguments): Reply {
  const { members } = context;
  hexBytes(directory, "directory", DIRECTORY_BYTES);
  const own = reporter(context, (before) => ["directory", before.directory, directory], signature!);
  members.update({
    members: members.roster.members.map((member) => (member === own ? { ...own, directory } : member)),
  });
  return OK;
}

function reportDead(context: KernelContext, [signature, ...report]: Arguments): Reply {
  const { author, time } = context;
  const [name, directory = "", until, ...numbers] = report;
  const { roster } = context.members;
  const spare = roster.learners.find((other) => other.name === name && other.spareAfterMs > 0);
  if (spare === undefined) throw errors.memberNoSpare(shown(name!));
  reporter(context, () => ["dead", ...report], signature!);
  if (rangedInteger(until!, 0, Number.MAX_SAFE_INTEGER) < time) return integer(0);
  if (numbers.length > MEMBERS_MAX) throw syntaxError();
  // The first block log of a member of the genesis has no id.
  if (directory !== "") hexBytes(directory, "directory", DIRECTORY_BYTES);
  const dead = numbers.map((number) => rangedInteger(number, 0, roster.nextNumber));
  const recent = spare.reports.filter((report) => report.author !== author && time < report.at + REPORT_MS);
  const reports = [...recent, { author: author!, at: time, directory, dead }];
  context.budget.step(reports.length * roster.members.length);
  const member = deadMember(
    roster,
    time,
    reports.filter((report) => report.directory === directory),
  );
  const putSpare = (waiting: Learner): void =>
    context.members.update({ learners: roster.learners.map((other) => (other === spare ? waiting : other)) });
  putSpare({ ...spare, reports });
  if (member === undefined) return integer(0);
  // The two replicas change places, so the stakes and the bounds stay.
  const promotion = promotionOf({ ...spare, stake: member.stake, directory, replaces: member.number });
  return beginEpoch(context, promotion, false, () => putSpare({ ...spare, ...member, reports: [] }));
}

/**
 * Returns the first member that a quorum reports as dead, and that no learner or invited replica is already going to replace.
 * Returns undefined if there is none.
 */
function deadMember(roster: Roster, time: Millis, reports: readonly DeathReport[]): EpochMember | undefined {
  const { members } = roster;
  const pending = [...roster.learners, ...openInvitations(roster, time)];
  const { quorum } = createCommittee(roster).thresholds;
  const stakes = reports.map(({ author }) => members.find(({ number }) => number === author)?.stake ?? 0);
  return members.find(({ number }) => {
    const reported = reports.reduce((sum, { dead }, at) => sum + (dead.includes(number) ? stakes[at]! : 0), 0);
    return reported >= quorum && pending.every(({ replaces }) => replaces !== number);
  });
}

const SET_OPTIONS = { stake: 1, address: 1, key: 2, force: 0 };

function faultChange(crash: ByteString, byzantine: ByteString): Extract<Change, { readonly kind: "fault" }> {
  const bound = (arg: ByteString): number => rangedInteger(arg, 0, STAKE_TOTAL_MAX);
  return { kind: "fault", fault: { crash: bound(crash), byzantine: bound(byzantine) } };
}

const windowChange = (rounds: ByteString): Extract<Change, { readonly kind: "window" }> => ({
  kind: "window",
  window: rangedInteger(rounds, 1, WINDOW_MAX),
});

/**
 * Returns the change of the seats, stakes, bounds or window with which an operator's command would begin an epoch. Returns undefined for
 * any other command, and for invalid arguments.
 */
export function changeOf(roster: Roster, [command, first = "", ...rest]: Arguments): Change | undefined {
  try {
    switch (word(command)) {
      case "member.remove":
        return { kind: "remove", number: memberNamed(roster, first).number };
      case "member.set": {
        const member = memberNamed(roster, first);
        const stake = optionsOf(rest, SET_OPTIONS).get("stake")?.[0];
        return { kind: "put", member: stake === undefined ? member : { ...member, stake: stakeOf(stake) } };
      }
      case "member.faults":
        return faultChange(first, rest[0] ?? "");
      case "member.window":
        return windowChange(first).window === roster.window ? undefined : windowChange(first);
      default:
        return undefined;
    }
  } catch (error) {
    if (error instanceof CommandError) return undefined;
    throw error;
  }
}

function set(context: KernelContext, [name, ...rest]: Arguments): Reply {
  const roster = rosterToChange(context);
  const options = optionsOf(rest, SET_OPTIONS);
  let member = memberNamed(roster, name!);
  const [stake, address, key] = ["stake", "address", "key"].map((option) => options.get(option)?.[0]);
  if ((stake ?? address ?? key) === undefined) throw syntaxError();
  if (stake !== undefined) member = { ...member, stake: stakeOf(stake) };
  if (address !== undefined) member = { ...member, address: memberAddress(address) };
  if (key !== undefined) {
    context.budget.step(SIGNATURE_STEPS);
    const publicKey = hexBytes(key, "key", PUBLIC_KEY_BYTES);
    checkNewKey(roster, publicKey);
    checkSignature(context.members.cluster, "key", publicKey, ["key", member.name, key], options.get("key")![1]!);
    member = { ...member, publicKey };
  }
  return beginEpoch(context, { kind: "put", member }, options.has("force"));
}

function setFaults(context: KernelContext, [crash, byzantine, ...rest]: Arguments): Reply {
  const roster = rosterToChange(context);
  const change = faultChange(crash!, byzantine!);
  const isForced = word(rest[0]) === "force";
  const [keyword, threshold, ...keys] = rest.slice(isForced ? 1 : 0);
  if (keyword !== undefined && (word(keyword) !== "operators" || keys.length === 0)) throw syntaxError();
  const isByzantine = change.fault.byzantine > 0;
  const isEntering = isByzantine && roster.fault.byzantine === 0;
  if (isEntering && keyword === undefined) throw errors.memberOperatorsMissing();
  if (!isEntering && keyword !== undefined) throw errors.memberOperatorsNotNow();
  changed(roster, change, isForced);
  if (isEntering) checkMayEnterByzantineMode(context);
  const isPrepared = prepareDigester(context, isByzantine) || !isEntering;
  const create = (): void => createOperators(context, keys, thresholdArgument(threshold!));
  if (!isPrepared) {
    // Invalid operators are refused before the work begins.
    context.rehearse(create);
    return PREPARING;
  }
  if (isEntering) {
    create();
    // The operators have not approved the stakes of these invitations and learners. A spare only takes a member's stake.
    context.members.update({
      invitations: [],
      learners: roster.learners.filter(({ spareAfterMs }) => spareAfterMs > 0),
    });
  } else if (!isByzantine) dismissOperators(context);
  return beginEpoch(context, change, isForced);
}

function setWindow(context: KernelContext, [rounds]: Arguments): Reply {
  const change = windowChange(rounds!);
  // In Byzantine mode, this refusal spares the operators a vote that could not succeed.
  possible(context.members.roster, change);
  const roster = rosterToChange(context);
  return change.window === roster.window ? integer(roster.epoch) : beginEpoch(context, change, false);
}

const mapOf = (fields: Readonly<Record<string, Reply>>): Reply => ({
  kind: "map",
  entries: Object.entries(fields).map(([name, value]) => [bulk(name), value]),
});

function list({ aheadMs, members, time }: KernelContext): Reply {
  const { roster } = members;
  const named = ({ name, number, stake }: EpochMember) => ({
    name: bulk(utf8(name)),
    number: integer(number),
    stake: integer(stake),
  });
  const reachable = (member: EpochMember) => ({
    ...named(member),
    key: bulk(toHex(member.publicKey)),
    address: bulk(member.address),
  });
  const replaced = ({ replaces, spareAfterMs }: Learner) => {
    const member = roster.members.find(({ number }) => number === replaces);
    return { replaces: bulkOrNull(member && utf8(member.name)), spare: integer(spareAfterMs) };
  };
  const observers = presentObservers(roster);
  const nameOf = (number: number): Reply => bulk(observers.find((other) => other.number === number)!.name);
  const fed = ({ feeders }: Pick<Invitation, "feeders">) => (feeders ? { feeders: array(feeders.map(nameOf)) } : {});
  return mapOf({
    epoch: integer(roster.epoch),
    crash: integer(roster.fault.crash),
    byzantine: integer(roster.fault.byzantine),
    window: integer(roster.window),
    members: array(roster.members.map((member) => mapOf(reachable(member)))),
    learners: array(roster.learners.map((learner) => mapOf({ ...reachable(learner), ...replaced(learner) }))),
    invitations: array(
      openInvitations(roster, time).map((invitation) =>
        mapOf({
          ...named(invitation),
          ...replaced(invitation),
          ...fed(invitation),
          expires: integer(invitation.expiresAt - aheadMs),
        }),
      ),
    ),
    observers: array(observers.map((observer) => mapOf({ ...reachable(observer), ...fed(observer) }))),
  });
}

const KEY = "3b6a27bcceb6a42d62a3a8d02a6f0d73653215771de243a63ac048a18b59da29";
const DIRECTORY = "9f86d081884c7d659a2feaa0c55ad015";
const FLAGS = ["write", "admin", "changes-no-keys"] as const;

export const memberCommands: BuiltInFamily = {
  name: "member",
  title: "Members",
  commands: [
    {
      name: "MEMBER.CANCEL",
      arity: 2,
      flags: FLAGS,
      keys: NO_KEYS,
      summary: "Removes the invitation, the joining member or the spare with this name. Returns 0 if there is none.",
      syntax: "MEMBER.CANCEL name",
      examples: [
        { run: `MEMBER.INVITE r2 ${KEY}`, reply: "(integer) 1" },
        { run: "MEMBER.CANCEL r2", reply: "(integer) 1" },
        { run: "MEMBER.CANCEL r2", reply: "(integer) 0" },
      ],
      run(context, [name]) {
        const roster = rosterToChange(context);
        const open = openInvitations(roster, context.time);
        const isOther = (pending: Learner): boolean => pending.name !== name;
        if ([...roster.learners, ...open].every(isOther)) return integer(0);
        context.members.update({ learners: roster.learners.filter(isOther), invitations: open.filter(isOther) });
        return integer(1);
      },
    },
    {
      name: "MEMBER.DEAD",
      arity: -6,
      flags: [...FLAGS, "no-multi", "overtakes"],
      keys: NO_KEYS,
      summary:
        "Reports that the spare has caught up, and that the members with these numbers have had no link for its time. Members write and sign it by themselves. It counts only up to the log time `until`. If a quorum reports a member within five seconds, that member and the spare change places. Returns the number of the new epoch, 0, or `PREPARING` as MEMBER.REMOVE does.",
      isInternal: true,
      syntax: "MEMBER.DEAD signature spare directory until number [number ...]",
      examples: [
        { run: `MEMBER.DEAD 00 r4 ${DIRECTORY} 0 2`, reply: `(error) ${errors.memberNoSpare.reply("r4").text}` },
      ],
      run: reportDead,
    },
    {
      name: "MEMBER.DIRECTORY",
      arity: 3,
      flags: [...FLAGS, "no-multi", "overtakes"],
      keys: NO_KEYS,
      summary:
        "Records the id of the block log of the member that writes the command. A member writes and signs it by itself after it has lost its disk.",
      isInternal: true,
      syntax: "MEMBER.DIRECTORY id signature",
      examples: [
        {
          run: `MEMBER.DIRECTORY ${DIRECTORY} 00`,
          reply: `(error) ${errors.memberHex.reply("signature", SIGNATURE_BYTES).text}`,
        },
      ],
      run: recordDirectory,
    },
    {
      name: "MEMBER.FAULTS",
      arity: -3,
      flags: FLAGS,
      keys: NO_KEYS,
      summary:
        "Sets the stake that may crash, and the additional stake that may be Byzantine. Returns the number of the new epoch. Each later change of the total stake sets the largest crash bound that fits. To enter Byzantine mode, name the public keys of the operators. The reply is `PREPARING` while the replicas hash the state again; repeat the command until it returns a number.",
      syntax: "MEMBER.FAULTS crash byzantine [FORCE] [OPERATORS threshold key ...]",
      examples: [
        { run: "MEMBER.SET r1 STAKE 3", reply: "(integer) 1" },
        { run: "MEMBER.FAULTS 0 0", reply: "(integer) 2" },
        {
          run: "MEMBER.FAULTS 2 0",
          reply: `(error) ${errors.memberBounds.reply(2, 0, 5, 3).text}`,
        },
      ],
      run: setFaults,
    },
    {
      name: "MEMBER.INVITE",
      arity: -3,
      flags: FLAGS,
      keys: NO_KEYS,
      summary:
        "Allows one replica to join. `key` is the public key of its token, which is valid for `TTL` milliseconds (default: one hour). With `REPLACE`, that member leaves when the new one is promoted. With `SPARE`, the replica waits until a member has been down for this many milliseconds, and takes its seat. An `OBSERVER` never votes; `FROM` names the observers that feed it, with commas. Returns the number of the future member. `quorate member add` makes the token and runs this command.",
      syntax:
        "MEMBER.INVITE name key [STAKE stake] [REPLACE member] [SPARE milliseconds] [OBSERVER [FROM feeders]] [TTL milliseconds] [FORCE]",
      examples: [
        { run: `MEMBER.INVITE r1 ${KEY}`, reply: `(error) ${errors.memberTaken.reply("r1").text}` },
        { run: `MEMBER.INVITE r1 ${KEY} REPLACE r1 TTL 60000`, reply: "(integer) 1" },
      ],
      run: invite,
    },
    {
      name: "MEMBER.JOIN",
      arity: 6,
      flags: [...FLAGS, "no-multi"],
      keys: NO_KEYS,
      summary:
        "Turns an invitation into a joining member or an observer with this key and address. The token and the key sign the command. Returns its number. `quorate join` sends it.",
      isInternal: true,
      syntax: "MEMBER.JOIN name key address token-signature key-signature",
      examples: [
        {
          run: `MEMBER.JOIN r2 ${KEY} 10.0.0.2:9001 00 00`,
          reply: `(error) ${errors.memberHex.reply("signature", SIGNATURE_BYTES).text}`,
        },
      ],
      run: join,
    },
    {
      name: "MEMBER.LIST",
      arity: 1,
      flags: ["readonly", "admin", "when-diverged"],
      keys: NO_KEYS,
      summary:
        "Returns the epoch, the fault bounds, the window, the members, the joining members and spares (`learners`), the open invitations and the observers.",
      syntax: "MEMBER.LIST",
      examples: [
        {
          run: "MEMBER.LIST",
          reply: [
            ' 1) "epoch"\n 2) (integer) 0\n 3) "crash"\n 4) (integer) 0\n 5) "byzantine"\n 6) (integer) 0',
            ' 7) "window"\n 8) (integer) 1\n 9) "members"',
            '10) 1)  1) "name"\n        2) "r1"\n        3) "number"\n        4) (integer) 0\n        5) "stake"\n        6) (integer) 1',
            '        7) "key"\n        8) ""\n        9) "address"\n       10) ""',
            '11) "learners"\n12) (empty array)\n13) "invitations"\n14) (empty array)\n15) "observers"\n16) (empty array)',
          ].join("\n"),
        },
      ],
      run: list,
    },
    {
      name: "MEMBER.READY",
      arity: 6,
      flags: [...FLAGS, "no-multi", "overtakes"],
      keys: NO_KEYS,
      summary:
        "Gives a joining member its seat. That replica signs the command when it has caught up, and a member writes it. `index` and `time` are those of the last commit in its state, which may be at most 2 s or 16 commits old. Returns the number of the new epoch. If a member leaves, the reply can be `PREPARING` as for MEMBER.REMOVE.",
      isInternal: true,
      syntax: "MEMBER.READY name directory index time signature",
      examples: [
        { run: `MEMBER.READY r2 ${DIRECTORY} 1 0 00`, reply: `(error) ${errors.memberNoLearner.reply("r2").text}` },
      ],
      run: promote,
    },
    {
      name: "MEMBER.REMOVE",
      arity: -2,
      flags: FLAGS,
      keys: NO_KEYS,
      summary:
        "Removes a member or an observer. Returns the number of the epoch afterwards. In crash mode with more than 2 MiB of data, the reply is `PREPARING` while the replicas hash the state again; repeat the command until it returns a number.",
      syntax: "MEMBER.REMOVE name [FORCE]",
      examples: [{ run: "MEMBER.REMOVE r1 FORCE", reply: `(error) ${WORDS.memberLast}` }],
      run(context, [name, ...rest]) {
        const roster = rosterToChange(context);
        const isForced = optionsOf(rest, { force: 0 }).has("force");
        if (removeObserver(context, name!)) return integer(roster.epoch);
        return beginEpoch(context, { kind: "remove", number: memberNamed(roster, name!).number }, isForced);
      },
    },
    {
      name: "MEMBER.SET",
      arity: -4,
      flags: FLAGS,
      keys: NO_KEYS,
      summary:
        "Changes the stake, the address or the key of a member. The new key signs its change; `quorate key rotate` does that. Returns the number of the new epoch. With `KEY`, the reply can be `PREPARING` as for MEMBER.REMOVE.",
      syntax: "MEMBER.SET name [STAKE stake] [ADDRESS host:port] [KEY key signature] [FORCE]",
      examples: [{ run: "MEMBER.SET r1 ADDRESS db1.example.org:9001", reply: "(integer) 1" }],
      run: set,
    },
    {
      name: "MEMBER.WINDOW",
      arity: 2,
      flags: FLAGS,
      keys: NO_KEYS,
      summary: `Sets the number of open rounds, from 1 to ${WINDOW_MAX}. A window above 1 lets members in distant regions answer sooner, and is a preview for crash mode. Returns the number of the epoch afterwards.`,
      syntax: "MEMBER.WINDOW rounds",
      examples: [
        { run: "MEMBER.WINDOW 16", reply: "(integer) 1" },
        { run: "MEMBER.WINDOW 16", reply: "(integer) 1" },
        { run: "MEMBER.WINDOW 1", reply: "(integer) 2" },
      ],
      run: setWindow,
    },
  ],
};
