// The feed for the replicas of Redis: the changes of databases 0 to 15 and of the functions, as the bytes that a Redis primary sends.
//
// It exists only while it has a reader. Each database then has a passive change capture, so the feed cannot make a write fail. All
// captures emit their records under the id of the one in database 0, which keeps them in order. The bytes are stored in records and not in a
// key, because FLUSHALL and the clients must not see them. If a change is too large to record, the feed has a gap, and its readers
// start again.
//
//   r reader          the end of the reader's lease, and the offset from which it still needs the bytes
//   b feed offset     bytes
import {
  array,
  type ByteString,
  bulk,
  type CaptureChange,
  type CaptureHooks,
  type ChangeRecord,
  type CommandContext,
  type CommandFamily,
  DATABASES,
  type DeadlineKind,
  type DerivedIndex,
  integer,
  joined,
  type KeyEntry,
  keyBytes,
  NO_KEYS,
  OK,
  type Reply,
  rangedInteger,
  readU48,
  type TreeEdit,
  U48_MAX,
  u48,
} from "@quorate/machine";
import { Stream } from "../commands/stream.ts";
import { formatId } from "../commands/stream-id.ts";
import { errors } from "../errors.ts";
import { dumpOf } from "../rdb/encode.ts";
import { encodeCommand } from "../resp.ts";
import { isSyncCapture, MODULE, SYNC_NAME, unixTimeOf } from "./feed.ts";
import { isBookkeeping, RESET } from "./format.ts";
import { isRecorded, KeyWriter } from "./key-writer.ts";

const RECORDS = { name: "redis.sync" };
const LEASE = "redis.sync";
/** How long the feed keeps a reader that does not renew its lease, for example because its replica has crashed. */
const LEASE_MS = 30_000;
const READERS_MAX = 64;
const READER = /^[0-9a-f]{1,40}$/;
/** The most bytes that the feed keeps for a slow reader. */
const BYTES_MAX = 2 ** 30;
const CHUNK_BYTES = 128 * 1024;
/** The records that a commit may remove, and their size, in addition to twice the bytes that it adds. */
const TRIM = { limit: 16, bytesMax: 1024 * 1024 };
/** The size of the largest stream that is recorded as a whole. */
const STREAM_BYTES_MAX = 16 * 1024 * 1024;

/** The state of a capture. Only that of database 0 has offsets. */
interface SyncState {
  /** The id of the capture of database 0. */
  readonly feed: number;
  /** The offset of the first stored byte. */
  readonly oldest: number;
  /** The lowest offset from which a reader may continue. */
  readonly start: number;
  readonly end: number;
  /** 1 if the last bytes are inside a transaction. */
  readonly isOpen: number;
}

const pack = ({ feed, oldest, start, end, isOpen }: SyncState): ByteString =>
  [feed, oldest, start, end, isOpen].map(u48).join("");

function stateOf({ id, state = "" }: DerivedIndex): SyncState {
  const at = (field: number): number => readU48(state, 6 * field);
  return { feed: at(0) || id, oldest: at(1), start: at(2), end: at(3), isOpen: at(4) };
}

const captureOf = ({ derivedIndexes }: CommandContext): DerivedIndex | undefined =>
  derivedIndexes.all.find(isSyncCapture);
const bytesPrefix = (feed: number): ByteString => `b${u48(feed)}`;

/** Whether the feed has a reader. It is always false for a tenant. */
export const hasSyncReaders = (context: CommandContext): boolean => captureOf(context) !== undefined;

/** Returns the offset after the last byte of the feed; 0 if there is no feed. Database 0 must be selected. */
export function syncOffset(context: CommandContext): number {
  const capture = captureOf(context);
  return capture === undefined ? 0 : stateOf(capture).end;
}

function add(
  { databases, derivedIndexes }: CommandContext,
  capture: DerivedIndex,
  words: readonly ByteString[],
): number {
  const feed = { ...capture, id: readU48(capture.state!, 0) || capture.id };
  return derivedIndexes.addChangeRecord(feed, [String(databases.selected), ...words]);
}

/** Sends a command that changes no key, such as FUNCTION LOAD, to the readers. It does nothing for a tenant. */
export function sendToReplicas(context: CommandContext, words: readonly ByteString[]): void {
  const capture = captureOf(context);
  if (capture !== undefined) add(context, capture, words);
}

