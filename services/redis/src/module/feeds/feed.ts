// A feed records the changes under a prefix in a stream. It is a change capture of the kernel; this file has its state.

import type { Millis } from "@quorate/core";
import {
  type ByteString,
  type CommandContext,
  cached,
  type DerivedIndex,
  type KeyAccess,
  type Owner,
  type Permissions,
  packList,
  packOwner,
  type Reservation,
  sized,
  Unpacker,
  unpackOwner,
  varint,
} from "@quorate/machine";
import { CONSUMER_CREATED, type Stream } from "../commands/stream.ts";
import { errors } from "../errors.ts";
import { FEED_KEYS } from "./format.ts";

export const MODULE = "redis";

/** The name of the change captures of sync-feed.ts. No other feed can have it. */
export const SYNC_NAME = "";

/** The hard limit for the entries of the feeds with `REFUSE` in one database, as a multiple of its quota or share of `maxmemory`. */
const OVERRUN_FACTOR = 3;

export const isFeed = ({ module, name }: DerivedIndex): boolean => module === MODULE && name !== SYNC_NAME;
export const isSyncCapture = ({ module, name }: DerivedIndex): boolean => module === MODULE && name === SYNC_NAME;

/** Why a feed has stopped; empty while it runs. */
export type Stop = "" | "permission";

/** The progress of a feed's initial copy of the existing keys. */
export interface Copy {
  /**
   * The key at which the feed's copy of the existing keys continues, with the key's hash prepended. Keys are copied in the order
   * of their hashes, and all earlier keys are complete.
   */
  readonly next: ByteString;
  /**
   * The position at which the feed continues to copy the collection at the key `next`, if that collection is only partly copied.
   * It is the first element that is not copied yet, or for a list the number of copied elements.
   */
  readonly part: ByteString | undefined;
}

/**
 * The keys whose changes were too large for the feed to record immediately, so that the feed must copy their whole values later.
 * Until then, the feed's readers lack the values of these keys. The first key in `keys` may be a collection that is partly
 * copied: if `part` is set, the elements before that position are already in the feed.
 */
interface Deferred {
  readonly keys: readonly ByteString[];
  readonly part: ByteString | undefined;
}

export const NONE_DEFERRED: Deferred = { keys: [], part: undefined };

export interface Feed {
  readonly owner: Owner;
  /** The member whose rate limit is charged for copying the existing keys to the feed. */
  readonly payer: number;
  readonly lengthMax: number;
  readonly bytesMax: number;
  /** Whether a full feed refuses writes, instead of removing its oldest entries. */
  readonly refuses: boolean;
  readonly hasExpiries: boolean;
  readonly stop: Stop;
  /** The progress of copying the existing keys, or undefined if the copy is complete. */
  readonly copy: Copy | undefined;
  readonly deferred: Deferred;
  /**
   * The millisecond part of the stream ID of the feed's last entry. `count` is the sequence part of that ID, and also the number
   * of entries that the feed has written so far.
   */
  readonly time: Millis;
  readonly count: number;
  /**
   * The stream ID, as text, of the feed's last RESET entry. Such an entry tells readers that the feed starts over, and copies all
   * its keys into the stream again.
   */
  readonly lastReset: string;
}

export const feedOf: (capture: DerivedIndex) => Feed = cached((capture: DerivedIndex) => unpack(capture.state!));

/**
 * Returns the current version of the object that holds a feed's definition and state. Each change of the feed's state replaces
 * that object, so one that was obtained earlier may be stale.
 */
export const currentCapture = ({ derivedIndexes }: CommandContext, { id }: DerivedIndex): DerivedIndex =>
  derivedIndexes.all.find((each) => each.id === id)!;

export function updateFeed(context: CommandContext, capture: DerivedIndex, change: Partial<Feed>): void {
  context.derivedIndexes.keep(capture, packFeed({ ...feedOf(currentCapture(context, capture)), ...change }));
}

