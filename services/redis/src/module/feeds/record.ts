// The hooks of feeds. A change leaves notes inside its command, so undo and budgets cover them. The end of the commit appends all
// notes to the stream, so the stream is opened and saved once for many writes.
//
// While the existing keys are copied, a change of a key that the copy has not reached is not recorded: the copy will contain it.
//
// A feed that trims is a passive journal. If a change exceeds its limits, it defers the key: later commits copy that key in the same way.
import {
  type ByteString,
  type CommandContext,
  type JournalChange,
  type JournalCounts,
  type JournalHooks,
  keyBytes,
  memberKey,
  type Note,
  type Projection,
  type ScheduledWork,
  u48,
} from "@quorate/machine";
import { Stream } from "../commands/stream.ts";
import { idOf, LOWEST_ID } from "../commands/stream-id.ts";
import { errors } from "../errors.ts";
import {
  bytesMaxOf,
  type Copy,
  currentJournal,
  type Feed,
  feedOf,
  fullness,
  isFull,
  isPermitted,
  NONE_DEFERRED,
  streamOf,
  unixTimeOf,
  updateFeed,
} from "./feed.ts";
import { DEFER, entryFields, isBookkeeping, READY, RESET, STOP } from "./format.ts";
import { isRecorded, KeyWriter } from "./key-writer.ts";

/** The copy leaves the rest of a feed's capacity to new changes. */
export const COPY_SHARE = 0.5;
const SCANNED_KEYS = 64;
const KEY_STEPS = 8;
/** One transaction of the copy. It has about 1 MiB at most, besides its last value. */
const TURN_STEPS = 8000;
/** A command leaves a larger key to the end of the commit, where it cannot make the command fail. */
const SMALL_KEY_BYTES = 8192;
/** For the names of the deferred keys, each with `DEFERRED_KEY_BYTES`. With more of them, the feed copies all keys again. */
const DEFERRED_BYTES_MAX = 4096;
const DEFERRED_KEY_BYTES = 64;
/** Trimming reads the entries. So a stream adapts to a lower limit over several commits. */
const SHRINK_BYTES_MAX = 4 * 1024 * 1024;
const START: Copy = { next: u48(0), part: undefined };

const mark = (
  { projections }: CommandContext,
  journal: Projection,
  name: string,
  ...args: readonly ByteString[]
): number => projections.note(journal, [name, journal.prefixes[0]!, ...args]);

/** Stops a feed whose owner has lost a permission. */
function isRunning(context: CommandContext, journal: Projection): boolean {
  if (feedOf(journal).stop !== "") return false;
  if (isPermitted(context, journal)) return true;
  updateFeed(context, journal, { stop: "permission" });
  mark(context, journal, STOP, "permission");
  return false;
}

/** Starts the copy of the existing keys. The command copies the first ones, so the feed of a small database is ready at once. */
export function reset(context: CommandContext, journal: Projection, copies = true): number {
  const { meter, projections } = context;
  updateFeed(context, journal, { copy: START, deferred: NONE_DEFERRED, replacesStream: true });
  let steps = mark(context, journal, RESET);
  if (copies)
    steps += copyKeys(
      context,
      currentJournal(context, journal),
      Math.min(TURN_STEPS, meter.stepsLeft / 4),
      SMALL_KEY_BYTES,
    );
  if (feedOf(currentJournal(context, journal)).copy !== undefined) projections.wake(journal);
  return steps;
}

/** How much of a key the feed has recorded: all, nothing, or the elements before a position. */
function recordedOf({ copy, deferred }: Feed, key: ByteString): boolean | ByteString {
  if (deferred.keys.includes(key)) return key === deferred.keys[0] && (deferred.part ?? false);
  if (copy === undefined) return true;
  if (copy.next === START.next) return false;
  const position = memberKey(key);
  return position < copy.next || (position === copy.next && (copy.part ?? false));
}

/** For a key that is recorded in part. */
function movePart(context: CommandContext, journal: Projection, key: ByteString, part: ByteString | undefined): void {
  const { copy, deferred } = feedOf(journal);
  updateFeed(
    context,
    journal,
    key === deferred.keys[0] ? { deferred: { ...deferred, part } } : { copy: { ...copy!, part } },
  );
}