function onChange(context: CommandContext, capture: DerivedIndex, change: CaptureChange | undefined): number {
  // After SWAPDB, the database has keys that the readers have elsewhere.
  if (change === undefined) return add(context, capture, context.keys.count === 0 ? ["FLUSHDB", "ASYNC"] : [RESET]);
  const { key, before, entry, edits, kind } = change;
  if (isBookkeeping(key) || !(isRecorded(before) || isRecorded(entry))) return 0;
  const writer = new KeyWriter(context, key, { hasExpiries: true, add: (words) => add(context, capture, words) });
  if (!isRecorded(entry)) writer.write("DEL");
  // A replica of Redis does not expire keys itself, so it never lacks the key that an edit needs.
  else if (kind === "expiry" || (edits !== undefined && writer.canWrite(entry, edits, true))) {
    if (kind !== "expiry") writer.writeEdits(entry, edits!, undefined);
    const steps = entry.type === "stream" ? writeGroups(context, capture, change, entry) : 0;
    // The edits may empty the key for a moment, which removes its expiry.
    if (entry.expireAt !== 0) writer.writeExpiry(entry);
    else if (before!.expireAt !== 0) writer.write("PERSIST");
    return writer.steps + steps;
  } else if (entry.type === "stream") return restoreStream(context, capture, key, entry);
  else {
    if (isRecorded(before) && entry.type !== "string") writer.write("DEL");
    writer.writeWhole(entry);
  }
  return writer.steps;
}

/** Records a whole stream. Only a dump can have a pending entry that was deleted from the stream. */
function restoreStream(context: CommandContext, capture: DerivedIndex, key: ByteString, entry: KeyEntry): number {
  if (keyBytes(key, entry) > STREAM_BYTES_MAX) return add(context, capture, [RESET]);
  const at = entry.expireAt === 0 ? 0 : Math.max(1, unixTimeOf(context, entry.expireAt));
  return add(context, capture, ["RESTORE", key, String(at), dumpOf(context, entry), "REPLACE", "ABSTTL"]);
}

/** Records the changes of a stream's counters and consumer groups. */
function writeGroups(context: CommandContext, capture: DerivedIndex, change: CaptureChange, entry: KeyEntry): number {
  const { key, edits = [], event } = change;
  if (event !== "xsetid" && !edits.some(({ kind }) => kind === "command")) return 0;
  const stream = new Stream(context.keys.open(entry), context.meter);
  if (event === "xsetid") {
    const counts = ["ENTRIESADDED", String(stream.entriesAdded), "MAXDELETEDID", formatId(stream.maxDeletedId)];
    return add(context, capture, ["XSETID", key, formatId(stream.lastId), ...counts]);
  }
  let steps = 0;
  for (const edit of edits) {
    if (edit.kind !== "command") continue;
    const words = groupCommand(context, stream, key, edit);
    if (words === undefined) return steps + restoreStream(context, capture, key, entry);
    steps += add(context, capture, words);
  }
  return steps;
}

/** Returns the command for a change that `Stream` has noted, or undefined if Redis has none. */
function groupCommand(
  context: CommandContext,
  stream: Stream,
  key: ByteString,
  { words: [change = "", name = "", subject = ""] }: Extract<TreeEdit, { readonly kind: "command" }>,
): readonly ByteString[] | undefined {
  if (change === "CREATE") return ["XGROUP", change, key, name, "0"];
  if (change === "DESTROY") return ["XGROUP", change, key, name];
  if (change !== "SETID" && change !== "PENDING") return ["XGROUP", change, key, name, subject];
  const group = stream.group(name)!;
  if (change === "SETID")
    return ["XGROUP", change, key, name, formatId(group.lastId), "ENTRIESREAD", String(group.entriesRead ?? -1)];
  const pending = stream.pending(group, subject);
  if (pending === undefined) return ["XACK", key, name, formatId(subject)];
  if (!stream.has(subject)) return undefined;
  const owner = stream.consumerOf(group, pending.consumer).name;
  const state = ["TIME", String(unixTimeOf(context, pending.deliveredAt)), "RETRYCOUNT", String(pending.deliveries)];
  return ["XCLAIM", key, name, owner, "0", formatId(subject), ...state, "FORCE", "JUSTID"];
}

const MULTI = encodeCommand(["MULTI"]);
const EXEC = encodeCommand(["EXEC"]);

