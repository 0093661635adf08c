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
  sized,
  Unpacker,
  unpackOwner,
  varint,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { FEED_KEYS } from "./format.ts";

export const MODULE = "redis";

/** Why a feed has stopped; empty while it runs. */
export type Stop = "" | "permission" | "stream-changed";

/** How far the existing keys are copied. */
export interface Copy {
  /** Keys before this one are complete, in the order of `memberKey`. */
  readonly next: ByteString;
  /** If that key is copied in part: the first missing element. In a list, the number of copied elements. */
  readonly part: ByteString | undefined;
}

/** Keys whose changes were too large. The copy lacks them, except for the elements of the first key before `part`. */
interface Deferred {
  readonly keys: readonly ByteString[];
  readonly part: ByteString | undefined;
}

export const NONE_DEFERRED: Deferred = { keys: [], part: undefined };

export interface Feed {
  readonly owner: Owner;
  /** The member that pays for the copy. */
  readonly payer: number;
  readonly lengthMax: number;
  readonly bytesMax: number;
  /** A full feed refuses writes, instead of removing its oldest entries. */
  readonly refuses: boolean;
  readonly hasExpiries: boolean;
  readonly stop: Stop;
  /** Undefined: complete. */
  readonly copy: Copy | undefined;
  readonly deferred: Deferred;
  /** The two parts of the ID of the last entry. `count` is also the number of all entries so far. */
  readonly time: Millis;
  readonly count: number;
  /** The ID of the last RESET, as text. */
  readonly lastReset: string;
  /** The next entries replace another stream under the feed's key. */
  readonly replacesStream: boolean;
}

export const feedOf: (capture: DerivedIndex) => Feed = cached((capture: DerivedIndex) => unpack(capture.state!));

/** Each change of its state makes a new object. */
export const currentCapture = ({ derivedIndexes }: CommandContext, { id }: DerivedIndex): DerivedIndex =>
  derivedIndexes.all.find((each) => each.id === id)!;

export function updateFeed(context: CommandContext, capture: DerivedIndex, change: Partial<Feed>): void {
  context.derivedIndexes.keep(capture, packFeed({ ...feedOf(currentCapture(context, capture)), ...change }));
}

/** A Byzantine member can state any `aheadMs`. A copy must not lose keys early by it, so that mode records log time. */
export const unixTimeOf = ({ aheadMs, membership }: CommandContext, at: Millis): Millis =>
  membership.isByzantine ? at : at - aheadMs;

export const streamOf = ({ name }: Pick<DerivedIndex, "name">): ByteString => FEED_KEYS + name;

/** The feed would create its stream again, and no limit refuses a command that only moves a key. */
export function checkMovable({ derivedIndexes }: CommandContext, key: ByteString): void {
  if (derivedIndexes.all.some((each) => each.module === MODULE && streamOf(each) === key))
    throw errors.feedStreamMoved(key);
}

/** The size of the stream, without the changes of this commit. */
export function streamSize({ keys }: CommandContext, capture: DerivedIndex): { size: number; bytes: number } {
  const entry = keys.peek(streamOf(capture));
  return entry?.type === "stream" ? entry.trees!.scores! : { size: 0, bytes: 0 };
}

/** The limit for the size of the stream. A quota or `maxmemory` can lower it for a feed that trims. */
export function bytesMaxOf(context: CommandContext, capture: DerivedIndex): number {
  return Math.max(1, Math.min(feedOf(capture).bytesMax, context.derivedIndexes.outputBytesMax(capture)));
}

/** The used share of the lower limit, with the changes of this commit. */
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

/** For a feed that refuses. Commands that add no data also leave entries, so quotas and `maxmemory` do not bound a feed by themselves. */
export function isFull(context: CommandContext, capture: DerivedIndex): boolean {
  const pendingBytes = context.derivedIndexes.changeRecordsOf(capture).at(-1)?.total ?? 0;
  return fullness(context, capture) >= 1 || pendingBytes >= context.databases.spareBytes;
}

/** A feed that refuses writes can stop other users, so its owner must be a writer of the prefix too. */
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
 * A changed user has another object for its permissions. Each feed has its own list of prefixes, which outlives the changes of its
 * state: a miss can take long, so no command of a client may cause one without paying for the same test.
 */
const ownerTestOf = cached((permissions: Pick<Permissions, "denialOf">) =>
  cached((_: DerivedIndex["prefixes"], [context, capture, refuses]: readonly [CommandContext, DerivedIndex, boolean]) =>
    mayOwn(context, permissions, capture, refuses),
  ),
);

/** Uses no steps, so its cache has no effect on the state. */
export function isPermitted(context: CommandContext, capture: DerivedIndex): boolean {
  const { owner, refuses } = feedOf(capture);
  const permissions = context.access.permissionsOf(owner);
  return permissions === undefined || ownerTestOf(permissions)(capture.prefixes, [context, capture, refuses]);
}

export function packFeed(feed: Feed): ByteString {
  const { copy, deferred } = feed;
  const numbers = [feed.payer + 1, feed.lengthMax, feed.bytesMax, feed.time, feed.count];
  const flags = [feed.refuses, feed.hasExpiries, feed.replacesStream].map(Number);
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
    replacesStream: from.varint() === 1,
    deferred: { keys: from.list(), part: from.list()[0] },
    owner: unpackOwner(from),
    stop: from.sized() as Stop,
    lastReset: from.sized(),
    copy: from.done ? undefined : { next: from.sized(), part: from.done ? undefined : from.sized() },
  };
}
