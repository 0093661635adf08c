// Finds indexes by name, and decides which of their keys a user may see.
import type { ByteString, CommandContext, DerivedIndex, KeyAccess } from "@quorate/machine";
import { errors, exactErrors, excerpt } from "../errors.ts";
import { SearchIndex } from "./search-index.ts";

export const MODULE = { name: "search" } as const;

export const derivedIndexesOf = ({ derivedIndexes }: CommandContext): readonly DerivedIndex[] =>
  derivedIndexes.all.filter(({ module }) => module === MODULE.name);

export function indexNamed(context: CommandContext, name: ByteString): SearchIndex | undefined {
  const all = derivedIndexesOf(context);
  context.meter.step(all.length >>> 4);
  const derivedIndex = all.find((each) => each.name === name);
  return derivedIndex && new SearchIndex(context, derivedIndex);
}

export const indexWithAlias = (context: CommandContext, alias: ByteString): SearchIndex | undefined =>
  derivedIndexesOf(context)
    .map((derivedIndex) => new SearchIndex(context, derivedIndex))
    .find(({ aliases }) => aliases.includes(alias));

export function existingIndex(context: CommandContext, command: string, name: ByteString): SearchIndex {
  const index = indexNamed(context, name) ?? indexWithAlias(context, name);
  if (index === undefined) throw exactErrors.noIndex(command, name);
  return index;
}

/**
 * Returns a function that tests whether the user may access a key through `command`. The test acts as if the key were an argument
 * of the command. So, as in a Redis ACL, the same selector (set of rules) must allow both the command and the key.
 */
function keyTest(context: CommandContext, command: string, index: ByteString, access: KeyAccess) {
  const entry = { ...context.find(command)!, keys: { first: 2, last: 2, step: 1 }, rules: { keys: [access] } };
  return (key: ByteString): boolean => context.access.permits(entry, [command, index, key]);
}

/** Returns a function that tests whether the user may read a key with this command, or undefined if the user may read all keys. */
export function readFilter(
  context: CommandContext,
  command: string,
  index: ByteString,
): ((key: ByteString) => boolean) | undefined {
  return keyTest(context, command, index, "prefix")("") ? undefined : keyTest(context, command, index, "read");
}

/**
 * Throws unless the user may read and write all keys with the prefixes of an index, which is required for creating or changing
 * the index. Read access is needed because the document counts of an index with a FILTER reveal facts about the keys' contents.
 * Write access is needed because an index makes every write to these keys more expensive.
 */
export function checkPrefixes(
  context: CommandContext,
  command: string,
  { name, prefixes, type }: Pick<DerivedIndex, "name" | "prefixes" | "type">,
): void {
  const writer = type === "hash" ? "HSET" : "JSON.SET";
  const tests = [keyTest(context, command, name, "prefix"), keyTest(context, writer, name, "prefix-both")];
  const denied = prefixes.find((prefix) => !tests.every((permits) => permits(prefix)));
  if (denied !== undefined) throw errors.prefixPermission(excerpt(denied), writer);
}
