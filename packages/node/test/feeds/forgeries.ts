// The commands with which a user attacks the stream of a feed, and the check that the stream has only what its feed has written.
import { keysOf, type Reply } from "@quorate/machine";
import type { Driver } from "@quorate/test-kit/driver";
import { type Plain, plain } from "../../../../services/search/test/module/oracle.ts";
import { COMMANDS, EXAMPLES, userOf, type Words, withWord } from "../kernel/examples.ts";

export const streamOf = (name: string): string => `quorate:feed:${name}`;
export const nested = (...commands: readonly Words[]): Words =>
  commands.flatMap((words) => [String(words.length), ...words]);

/** The ways in which a command reaches the state machine. */
export const PATHS = {
  directly: (words: Words): Words => words,
  "in a transaction": (words: Words): Words => ["TXN", "THEN", ...nested(words)],
  "in a script": (words: Words): Words => ["EVAL", "return redis.call(unpack(ARGV))", "0", ...words],
  "in a timer": (words: Words): Words => ["TIMER.SET", "forgery", "1", ...words],
} as const;

const keysIn = (words: Words): Words => keysOf(COMMANDS.get(words[0]!.toLowerCase())!.keys, words);

/** Returns the examples of all commands that a tenant may run, once for each of their keys, with `key` in its place. */
export const attacksOn = (key: string): readonly (readonly Words[])[] =>
  EXAMPLES.filter((example) => userOf(example) === "eve").flatMap(({ lines }) =>
    [...new Set(keysIn(lines.at(-1)!))].map((each) => withWord(lines, each, key)),
  );

/** Runs a read as a query, or in a commit if a deadline is due. */
export function read(driver: Driver, ...words: string[]): Plain {
  const reply = driver.query(words);
  return plain("kind" in reply ? (reply as Reply) : driver.run(...words));
}

export function fieldOf(reply: Plain, name: string): Plain {
  const fields = reply as Plain[];
  return fields[fields.indexOf(name) + 1]!;
}

/** Returns what is wrong with the key of a feed's stream. The key may be missing, because a user may delete it. */
export function forgeryIn(driver: Driver, name: string): string | undefined {
  const key = streamOf(name);
  const type = read(driver, "TYPE", key);
  if (type === "none") return undefined;
  if (!(read(driver, "FEED.LIST") as Plain[]).includes(name)) return `${key} exists without a feed`;
  if (type !== "stream") return `${key} is a ${type}`;
  if (read(driver, "PTTL", key) !== -1) return `${key} has an expiry`;
  const feed = read(driver, "FEED.INFO", name);
  const stream = read(driver, "XINFO", "STREAM", key);
  const lastId = fieldOf(stream, "last-generated-id");
  if (lastId !== fieldOf(feed, "last-id")) return `${key} has the last ID ${lastId}`;
  return Number(fieldOf(stream, "entries-added")) > Number(fieldOf(feed, "entries"))
    ? `${key} has entries of a client`
    : undefined;
}
