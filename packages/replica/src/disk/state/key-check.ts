// Checks the order and the number of all keys of an LMDB database.
//
// A replica must finish this check before it uses its state. If a page has lost its last record, or a pointer leads to an older
// copy of a page, the remaining records are intact and in order. A read then takes the hidden record for a missing one. LMDB counts
// the records only for a whole database, so no check of a part can find that damage (decision 13).
import type { RootDatabase } from "lmdb";
import { CorruptState } from "../../base/storage-error.ts";
import type { Content } from "./content-reader.ts";
import { entryCount } from "./record-format.ts";
import { corruptRecord, RECORD_ENCODING } from "./stored-record.ts";

/** The number of keys that a walk over all keys reads before it yields. */
export const KEYS_PER_STEP = 10_000;
/** LMDB stores the length of a key in 16 bits. */
const KEY_BYTES_MAX = 2 ** 16;

/** Checks the database `name`, and throws `CorruptState` if a key is misplaced or missing. Reads no values, and yields regularly. */
export function* checkKeys(root: RootDatabase, name: string): Generator<undefined, void> {
  const keyEncoder = { ...RECORD_ENCODING.keyEncoder, readKey: orderChecker() };
  const options = { ...RECORD_ENCODING, name, keyEncoder };
  const content: Content = root.openDB(options);
  let count = 0;
  for (const misplaced of content.getKeys()) {
    if (misplaced !== "") throw corruptRecord(misplaced);
    if (++count % KEYS_PER_STEP === 0) yield;
  }
  const expected = entryCount(content);
  if (count !== expected) throw new CorruptState(`the state has ${count} of ${expected} records`);
}

/**
 * Returns a decoder of keys that returns the empty string if a key is above the previous one, and otherwise the key. It compares
 * the bytes in LMDB's buffer, because a string for each key would make the walk a third slower.
 */
function orderChecker(): (source: Buffer, start: number, end: number) => string {
  const previous = new Uint8Array(KEY_BYTES_MAX);
  let previousLength = 0;
  return (source, start, end) => {
    const length = end - start;
    const common = Math.min(length, previousLength);
    let at = 0;
    while (at < common && source[start + at] === previous[at]) at++;
    const isAbove = at < common ? source[start + at]! > previous[at]! : length > previousLength;
    for (; at < length; at++) previous[at] = source[start + at]!;
    previousLength = length;
    return isAbove ? "" : source.toString("latin1", start, end);
  };
}