/**
 * Converts log time to the Unix time that a feed writes into its entries, by subtracting `aheadMs`, the amount by which log time
 * is ahead of Unix time.
 *
 * In Byzantine mode, it returns log time unchanged. A Byzantine member can claim any `aheadMs`, which could make keys expire
 * early in a database that applies the feed.
 */
export const unixTimeOf = ({ aheadMs, membership }: CommandContext, at: Millis): Millis =>
  membership.isByzantine ? at : at - aheadMs;

export const streamOf = ({ name }: Pick<DerivedIndex, "name">): ByteString => FEED_KEYS + name;

/**
 * Reserves the streams of feeds. Clients may remove entries, and use consumer groups.
 *
 * Such a stream must not get another name. After a move, the feed would create its stream again, so repeated moves could
 * accumulate data beyond all limits. And an entry has twice the words of the command that it records, so a feed that recorded
 * copies of its stream would double them without a limit.
 */
export const FEED_STREAMS: Reservation = {
  prefix: FEED_KEYS,
  openEvents: [
    ...["xtrim", "xdel", "xreadgroup", "xack", "xclaim", "xautoclaim"],
    ...["xgroup-create", "xgroup-setid", "xgroup-destroy", CONSUMER_CREATED, "xgroup-delconsumer"],
  ],
  refusal: errors.feedStreamReserved,
};

export function saveStream(context: CommandContext, capture: DerivedIndex, stream: Stream): void {
  context.keys.asOwner(FEED_STREAMS, () => stream.save(context, streamOf(capture), "xadd"));
}

/** Returns the number of entries and the bytes of a feed's stream, without the entries that the current commit will add. */
export function streamSize({ keys }: CommandContext, capture: DerivedIndex): { size: number; bytes: number } {
  const entry = keys.peek(streamOf(capture));
  return entry?.trees?.scores ?? { size: 0, bytes: 0 };
}

/**
 * Returns the maximum size of a feed's stream, in bytes. It is normally the feed's own limit. If the feed removes its oldest
 * entries when it is full, a quota or `maxmemory` can lower the limit.
 */
export function bytesMaxOf(context: CommandContext, capture: DerivedIndex): number {
  return Math.max(1, Math.min(feedOf(capture).bytesMax, context.derivedIndexes.outputBytesMax(capture)));
}

/**
 * Returns how full the feed's stream is, including the changes of this commit: the used fraction of the length limit or of the
 * size limit, whichever is higher.
 */
export function fullness(
  context: CommandContext,
  capture: DerivedIndex,
  bytesMax: number = bytesMaxOf(context, capture),
): number {
  const { bytes, size } = streamSize(context, capture);
  const changeRecords = context.derivedIndexes.changeRecordsOf(capture);
  const { lengthMax } = feedOf(capture);
  return Math.max((size + changeRecords.length) / lengthMax, (bytes + (changeRecords.at(-1)?.total ?? 0)) / bytesMax);
}

/**
 * Whether the entries of a feed count as data, and have used up the bytes that `maxmemory` and the quota allow at most. The feed
 * must check that itself, because those limits refuse only commands that add data, and a RENAME also creates entries.
 */
export const isAtQuota = ({ databases }: CommandContext, capture: DerivedIndex): boolean =>
  capture.isPassive !== true && databases.spareBytes <= 0;

/**
 * Whether the entries of a feed count as data, and such entries exceed their hard limit in its database. `isAtQuota` alone does not
 * bound them: it admits one more change of any size, and all removals. Their entries can be far larger than the data, because each
 * entry repeats the name of the key, and each feed has its own.
 *
 * Only the entries of this database count here, so that another database cannot make a feed without a backlog start over.
 */
