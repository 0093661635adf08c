// XREAD and XREADGROUP: new entries of several streams.
//
// With BLOCK, the server repeats the command while the reply is null.
import type { Millis } from "@quorate/core";
import {
  ALL_KEYS,
  type Arguments,
  array,
  type ByteString,
  bulk,
  type CommandContext,
  type CommandDefinition,
  int64,
  integerArgument,
  type KeySpec,
  NULL_ARRAY,
  type Reply,
  shown,
  syntaxError,
  word,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import {
  CONSUMER_CREATED,
  type Entry,
  entryReply,
  type Group,
  readStream,
  type Stream,
  takeEntries,
} from "./stream.ts";
import { formatId, HIGHEST_ID, LOWEST_ID, nextId, parseId, previousId, type StreamId } from "./stream-id.ts";

type Name = "XREAD" | "XREADGROUP";

interface ReadOptions {
  readonly keys: readonly ByteString[];
  readonly ids: readonly ByteString[];
  /** The maximum number of entries to return per stream; 0 means all. */
  readonly count: number;
  /** How long to wait for entries. 0 means no time limit, and undefined means that the command does not wait. */
  readonly block: Millis | undefined;
  readonly group: { readonly name: ByteString; readonly consumer: ByteString } | undefined;
  /** Whether XREADGROUP delivers entries without keeping them as pending (NOACK). */
  readonly noAck: boolean;
}

function readOptions(name: Name, args: Arguments): ReadOptions {
  let count = 0;
  let block: Millis | undefined;
  let group: ReadOptions["group"];
  let noAck = false;
  for (let at = 0; at < args.length; at++) {
    const option = word(args[at]);
    const left = args.length - at - 1;
    if (option === "block" && left >= 1) block = timeout(args[++at]!);
    else if (option === "count" && left >= 1) count = Math.max(0, integerArgument(args[++at]!));
    else if (option === "streams" && left >= 1) {
      if (left % 2 !== 0) throw errors.unbalancedStreams(name.toLowerCase(), name === "XREAD" ? "$" : ">");
      if (name === "XREADGROUP" && group === undefined) throw errors.groupOptionMissing();
      const ids = at + 1 + left / 2;
      return { keys: args.slice(at + 1, ids), ids: args.slice(ids), count, block, group, noAck };
    } else if (option === "group" && left >= 2) {
      checkGroupOption(name, "GROUP");
      group = { name: args[at + 1]!, consumer: args[at + 2]! };
      at += 2;
    } else if (option === "noack") {
      checkGroupOption(name, "NOACK");
      noAck = true;
    } else throw syntaxError();
  }
  throw syntaxError();
}

function checkGroupOption(name: Name, option: string): void {
  if (name === "XREAD") throw errors.optionNeedsGroup(option);
}

function timeout(arg: ByteString): Millis {
  const value = int64(arg, errors.timeoutNotAnInteger);
  if (value < 0n) throw errors.timeoutNegative();
  return Number(value);
}

/**
 * Returns the arguments with which a blocked XREAD is repeated: each ID `$` is replaced by the current last ID of its stream.
 * Otherwise `$` would refer to the newest entry on each repetition, and the command would skip the entries that it waits for.
 */
function fixLastIds(args: Arguments, query: (words: Arguments) => Reply): Arguments {
  const { ids, keys } = readOptions("XREAD", args);
  if (!ids.includes("$")) return args;
  // No client pays for this query, so it reads only what the first attempt has read. XINFO would read two entries for each key.
  const reply = query(["STREAM.LASTIDS", ...keys]);
  const fixed = ids.map((id, at) => {
    const last = reply.kind === "array" ? reply.items[at] : undefined;
    return id === "$" && last?.kind === "bulk" ? last.value : id;
  });
  return [...args.slice(0, args.length - ids.length), ...fixed];
}

function lastIdOf(context: CommandContext, key: ByteString): Reply {
  const stream = context.keys.read(key)?.type === "stream" ? readStream(context, key) : undefined;
  return bulk(formatId(stream?.lastId ?? LOWEST_ID));
}

const STREAM_KEYS: KeySpec = (words) => {
  const first = words.findIndex((each, at) => at > 0 && word(each) === "streams") + 1;
  const count = first === 0 ? 0 : Math.floor((words.length - first) / 2);
  return Array.from({ length: count }, (_, at) => first + at);
};

/**
 * Returns the positions of the keys in an XREADGROUP command, which follow the keyword STREAMS. When it looks for that keyword,
 * it skips the arguments of GROUP, because a group or a consumer can also have the name `streams`.
 */
const GROUP_KEYS: KeySpec = (words) => {
  let at = 1;
  while (at < words.length && word(words[at]) !== "streams") at += word(words[at]) === "group" ? 3 : 1;
  return Array.from({ length: Math.max(0, Math.floor((words.length - at - 1) / 2)) }, (_, index) => at + 1 + index);
};

/** A stream, and the ID after which to read. */
interface Source {
  readonly key: ByteString;
  readonly stream: Stream | undefined;
  readonly after: StreamId;
}

function readNew(context: CommandContext, args: Arguments): Reply {
  const { keys, ids, count } = readOptions("XREAD", args);
  const sources = keys.map((key, at): Source => {
    const stream = readStream(context, key);
    const id = ids[at]!;
    if (id === ">") throw errors.newIdNeedsGroup();
    if (id === "+") return { key, stream, after: previousId(stream?.lastEntryId ?? LOWEST_ID) ?? LOWEST_ID };
    return { key, stream, after: id === "$" ? (stream?.lastId ?? LOWEST_ID) : parseId(id) };
  });
  const found = sources.flatMap(({ key, stream, after }) => {
    if (stream === undefined || stream.length === 0 || stream.lastEntryId <= after) return [];
    const entries = takeEntries(context, stream.range(nextId(after)!, HIGHEST_ID), count);
    return [[bulk(key), array(entries.map(entryReply))] as const];
  });
  return found.length === 0 ? NULL_ARRAY : { kind: "named", entries: found };
}

/**
 * Delivers the entries that no consumer of the group has received yet. Unless NOACK is given, they become pending entries of the
 * reading consumer.
 */
function deliver(context: CommandContext, stream: Stream, group: Group, options: ReadOptions): readonly Entry[] {
  const consumer = stream.seeConsumer(group, options.group!.consumer, context.start, !options.noAck);
  const entries = takeEntries(context, stream.range(nextId(group.lastId)!, HIGHEST_ID), options.count);
  for (const { id } of entries) {
    const isCounted = group.entriesRead !== undefined && group.lastId >= stream.firstId && !stream.hasGap(group.lastId);
    group.entriesRead = isCounted ? group.entriesRead! + 1 : stream.entriesUpTo(id);
    group.lastId = id;
    const pending = { id, consumer: consumer.number, deliveredAt: context.start, deliveries: 1 };
    if (!options.noAck) stream.savePending(group, pending, stream.pending(group, id));
  }
  stream.saveGroup(group);
  return entries;
}

/** Redelivers the consumer's pending entries after the ID `after`, and updates their delivery time and count. */
function deliverAgain(
  context: CommandContext,
  stream: Stream,
  group: Group,
  { group: reader, count }: ReadOptions,
  after: StreamId,
): readonly Entry[] {
  const consumer = stream.seeConsumer(group, reader!.consumer, context.start);
  const entries = takeEntries(context, stream.pendingEntries(group, nextId(after)!, consumer), count);
  for (const { id, words } of entries) {
    if (words === undefined) continue;
    const before = stream.pending(group, id)!;
    stream.savePending(group, { ...before, deliveredAt: context.start, deliveries: before.deliveries + 1 }, before);
  }
  return entries;
}

function readAsGroup(context: CommandContext, args: Arguments): Reply {
  const options = readOptions("XREADGROUP", args);
  const { name } = options.group!;
  const open = (key: ByteString): { readonly stream: Stream; readonly group: Group } => {
    const stream = readStream(context, key);
    const group = stream?.group(name);
    if (stream !== undefined && group !== undefined) return { stream, group };
    throw errors.noKeyOrGroupToRead(shown(key), shown(name));
  };
  const after = options.keys.map((key, at) => {
    open(key);
    const id = options.ids[at]!;
    if (id === "$" || id === "+") throw errors.lastIdInGroup(id);
    return id === ">" ? HIGHEST_ID : parseId(id);
  });
  const found = options.keys.flatMap((key, at) => {
    // A key can occur twice, so each stream is opened after the previous one was saved.
    const { stream, group } = open(key);
    const isNew = after[at] === HIGHEST_ID;
    const { consumer } = options.group!;
    const event = stream.consumer(group, consumer) === undefined ? CONSUMER_CREATED : "xreadgroup";
    if (isNew && stream.lastEntryId <= group.lastId) {
      // Do not update a known consumer, because the change would wake the waiting clients, and their next read would wake them
      // again.
      if (event !== CONSUMER_CREATED) return [];
      stream.createConsumer(group, consumer, context.start);
      stream.save(context, key, event);
      return [];
    }
    const entries = isNew
      ? deliver(context, stream, group, options)
      : deliverAgain(context, stream, group, options, after[at]!);
    stream.save(context, key, event);
    return [[bulk(key), array(entries.map(entryReply))] as const];
  });
  return found.length === 0 ? NULL_ARRAY : { kind: "named", entries: found };
}

export const readCommands: readonly CommandDefinition[] = [
  {
    name: "STREAM.LASTIDS",
    arity: -2,
    flags: ["readonly", "no-touch"],
    keys: ALL_KEYS,
    summary:
      "Returns the last ID of each stream, and `0-0` for any other key. Replicas use it to replace `$` in an XREAD that waits.",
    isInternal: true,
    syntax: "STREAM.LASTIDS key [key ...]",
    examples: [
      { run: "XADD trips 5-1 to Utrecht", reply: '"5-1"' },
      { run: "STREAM.LASTIDS trips missing", reply: '1) "5-1"\n2) "0-0"' },
    ],
    run: (context, keys) => array(keys.map((key) => lastIdOf(context, key))),
  },
  {
    name: "XREAD",
    arity: -4,
    flags: ["readonly"],
    keys: STREAM_KEYS,
    summary:
      "Returns the entries of several streams after an ID each; null if there are none. `$` is the last ID of a stream; `+` returns its last entry.",
    syntax: "XREAD [COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]",
    examples: [
      { run: "XADD trips 5-1 to Utrecht", reply: '"5-1"' },
      {
        run: "XREAD COUNT 10 STREAMS trips 0",
        reply: '1) 1) "trips"\n   2) 1) 1) "5-1"\n         2) 1) "to"\n            2) "Utrecht"',
      },
      {
        run: "XREAD STREAMS trips +",
        reply: '1) 1) "trips"\n   2) 1) 1) "5-1"\n         2) 1) "to"\n            2) "Utrecht"',
      },
      { run: "XREAD STREAMS trips 5-1", reply: "(nil)" },
    ],
    blocks: (args) => readOptions("XREAD", args).block,
    repeatedArguments: fixLastIds,
    run: readNew,
  },
  {
    name: "XREADGROUP",
    arity: -7,
    flags: ["write"],
    keys: GROUP_KEYS,
    summary:
      "Returns entries to a consumer of a group. With the ID `>`, these are entries that no consumer has received; they stay pending until XACK, unless NOACK is given. With another ID, these are the consumer's pending entries after it.",
    syntax:
      "XREADGROUP GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key [key ...] id [id ...]",
    examples: [
      { run: "XADD trips 5-1 to Utrecht", reply: '"5-1"' },
      { run: "XGROUP CREATE trips drivers 0", reply: "OK" },
      {
        run: "XREADGROUP GROUP drivers ann STREAMS trips >",
        reply: '1) 1) "trips"\n   2) 1) 1) "5-1"\n         2) 1) "to"\n            2) "Utrecht"',
      },
      { run: "XREADGROUP GROUP drivers bob STREAMS trips >", reply: "(nil)" },
      { run: "XACK trips drivers 5-1", reply: "(integer) 1" },
    ],
    needsStreams: true,
    blocks: (args) => readOptions("XREADGROUP", args).block,
    run: readAsGroup,
  },
];
