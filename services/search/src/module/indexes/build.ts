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
  type Turn,
  u48,
} from "@quorate/machine";
import { SearchIndex } from "./search-index.ts";

const SCANNED_KEYS = 64;
const KEY_STEPS = 8;
/** The command leaves a larger key to the end of the commit, where it cannot make the command fail. */
const SMALL_KEY_BYTES = 8192;

/** `add` returns its steps, or undefined if the key has to wait. */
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
  for (let [position, isFirst] = [index.status.unscanned!, true]; ; ) {
    const page = index.context.keys.walk(position, SCANNED_KEYS);
    steps += KEY_STEPS * SCANNED_KEYS;
    for (const [key, entry] of page.keys) {
      if (entry.type !== type || !prefixes.some((prefix) => key.startsWith(prefix))) continue;
      // Each slice must advance.
      const used = steps >= stepsMax && !isFirst ? undefined : add(key, entry);
      if (used === undefined) return stopAt(memberKey(key));
      [steps, isFirst] = [steps + used, false];
    }
    if (page.next === undefined || steps >= stepsMax) return stopAt(page.next);
    position = page.next;
  }
}

/** The command adds the first keys itself, so the next command finds all keys of a small database. */
export function beginBuild({ author, meter, derivedIndexes }: CommandContext, index: SearchIndex): void {
  index.status = { ...index.status, unscanned: u48(0), builder: author + 1 };
  scanSlice(index, Math.min(derivedIndexes.stepsPerCommit, meter.stepsLeft) / 4, (key, entry) =>
    keyBytes(key, entry) > SMALL_KEY_BYTES ? undefined : index.update(key, entry),
  );
  if (index.status.unscanned !== undefined) derivedIndexes.wake(index.derivedIndex);
}

/** The member of the command that began a scan pays for that scan. */
export function nextWork(context: CommandContext, derivedIndex: DerivedIndex): ScheduledWork | undefined {
  const index = new SearchIndex(context, derivedIndex);
  const { removedDocument } = index;
  if (removedDocument !== undefined) return { run: () => index.purge(removedDocument) };
  const { staleKey } = index;
  if (staleKey !== undefined)
    return { payer: NO_MEMBER, run: (turn) => add(turn, index, staleKey, context.keys.read(staleKey)) };
  const { builder, unscanned } = index.status;
  if (unscanned === undefined) return undefined;
  return {
    payer: builder - 1,
    addsData: true,
    run: (turn) => scanSlice(index, turn.stepsMax, (key, entry) => add(turn, index, key, entry)),
  };
}

/** A key that needs more than a command may use counts as a failure. */
function add(turn: Turn, index: SearchIndex, key: ByteString, entry: KeyEntry | undefined): number {
  // After an exception, the records of `index` would have counted bytes that are undone.
  const { isDone, steps } = turn.attempt(() => new SearchIndex(index.context, index.derivedIndex).update(key, entry));
  return steps + (isDone ? 0 : index.update(key, entry, true));
}
