// The rules of Redis's ACL for commands, keys and channels: changes a selector by one rule. permissions.ts evaluates selectors.

import { uncounted } from "@quorate/counters";
import { accessErrors } from "../base/access-errors.ts";
import type { ByteString } from "../base/byte-string.ts";
import type { KnownCommands } from "../base/command.ts";
import { PATTERN_BYTES_MAX } from "../base/glob.ts";
import { RULE_NAME_BYTES_MAX, ruleCategories } from "./rule-facts.ts";

/** A command is permitted if one selector permits it with all its keys and channels. */
export interface Selector {
  /** `+get`, `-@admin`, `+client|id`, in lower case. The last rule that covers a command decides; without one, the command is denied. */
  readonly commands: readonly ByteString[];
  /** `~pattern`, `%R~pattern` or `%W~pattern`. */
  readonly keys: readonly ByteString[];
  /** `&pattern` */
  readonly channels: readonly ByteString[];
}

/** A new rule is compared with all earlier ones. */
export const RULE_STEPS = 15;

export const ALL_KEYS_RULE = "~*";
export const ALL_CHANNELS_RULE = "&*";

export const NOTHING: Selector = { commands: ["-@all"], keys: [], channels: [] };
export const EVERYTHING: Selector = { commands: ["+@all"], keys: [ALL_KEYS_RULE], channels: [ALL_CHANNELS_RULE] };

export const rulesOf = ({ channels, commands, keys }: Selector): readonly ByteString[] => [
  ...keys,
  ...channels,
  ...commands,
];

/** The reverse of `rulesOf`. */
export function selectorOf(rules: readonly ByteString[]): Selector {
  const starting = (signs: string): ByteString[] => rules.filter((rule) => signs.includes(rule[0]!));
  return { commands: starting("+-"), keys: starting("~%"), channels: starting("&") };
}

export interface KeyPattern {
  readonly reads: boolean;
  readonly writes: boolean;
  readonly pattern: ByteString;
}

/** Undefined if the rule is not about keys. */
export function keyPatternOf(rule: ByteString): KeyPattern | undefined {
  const [head, letters = "rw"] = /^(?:%([rw]{1,8}))?~/i.exec(rule) ?? [];
  if (head === undefined) return undefined;
  return { reads: /r/i.test(letters), writes: /w/i.test(letters), pattern: rule.slice(head.length) };
}

/** Whether a pattern is more than a whole name, or a prefix with a star. */
export const isGlob = (pattern: ByteString): boolean => /[?[\\]|\*./s.test(pattern);

const LONG_FORMS: ReadonlyMap<string, ByteString> = new Map([
  ["allkeys", ALL_KEYS_RULE],
  ["allchannels", ALL_CHANNELS_RULE],
  ["allcommands", "+@all"],
  ["nocommands", "-@all"],
]);

/** Whether the word is a rule about commands, keys or channels. */
export const isRule = (word: ByteString): boolean =>
  /^(?:[-+~%&]|reset(?:keys|channels)$)/i.test(word) ||
  LONG_FORMS.has(word.slice(0, RULE_NAME_BYTES_MAX).toLowerCase());

/** `shown` is the text for errors. */
export function withRule(selector: Selector, word: ByteString, table: KnownCommands, shown: ByteString): Selector {
  if (word.length > PATTERN_BYTES_MAX || /[\0-\x20]/.test(word)) throw accessErrors.ruleSyntax(shown);
  const lower = word.toLowerCase();
  if (lower === "resetkeys") return { ...selector, keys: [] };
  if (lower === "resetchannels") return { ...selector, channels: [] };
  const rule = LONG_FORMS.get(lower) ?? word;
  const pattern = keyPatternOf(rule);
  if (pattern !== undefined) return { ...selector, keys: withKeys(selector.keys, pattern, shown) };
  if (rule.startsWith("&")) return { ...selector, channels: withChannels(selector.channels, rule, shown) };
  if (!/^[+-]/.test(rule)) throw accessErrors.ruleSyntax(shown);
  checkName(rule, table, shown);
  return { ...selector, commands: withCommands(selector.commands, rule.toLowerCase()) };
}

function withKeys(rules: readonly ByteString[], added: KeyPattern, shown: ByteString): readonly ByteString[] {
  const { pattern } = added;
  if (pattern === "*" && added.reads && added.writes) return [ALL_KEYS_RULE];
  if (rules.includes(ALL_KEYS_RULE)) throw accessErrors.ruleAfterAllKeys(shown);
  const at = rules.findIndex((rule) => keyPatternOf(rule)!.pattern === pattern);
  const before = at < 0 ? added : keyPatternOf(rules[at]!)!;
  const [reads, writes] = [added.reads || before.reads, added.writes || before.writes];
  const rule = `${reads && writes ? "" : reads ? "%R" : "%W"}~${pattern}`;
  return at < 0 ? [...rules, rule] : rules.with(at, rule);
}

function withChannels(rules: readonly ByteString[], rule: ByteString, shown: ByteString): readonly ByteString[] {
  if (rule === ALL_CHANNELS_RULE) return [rule];
  if (rules.includes(ALL_CHANNELS_RULE)) throw accessErrors.ruleAfterAllChannels(shown);
  return rules.includes(rule) ? rules : [...rules, rule];
}

/** Removes the rules that the new one overrides completely. */
function withCommands(rules: readonly ByteString[], rule: ByteString): readonly ByteString[] {
  const name = rule.slice(1);
  if (name === "@all") return [rule];
  if (rules.length === 1 && rules[0] === `${rule[0]}@all`) return rules;
  return [...rules.filter((each) => each.slice(1) !== name && !each.startsWith(`${name}|`, 1)), rule];
}

/** A rule with a misspelled name would deny nothing. */
function checkName(rule: ByteString, table: KnownCommands, shown: ByteString): void {
  const name = rule.slice(1).toLowerCase();
  const names = ruleNamesIn(table);
  if (names.has(name)) return;
  const [command = "", argument, ...rest] = name.split("|");
  if (rest.length === 1 && names.has(`${command}|${argument}`)) throw accessErrors.ruleFirstArgument(shown);
  // A command without subcommands can be permitted for one first argument: `+select|0`.
  const isFirstArgument = rule[0] === "+" && rest.length === 0 && argument !== "" && !command.startsWith("@");
  if (!isFirstArgument || name.length > RULE_NAME_BYTES_MAX || !names.has(command) || names.has(`${command}|help`))
    throw accessErrors.ruleName(shown);
}

const knownNames = new WeakMap<KnownCommands, ReadonlySet<string>>();

/** Commands, subcommands, and categories with their `@`. */
export function ruleNamesIn(table: KnownCommands): ReadonlySet<string> {
  let known = knownNames.get(table);
  if (known !== undefined) return known;
  const names = ["@all", ...table.ofServers.flatMap((name) => [name, name.split("|")[0]!])];
  for (const [name, command] of table) {
    names.push(name, ...uncounted(() => ruleCategories(command)).map((category) => `@${category}`));
    if (command.subcommands !== undefined)
      names.push(...[...command.subcommands, "help"].map((each) => `${name}|${each}`));
  }
  knownNames.set(table, (known = new Set(names)));
  return known;
}
