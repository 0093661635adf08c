// The entries of a feed. Each has one command that repeats a change elsewhere, or a mark:
//
//   command HSET  key user:1  1 name  2 Ada  last 1
//
// The numbered fields are the arguments after the key. `last` is 1 in the last entry of a transaction. The ID is the Unix time in
// milliseconds and the number of the entry, so a reader sees each gap.
import type { ByteString } from "@quorate/machine";

/** The beginnings of the keys for the streams of feeds, and for the positions of connectors. No feed records these keys. */
export const FEED_KEYS = "quorate:feed:";
export const POSITION_KEYS = "quorate:forward:";

export const isBookkeeping = (key: ByteString): boolean => key.startsWith(FEED_KEYS) || key.startsWith(POSITION_KEYS);

/** The key of a mark is the prefix. All keys under it are gone; the existing ones follow. */
export const RESET = "RESET";
/** A change was too large for its commit. The argument is its key, which follows as a whole before the next READY. */
export const DEFER = "DEFER";
/** All existing keys were recorded. */
export const READY = "READY";
/** Later changes are missing. The argument is the reason. */
export const STOP = "STOP";

export const isMark = (command: ByteString): boolean =>
  command === RESET || command === DEFER || command === READY || command === STOP;

/** `words` are the command, the key and the arguments. */
export function entryFields(words: readonly ByteString[], isLast: boolean): readonly ByteString[] {
  const fields = ["command", words[0]!, "key", words[1]!];
  for (let at = 2; at < words.length; at++) fields.push(String(at - 1), words[at]!);
  fields.push("last", isLast ? "1" : "0");
  return fields;
}

export interface FeedChange {
  /** The command, the key and the arguments. */
  readonly words: readonly ByteString[];
  readonly isLast: boolean;
}

const COMMANDS: ReadonlySet<string> = new Set(
  `SET JSON.SET DEL PEXPIREAT HSET HDEL HPEXPIREAT SADD SREM ZADD ZREM LPUSH RPUSH LSET LTRIM LINSERT LREM XADD XDEL XTRIM XSETID`.split(
    " ",
  ),
);

/** Undefined if no feed writes such an entry. Each of the commands changes only its first key. */
export function changeIn(fields: readonly ByteString[]): FeedChange | undefined {
  const last = fields.at(-1);
  if (fields[0] !== "command" || fields[2] !== "key" || fields.at(-2) !== "last") return undefined;
  if ((last !== "0" && last !== "1") || !(COMMANDS.has(fields[1]!) || isMark(fields[1]!))) return undefined;
  const words: ByteString[] = [];
  for (let at = 1; at < fields.length - 2; at += 2) words.push(fields[at]!);
  return { words, isLast: last === "1" };
}
