// The entries of a feed. Each has one command that repeats a change elsewhere, or a mark:
//
//   command HSET  key user:1  1 name  2 Ada  last 1
//
// The numbered fields are the arguments after the key. `last` is 1 in the last entry of a transaction. The ID is the Unix time in
// milliseconds and the number of the entry, so a reader sees each gap.
import type { ByteString } from "@quorate/machine";

/**
 * The key prefix of the streams of feeds. `POSITION_KEYS` is the prefix of the keys in which `quorate forward` stores how far it
 * has copied. No feed records changes of keys with these prefixes.
 */
export const FEED_KEYS = "quorate:feed:";
export const POSITION_KEYS = "quorate:forward:";

export const isFeedKey = (key: ByteString): boolean => key.startsWith(FEED_KEYS);
export const isBookkeeping = (key: ByteString): boolean => isFeedKey(key) || key.startsWith(POSITION_KEYS);

/**
 * The command name of the feed entry that tells readers to delete all keys with the feed's prefix. Entries for the existing keys
 * follow. The `key` field of the entry holds the prefix, as it does in the other control entries (DEFER, READY and STOP).
 */
export const RESET = "RESET";
/**
 * The command name of the feed entry that reports a change that was too large to record in the commit that made it. The entry's
 * argument is the changed key. The feed sends the whole value of that key later, before its next READY entry.
 */
export const DEFER = "DEFER";
/** The feed entry that reports that all existing keys have been recorded. */
export const READY = "READY";
/** The feed entry that reports that the feed has stopped, so later changes are missing. The argument is the reason. */
export const STOP = "STOP";

export const isMark = (command: ByteString): boolean =>
  command === RESET || command === DEFER || command === READY || command === STOP;

/**
 * Returns the fields of a feed's stream entry, as alternating names and values. `words` are the Redis command that repeats the
 * change: its name, its key and its arguments. `isLast` says whether this is the last entry of a transaction, and is stored in
 * the field `last`.
 */
export function entryFields(words: readonly ByteString[], isLast: boolean): readonly ByteString[] {
  const fields = ["command", words[0]!, "key", words[1]!];
  for (let at = 2; at < words.length; at++) fields.push(String(at - 1), words[at]!);
  fields.push("last", isLast ? "1" : "0");
  return fields;
}

export interface FeedChange {
  /** The words of the Redis command that describes the change: its name, the key and the further arguments. */
  readonly words: readonly ByteString[];
  readonly isLast: boolean;
}

const COMMANDS: ReadonlySet<string> = new Set(
  `SET JSON.SET DEL PEXPIREAT HSET HDEL HPEXPIREAT SADD SREM ZADD ZREM LPUSH RPUSH LSET LTRIM LINSERT LREM XADD XDEL XTRIM XSETID`.split(
    " ",
  ),
);

/**
 * Parses the fields of a feed entry into the command that repeats the change. Returns undefined if the fields are malformed, or
 * name a command that feeds never write. Every accepted command changes only its first key.
 */
export function changeIn(fields: readonly ByteString[]): FeedChange | undefined {
  const last = fields.at(-1);
  if (fields[0] !== "command" || fields[2] !== "key" || fields.at(-2) !== "last") return undefined;
  if ((last !== "0" && last !== "1") || !(COMMANDS.has(fields[1]!) || isMark(fields[1]!))) return undefined;
  const words: ByteString[] = [];
  for (let at = 1; at < fields.length - 2; at += 2) words.push(fields[at]!);
  return { words, isLast: last === "1" };
}