export function isOverrun(context: CommandContext, capture: DerivedIndex): boolean {
  if (!isAtQuota(context, capture)) return false;
  const { databases, derivedIndexes } = context;
  let bytes = derivedIndexes.pendingBytes;
  for (const each of derivedIndexes.all)
    if (isFeed(each) && each.isPassive !== true) bytes += streamSize(context, each).bytes;
  return bytes > OVERRUN_FACTOR * databases.bytesMax;
}

/** Whether a feed that was created with `WHENFULL REFUSE` is full, so that it refuses further writes to its keys. */
export const isFull = (context: CommandContext, capture: DerivedIndex): boolean =>
  fullness(context, capture) >= 1 || isAtQuota(context, capture);

/**
 * Whether these permissions suffice to own the feed: they must allow reading all keys with the feed's prefix, and writing the
 * feed's stream. If the feed refuses writes while it is full, it can block other users' writes to these keys. Its owner must then
 * also be allowed to write the keys.
 */
export function mayOwn(
  context: CommandContext,
  permissions: Pick<Permissions, "denialOf"> | undefined,
  capture: Pick<DerivedIndex, "name" | "prefixes">,
  refuses: boolean,
  meter?: CommandContext["meter"],
): boolean {
  const keys: readonly KeyAccess[] = [refuses ? "prefix-both" : "prefix", "write"];
  const command = { ...context.find("feed.create")!, keys: { first: 1, last: 2, step: 1 }, rules: { keys } };
  return permissions?.denialOf(command, [command.name, capture.prefixes[0]!, streamOf(capture)], meter) === undefined;
}

/**
 * A cache of the results of `mayOwn`, which checks whether a user has the permissions to own a feed. Its keys are two objects,
 * compared by identity: the user's permissions, and the feed's list of prefixes.
 *
 * The check can take long, so a client must not be able to cause cache misses for free. With these keys, only a command that is
 * charged for the same check can cause one. The permissions object is replaced only when the user is changed. The list of
 * prefixes belongs to one feed, and stays the same object when the feed's state changes.
 */
const ownerTestOf = cached((permissions: Pick<Permissions, "denialOf">) =>
  cached((_: DerivedIndex["prefixes"], [context, capture, refuses]: readonly [CommandContext, DerivedIndex, boolean]) =>
    mayOwn(context, permissions, capture, refuses),
  ),
);

/**
 * Whether the feed's owner still has the permissions that the feed needs. The result is cached. The check is charged no steps, so
 * replicas get the same state whether or not they have the result in their cache.
 */
export function isPermitted(context: CommandContext, capture: DerivedIndex): boolean {
  const { owner, refuses } = feedOf(capture);
  const permissions = context.access.permissionsOf(owner);
  return permissions === undefined || ownerTestOf(permissions)(capture.prefixes, [context, capture, refuses]);
}

export function packFeed(feed: Feed): ByteString {
  const { copy, deferred } = feed;
  const numbers = [feed.payer + 1, feed.lengthMax, feed.bytesMax, feed.time, feed.count];
  const flags = [feed.refuses, feed.hasExpiries].map(Number);
  const copied = copy === undefined ? [] : copy.part === undefined ? [copy.next] : [copy.next, copy.part];
  return (
    [...numbers, ...flags].map(varint).join("") +
    packList(deferred.keys) +
    packList(deferred.part === undefined ? [] : [deferred.part]) +
    packOwner(feed.owner) +
    [feed.stop, feed.lastReset, ...copied].map(sized).join("")
  );
}

function unpack(record: ByteString): Feed {
  const from = new Unpacker(record);
  return {
    payer: from.varint() - 1,
    lengthMax: from.varint(),
    bytesMax: from.varint(),
    time: from.varint(),
    count: from.varint(),
    refuses: from.varint() === 1,
    hasExpiries: from.varint() === 1,
    deferred: { keys: from.list(), part: from.list()[0] },
    owner: unpackOwner(from),
    stop: from.sized() as Stop,
    lastReset: from.sized(),
    copy: from.done ? undefined : { next: from.sized(), part: from.done ? undefined : from.sized() },
  };
}