function onChange(context: CommandContext, journal: Projection, change: JournalChange | undefined): number {
  if (change === undefined) {
    // A transaction can flush many times.
    const isReset =
      context.projections.notesOf(journal).at(-1)?.words[0] === RESET && feedOf(journal).copy?.next === START.next;
    return !isReset && isRunning(context, journal) ? reset(context, journal) : 0;
  }
  const { key, before, entry, kind } = change;
  if (isBookkeeping(key) || !(isRecorded(before) || isRecorded(entry)) || !isRunning(context, journal)) return 0;
  const feed = feedOf(journal);
  const writer = new KeyWriter(context, journal, key);
  const isRefused = feed.refuses && entry !== undefined && kind !== "fields" && isFull(context, journal);
  const recorded = recordedOf(feed, key);
  if (recorded === true) writeChange(writer, change);
  else if (recorded !== false) {
    const part = writePartialChange(writer, change, recorded);
    if (part !== recorded) movePart(context, journal, key, part);
  }
  if (isRefused && writer.steps > 0 && change.isOfCommand) throw errors.feedFull(journal.name);
  return writer.steps;
}

function onOverflow(context: CommandContext, journal: Projection, change: JournalChange | undefined): number {
  if (!isRunning(context, journal)) return 0;
  if (change === undefined) return reset(context, journal, false);
  const [feed, { key }] = [feedOf(journal), change];
  const writer = new KeyWriter(context, journal, key);
  if (recordedOf(feed, key) !== true) movePart(context, journal, key, undefined);
  else {
    const keys = [...feed.deferred.keys, key];
    if (keys.reduce((bytes, { length }) => bytes + length + DEFERRED_KEY_BYTES, 0) > DEFERRED_BYTES_MAX)
      return reset(context, journal, false);
    updateFeed(context, journal, { deferred: { ...feed.deferred, keys } });
    context.projections.wake(journal);
    // After a RESET, readers know that keys are missing.
    if (feed.copy === undefined) writer.steps += mark(context, journal, DEFER, key);
  }
  writer.write("DEL");
  return writer.steps;
}

function writeChange(writer: KeyWriter, { before, entry, edits, event, kind }: JournalChange): void {
  if (!isRecorded(entry)) {
    writer.write("DEL");
    return;
  }
  const isExtended =
    before !== undefined && writer.expires(before) && (entry.expireAt === 0 || entry.expireAt > before.expireAt);
  if (kind === "expiry" && !isExtended) writer.writeExpiry(entry);
  else if (edits !== undefined && !isExtended && event !== "xsetid" && writer.canWrite(entry, edits, false)) {
    writer.writeEdits(entry, edits, undefined);
    if (writer.steps > 0) writer.writeExpiry(entry);
  } else {
    // SET replaces any key, and JSON.SET a document, but not its expiry.
    const isDocument = entry.trees === undefined && before?.type === entry.type;
    if (isRecorded(before) && entry.type !== "string" && (!isDocument || isExtended)) writer.write("DEL");
    writer.writeWhole(entry);
  }
}

/** Returns the position of the copy in the key; undefined if the copy has to start the key again. */
function writePartialChange(
  writer: KeyWriter,
  { entry, edits, event }: JournalChange,
  part: ByteString,
): ByteString | undefined {
  if (entry !== undefined && edits !== undefined && event !== "xsetid" && writer.canWrite(entry, edits, true))
    return writer.writeEdits(entry, edits, part);
  writer.write("DEL");
  return undefined;
}

/** Copies keys until the steps are used, the stream has no room, or a key is larger than `bytesMax`. Returns the steps. */
function copyKeys(context: CommandContext, journal: Projection, stepsMax: number, bytesMax = Infinity): number {
  const start = feedOf(journal).copy!;
  const capacity = bytesMaxOf(context, journal);
  let steps = 0;
  const pause = (copy: Copy): number => {
    updateFeed(context, journal, { copy });
    return steps;
  };
  for (let position = start.next, isFirst = true; ; isFirst = false) {
    const page = context.keys.walk(position, SCANNED_KEYS);
    // The first page is free, so that each turn advances.
    if (!isFirst) steps += KEY_STEPS * SCANNED_KEYS;
    for (const [key, entry] of page.keys) {
      const next = memberKey(key);
      if (!key.startsWith(journal.prefixes[0]!) || isBookkeeping(key) || !isRecorded(entry)) continue;
      const from = next === start.next ? start.part : undefined;
      if (steps >= stepsMax || keyBytes(key, entry) > bytesMax || fullness(context, journal, capacity) >= COPY_SHARE)
        return pause({ next, part: from });
      const writer = new KeyWriter(context, journal, key);
      const part = writer.writeWhole(entry, from, stepsMax - steps);
      steps += writer.steps;
      if (part !== undefined) return pause({ next, part });
    }
    if (page.next === undefined) break;
    position = page.next;
    if (steps >= stepsMax) return pause({ next: position, part: undefined });
  }
  updateFeed(context, journal, { copy: undefined });
  return steps + mark(context, journal, READY);
}

