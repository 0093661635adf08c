// The hooks of feeds. A command emits the change records of its writes, so undo and budgets cover them. The end of the commit appends all
// of them to the stream, so the stream is opened and saved once for many writes.
//
// While the existing keys are copied, a change of a key that the copy has not reached is not recorded: the copy will contain it.
//
// A feed that trims is a passive capture. If a change exceeds its limits, it defers the key: later commits copy that key in the same way.
import {
  type ByteString,
  type CaptureChange,
  type CaptureCounts,
  type CaptureHooks,
  type ChangeRecord,
  type CommandContext,
  type DerivedIndex,
  keyBytes,
  memberKey,
  type ScheduledWork,
  u48,
} from "@quorate/machine";
import { editStream } from "../commands/stream.ts";
import { idOf } from "../commands/stream-id.ts";
import { errors } from "../errors.ts";
import {
  bytesMaxOf,
  type Copy,
  currentCapture,
  type Feed,
  feedOf,
  fullness,
  isAtQuota,
  isFull,
  isOverrun,
  isPermitted,
  NONE_DEFERRED,
  saveStream,
  streamOf,
  unixTimeOf,
  updateFeed,
} from "./feed.ts";
import { DEFER, entryFields, isBookkeeping, READY, RESET, STOP } from "./format.ts";
import { isRecorded, KeyWriter } from "./key-writer.ts";

/**
 * The fraction of the capacity of a feed's stream that the feed may fill while it copies the existing keys. The rest is left for
 * new changes.
 */
export const COPY_SHARE = 0.5;
const SCANNED_KEYS = 64;
const KEY_STEPS = 8;
/**
 * The most steps that a feed spends at a time on copying existing keys to its stream. Readers see each such portion as one
 * transaction, which has at most about 1 MiB plus its last value.
 */
const TURN_STEPS = 8000;
/**
 * The size of the largest key that a command copies to a feed itself when the command creates or resets that feed. A larger key
 * is copied by background work at the end of the commit, where its cost cannot make the command fail.
 */
const SMALL_KEY_BYTES = 8192;
/**
 * The limit on the total size of the names of the keys that a feed must still copy because their changes were too large to record
 * immediately. Each name counts `DEFERRED_KEY_BYTES` extra. Above this limit, the feed starts over and copies all keys again.
 */
const DEFERRED_BYTES_MAX = 4096;
const DEFERRED_KEY_BYTES = 64;
/**
 * The number of bytes by which a feed's stream shrinks at a time, for example after its size limit was lowered, or when small
 * entries replace large ones. Trimming has to read the removed entries, so the work is spread over several deliveries.
 */
const SHRINK_BYTES_MAX = 4 * 1024 * 1024;
const START: Copy = { next: u48(0), part: undefined };

const mark = (
  { derivedIndexes }: CommandContext,
  capture: DerivedIndex,
  name: string,
  ...args: readonly ByteString[]
): number => derivedIndexes.addChangeRecord(capture, [name, capture.prefixes[0]!, ...args]);

const writerOf = (context: CommandContext, capture: DerivedIndex, key: ByteString): KeyWriter =>
  new KeyWriter(context, key, {
    hasExpiries: feedOf(capture).hasExpiries,
    add: (words) => context.derivedIndexes.addChangeRecord(capture, words),
  });

/** Returns whether the feed is running. If its owner has lost a permission, this first stops the feed. */
function isRunning(context: CommandContext, capture: DerivedIndex): boolean {
  if (feedOf(capture).stop !== "") return false;
  if (isPermitted(context, capture)) return true;
  updateFeed(context, capture, { stop: "permission" });
  mark(context, capture, STOP, "permission");
  return false;
}

/**
 * Writes a RESET entry to a feed, and starts copying the existing keys to the feed. Returns the steps that this costs. If
 * `copies` is true, the current command copies the first keys itself, so that the feed of a small database is complete
 * immediately.
 */
export function reset(context: CommandContext, capture: DerivedIndex, copies = true): number {
  const { meter, derivedIndexes } = context;
  // A commit can flush or restart many times, but one RESET is enough.
  const isLast = derivedIndexes.changeRecordsOf(capture).at(-1)?.firstWord === RESET;
  if (isLast && feedOf(currentCapture(context, capture)).copy?.next === START.next) return 0;
  updateFeed(context, capture, { copy: START, deferred: NONE_DEFERRED });
  let steps = mark(context, capture, RESET);
  if (copies && !isAtQuota(context, capture))
    steps += copyKeys(
      context,
      currentCapture(context, capture),
      Math.min(TURN_STEPS, meter.stepsLeft / 4),
      SMALL_KEY_BYTES,
    );
  if (feedOf(currentCapture(context, capture)).copy !== undefined) derivedIndexes.wake(capture);
  return steps;
}

/**
 * Returns how much of a key's value the feed has already copied to its stream: true for all of it, and false for nothing. For a
 * collection that is partly copied, it returns the position of the first element that is not copied yet.
 */
