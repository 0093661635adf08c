// The commands and options of Redis 8.2 that remove stream entries with regard to the consumer groups.
import {
  type Arguments,
  array,
  type ByteString,
  type CommandContext,
  type CommandDefinition,
  FIRST_KEY,
  integer,
  type Reply,
  rangedInteger,
  syntaxError,
  word,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { type Group, readStream, type Stream } from "./stream.ts";
import { parseId, type StreamId } from "./stream-id.ts";

const POLICIES = ["keepref", "delref", "acked"] as const;

/**
 * What happens if a group still needs an entry that is to be removed. `keepref`: the entry stays pending in the group. `delref`: the
 * group forgets the entry. `acked`: the entry is not removed.
 */
export type Policy = (typeof POLICIES)[number];

export const policyOf = (option: string): Policy | undefined => POLICIES.find((policy) => policy === option);

const MISSING = integer(-1);
const DELETED = integer(1);
const STILL_NEEDED = integer(2);

function isNeeded({ meter }: CommandContext, stream: Stream, groups: readonly Group[], id: StreamId): boolean {
  meter.step(groups.length);
  return groups.some((group) => id > group.lastId || stream.pending(group, id) !== undefined);
}

/** Removes an entry from the pending entries of these groups, and returns whether one of them had it. */
function acknowledge(stream: Stream, groups: readonly Group[], id: StreamId): boolean {
  let wasPending = false;
  for (const group of groups) {
    const pending = stream.pending(group, id);
    if (pending !== undefined) stream.deletePending(group, pending);
    wasPending ||= pending !== undefined;
  }
  return wasPending;
}

/** Removes up to `count` of the entries before the rank `end`, the oldest first, and returns their number. */
export function trimReferenced(
  context: CommandContext,
  stream: Stream,
  policy: Exclude<Policy, "keepref">,
  count: number,
  end: number,
): number {
  const { groups } = stream;
  let removed = 0;
  let kept = 0;
  while (removed < count && removed + kept < end) {
    const id = stream.idAt(kept);
    if (policy === "delref") acknowledge(stream, groups, id);
    else if (groups.some(({ lastId }) => id > lastId)) break;
    else if (isNeeded(context, stream, groups, id)) {
      kept++;
      continue;
    }
    if (kept === 0) stream.trim(1);
    else stream.delete(id);
    removed++;
  }
  return removed;
}

function parseOptions(args: Arguments): { readonly policy: Policy; readonly ids: Arguments } {
  let policy: Policy | undefined;
  let ids: Arguments | undefined;
  for (let at = 0; at < args.length; at++) {
    const option = word(args[at]);
    if (policy === undefined && policyOf(option) !== undefined) policy = policyOf(option);
    else if (option === "ids" && at + 1 < args.length) {
      const count = rangedInteger(args[++at]!, 1, Infinity, errors.idCountNotPositive);
      if (count >= args.length - at) throw errors.idCountDiffers();
      ids = args.slice(at + 1, at + 1 + count);
      at += count;
    } else throw syntaxError();
  }
  if (ids === undefined) throw errors.idsMissing();
  return { policy: policy ?? "keepref", ids };
}

/** Implements XDELEX, and XACKDEL if the name of a group is given. */
function deleteEntries(context: CommandContext, key: ByteString, name: ByteString | undefined, args: Arguments): Reply {
  const stream = readStream(context, key);
  const { policy, ids } = parseOptions(args);
  const group = name === undefined ? undefined : stream?.group(name);
  if (stream === undefined || (name !== undefined && group === undefined)) return array(ids.map(() => MISSING));
  const groups = policy === "keepref" ? [] : stream.groups;
  const { length } = stream;
  let isAcknowledged = false;
  const replies = ids
    .map((id) => parseId(id))
    .map((id) => {
      if (group !== undefined && !acknowledge(stream, [group], id)) return MISSING;
      if ((policy === "delref" && acknowledge(stream, groups, id)) || group !== undefined) isAcknowledged = true;
      if (policy === "acked" && isNeeded(context, stream, groups, id)) return STILL_NEEDED;
      return stream.delete(id) || group !== undefined ? DELETED : MISSING;
    });
  if (stream.length < length || isAcknowledged) stream.save(context, key, stream.length < length ? "xdel" : "xack");
  return array(replies);
}

const OPTIONS = "[KEEPREF | DELREF | ACKED] IDS numids id [id ...]";
const DELIVERED = [
  { run: "XADD trips 5-1 to Utrecht", reply: '"5-1"' },
  { run: "XGROUP CREATE trips drivers 0", reply: "OK" },
  { run: "XCLAIM trips drivers ann 0 5-1 FORCE JUSTID LASTID 5-1", reply: '1) "5-1"' },
];

export const deletionCommands: readonly CommandDefinition[] = [
  {
    name: "XACKDEL",
    arity: -6,
    flags: ["write", "fast"],
    keys: FIRST_KEY,
    summary:
      "Acknowledges entries in a group, and removes them as XDELEX does. Returns for each ID: 1; 2 if another group still needs the entry; -1 if it was not pending.",
    syntax: `XACKDEL key group ${OPTIONS}`,
    examples: [...DELIVERED, { run: "XACKDEL trips drivers IDS 2 5-1 6-1", reply: "1) (integer) 1\n2) (integer) -1" }],
    run: (context, [key, group, ...args]) => deleteEntries(context, key!, group, args),
  },
  {
    name: "XDELEX",
    arity: -5,
    flags: ["write", "fast"],
    keys: FIRST_KEY,
    summary:
      "Removes entries from a stream. With KEEPREF, the default, they stay pending in their groups; with DELREF they do not. ACKED removes only entries that all groups have read and acknowledged. Returns for each ID: 1; 2 if a group still needs the entry; -1 if it is missing.",
    syntax: `XDELEX key ${OPTIONS}`,
    examples: [
      ...DELIVERED,
      { run: "XDELEX trips ACKED IDS 1 5-1", reply: "1) (integer) 2" },
      { run: "XDELEX trips DELREF IDS 1 5-1", reply: "1) (integer) 1" },
    ],
    run: (context, [key, ...args]) => deleteEntries(context, key!, undefined, args),
  },
];