/** Copies the first deferred key, or a part of it. Returns the steps. */
function copyDeferred(context: CommandContext, journal: Projection, stepsMax: number): number {
  const [key = "", ...others] = feedOf(journal).deferred.keys;
  // If the key has expired, this changes the feed.
  const entry = context.keys.read(key);
  const { copy, deferred } = feedOf(currentJournal(context, journal));
  const writer = new KeyWriter(context, journal, key);
  const part = isRecorded(entry) ? writer.writeWhole(entry, deferred.part, stepsMax) : undefined;
  updateFeed(context, journal, { deferred: { keys: part === undefined ? others : deferred.keys, part } });
  const isReady = part === undefined && others.length === 0 && copy === undefined;
  return writer.steps + (isReady ? mark(context, journal, READY) : 0);
}

/** The member that has created the feed pays for the copy. Deferred keys do not wait for space in the stream, as no change does. */
function nextWork(context: CommandContext, journal: Projection): ScheduledWork | undefined {
  const { copy, deferred, payer, refuses } = feedOf(journal);
  const hasDeferred = deferred.keys.length > 0;
  if ((copy === undefined && !hasDeferred) || !isRunning(context, journal)) return undefined;
  return {
    payer,
    // The entries of a feed that trims do not count as data.
    addsData: refuses,
    isPaused: !hasDeferred && fullness(context, journal) >= COPY_SHARE,
    run: ({ stepsMax }) =>
      KEY_STEPS * SCANNED_KEYS +
      (hasDeferred ? copyDeferred : copyKeys)(context, journal, Math.min(stepsMax, TURN_STEPS)),
  };
}

function onNotes(context: CommandContext, journal: Projection, notes: readonly Note[], next: Note | undefined): void {
  const { keys } = context;
  const [feed, key] = [feedOf(journal), streamOf(journal)];
  if (feed.stop === "stream-changed") return;
  const entry = keys.read(key);
  const found = entry?.type === "stream" ? keys.open(entry) : undefined;
  const lastId = found && new Stream(found, context.meter).lastId;
  const isOwn = lastId === LOWEST_ID || lastId === idOf(feed.time, feed.count);
  if (entry !== undefined && !isOwn && !feed.replacesStream) {
    updateFeed(context, journal, { stop: "stream-changed" });
    return;
  }
  const collection = isOwn ? found! : keys.newCollection("stream");
  const stream = new Stream(collection, context.meter);
  const [bytesBefore, bytesMax] = [stream.bytes, bytesMaxOf(context, journal)];
  const time = Math.max(feed.time, unixTimeOf(context, context.time));
  let { count, lastReset } = feed;
  for (let at = 0; at < notes.length; at++) {
    const { transaction, words } = notes[at]!;
    // The copy would wait for room that entries take which it makes unnecessary.
    if (
      words[0] === RESET &&
      !feed.refuses &&
      Math.max(stream.length / feed.lengthMax, stream.bytes / bytesMax) >= COPY_SHARE
    )
      stream.trim(stream.length);
    stream.append(idOf(time, ++count), entryFields(words, (notes[at + 1] ?? next)?.transaction !== transaction));
    if (words[0] === RESET) lastReset = `${time}-${count}`;
  }
  if (!feed.refuses) {
    const capacity = Math.max(context.projections.outputBytesMax(journal), bytesBefore - SHRINK_BYTES_MAX);
    // The last entry may exceed only the feed's own limit.
    stream.trimWhile(
      (length, bytes) => length > feed.lengthMax || bytes > capacity || (length > 1 && bytes > feed.bytesMax),
    );
  }
  stream.save(context, key, "xadd");
  context.projections.exempt(journal, stream.bytes);
  updateFeed(context, journal, { time, count, lastReset, replacesStream: false });
}

function countsOf(journal: Projection): JournalCounts {
  const { count, stop } = feedOf(journal);
  return { notes: count, isStopped: stop !== "" };
}

export const feedHooks: JournalHooks = { onChange, onOverflow, nextWork, onNotes, countsOf };
