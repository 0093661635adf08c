// The scheduled work of an index: removed documents, hashes that have lost fields, and the keys that existed before the index or a field.
// Meanwhile the index follows all changes of keys, so the order of their scan has no meaning.
import {
  type ByteString,
  type CommandContext,
  type DerivedIndex,
  type KeyEntry,
  keyBytes,
  memberKey,
  NO_MEMBER,
  type ScheduledWork,
  u48,
  type WorkSlice,
} from "@quorate/machine";
import { SearchIndex } from "./search-index.ts";

const SCANNED_KEYS = 64;
const KEY_STEPS = 8;
/**
 * The maximum size of an existing key that FT.CREATE or FT.ALTER indexes within the command itself. A larger key is left to
 * background work at the end of the commit, where exceeding a limit does not make the command fail.
 */
const SMALL_KEY_BYTES = 8192;

/**
 * Continues the scan that adds the existing keys to an index, for about `stepsMax` steps, and returns the steps used. `add`
 * indexes one key and returns the steps for that. If it returns undefined, the scan stops, and the next call continues with that
 * key.
 */
function scanSlice(
  index: SearchIndex,
  stepsMax: number,
  add: (key: ByteString, entry: KeyEntry) => number | undefined,
): number {
  const { prefixes, type } = index.derivedIndex;
  let steps = 0;
  const stopAt = (unscanned: ByteString | undefined): number => {
    index.status = { ...index.status, unscanned };
    return steps;
  };
  for (let position = index.status.unscanned!, isFirst = true; ;) {
    const page = index.context.keys.walk(position, SCANNED_KEYS);
    steps += KEY_STEPS * SCANNED_KEYS;
    for (const [key, entry] of page.keys) {
      if (entry.type !== type || !prefixes.some((prefix) => key.startsWith(prefix))) continue;
      // The first key ignores the step limit, because each slice must make progress.
      const used: number | undefined = steps >= stepsMax && !isFirst ? undefined : add(key, entry);
      if (used === undefined) return stopAt(memberKey(key));
      steps += used;
      isFirst = false;
    }
    if (page.next === undefined || steps >= stepsMax) return stopAt(page.next);
    position = page.next;
  }
}

/**
 * Starts the scan that adds the existing keys to a search index. The current command indexes the first keys itself, and
 * background work does the rest. So in a small database, the index is complete when the command returns.
 */
export function beginBuild({ author, meter, derivedIndexes }: CommandContext, index: SearchIndex): void {
  index.status = { ...index.status, unscanned: u48(0), builder: author + 1 };
  // These steps earn several times as many for background work in the same commit, and writes wait for both.
  scanSlice(index, Math.min(derivedIndexes.stepsPerTurn / 16, meter.stepsLeft / 4), (key, entry) =>
    keyBytes(key, entry) > SMALL_KEY_BYTES ? undefined : index.update(key, entry),
  );
  if (index.status.unscanned !== undefined) derivedIndexes.wake(index.derivedIndex);
}

/**
 * Returns the next piece of background work for a search index, or undefined if there is none. The work is, in this order:
 * removing the index entries of a deleted key, reindexing a key that has expired or lost fields, or continuing the scan of the
 * existing keys. The scan is charged to the member whose command started it.
 */
export function nextWork(context: CommandContext, derivedIndex: DerivedIndex): ScheduledWork | undefined {
  const index = new SearchIndex(context, derivedIndex);
  const { removedDocument } = index;
  if (removedDocument !== undefined) return { run: () => index.purge(removedDocument) };
  const { staleKey } = index;
  if (staleKey !== undefined)
    return { payer: NO_MEMBER, run: (slice) => add(slice, index, staleKey, context.keys.read(staleKey)) };
  const { builder, unscanned } = index.status;
  if (unscanned === undefined) return undefined;
  return {
    payer: builder - 1,
    addsData: true,
    run: (slice) => scanSlice(index, slice.stepsMax, (key, entry) => add(slice, index, key, entry)),
  };
}

/**
 * Indexes one key as background work, and returns the steps used. If that needs more steps or memory than a command may use, the
 * key is recorded as an indexing failure instead.
 */
function add(slice: WorkSlice, index: SearchIndex, key: ByteString, entry: KeyEntry | undefined): number {
  // Use a new `SearchIndex`, because after an exception the records of `index` would count bytes that were rolled back.
  const { isDone, steps } = slice.attempt(() => new SearchIndex(index.context, index.derivedIndex).update(key, entry));
  return steps + (isDone ? 0 : index.update(key, entry, true));
}
