// The part of each replica in the numbers of subscribers (docs/decisions/0051). A server reports its numbers in a series of numbered
// reports, and the state keeps them as the share of that series. The totals are the sums of all shares.
//
// The subscribers of a proxy are not in those numbers, because two links have the same subscription for some time after a switch.
// Instead, a share has a hold for each subscription of each link. The totals count a subscriber once for as long as any of its links
// has a hold. So the order of the reports of the two replicas does not matter.
//
// A share ends if it is doubted, and gets no report for some seconds. A member doubts a share whose server does not answer it. The
// server of an observer cannot be asked, so its share is always doubted. A doubt alone changes no number, so any member may raise
// one. Without a doubt, no deadline is set, and the cluster stays idle.
//
// A switch of many subscribers can take longer than a doubt. So the holds of a share outlast its end for as long as switched
// subscribers keep arriving, and for at most a minute. Its numbers of direct subscribers end on time.
import type { MemberNumber } from "@quorate/core";
import {
  type ByteString,
  type CommandContext,
  type DeadlineKind,
  endOf,
  type HostRecords,
  PATTERN_BYTES_MAX,
  sized,
  type Turn,
  Unpacker,
  varint,
  withoutTenant,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { addToTotal, KINDS, numberIn, RECORDS, recordsAfter, type SubscriptionKind } from "./totals.ts";

/** A name has the prefix of its tenant. */
export type Count = readonly [kind: SubscriptionKind, name: ByteString, count: number];

/** A holder names a link: it consists of the id of the subscriber, and of the generation of the link in big-endian order. */
export const SUBSCRIBER_ID_BYTES = 16;
export const HOLDER_BYTES: number = SUBSCRIBER_ID_BYTES + 4;

/** `release` removes the hold of one link. `end` also removes those of earlier links, because the subscription itself has ended. */
export const HOLD_ACTIONS = ["hold", "release", "end"] as const;
export type HoldAction = (typeof HOLD_ACTIONS)[number];

interface Hold {
  readonly kind: SubscriptionKind;
  readonly name: ByteString;
  readonly holder: ByteString;
}

export interface HoldChange extends Hold {
  readonly action: HoldAction;
}

export interface Report {
  readonly replica: MemberNumber;
  readonly isOfObserver: boolean;
  readonly series: ByteString;
  readonly number: number;
  /** The last report that the server knows to be applied; 0 if there is none. */
  readonly base: number;
  readonly counts: readonly Count[];
  readonly holds: readonly HoldChange[];
}

export interface Share {
  readonly replica: MemberNumber;
  readonly series: ByteString;
  /** The number of the last applied report. */
  number: number;
  bytes: number;
  /** 0 without a doubt, and otherwise one more than the number of checks since the doubt. */
  misses: number;
  /** The holds stay until `misses` exceeds this number, even if the share has ended. */
  holdsUntil: number;
}

/**
 * The size limit of a share. It only bounds a Byzantine member: a server accepts at most `SUBSCRIPTIONS_BYTES_MAX` of subscriptions,
 * and estimates each of them at more than twice its size here. So the state has room for each subscription that a server accepts.
 */
const SHARE_BYTES_MAX = 128 * 1024 * 1024;
export const SUBSCRIPTIONS_BYTES_MAX: number = 2 * SHARE_BYTES_MAX;
const COUNT_BYTES = 192;
const HOLD_BYTES = 256;
/** The number of earlier holds that one `end` removes. It bounds the work of a report. Further ones end with their own links. */
const ENDED_HOLDS_MAX = 8;
const SHARES_PER_REPLICA_MAX = 4;

const CHECK = "redis.subscribers-check";
const CHECK_MS = 1000;
/** A share ends at the fourth check after its doubt. */
const MISSES_MAX = 4;
/** The number of checks for which holds stay after the arrival of a switched subscriber, and at most after their doubt. */
const SWITCH_MISSES = 3;
const SWITCH_MISSES_MAX = 60;
/** A check that is this late has waited for the end of an outage. No report could be applied meanwhile. */
const OUTAGE_MS = 2000;
const PAGE_SIZE = 64;
const SHARES = "";

export const hasEnded = ({ misses }: Share): boolean => misses > MISSES_MAX;
const isDoubted = ({ misses }: Share): boolean => misses > 0;
const keepsHolds = ({ holdsUntil, misses }: Share): boolean => misses <= holdsUntil;
const needsChecks = (share: Share): boolean => isDoubted(share) && (!hasEnded(share) || keepsHolds(share));
const prefixOf = ({ replica, series }: Share): ByteString => `o${varint(replica)}${sized(series)}`;

export function readShares(context: CommandContext): Share[] {
  const shares: Share[] = [];
  for (const from = new Unpacker(context.records(RECORDS).get(SHARES) ?? ""); !from.done;) {
    context.meter.unpack(6);
    const replica = from.varint();
    const series = from.sized();
    const number = from.varint();
    shares.push({ replica, series, number, bytes: from.varint(), misses: from.varint(), holdsUntil: from.varint() });
  }
  return shares;
}

function writeShares(records: HostRecords, shares: readonly Share[]): void {
  const pack = ({ bytes, holdsUntil, misses, number, replica, series }: Share): ByteString =>
    varint(replica) + sized(series) + varint(number) + varint(bytes) + varint(misses) + varint(holdsUntil);
  if (shares.length === 0) records.delete(SHARES);
  else records.put(SHARES, shares.map(pack).join(""));
}

/** Writes the shares after a command. The first doubt starts the checks, which go on until one of them finds none. */
function saveShares(context: CommandContext, shares: readonly Share[]): void {
  const records = context.records(RECORDS);
  writeShares(records, shares);
  if (!shares.some(isDoubted) || records.get(CHECK) !== undefined) return;
  records.put(CHECK, "");
  records.setDeadline(CHECK, "", context.start + CHECK_MS);
}

export function doubt(context: CommandContext, replica: MemberNumber, series: ByteString): void {
  const shares = readShares(context);
  const share = shares.find((each) => each.replica === replica && each.series === series);
  if (share === undefined || isDoubted(share)) return;
  share.misses = 1;
  saveShares(context, shares);
}

/** Applies a report. Returns false if it is out of date, or if its share lacks an earlier report. */
export function applyReport(context: CommandContext, report: Report): boolean {
  const { base, replica, series } = report;
  let shares = readShares(context);
  let share = shares.find((each) => each.replica === replica && each.series === series);
  if (share === undefined && base === 0) {
    // The earlier shares of the replica stay for the time of a doubt, because their subscribers may be in a switch.
    shares = shares.filter((each) => each.replica !== replica || each.bytes > 0);
    if (shares.filter((each) => each.replica === replica).length >= SHARES_PER_REPLICA_MAX)
      throw errors.subscriberShares();
    shares.push((share = { replica, series, number: 0, bytes: 0, misses: 0, holdsUntil: 0 }));
  }
  if (share === undefined || hasEnded(share) || share.number < base || share.number >= report.number) return false;
  share.number = report.number;
  share.misses = report.isOfObserver ? 1 : 0;
  share.holdsUntil = 0;
  const records = context.records(RECORDS);
  // No PUBLISH can name a longer channel.
  const fits = (kind: SubscriptionKind, name: ByteString): boolean =>
    withoutTenant(name).length <= (kind === "pattern" ? PATTERN_BYTES_MAX : context.config.keyBytesMax);
  for (const count of report.counts) if (fits(count[0], count[1])) setCount(records, share, count);
  // A Byzantine member sees all holders in the log, and must not end the holds at other members.
  const trusting = context.membership.isByzantine ? [share] : shares;
  let hasSwitch = false;
  for (const change of report.holds) {
    if (!fits(change.kind, change.name)) continue;
    const hasOtherHold = setHold(records, share, change, change.action === "hold");
    hasSwitch ||= change.action === "hold" && hasOtherHold;
    if (change.action === "end") releaseEarlierHolds(records, trusting, change);
  }
  // The subscribers of a proxy share one queue, so those of any share may wait behind this one.
  if (hasSwitch)
    for (const each of shares.filter((each) => isDoubted(each) && !mustMakeRoom(each, shares)))
      each.holdsUntil = Math.min(each.misses + SWITCH_MISSES, SWITCH_MISSES_MAX);
  if (share.bytes > SHARE_BYTES_MAX) throw errors.subscriberShares();
  saveShares(context, shares);
  return true;
}

/** Whether a share is the oldest of a replica that has no room for another one. Its holds would delay the replica's next start. */
function mustMakeRoom(share: Share, shares: readonly Share[]): boolean {
  const own = shares.filter(({ replica }) => replica === share.replica);
  return own.length >= SHARES_PER_REPLICA_MAX && own[0] === share;
}

function setCount(records: HostRecords, share: Share, [kind, name, count]: Count): void {
  const key = prefixOf(share) + varint(KINDS.indexOf(kind)) + name;
  const before = numberIn(records.get(key));
  if (count === before) return;
  share.bytes += (Math.sign(count) - Math.sign(before)) * (COUNT_BYTES + 2 * name.length);
  if (count === 0) records.delete(key);
  else records.put(key, varint(count));
  addToTotal(records, kind, name, count - before);
}

/** Returns the beginning of the keys that list the holds of one subscription. The generation and the share follow. */
const holdsPrefixOf = ({ holder, kind, name }: Hold): ByteString =>
  `h${varint(KINDS.indexOf(kind))}${sized(name)}${holder.slice(0, SUBSCRIBER_ID_BYTES)}`;

/** Adds or removes a hold. Returns true if that is a change, and the subscription has another hold. */
function setHold(records: HostRecords, share: Share, hold: Hold, isHeld: boolean): boolean {
  const { holder, kind, name } = hold;
  const key = prefixOf(share) + varint(KINDS.length + KINDS.indexOf(kind)) + holder + name;
  if ((records.get(key) !== undefined) === isHeld) return false;
  const prefix = holdsPrefixOf(hold);
  const keys = [key, prefix + holder.slice(SUBSCRIBER_ID_BYTES) + prefixOf(share)];
  const more = isHeld ? 1 : -1;
  share.bytes += more * (HOLD_BYTES + 3 * name.length);
  if (!isHeld) for (const each of keys) records.delete(each);
  const hasOtherHold = records.range({ from: prefix, to: endOf(prefix), limit: 1 }).length > 0;
  if (!hasOtherHold) addToTotal(records, kind, name, more);
  if (isHeld) for (const each of keys) records.put(each, "");
  return hasOtherHold;
}

/** Removes the holds that the subscriber's earlier links have in these shares. A late report cannot remove that of a newer link. */
function releaseEarlierHolds(records: HostRecords, shares: readonly Share[], hold: Hold): void {
  const prefix = holdsPrefixOf(hold);
  const to = prefix + hold.holder.slice(SUBSCRIBER_ID_BYTES);
  for (const [key] of records.range({ from: prefix, to, limit: ENDED_HOLDS_MAX })) {
    const share = shares.find((each) => prefixOf(each) === key.slice(to.length));
    const holder = key.slice(to.length - HOLDER_BYTES, to.length);
    if (share !== undefined) setHold(records, share, { ...hold, holder }, false);
  }
}

/** Subtracts the numbers of an ended share from the totals, as far as the turn lasts. Returns whether it needs another turn. */
function subtract(records: HostRecords, share: Share, turn: Turn): boolean {
  for (const [key] of recordsAfter(records, prefixOf(share), PAGE_SIZE)) {
    // The holds follow all numbers.
    const isHold = key.charCodeAt(0) >= KINDS.length;
    if (isHold && keepsHolds(share)) return false;
    if (!turn.takeItem()) return true;
    const kind = KINDS[key.charCodeAt(0) % KINDS.length]!;
    const rest = key.slice(1);
    if (!isHold) setCount(records, share, [kind, rest, 0]);
    else setHold(records, share, { kind, holder: rest.slice(0, HOLDER_BYTES), name: rest.slice(HOLDER_BYTES) }, false);
  }
  return false;
}

export const sharesCheck: DeadlineKind = {
  name: CHECK,
  run(context, { at }) {
    const records = context.records(RECORDS);
    const shares = readShares(context);
    const doubted = shares.filter(needsChecks);
    for (const share of doubted)
      if (context.time - at < OUTAGE_MS) share.misses++;
      else if (!hasEnded(share)) share.misses = 1;
    writeShares(records, shares);
    if (doubted.some(hasEnded)) records.setDeadline(sharesEnd.name, "", context.time);
    // The usual lateness of the checks must not add up.
    const next = Math.max(at + CHECK_MS, context.time + CHECK_MS / 2);
    if (doubted.some(needsChecks)) records.setDeadline(CHECK, "", next);
    else records.delete(CHECK);
  },
  discard: (context) => context.records(RECORDS).delete(CHECK),
};

export const sharesEnd: DeadlineKind = {
  name: "redis.subscribers-end",
  run(context, _, turn) {
    const records = context.records(RECORDS);
    const shares = readShares(context);
    let hasMore = false;
    for (const share of shares.filter(hasEnded)) if (subtract(records, share, turn)) hasMore = true;
    const left = shares.filter((share) => !hasEnded(share) || share.bytes > 0);
    writeShares(records, left);
    return { hasMore };
  },
};
