// XINFO: the state of a stream, its groups and their consumers.
import {
  type Arguments,
  array,
  type ByteString,
  bulk,
  type CommandContext,
  type CommandDefinition,
  integer,
  integerArgument,
  NULL,
  type Reply,
  word,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { type Consumer, entryReply, type Group, readStream, type Stream, takeEntries } from "./stream.ts";
import { noSuchGroup } from "./stream-groups.ts";
import { formatId, HIGHEST_ID, LOWEST_ID } from "./stream-id.ts";
import { subcommandSyntaxError, withSubcommands } from "./subcommands.ts";

function record(fields: Readonly<Record<string, Reply>>): Reply {
  return { kind: "map", entries: Object.entries(fields).map(([name, value]) => [bulk(name), value] as const) };
}

const countOrNull = (count: number | undefined): Reply => (count === undefined ? NULL : integer(count));

function openStream(context: CommandContext, key: ByteString): Stream {
  const stream = readStream(context, key);
  if (stream === undefined) throw errors.noSuchKey();
  return stream;
}

/**
 * Returns the number of stream entries that a consumer group has not received yet. Returns undefined if deleted entries make it
 * impossible to derive that number from the stream's counters.
 */
function lagOf(stream: Stream, { lastId, entriesRead }: Group): number | undefined {
  if (stream.length === 0) return 0;
  if (lastId < stream.firstId && stream.maxDeletedId < stream.firstId) return stream.length;
  const read = entriesRead === undefined || stream.hasGap(lastId) ? stream.entriesUpTo(lastId) : entriesRead;
  return read === undefined ? undefined : stream.entriesAdded - read;
}

/**
 * The approximate number of stream entries in one node of the radix tree in which Redis stores a stream. Quorate has no such
 * tree, so XINFO estimates its node counts from this value. An estimate is enough, because tools only display the counts.
 */
const ENTRIES_PER_NODE = 100;

function streamReply(context: CommandContext, [key, ...options]: Arguments, typed: ByteString): Reply {
  const stream = openStream(context, key!);
  const [full, countOption, countWord] = options;
  const isValid = word(full) === "full" && (options.length === 1 || word(countOption) === "count");
  if (options.length > 0 && (!isValid || options.length === 2 || options.length > 3))
    throw subcommandSyntaxError("XINFO", typed);
  const nodes = Math.ceil(stream.length / ENTRIES_PER_NODE);
  const common = {
    length: integer(stream.length),
    "radix-tree-keys": integer(nodes),
    "radix-tree-nodes": integer(nodes + 1),
    "last-generated-id": bulk(formatId(stream.lastId)),
    "max-deleted-entry-id": bulk(formatId(stream.maxDeletedId)),
    "entries-added": integer(stream.entriesAdded),
    "recorded-first-entry-id": bulk(formatId(stream.firstId)),
  };
  if (full === undefined) {
    const edge = (reverse: boolean): Reply => {
      const [entry] = takeEntries(context, stream.range(LOWEST_ID, HIGHEST_ID, reverse), 1);
      return entry === undefined ? NULL : entryReply(entry);
    };
    const groups = integer(stream.groups.length);
    return record({ ...common, groups, "first-entry": edge(false), "last-entry": edge(true) });
  }
  const given = countWord === undefined ? FULL_COUNT : integerArgument(countWord);
  const count = given < 0 ? FULL_COUNT : given;
  const entries = takeEntries(context, stream.range(LOWEST_ID, HIGHEST_ID), count).map(entryReply);
  return record({
    ...common,
    entries: array(entries),
    groups: array(stream.groups.map((group) => fullGroup(context, stream, group, count))),
  });
}

const FULL_COUNT = 10;

function fullGroup({ aheadMs }: CommandContext, stream: Stream, group: Group, count: number): Reply {
  const consumers = stream.consumers(group);
  const names = new Map(consumers.map(({ name, number }) => [number, name]));
  const pending = (consumer?: Consumer): Reply => {
    const found: Reply[] = [];
    for (const { id, consumer: owner, deliveredAt, deliveries } of stream.pendingFrom(group, LOWEST_ID, consumer)) {
      const name = consumer === undefined ? [bulk(names.get(owner)!)] : [];
      found.push(array([bulk(formatId(id)), ...name, integer(deliveredAt - aheadMs), integer(deliveries)]));
      if (found.length === count) break;
    }
    return array(found);
  };
  return record({
    name: bulk(group.name),
    "last-delivered-id": bulk(formatId(group.lastId)),
    "entries-read": countOrNull(group.entriesRead),
    lag: countOrNull(lagOf(stream, group)),
    "pel-count": integer(stream.pendingCount(group)),
    pending: pending(),
    consumers: array(
      consumers.map((consumer) =>
        record({
          name: bulk(consumer.name),
          "seen-time": integer(consumer.seenAt - aheadMs),
          "active-time": integer(consumer.activeAt === 0 ? -1 : consumer.activeAt - aheadMs),
          "pel-count": integer(stream.pendingCount(group, consumer)),
          pending: pending(consumer),
        }),
      ),
    ),
  });
}

function groupsReply(context: CommandContext, [key]: Arguments): Reply {
  const stream = openStream(context, key!);
  return array(
    stream.groups.map((group) =>
      record({
        name: bulk(group.name),
        consumers: integer(stream.consumerCount(group)),
        pending: integer(stream.pendingCount(group)),
        "last-delivered-id": bulk(formatId(group.lastId)),
        "entries-read": countOrNull(group.entriesRead),
        lag: countOrNull(lagOf(stream, group)),
      }),
    ),
  );
}

function consumersReply(context: CommandContext, [key, name]: Arguments): Reply {
  const stream = openStream(context, key!);
  const group = stream.group(name!);
  if (group === undefined) throw noSuchGroup(key!, name!);
  return array(
    stream.consumers(group).map((consumer) =>
      record({
        name: bulk(consumer.name),
        pending: integer(stream.pendingCount(group, consumer)),
        idle: integer(Math.max(0, context.now - consumer.seenAt)),
        inactive: integer(consumer.activeAt === 0 ? -1 : Math.max(0, context.now - consumer.activeAt)),
      }),
    ),
  );
}

export const infoCommand: CommandDefinition = {
  name: "XINFO",
  arity: -2,
  flags: ["readonly"],
  keys: { first: 2, last: 2, step: 1 },
  summary: "Returns the state of a stream, of its consumer groups, or of the consumers of a group.",
  syntax: "XINFO <STREAM key [FULL [COUNT count]] | GROUPS key | CONSUMERS key group | HELP>",
  examples: [
    { run: "XADD trips 5-1 to Utrecht", reply: '"5-1"' },
    { run: "XGROUP CREATE trips drivers 0", reply: "OK" },
    {
      run: "XINFO GROUPS trips",
      reply:
        '1)  1) "name"\n    2) "drivers"\n    3) "consumers"\n    4) (integer) 0\n    5) "pending"\n    6) (integer) 0\n    7) "last-delivered-id"\n    8) "0-0"\n    9) "entries-read"\n   10) (nil)\n   11) "lag"\n   12) (integer) 1',
    },
  ],
  ...withSubcommands("XINFO", {
    stream: { arity: -3, help: "XINFO STREAM key [FULL [COUNT count]]: the stream.", run: streamReply },
    groups: { arity: 3, help: "XINFO GROUPS key: the consumer groups.", run: groupsReply },
    consumers: { arity: 4, help: "XINFO CONSUMERS key group: the consumers of a group.", run: consumersReply },
  }),
};
