// SCAN, HSCAN, SSCAN and ZSCAN. A cursor is a position in the order of hashes. A step ends between two positions, never inside
// one. Therefore a scan returns every entry that exists during the whole scan at least once, even if other entries are added or
// removed.

import {
  type Arguments,
  array,
  type ByteString,
  bulk,
  type Collection,
  type CommandContext,
  globOf,
  integerArgument,
  memberOf,
  parseInt64,
  type Reply,
  readU48,
  syntaxError,
  type TreeEntry,
  u48,
  untilZero,
  word,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { smallEntries } from "./encodings.ts";
import { hasExpired } from "./hash-fields.ts";

/** The highest value of a SCAN cursor. A cursor is a 48-bit hash of a key or member, from which the scan continues. */
export const CURSOR_MAX: number = 2 ** 48 - 1;

interface ScanOptions {
  /** Whether a key, member or field matches the pattern. */
  readonly matches: (text: string) => boolean;
  readonly count: number;
  readonly type: string | undefined;
  readonly noValues: boolean;
}

/**
 * Parses the cursor of a scan command as an unsigned 64-bit number, like `strtoul`. As in Redis, a plain negative number is an
 * error. A result above `CURSOR_MAX` means that the scan has nothing left to return.
 */
export function parseCursor(arg: string): number {
  const digits = untilZero(arg).replace(/^[ \t-\r]+/, "");
  if ((parseInt64(untilZero(arg)) ?? 0n) < 0n) throw errors.invalidCursor();
  const [, sign, number] = /^([+-]?)([0-9]+)$/.exec(digits) ?? [];
  const significant = number?.replace(/^0+(?=.)/, "");
  // Longer numbers do not fit into 64 bits.
  const value = significant === undefined || significant.length > 20 ? 2n ** 64n : BigInt(significant);
  if (value >= 2n ** 64n) throw errors.invalidCursor();
  return Number(BigInt.asUintN(64, sign === "-" ? -value : value));
}

/** Parses the options of a scan command. `scanned` is the type of the scanned key, or undefined for SCAN. */
export function parseScanOptions({ meter }: CommandContext, args: Arguments, scanned?: string): ScanOptions {
  let matches = (_: string): boolean => true;
  let type: string | undefined;
  let count = 10;
  let noValues = false;
  for (let at = 0; at < args.length; at++) {
    const option = word(args[at]);
    if (option === "novalues") {
      if (scanned !== "hash") throw errors.noValuesOutsideHash();
      noValues = true;
      continue;
    }
    const value = args[++at];
    if (value === undefined) throw syntaxError();
    if (option === "count") {
      count = integerArgument(value);
      if (count < 1) throw syntaxError();
    } else if (option === "match") matches = globOf(value, meter);
    else if (option === "type" && scanned === undefined) type = word(value);
    else throw syntaxError();
  }
  return { matches, count, type, noValues };
}

/** Runs one call of HSCAN, SSCAN or ZSCAN. `print` returns the part of the reply for an entry. */
export function scanMembers(
  context: CommandContext,
  [key, cursor, ...options]: Arguments,
  type: "hash" | "set" | "zset",
  print: (member: ByteString, value: ByteString) => readonly ByteString[],
): Reply {
  const position = parseCursor(cursor!);
  const collection = context.keys.readCollection(key!, type);
  // Redis does not parse the options if the key is missing.
  if (collection === undefined) return reply(0, []);
  const { count, matches, noValues } = parseScanOptions(context, options, type);
  const { entries, next } = step(collection, position, count);
  const found: ByteString[] = [];
  for (const [treeKey, value] of entries) {
    const member = memberOf(treeKey);
    if (!matches(member) || hasExpired(context, collection, treeKey)) continue;
    found.push(...(noValues ? [member] : print(member, value)));
  }
  return reply(next, found);
}

/**
 * Returns about `count` entries of a collection for one call of HSCAN, SSCAN or ZSCAN, and the cursor for the next call. Entries
 * are ordered by the hash of their member or field, and `position` is the hash at which to start. Entries with the same hash are
 * always returned in the same call.
 */
function step(
  collection: Collection,
  position: number,
  count: number,
): { entries: readonly TreeEntry[]; next: number } {
  const entries: TreeEntry[] = [];
  if (position > CURSOR_MAX) return { entries, next: 0 };
  const index = collection.scores ?? collection.index;
  // Like Redis, return a small collection in a single call.
  const small = smallEntries(collection) ?? (index.isUnsorted ? [...index.walk()] : undefined);
  if (small !== undefined) return { entries: small.filter(([key]) => readU48(key, 0) >= position), next: 0 };
  let last = -1;
  for (const entry of index.walk(index.rank(u48(position)))) {
    const at = readU48(entry[0], 0);
    if (entries.length >= count && at !== last) return { entries, next: at };
    entries.push(entry);
    last = at;
  }
  return { entries, next: 0 };
}

function reply(next: number, found: readonly ByteString[]): Reply {
  return array([bulk(String(next)), array(found.map(bulk))]);
}