function onChangeRecords(
  context: CommandContext,
  capture: DerivedIndex,
  changeRecords: readonly ChangeRecord[],
  next: ChangeRecord | undefined,
): void {
  const records = context.records(RECORDS);
  const before = stateOf(capture);
  let { start, end, isOpen } = before;
  let chunk = "";
  let selected = "";
  const store = (): void => {
    records.put(bytesPrefix(before.feed) + u48(end), joined(chunk));
    end += chunk.length;
    // A reader can begin at each record.
    [chunk, selected] = ["", ""];
  };
  for (let at = 0; at < changeRecords.length; at++) {
    const { transaction, words } = changeRecords[at]!;
    const isLast = (changeRecords[at + 1] ?? next)?.transaction !== transaction;
    if (words[0] !== selected) chunk += encodeCommand(["SELECT", (selected = words[0]!)]);
    if (isOpen === 0 && !isLast) chunk += MULTI;
    chunk += encodeCommand(words.slice(1));
    if (isOpen === 1 && isLast) chunk += EXEC;
    isOpen = isLast ? 0 : 1;
    if (words[1] === RESET) start = end + chunk.length;
    if (chunk.length >= CHUNK_BYTES || at === changeRecords.length - 1) store();
  }
  start = Math.max(start, end - BYTES_MAX);
  const oldest = trim(context, { ...before, start }, 2 * (end - before.end));
  context.derivedIndexes.keep(capture, pack({ ...before, oldest, start, end, isOpen }));
}

/** Removes some of the bytes that no reader can ask for, and returns the offset of the first byte that stays. */
function trim(context: CommandContext, { feed, oldest, start }: SyncState, extraBytes: number): number {
  if (oldest >= start) return oldest;
  const records = context.records(RECORDS);
  const prefix = bytesPrefix(feed);
  const limit = TRIM.limit + Math.floor(extraBytes / CHUNK_BYTES);
  const range = { from: prefix + u48(oldest), to: prefix + u48(start), limit, bytesMax: TRIM.bytesMax + extraBytes };
  let offset = oldest;
  for (const [key, { length }] of records.range(range)) {
    records.delete(key);
    offset += length;
  }
  return offset;
}

export const syncHooks: CaptureHooks = {
  onChange,
  onOverflow: (context, capture) => add(context, capture, [RESET]),
  nextWork: () => undefined,
  onChangeRecords,
  countsOf: () => ({ changeRecords: 0, isStopped: false, isInternal: true }),
};

const readersOf = (context: CommandContext) =>
  context.records(RECORDS).range({ from: "r", to: "s", limit: READERS_MAX });

/** Returns the record of a reader, and throws if the feed has no such reader. */
function existing(context: CommandContext, reader: ByteString): ByteString {
  const record = READER.test(reader) ? context.records(RECORDS).get(`r${reader}`) : undefined;
  if (record === undefined) throw errors.noSyncReader();
  return record;
}

/** Starts or renews the lease of a reader. Database 0 must be selected. */
function hold(context: CommandContext, reader: ByteString, offset: number): void {
  const records = context.records(RECORDS);
  const capture = captureOf(context)!;
  const until = context.start + LEASE_MS;
  const before = records.get(`r${reader}`);
  if (before !== undefined) records.clearDeadline(LEASE, reader, readU48(before, 0));
  records.setDeadline(LEASE, reader, until);
  records.put(`r${reader}`, u48(until) + u48(offset));
  const state = stateOf(capture);
  const needed = readersOf(context).reduce((min, [, record]) => Math.min(min, readU48(record, 6)), state.end);
  context.derivedIndexes.keep(capture, pack({ ...state, start: Math.max(state.start, needed) }));
}

/** Throws if the feed is suspended, because a reader would miss changes without noticing. Database 0 must be selected. */
function checkRunning(context: CommandContext): void {
  const capture = captureOf(context);
  if (capture !== undefined && context.derivedIndexes.isSuspended(capture)) throw errors.feedSuspended();
}

function open(context: CommandContext, reader: ByteString): void {
  const { databases, derivedIndexes } = context;
  // The reader may be the source of the import. It would replace its data by an incomplete copy, and send each change back.
  if (!context.keys.isExpiring) throw errors.syncInImportMode();
  if (!READER.test(reader) || readersOf(context).length >= READERS_MAX) throw errors.syncReaders(READERS_MAX);
  checkRunning(context);
  for (
    let database = 0, feed = 0;
    database < DATABASES && (feed !== 0 || captureOf(context) === undefined);
    database++
  ) {
    const state = pack({ feed, oldest: 0, start: 0, end: 0, isOpen: 0 });
    const definition = {
      module: MODULE,
      name: SYNC_NAME,
      type: "all",
      prefixes: [""],
      isPassive: true,
      state,
    } as const;
    const { id } = databases.visit(database, () => derivedIndexes.create(definition));
    feed ||= id;
  }
  hold(context, reader, syncOffset(context));
}

