// Stream commands. Consumer groups are in stream-groups.ts, reading from several streams is in stream-reads.ts.
import {
  type Arguments,
  array,
  type ByteString,
  bulk,
  type CommandContext,
  type CommandFamily,
  EMPTY_ARRAY,
  FIRST_KEY,
  int64,
  integer,
  integerArgument,
  NULL,
  NULL_ARRAY,
  OK,
  type Reply,
  syntaxError,
  word,
  wrongArity,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { BLOCK_ENTRIES, editStream, entryCount, entryReply, readStream, type Stream, takeEntries } from "./stream.ts";
import { deletionCommands, type Policy, policyOf, trimReferenced } from "./stream-deletion.ts";
import { groupCommands } from "./stream-groups.ts";
import {
  formatId,
  HIGHEST_ID,
  idAt,
  isSameTime,
  LOWEST_ID,
  nextId,
  parseBound,
  parseId,
  parseNewId,
  type StreamId,
} from "./stream-id.ts";
import { infoCommand } from "./stream-info.ts";
import { readCommands } from "./stream-reads.ts";

interface Trim {
  /** Returns how many of the oldest entries must be removed from the stream. */
  excess(stream: Stream): number;
  /** Returns the rank before which the policy ACKED looks for entries that it may remove. */
  end(stream: Stream): number;
  readonly policy?: Policy | undefined;
}

interface TrimOptions {
  readonly trim: Trim | undefined;
  /** Whether XADD creates the stream if it is missing. */
  readonly creates: boolean;
  /** The index of the first argument after the options. */
  readonly end: number;
}

/** The maximum number of entries that approximate trimming (`~`) removes if no LIMIT is given. */
const APPROXIMATE_MAX = 100 * BLOCK_ENTRIES;

/**
 * Parses the options of XTRIM, or those of XADD before the ID. With `~`, entries are removed only in whole groups, so that most
 * commands have nothing to remove.
 */
function trimOptions(args: Arguments, isAdd: boolean): TrimOptions {
  let trim: Trim | undefined;
  let approximate = false;
  let limit: number | undefined;
  let creates = true;
  let policy: Policy | undefined;
  let at = 0;
  for (; at < args.length; at++) {
    const option = word(args[at]);
    const left = args.length - at - 1;
    if ((option === "maxlen" || option === "minid") && left >= 1) {
      if (trim !== undefined) throw errors.maxlenAndMinid();
      approximate = left >= 2 && args[at + 1] === "~";
      if (approximate || (left >= 2 && args[at + 1] === "=")) at++;
      trim = option === "maxlen" ? toLength(args[++at]!) : toId(args[++at]!);
    } else if (option === "limit" && left >= 1) {
      limit = integerArgument(args[++at]!);
      if (limit < 0) throw errors.trimLimitNegative();
    } else if (isAdd && option === "nomkstream") creates = false;
    else if (policy === undefined && policyOf(option) !== undefined) policy = policyOf(option);
    else if (isAdd) break;
    else throw syntaxError();
  }
  if (isAdd && args[at] !== undefined && args[at] !== "*") parseNewId(args[at]!);
  if (limit !== undefined && limit > 0 && trim === undefined) throw errors.limitWithoutStrategy();
  if (!isAdd && trim === undefined) throw errors.trimWithoutStrategy();
  if (limit !== undefined && !approximate) throw errors.limitWithoutTilde();
  if (trim === undefined || !approximate) return { trim: trim && { ...trim, policy }, creates, end: at };
  const most = limit === undefined ? APPROXIMATE_MAX : limit || Infinity;
  const { excess, end } = trim;
  const inBlocks = (stream: Stream): number => stream.inWholeBlocks(Math.min(most, excess(stream)));
  return { trim: { excess: inBlocks, end, policy }, creates, end: at };
}

function toLength(arg: ByteString): Trim {
  const length = integerArgument(arg);
  if (length < 0) throw errors.trimMaxlenNegative();
  return { excess: (stream) => Math.max(0, stream.length - length), end: (stream) => stream.length };
}

function toId(arg: ByteString): Trim {
  const id = parseId(arg);
  const rank = (stream: Stream): number => stream.rank(id);
  return { excess: rank, end: rank };
}

/** Removes old entries and returns their number. */
function trimStream(context: CommandContext, key: ByteString, stream: Stream, trim: Trim): number {
  const { policy = "keepref" } = trim;
  let count = trim.excess(stream);
  if (count === 0) return 0;
  if (policy === "keepref") stream.trim(count);
  else count = trimReferenced(context, stream, policy, count, trim.end(stream));
  if (count > 0) stream.save(context, key, "xtrim");
  return count;
}

/**
 * Returns the ID for a new entry of XADD. `*` becomes the Unix time of the commit, or the successor of the last ID if that is
 * higher.
 */
function newId({ aheadMs, time }: CommandContext, { lastId }: Stream, arg: ByteString): StreamId {
  if (lastId === HIGHEST_ID) throw errors.streamExhausted();
  if (arg === "*") {
    const first = idAt(time - aheadMs);
    return first > lastId ? first : nextId(lastId)!;
  }
  const given = parseNewId(arg);
  const id = !given.isComplete && isSameTime(given.id, lastId) ? nextId(lastId)! : given.id;
  if (id <= lastId || !isSameTime(id, given.id)) throw errors.addedIdTooSmall();
  return id;
}

function rangeReply(context: CommandContext, [key, from, to, ...options]: Arguments, reverse: boolean): Reply {
  const start = parseBound(reverse ? to! : from!, "start");
  const end = parseBound(reverse ? from! : to!, "end");
  let count: number | undefined;
  for (let at = 0; at < options.length; at += 2) {
    if (word(options[at]) !== "count" || at + 1 >= options.length) throw syntaxError();
    count = Math.max(0, integerArgument(options[at + 1]!));
  }
  const stream = readStream(context, key!);
  if (stream === undefined) return EMPTY_ARRAY;
  if (count === 0) return NULL_ARRAY;
  return array(takeEntries(context, stream.range(start, end, reverse), count ?? 0).map(entryReply));
}

export const streamCommands: CommandFamily = {
  name: "stream",
  title: "Streams",
  commands: [
    ...readCommands,
    ...groupCommands,
    ...deletionCommands,
    infoCommand,
    {
      name: "XADD",
      arity: -5,
      flags: ["write", "grows", "fast"],
      keys: FIRST_KEY,
      summary:
        "Adds an entry with fields and values to a stream and returns its ID. `*` makes an ID from the time of the commit, `ms-*` only the sequence number. MAXLEN and MINID remove the oldest entries, as XTRIM does.",
      syntax:
        "XADD key [NOMKSTREAM] [KEEPREF | DELREF | ACKED] [<MAXLEN | MINID> [= | ~] threshold [LIMIT count]] <* | id> field value [field value ...]",
      examples: [
        { run: "XADD trips * from Delft to Utrecht", reply: '"1000000-0"' },
        { run: "XADD trips MAXLEN 1 * from Leiden", reply: '"1000000-1"' },
        { run: "XRANGE trips - +", reply: '1) 1) "1000000-1"\n   2) 1) "from"\n      2) "Leiden"' },
      ],
      run(context, [key, ...args]) {
        const { trim, creates, end } = trimOptions(args, true);
        const words = args.slice(end + 1);
        if (words.length === 0 || words.length % 2 !== 0) throw wrongArity("XADD");
        const idWord = args[end]!;
        if (idWord !== "*" && !idWord.endsWith("-*") && parseId(idWord) === LOWEST_ID) throw errors.addedIdZero();
        if (!creates && context.keys.readAs(key!, "stream") === undefined) return NULL;
        const stream = editStream(context, key!);
        const id = newId(context, stream, idWord);
        stream.append(id, words);
        stream.save(context, key!, "xadd");
        if (trim !== undefined) trimStream(context, key!, stream, trim);
        return bulk(formatId(id));
      },
    },
    {
      name: "XDEL",
      arity: -3,
      flags: ["write", "fast"],
      keys: FIRST_KEY,
      summary: "Removes entries from a stream and returns how many existed. An empty stream keeps its key.",
      syntax: "XDEL key id [id ...]",
      examples: [
        { run: "XADD trips 5-1 to Utrecht", reply: '"5-1"' },
        { run: "XDEL trips 5-1 6-1", reply: "(integer) 1" },
        { run: "EXISTS trips", reply: "(integer) 1" },
      ],
      run(context, [key, ...args]) {
        const stream = readStream(context, key!);
        if (stream === undefined) return integer(0);
        const deleted = args.map((id) => parseId(id)).filter((id) => stream.delete(id)).length;
        if (deleted > 0) stream.save(context, key!, "xdel");
        return integer(deleted);
      },
    },
    {
      name: "XLEN",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: FIRST_KEY,
      summary: "Returns the number of entries of a stream.",
      syntax: "XLEN key",
      examples: [
        { run: "XADD trips 5-1 to Utrecht", reply: '"5-1"' },
        { run: "XLEN trips", reply: "(integer) 1" },
      ],
      run: (context, [key]) => integer(readStream(context, key!)?.length ?? 0),
    },
    {
      name: "XRANGE",
      arity: -4,
      flags: ["readonly"],
      keys: FIRST_KEY,
      summary:
        "Returns the entries between two IDs. The prefix `(` excludes a bound; `-` and `+` are the lowest and the highest ID.",
      syntax: "XRANGE key start end [COUNT count]",
      examples: [
        { run: "XADD trips 5-1 to Utrecht", reply: '"5-1"' },
        { run: "XADD trips 6-1 to Delft", reply: '"6-1"' },
        { run: "XRANGE trips (5-1 +", reply: '1) 1) "6-1"\n   2) 1) "to"\n      2) "Delft"' },
      ],
      run: (context, args) => rangeReply(context, args, false),
    },
    {
      name: "XREVRANGE",
      arity: -4,
      flags: ["readonly"],
      keys: FIRST_KEY,
      summary: "Returns the entries between two IDs in reverse order. The higher bound comes first.",
      syntax: "XREVRANGE key end start [COUNT count]",
      examples: [
        { run: "XADD trips 5-1 to Utrecht", reply: '"5-1"' },
        { run: "XADD trips 6-1 to Delft", reply: '"6-1"' },
        { run: "XREVRANGE trips + - COUNT 1", reply: '1) 1) "6-1"\n   2) 1) "to"\n      2) "Delft"' },
      ],
      run: (context, args) => rangeReply(context, args, true),
    },
    {
      name: "XSETID",
      arity: -3,
      flags: ["write", "grows", "fast"],
      keys: FIRST_KEY,
      summary: "Sets the last ID of a stream. New entries get higher IDs.",
      syntax: "XSETID key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-id]",
      examples: [
        { run: "XADD trips 5-1 to Utrecht", reply: '"5-1"' },
        { run: "XSETID trips 90-0", reply: "OK" },
        { run: "XADD trips 90-* to Delft", reply: '"90-1"' },
      ],
      run(context, [key, idWord, ...options]) {
        const id = parseId(idWord!);
        const { added, deleted } = setIdOptions(options, id);
        const stream = readStream(context, key!);
        if (stream === undefined) throw errors.noSuchKey();
        if (id < stream.maxDeletedId) throw errors.setIdBelowCurrentDeleted();
        if (stream.length > 0 && id < stream.lastEntryId) throw errors.setIdBelowTop();
        if (stream.length > 0 && added !== undefined && added < stream.length) throw errors.entriesAddedBelowLength();
        stream.lastId = id;
        stream.entriesAdded = added ?? stream.entriesAdded;
        if (deleted !== LOWEST_ID) stream.maxDeletedId = deleted;
        stream.save(context, key!, "xsetid");
        return OK;
      },
    },
    {
      name: "XTRIM",
      arity: -4,
      flags: ["write"],
      keys: FIRST_KEY,
      summary:
        "Removes the oldest entries until MAXLEN are left, or those before the ID MINID, and returns their number. LIMIT is the highest number to remove; it requires `~`. KEEPREF, DELREF and ACKED are those of XDELEX.",
      syntax: "XTRIM key <MAXLEN | MINID> [= | ~] threshold [LIMIT count] [KEEPREF | DELREF | ACKED]",
      examples: [
        { run: "XADD trips 5-1 to Utrecht", reply: '"5-1"' },
        { run: "XADD trips 6-1 to Delft", reply: '"6-1"' },
        { run: "XTRIM trips MAXLEN 1", reply: "(integer) 1" },
        { run: "XTRIM trips MINID 7", reply: "(integer) 1" },
      ],
      run(context, [key, ...args]) {
        const { trim } = trimOptions(args, false);
        const stream = readStream(context, key!);
        return integer(stream === undefined ? 0 : trimStream(context, key!, stream, trim!));
      },
    },
  ],
};

interface SetIdOptions {
  readonly added: number | undefined;
  readonly deleted: StreamId;
}

function setIdOptions(args: Arguments, id: StreamId): SetIdOptions {
  let added: number | undefined;
  let deleted = LOWEST_ID;
  for (let at = 0; at < args.length; at += 2) {
    const value = args[at + 1];
    if (value === undefined) throw syntaxError();
    if (word(args[at]) === "entriesadded") {
      if (int64(value) < 0n) throw errors.entriesAddedNegative();
      added = entryCount(value);
    } else if (word(args[at]) === "maxdeletedid") {
      deleted = parseId(value);
      if (id < deleted) throw errors.setIdBelowDeleted();
    } else throw syntaxError();
  }
  return { added, deleted };
}
