// What the rules of users see of a command: its names, its categories, and how it uses keys and channels.
//
// Rules have the categories of Redis, so that a rule means here what it means there.
import type { ByteString } from "../bytes/byte-string.ts";
import type { Arguments } from "../commands/command.ts";
import type { TableEntry } from "../commands/table.ts";

/** The permission that a key needs. `any`: to read or to write. `prefix`: to read all keys that begin with it; `prefix-both`: also to write them. */
export type KeyAccess = "read" | "write" | "both" | "any" | "prefix" | "prefix-both";

/** The facts of a command that do not follow from its flags. */
export interface RuleFacts {
  /** Rules with this name cover the command too: `acl|setuser`. */
  readonly alias?: string;
  /** Changes the categories. `subcommand` is in lower case, and empty if there is none. */
  categories?(derived: readonly string[], subcommand: string): readonly string[];
  /** For each key in order; the last one also counts for further keys. Default: `read` for a read, otherwise `both`. */
  readonly keys?: readonly KeyAccess[] | ((args: Arguments) => readonly KeyAccess[]);
  /** The permission that the command needs for all keys, because its arguments do not name those that it reaches. */
  allKeys?(args: Arguments): "read" | "write" | "both" | undefined;
  /** Which arguments are channels, or patterns of channels. Such a command has no keys. */
  readonly channels?: "first" | "all" | "patterns";
}

/** The subcommand in these words, in lower case; empty if the command has no such subcommand. */
export function subcommandOf({ subcommands }: TableEntry, words: Arguments): string {
  const word = firstArgument(words);
  return subcommands !== undefined && (word === "help" || subcommands.includes(word)) ? word : "";
}

/** Longer than the name of any command with its subcommand. */
export const RULE_NAME_BYTES_MAX = 128;

export const firstArgument = (words: Arguments): ByteString =>
  (words[1] ?? "").slice(0, RULE_NAME_BYTES_MAX).toLowerCase();

export function ruleCategories(command: TableEntry, subcommand = ""): readonly string[] {
  const { blocks, categories, flags, rules } = command;
  const derived = [
    ...categories,
    ...(categories.includes("admin") ? ["dangerous"] : []),
    ...(blocks === undefined ? [] : ["blocking"]),
    flags.includes("fast") ? "fast" : "slow",
  ];
  return rules?.categories?.(derived, subcommand) ?? derived;
}

export function keyAccessOf({ flags, rules }: TableEntry, words: Arguments): readonly KeyAccess[] {
  const stated = rules?.keys;
  if (stated === undefined) return flags.includes("readonly") ? READ : BOTH;
  return typeof stated === "function" ? stated(words.slice(1)) : stated;
}

const READ: readonly KeyAccess[] = ["read"];
const BOTH: readonly KeyAccess[] = ["both"];
