// The properties of a command that permission rules refer to: its names, its categories, and how it uses keys and channels.
//
// Rules have the categories of Redis, so that a rule means the same here as in Redis.

import type { ByteString } from "../base/byte-string.ts";
import type { Arguments, KeyAccess, KnownCommand } from "../base/command.ts";

/** The subcommand in these words, in lower case; empty if the command has no such subcommand. */
export function subcommandOf({ subcommands }: KnownCommand, words: Arguments): string {
  const word = firstArgument(words);
  return subcommands !== undefined && (word === "help" || subcommands.includes(word)) ? word : "";
}

/** The maximum length of a command name in a rule. It is longer than the name of any command with its subcommand. */
export const RULE_NAME_BYTES_MAX = 128;

export const firstArgument = (words: Arguments): ByteString =>
  (words[1] ?? "").slice(0, RULE_NAME_BYTES_MAX).toLowerCase();

export function ruleCategories(command: KnownCommand, subcommand = ""): readonly string[] {
  const { blocks, categories, flags, rules } = command;
  const derived = [
    ...categories,
    ...(categories.includes("admin") ? ["dangerous"] : []),
    ...(blocks === undefined ? [] : ["blocking"]),
    flags.includes("fast") ? "fast" : "slow",
  ];
  return rules?.categories?.(derived, subcommand) ?? derived;
}

export function keyAccessOf({ flags, rules }: KnownCommand, words: Arguments): readonly KeyAccess[] {
  const stated = rules?.keys;
  if (stated === undefined) return flags.includes("readonly") ? READ : BOTH;
  return typeof stated === "function" ? stated(words.slice(1)) : stated;
}

const READ: readonly KeyAccess[] = ["read"];
const BOTH: readonly KeyAccess[] = ["both"];