/** Removes a reader whose deadline is gone, and the feed with its last reader. Database 0 must be selected. */
function remove(context: CommandContext, reader: ByteString): void {
  const { databases, derivedIndexes } = context;
  const records = context.records(RECORDS);
  records.delete(`r${reader}`);
  if (readersOf(context).length > 0) return;
  records.drop(bytesPrefix(captureOf(context)!.id));
  for (const capture of databases.derivedIndexesWhere(isSyncCapture))
    databases.visit(capture.database, () => derivedIndexes.drop(capture));
}

export const syncLease: DeadlineKind = {
  name: LEASE,
  run: (context, { id }) => remove(context, id),
  discard: (context, { id }) => context.databases.visit(0, () => remove(context, id)),
};

function read(context: CommandContext, reader: ByteString, offset: number): Reply {
  existing(context, reader);
  checkRunning(context);
  const { feed, start, end } = stateOf(captureOf(context)!);
  if (offset < start) throw errors.syncGap();
  const range = { from: bytesPrefix(feed) + u48(offset), to: bytesPrefix(feed + 1), limit: 256, bytesMax: CHUNK_BYTES };
  const chunks = offset < end ? context.records(RECORDS).range(range) : [];
  return array([integer(end), bulk(chunks.map(([, bytes]) => bytes).join(""))]);
}

const offsetOf = (arg: ByteString): number => rangedInteger(arg, 0, U48_MAX);
const OPEN = { run: "SYNC.OPEN 7f", reply: "OK" };
const COMMON = { keys: NO_KEYS, isInternal: true };

export const syncCommands: CommandFamily = {
  name: "sync",
  title: "Replicas of Redis",
  commands: [
    {
      ...COMMON,
      name: "SYNC.OPEN",
      arity: 2,
      flags: ["write", "admin", "no-multi"],
      rules: { allKeys: () => "read" },
      summary: `Adds a reader to the feed from which replicas answer PSYNC. The feed exists while it has a reader. A reader ends ${LEASE_MS / 1000} s after its last SYNC.HOLD. It is refused in import mode.`,
      syntax: "SYNC.OPEN reader",
      examples: [OPEN],
      run(context, [reader]) {
        context.databases.visit(0, () => open(context, reader!));
        return OK;
      },
    },
    // The next two commands need the secret name of a reader instead of the flag `admin`, which would fill the audit log.
    {
      ...COMMON,
      name: "SYNC.HOLD",
      arity: 3,
      flags: ["write", "no-multi", "no-script"],
      summary: "Keeps a reader, lets the feed remove the bytes before an offset, and adds a PING to the feed.",
      syntax: "SYNC.HOLD reader offset",
      examples: [OPEN, { run: "SYNC.HOLD 7f 0", reply: "OK" }],
      run(context, [reader, offset]) {
        existing(context, reader!);
        context.databases.visit(0, () => hold(context, reader!, offsetOf(offset!)));
        sendToReplicas(context, ["PING"]);
        return OK;
      },
    },
    {
      ...COMMON,
      name: "SYNC.CLOSE",
      arity: 2,
      flags: ["write", "no-multi", "no-script"],
      summary: "Removes a reader.",
      syntax: "SYNC.CLOSE reader",
      examples: [OPEN, { run: "SYNC.CLOSE 7f", reply: "OK" }],
      run(context, [reader]) {
        context.records(RECORDS).clearDeadline(LEASE, reader!, readU48(existing(context, reader!), 0));
        context.databases.visit(0, () => remove(context, reader!));
        return OK;
      },
    },
    {
      ...COMMON,
      name: "SYNC.READ",
      arity: 3,
      flags: ["readonly", "admin"],
      rules: { allKeys: () => "read" },
      summary: "Returns the offset of the end of the feed, and the next bytes from an offset.",
      syntax: "SYNC.READ reader offset",
      examples: [OPEN, { run: "SYNC.READ 7f 0", reply: '1) (integer) 0\n2) ""' }],
      run: (context, [reader, offset]) => context.databases.visit(0, () => read(context, reader!, offsetOf(offset!))),
    },
  ],
};
