// Consumer groups of streams. XREADGROUP is in stream-reads.ts.
//
// Idle times are measured in log time, and start at the later of log time and the command's timestamp, so that no entry
// is claimed early.
import type { Millis } from "@quorate/core";
import {
  type Arguments,
  array,
  type ByteString,
  bulk,
  type CommandContext,
  type CommandDefinition,
  type DeclaredError,
  EMPTY_ARRAY,
  FIRST_KEY,
  int64,
  integer,
  integerArgument,
  NULL,
  NULL_ARRAY,
  OK,
  type Reply,
  rangedInteger,
  shown,
  syntaxError,
  word,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import {
  CONSUMER_CREATED,
  type Consumer,
  editStream,
  entryCount,
  entryReply,
  type Group,
  type Pending,
  readStream,
  type Stream,
  takeEntries,
} from "./stream.ts";
import {
  findId,
  formatId,
  HIGHEST_ID,
  LOWEST_ID,
  nextId,
  parseBound,
  parseId,
  parseIdOrEdge,
  type StreamId,
} from "./stream-id.ts";
import { subcommandSyntaxError, withSubcommands } from "./subcommands.ts";

interface OpenGroup {
  readonly stream: Stream;
  readonly group: Group;
}

function openGroup(context: CommandContext, key: ByteString, name: ByteString): OpenGroup {
  const stream = readStream(context, key);
  const group = stream?.group(name);
  if (stream !== undefined && group !== undefined) return { stream, group };
  throw errors.noKeyOrGroup(shown(key), shown(name));
}

/**
 * Returns a stream and one of its consumer groups, for a subcommand of XGROUP. If either is missing, it throws the error that
 * XGROUP has for this case.
 */
function openForChange(context: CommandContext, key: ByteString, name: ByteString): OpenGroup {
  const stream = readStream(context, key);
  if (stream === undefined) throw errors.groupNeedsStream();
  const group = stream.group(name);
  if (group === undefined) throw noSuchGroup(key, name);
  return { stream, group };
}

export const noSuchGroup = (key: ByteString, name: ByteString): DeclaredError =>
  errors.noSuchGroup(shown(name), shown(key));

interface GroupOptions {
  readonly creates: boolean;
  readonly entriesRead: number | undefined;
}

function groupOptions(args: Arguments, typed: ByteString): GroupOptions {
  let creates = false;
  let entriesRead: number | undefined;
  for (let at = 0; at < args.length; at++) {
    const option = word(args[at]);
    if (word(typed) === "create" && option === "mkstream") creates = true;
    else if (option === "entriesread" && at + 1 < args.length) {
      const count = int64(args[++at]!);
      if (count < -1n) throw errors.entriesRead();
      entriesRead = count < 0n ? undefined : entryCount(args[at]!);
    } else throw subcommandSyntaxError("XGROUP", typed);
  }
  return { creates, entriesRead };
}

function createGroup(context: CommandContext, [key, name, idWord, ...args]: Arguments, typed: ByteString): Reply {
  const { creates, entriesRead } = groupOptions(args, typed);
  if (!creates && context.keys.readAs(key!, "stream") === undefined) throw errors.groupNeedsStream();
  const stream = editStream(context, key!);
  if (args.length > 3) throw subcommandSyntaxError("XGROUP", typed);
  const id = idWord === "$" ? stream.lastId : parseId(idWord!);
  if (stream.group(name!) !== undefined) throw errors.busyGroup();
  stream.createGroup(name!, id, entriesRead);
  stream.save(context, key!, "xgroup-create");
  return OK;
}

function moveGroup(context: CommandContext, [key, name, idWord, ...args]: Arguments, typed: ByteString): Reply {
  const { entriesRead } = groupOptions(args, typed);
  const { stream, group } = openForChange(context, key!, name!);
  if (args.length > 2) throw subcommandSyntaxError("XGROUP", typed);
  stream.saveGroup({ ...group, lastId: idWord === "$" ? stream.lastId : parseIdOrEdge(idWord!), entriesRead });
  stream.save(context, key!, "xgroup-setid");
  return OK;
}

function deleteGroup(context: CommandContext, [key, name]: Arguments): Reply {
  const stream = readStream(context, key!);
  if (stream === undefined) throw errors.groupNeedsStream();
  const group = stream.group(name!);
  if (group === undefined) return integer(0);
  stream.deleteGroup(group);
  stream.save(context, key!, "xgroup-destroy");
  return integer(1);
}

function createConsumer(context: CommandContext, [key, groupName, name]: Arguments): Reply {
  const { stream, group } = openForChange(context, key!, groupName!);
  if (stream.consumer(group, name!) !== undefined) return integer(0);
  stream.createConsumer(group, name!, context.start);
  stream.save(context, key!, CONSUMER_CREATED);
  return integer(1);
}

function deleteConsumer(context: CommandContext, [key, groupName, name]: Arguments): Reply {
  const { stream, group } = openForChange(context, key!, groupName!);
  const consumer = stream.consumer(group, name!);
  if (consumer === undefined) return integer(0);
  const pending = stream.pendingCount(group, consumer);
  stream.deleteConsumer(group, consumer);
  stream.save(context, key!, "xgroup-delconsumer");
  return integer(pending);
}

/** The reply of XPENDING without a range. */
function pendingSummary({ stream, group }: OpenGroup): Reply {
  const count = stream.pendingCount(group);
  if (count === 0) return array([integer(0), NULL, NULL, NULL_ARRAY]);
  const consumers = stream
    .consumers(group)
    .map((consumer) => ({ name: consumer.name, pending: stream.pendingCount(group, consumer) }))
    .filter(({ pending }) => pending > 0);
  return array([
    integer(count),
    bulk(formatId(stream.nextPending(group, LOWEST_ID)!.id)),
    bulk(formatId(stream.lastPendingId(group)!)),
    array(consumers.map(({ name, pending }) => array([bulk(name), bulk(String(pending))]))),
  ]);
}

function pendingReply(context: CommandContext, [key, groupName, ...args]: Arguments): Reply {
  if (args.length === 0) return pendingSummary(openGroup(context, key!, groupName!));
  if (args.length < 3 || args.length > 6) throw syntaxError();
  const isIdle = word(args[0]) === "idle";
  const minIdle = isIdle ? integerArgument(args[1]!) : 0;
  if (isIdle && args.length < 5) throw syntaxError();
  const [from, to, countWord, consumerName] = isIdle ? args.slice(2) : args;
  let left = Math.max(0, integerArgument(countWord!));
  const start = parseBound(from!, "start");
  const end = parseBound(to!, "end");
  const { stream, group } = openGroup(context, key!, groupName!);
  const consumer = consumerName === undefined ? undefined : stream.consumer(group, consumerName);
  if (consumerName !== undefined && consumer === undefined) return EMPTY_ARRAY;
  const found: Reply[] = [];
  const names = new Map<number, ByteString>();
  for (const { id, consumer: number, deliveredAt, deliveries } of stream.pendingFrom(group, start, consumer)) {
    if (left === 0 || id > end) break;
    const idle = context.now - deliveredAt;
    if (minIdle !== 0 && idle < minIdle) continue;
    const name = names.get(number) ?? stream.consumerOf(group, number).name;
    names.set(number, name);
    found.push(array([bulk(formatId(id)), bulk(name), integer(Math.max(0, idle)), integer(deliveries)]));
    left--;
  }
  return array(found);
}

interface ClaimOptions {
  readonly deliveredAt: Millis;
  /** The delivery count that RETRYCOUNT sets. If undefined, the count increases by one, except with JUSTID. */
  readonly deliveries: number | undefined;
  readonly lastId: StreamId;
  readonly force: boolean;
  readonly justId: boolean;
  /** Whether an entry may be pending although the stream no longer has it. An import needs this to copy such a group. */
  readonly keepsDeleted?: boolean;
}

function claimOptions({ aheadMs, start }: CommandContext, args: Arguments): ClaimOptions {
  let deliveredAt = -1;
  let deliveries = -1;
  let lastId = LOWEST_ID;
  let force = false;
  let justId = false;
  let keepsDeleted = false;
  for (let at = 0; at < args.length; at++) {
    const option = word(args[at]);
    const value = args[at + 1];
    const number = (): number => integerArgument(value!, () => errors.claimOptionValue(option.toUpperCase()));
    if (option === "force") force = true;
    else if (option === "justid") justId = true;
    else if (option === "keepref") justId = keepsDeleted = true;
    else if (value === undefined) throw errors.claimOption(shown(args[at]!));
    else {
      if (option === "idle") deliveredAt = start - number();
      else if (option === "time") deliveredAt = number() + aheadMs;
      else if (option === "retrycount") deliveries = Math.min(number(), Number.MAX_SAFE_INTEGER);
      else if (option === "lastid") lastId = parseId(value);
      else throw errors.claimOption(shown(args[at]!));
      at++;
    }
  }
  return {
    deliveredAt: deliveredAt < 0 || deliveredAt > start ? start : deliveredAt,
    deliveries: deliveries < 0 ? undefined : deliveries,
    lastId,
    force,
    justId,
    keepsDeleted,
  };
}

/**
 * The shared logic of XCLAIM and XAUTOCLAIM, which transfer pending entries to a consumer. It creates the consumer if the group
 * lacks it.
 */
class Claimer {
  readonly claimed: StreamId[] = [];
  /**
   * The IDs that were removed from the group's list of pending entries instead of being claimed, because the stream no longer
   * contains these entries.
   */
  readonly deleted: StreamId[] = [];
  readonly #context: CommandContext;
  readonly #open: OpenGroup;
  readonly #name: ByteString;
  readonly #minIdle: number;
  readonly #options: ClaimOptions;
  /** Whether the consumer was created by this command. */
  readonly isNew: boolean;
  #consumer: Consumer | undefined;

  constructor(context: CommandContext, open: OpenGroup, name: ByteString, minIdle: number, options: ClaimOptions) {
    this.#context = context;
    this.#open = open;
    this.#name = name;
    this.#minIdle = minIdle;
    this.#options = options;
    this.isNew = open.stream.consumer(open.group, name) === undefined;
    if (this.isNew) open.stream.createConsumer(open.group, name, context.start);
  }

  claim(id: StreamId, before: Pending | undefined): void {
    const { stream, group } = this.#open;
    const { deliveredAt, deliveries, force, justId, keepsDeleted = false } = this.#options;
    if (!keepsDeleted && !stream.has(id)) {
      if (before === undefined) return;
      stream.deletePending(group, before);
      this.deleted.push(id);
      return;
    }
    if (before === undefined && !force) return;
    if (before !== undefined && this.#minIdle > 0 && this.#context.time - before.deliveredAt < this.#minIdle) return;
    this.#consumer ??= stream.seeConsumer(group, this.#name, this.#context.start, true);
    const counted = deliveries ?? (before?.deliveries ?? 1) + (justId ? 0 : 1);
    stream.savePending(group, { id, consumer: this.#consumer.number, deliveredAt, deliveries: counted }, before);
    this.claimed.push(id);
  }

  get hasChanges(): boolean {
    return this.isNew || this.claimed.length + this.deleted.length > 0;
  }

  reply(): Reply {
    if (this.#options.justId) return array(this.claimed.map((id) => bulk(formatId(id))));
    const entries = this.claimed.map((id) => this.#open.stream.entry(id)!);
    return array(takeEntries(this.#context, entries, 0).map(entryReply));
  }
}

function minIdleOf(arg: ByteString, name: string): number {
  return Math.max(
    0,
    integerArgument(arg, () => errors.minIdleTime(name)),
  );
}

function claim(context: CommandContext, [key, groupName, name, idleWord, ...args]: Arguments): Reply {
  const open = openGroup(context, key!, groupName!);
  const { stream, group } = open;
  const minIdle = minIdleOf(idleWord!, "XCLAIM");
  const ids: StreamId[] = [];
  for (const arg of args) {
    const id = findId(arg);
    if (id === undefined) break;
    ids.push(id);
  }
  const options = claimOptions(context, args.slice(ids.length));
  const claimer = new Claimer(context, open, name!, minIdle, options);
  for (const id of ids) claimer.claim(id, stream.pending(group, id));
  const moves = options.lastId > group.lastId;
  if (moves) stream.saveGroup({ ...group, lastId: options.lastId });
  if (moves || claimer.hasChanges) stream.save(context, key!, claimer.isNew ? CONSUMER_CREATED : "xclaim");
  return claimer.reply();
}

const CLAIM_COUNT = 100;
const CLAIM_COUNT_MAX = 2 ** 59;
/** XAUTOCLAIM examines this many pending entries for each one that it may claim. */
const ATTEMPTS = 10;

function autoClaim(context: CommandContext, [key, groupName, name, idleWord, from, ...args]: Arguments): Reply {
  const minIdle = minIdleOf(idleWord!, "XAUTOCLAIM");
  const start = parseBound(from!, "start");
  let count = CLAIM_COUNT;
  let justId = false;
  for (let at = 0; at < args.length; at++) {
    const option = word(args[at]);
    if (option === "count" && at + 1 < args.length)
      count = rangedInteger(args[++at]!, 1, CLAIM_COUNT_MAX, errors.countNotAboveZero);
    else if (option === "justid") justId = true;
    else throw syntaxError();
  }
  const open = openGroup(context, key!, groupName!);
  const { stream, group } = open;
  const options = { deliveredAt: context.start, deliveries: undefined, lastId: LOWEST_ID, force: false, justId };
  const claimer = new Claimer(context, open, name!, minIdle, options);
  let pending = stream.nextPending(group, start);
  for (let attempts = ATTEMPTS * count; attempts > 0 && pending !== undefined; attempts--) {
    if (claimer.claimed.length + claimer.deleted.length === count) break;
    claimer.claim(pending.id, pending);
    pending = pending.id === HIGHEST_ID ? undefined : stream.nextPending(group, nextId(pending.id)!);
  }
  if (claimer.hasChanges) stream.save(context, key!, claimer.isNew ? CONSUMER_CREATED : "xautoclaim");
  return array([
    bulk(formatId(pending?.id ?? LOWEST_ID)),
    claimer.reply(),
    array(claimer.deleted.map((id) => bulk(formatId(id)))),
  ]);
}

const GROUP_EXAMPLE = [
  { run: "XADD trips 5-1 to Utrecht", reply: '"5-1"' },
  { run: "XGROUP CREATE trips drivers 0", reply: "OK" },
  {
    run: "XREADGROUP GROUP drivers ann STREAMS trips >",
    reply: '1) 1) "trips"\n   2) 1) 1) "5-1"\n         2) 1) "to"\n            2) "Utrecht"',
  },
];

export const groupCommands: readonly CommandDefinition[] = [
  {
    name: "XACK",
    arity: -4,
    flags: ["write", "fast"],
    keys: FIRST_KEY,
    summary: "Removes entries from the pending entries of a group and returns how many were pending.",
    syntax: "XACK key group id [id ...]",
    examples: [...GROUP_EXAMPLE, { run: "XACK trips drivers 5-1 6-1", reply: "(integer) 1" }],
    run(context, [key, groupName, ...args]) {
      const stream = readStream(context, key!);
      const group = stream?.group(groupName!);
      if (stream === undefined || group === undefined) return integer(0);
      let acknowledged = 0;
      for (const id of args.map((arg) => parseId(arg))) {
        const pending = stream.pending(group, id);
        if (pending === undefined) continue;
        stream.deletePending(group, pending);
        acknowledged++;
      }
      if (acknowledged > 0) stream.save(context, key!, "xack");
      return integer(acknowledged);
    },
  },
  {
    name: "XAUTOCLAIM",
    arity: -6,
    flags: ["write", "fast"],
    keys: FIRST_KEY,
    summary:
      "Gives pending entries that are idle for some time to a consumer. Returns the ID for the next call (0-0 at the end), the entries, and the IDs of pending entries that no longer exist.",
    syntax: "XAUTOCLAIM key group consumer min-idle-milliseconds start [COUNT count] [JUSTID]",
    examples: [
      ...GROUP_EXAMPLE,
      { run: "XAUTOCLAIM trips drivers bob 0 - JUSTID", reply: '1) "0-0"\n2) 1) "5-1"\n3) (empty array)' },
    ],
    run: autoClaim,
  },
  {
    name: "XCLAIM",
    arity: -6,
    flags: ["write", "fast"],
    keys: FIRST_KEY,
    summary:
      "Gives pending entries that are idle for some time to a consumer and returns them. FORCE also takes entries that are not pending. KEEPREF, which Redis lacks, implies JUSTID and also takes entries that were deleted from the stream.",
    syntax:
      "XCLAIM key group consumer min-idle-milliseconds id [id ...] [IDLE milliseconds] [TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [KEEPREF] [LASTID id]",
    examples: [
      ...GROUP_EXAMPLE,
      { run: "XCLAIM trips drivers bob 60000 5-1", reply: "(empty array)" },
      { run: "XCLAIM trips drivers bob 0 5-1 JUSTID", reply: '1) "5-1"' },
    ],
    run: claim,
  },
  {
    name: "XGROUP",
    arity: -2,
    flags: ["write", "grows"],
    keys: { first: 2, last: 2, step: 1 },
    onlyRemoves: ([subcommand]) => ["destroy", "delconsumer"].includes(word(subcommand)),
    summary:
      "Creates, moves and removes consumer groups and their consumers. A group starts after the given ID; `$` is the last one.",
    syntax:
      "XGROUP <CREATE key group id [MKSTREAM] [ENTRIESREAD count] | SETID key group id [ENTRIESREAD count] | DESTROY key group | CREATECONSUMER key group consumer | DELCONSUMER key group consumer | HELP>",
    examples: [
      { run: "XGROUP CREATE trips drivers $ MKSTREAM", reply: "OK" },
      { run: "XGROUP CREATECONSUMER trips drivers ann", reply: "(integer) 1" },
      { run: "XGROUP DELCONSUMER trips drivers ann", reply: "(integer) 0" },
      { run: "XGROUP DESTROY trips drivers", reply: "(integer) 1" },
    ],
    ...withSubcommands("XGROUP", {
      create: {
        arity: -5,
        help: "XGROUP CREATE key group id [MKSTREAM] [ENTRIESREAD count]: a group that starts after the ID.",
        run: createGroup,
      },
      setid: {
        arity: -5,
        help: "XGROUP SETID key group id [ENTRIESREAD count]: the last entry that the group has received.",
        run: moveGroup,
      },
      destroy: { arity: 4, help: "XGROUP DESTROY key group: remove a group.", run: deleteGroup },
      createconsumer: { arity: 5, help: "XGROUP CREATECONSUMER key group consumer.", run: createConsumer },
      delconsumer: {
        arity: 5,
        help: "XGROUP DELCONSUMER key group consumer: remove a consumer and its pending entries.",
        run: deleteConsumer,
      },
    }),
  },
  {
    name: "XPENDING",
    arity: -3,
    flags: ["readonly"],
    keys: FIRST_KEY,
    summary:
      "Returns the number of pending entries of a group, the lowest and highest ID, and the number for each consumer. With a range: ID, consumer, idle milliseconds and deliveries of each entry.",
    syntax: "XPENDING key group [[IDLE min-idle-milliseconds] start end count [consumer]]",
    examples: [
      ...GROUP_EXAMPLE,
      {
        run: "XPENDING trips drivers",
        reply: '1) (integer) 1\n2) "5-1"\n3) "5-1"\n4) 1) 1) "ann"\n      2) "1"',
      },
      {
        run: "XPENDING trips drivers - + 10",
        reply: '1) 1) "5-1"\n   2) "ann"\n   3) (integer) 0\n   4) (integer) 1',
      },
    ],
    run: pendingReply,
  },
];