function recordedOf({ copy, deferred }: Feed, key: ByteString): boolean | ByteString {
  if (deferred.keys.includes(key)) return key === deferred.keys[0] && (deferred.part ?? false);
  if (copy === undefined) return true;
  if (copy.next === START.next) return false;
  const position = memberKey(key);
  return position < copy.next || (position === copy.next && (copy.part ?? false));
}

/**
 * Records how far the feed has copied the collection at `key`, which is too large to be copied at once. `part` is the position of
 * the element at which the copy continues.
 */
function movePart(context: CommandContext, capture: DerivedIndex, key: ByteString, part: ByteString | undefined): void {
  const { copy, deferred } = feedOf(capture);
  updateFeed(
    context,
    capture,
    key === deferred.keys[0] ? { deferred: { ...deferred, part } } : { copy: { ...copy!, part } },
  );
}

function onChange(context: CommandContext, capture: DerivedIndex, change: CaptureChange | undefined): number {
  if (change === undefined) return isRunning(context, capture) ? reset(context, capture) : 0;
  const { key, before, entry, kind } = change;
  if (isBookkeeping(key) || !(isRecorded(before) || isRecorded(entry)) || !isRunning(context, capture)) return 0;
  const feed = feedOf(capture);
  const writer = writerOf(context, capture, key);
  const mayRefuse = feed.refuses && entry !== undefined && kind !== "fields" && change.isOfCommand;
  const wasFull = mayRefuse && isFull(context, capture);
  const recorded = recordedOf(feed, key);
  // The feed can neither refuse this change nor store it. The new copy waits for space, and keeps the earlier entries.
  if (!mayRefuse && recorded !== false && isOverrun(context, capture)) return reset(context, capture, false);
  if (recorded === true) writeChange(writer, change);
  else if (recorded !== false) {
    const part = writePartialChange(writer, change, recorded);
    if (part !== recorded) movePart(context, capture, key, part);
  }
  if (mayRefuse && writer.steps > 0 && (wasFull || isOverrun(context, capture))) throw errors.feedFull(capture.name);
  return writer.steps;
}

function onOverflow(context: CommandContext, capture: DerivedIndex, change: CaptureChange | undefined): number {
  if (!isRunning(context, capture)) return 0;
  if (change === undefined) return reset(context, capture, false);
  const feed = feedOf(capture);
  const { key } = change;
  const writer = writerOf(context, capture, key);
  if (recordedOf(feed, key) !== true) movePart(context, capture, key, undefined);
  else {
    const keys = [...feed.deferred.keys, key];
    if (keys.reduce((bytes, { length }) => bytes + length + DEFERRED_KEY_BYTES, 0) > DEFERRED_BYTES_MAX)
      return reset(context, capture, false);
    updateFeed(context, capture, { deferred: { ...feed.deferred, keys } });
    context.derivedIndexes.wake(capture);
    // During the copy after a RESET, no DEFER is needed, because readers already know that keys are missing.
    if (feed.copy === undefined) writer.steps += mark(context, capture, DEFER, key);
  }
  writer.write("DEL");
  return writer.steps;
}

function writeChange(writer: KeyWriter, { before, entry, edits, event, kind }: CaptureChange): void {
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
    // SET replaces any key. JSON.SET replaces only a document, and keeps its expiry.
    const isDocument = entry.trees === undefined && before?.type === entry.type;
    if (isRecorded(before) && entry.type !== "string" && (!isDocument || isExtended)) writer.write("DEL");
    writer.writeWhole(entry);
  }
}

/**
 * Writes a change of a collection to the feed while the feed is still copying that collection, and has sent only the elements
 * before the position `part`. Returns the position at which the copy continues, or undefined if the collection must be copied
 * again from its start.
 */
function writePartialChange(
  writer: KeyWriter,
  { entry, edits, event }: CaptureChange,
  part: ByteString,
): ByteString | undefined {
  if (entry !== undefined && edits !== undefined && event !== "xsetid" && writer.canWrite(entry, edits, true))
    return writer.writeEdits(entry, edits, part);
  writer.write("DEL");
  return undefined;
}

/**
 * Continues copying the existing keys to a feed. It pauses when it has used `stepsMax` steps, when the feed's stream has no more
 * room for the copy, or at a key that is larger than `bytesMax`. Returns the steps that it has used.
 */
