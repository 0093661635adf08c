// An import leaves out the keys that only a feed may write, so it must also leave out the later changes of these keys.
import { type ByteString, type CommandDefinition, keysOf } from "@quorate/machine";
import { isFeedKey } from "../module/feeds/format.ts";
import { redisModule } from "../module/index.ts";

type Words = readonly ByteString[];

const DEFINITIONS: ReadonlyMap<string, CommandDefinition> = new Map(
  redisModule.families.flatMap(({ commands }) => commands.map((command) => [command.name, command] as const)),
);
/** The commands outside of the module that change only their first key: those of JSON, and the stream commands that it lacks. */
const OF_FIRST_KEY = /^(JSON\.|X)/;
/** The commands that change each of their keys independently, and their number of words for each key. */
const WORDS_PER_KEY: Readonly<Record<string, number>> = { DEL: 1, UNLINK: 1, MSET: 2, MSETNX: 2, "JSON.MSET": 3 };

/**
 * Returns the commands that have the effect of this one on all keys but those of feeds. Returns undefined if that effect depends on
 * the value of such a key.
 */
export function withoutFeedKeys(words: Words): readonly Words[] | undefined {
  if (!words.some(isFeedKey)) return [words];
  const name = words[0]!.toUpperCase();
  const args = words.slice(1);
  const width = WORDS_PER_KEY[name];
  if (width !== undefined) return commandOf([name], without(args, width));
  if (name === "MSETEX") {
    const end = 1 + 2 * Number(args[0]);
    const pairs = without(args.slice(1, end), 2);
    return commandOf([name, String(pairs.length / 2)], pairs, args.slice(end));
  }
  const definition = DEFINITIONS.get(name);
  if (definition === undefined) return OF_FIRST_KEY.test(name) && isFeedKey(args[0]!) ? [] : [words];
  // A script can change keys that it does not declare.
  if (definition.runsScript === true) return [words];
  const keys = keysOf(definition.keys, words);
  // The patterns of SORT read further keys.
  if (!keys.some(isFeedKey)) return definition.rules?.allKeys?.(args) === undefined ? [words] : undefined;
  const access = definition.rules?.keys;
  const isRead = (at: number): boolean => Array.isArray(access) && (access[at] ?? access.at(-1)) === "read";
  if (keys.every((key, at) => isFeedKey(key) || isRead(at))) return [];
  const removal = isFeedKey(keys[0]!) ? undefined : removalOf(name, args);
  return removal && [removal];
}

const without = (args: Words, width: number): Words => args.filter((_, at) => !isFeedKey(args[at - (at % width)]!));

const commandOf = (head: Words, items: Words, options: Words = []): readonly Words[] =>
  items.length === 0 ? [] : [[...head, ...items, ...options]];

/** Returns the command that changes the source of a move as the move does. A primary sends only moves that have succeeded. */
function removalOf(name: string, [source = "", , third = ""]: Words): Words | undefined {
  if (name === "RENAME" || name === "RENAMENX") return ["DEL", source];
  if (name === "SMOVE") return ["SREM", source, third];
  if (name === "RPOPLPUSH") return ["RPOP", source];
  if (name === "LMOVE") return [third.toUpperCase() === "LEFT" ? "LPOP" : "RPOP", source];
  return undefined;
}