function copyKeys(context: CommandContext, capture: DerivedIndex, stepsMax: number, bytesMax = Infinity): number {
  const start = feedOf(capture).copy!;
  const capacity = bytesMaxOf(context, capture);
  let steps = 0;
  const pause = (copy: Copy): number => {
    updateFeed(context, capture, { copy });
    return steps;
  };
  for (let position = start.next, isFirst = true; ; isFirst = false) {
    const page = context.keys.walk(position, SCANNED_KEYS);
    // The first page is free, so that each call makes progress.
    if (!isFirst) steps += KEY_STEPS * SCANNED_KEYS;
    for (const [key, entry] of page.keys) {
      const next = memberKey(key);
      if (!key.startsWith(capture.prefixes[0]!) || isBookkeeping(key) || !isRecorded(entry)) continue;
      const from = next === start.next ? start.part : undefined;
      const isShort = fullness(context, capture, capacity) >= COPY_SHARE || isAtQuota(context, capture);
      if (steps >= stepsMax || keyBytes(key, entry) > bytesMax || isShort) return pause({ next, part: from });
      const writer = writerOf(context, capture, key);
      const part = writer.writeWhole(entry, from, stepsMax - steps);
      steps += writer.steps;
      if (part !== undefined) return pause({ next, part });
    }
    if (page.next === undefined) break;
    position = page.next;
    if (steps >= stepsMax) return pause({ next: position, part: undefined });
  }
  updateFeed(context, capture, { copy: undefined });
  return steps + mark(context, capture, READY);
}

/**
 * Copies the first deferred key to the feed, or as much of its value as `stepsMax` allows. A key is deferred if a change of it
 * was too large to record immediately. Returns the steps that were used.
 */
function copyDeferred(context: CommandContext, capture: DerivedIndex, stepsMax: number): number {
  const [key = "", ...others] = feedOf(capture).deferred.keys;
  // If the key has expired, this changes the feed.
  const entry = context.keys.read(key);
  const { copy, deferred } = feedOf(currentCapture(context, capture));
  const writer = writerOf(context, capture, key);
  const part = isRecorded(entry) ? writer.writeWhole(entry, deferred.part, stepsMax) : undefined;
  updateFeed(context, capture, { deferred: { keys: part === undefined ? others : deferred.keys, part } });
  const isReady = part === undefined && others.length === 0 && copy === undefined;
  return writer.steps + (isReady ? mark(context, capture, READY) : 0);
}

/**
 * Returns the feed's next background work, or undefined if it has none. The member that created the feed pays for this work. The
 * work copies either a key whose change was too large to record immediately, or the keys that existed when the feed started.
 *
 * The copy of the existing keys pauses while the feed's stream is short of space. The copy of a changed key does not pause,
 * because it records a change, and no change waits for space.
 */
function nextWork(context: CommandContext, capture: DerivedIndex): ScheduledWork | undefined {
  const { copy, deferred, payer, refuses } = feedOf(capture);
  const hasDeferred = deferred.keys.length > 0;
  if ((copy === undefined && !hasDeferred) || !isRunning(context, capture)) return undefined;
  return {
    payer,
    // The entries of a feed that trims do not count as data.
    addsData: refuses,
    isPaused: !hasDeferred && fullness(context, capture) >= COPY_SHARE,
    run: ({ stepsMax }) =>
      KEY_STEPS * SCANNED_KEYS +
      (hasDeferred ? copyDeferred : copyKeys)(context, capture, Math.min(stepsMax, TURN_STEPS)),
  };
}

function onChangeRecords(
  context: CommandContext,
  capture: DerivedIndex,
  changeRecords: readonly ChangeRecord[],
  next: ChangeRecord | undefined,
): void {
  const feed = feedOf(capture);
  const stream = editStream(context, streamOf(capture));
  const bytesBefore = stream.bytes;
  const bytesMax = bytesMaxOf(context, capture);
  const time = Math.max(feed.time, unixTimeOf(context, context.time));
  let { count, lastReset } = feed;
  for (let at = 0; at < changeRecords.length; at++) {
    const { transaction, words } = changeRecords[at]!;
    // A RESET makes the older entries unnecessary. Remove them, because otherwise the copy would wait for the space that they
    // take.
    if (
      words[0] === RESET &&
      !feed.refuses &&
      Math.max(stream.length / feed.lengthMax, stream.bytes / bytesMax) >= COPY_SHARE
    )
      stream.trim(stream.length);
    stream.append(
      idOf(time, ++count),
      entryFields(words, (changeRecords[at + 1] ?? next)?.transaction !== transaction),
    );
    if (words[0] === RESET) lastReset = `${time}-${count}`;
  }
  if (!feed.refuses) {
    const capacity = context.derivedIndexes.outputBytesMax(capture);
    stream.trimWhile((length, bytes) => {
      // The last entry may exceed the feed's own limit. That limit never changes, so it removes about as many bytes as were added.
      if (length > 1 && bytes > feed.bytesMax) return true;
      return bytes > bytesBefore - SHRINK_BYTES_MAX && (length > feed.lengthMax || bytes > capacity);
    });
  }
  saveStream(context, capture, stream);
  updateFeed(context, capture, { time, count, lastReset });
}

function countsOf(capture: DerivedIndex): CaptureCounts {
  const { count, stop } = feedOf(capture);
  return { changeRecords: count, isStopped: stop !== "" };
}

export const feedHooks: CaptureHooks = { onChange, onOverflow, nextWork, onChangeRecords, countsOf };
