// The rules of Redis's ACL for commands, keys and channels: changes a selector by one rule. permissions.ts evaluates selectors.

import { uncounted } from "@quorate/counters";
import { accessErrors } from "../base/access-errors.ts";
import type { ByteString } from "../base/byte-string.ts";
import type { KnownCommands } from "../base/command.ts";
import { PATTERN_BYTES_MAX } from "../base/glob.ts";
import { RULE_NAME_BYTES_MAX, ruleCategories } from "./rule-facts.ts";

/**
 * One set of ACL rules for commands, keys and channels. A command is permitted if one selector permits it with all its keys and
 * channels.
 */
export interface Selector {
  /**
   * The rules for commands, in lower case, such as `+get`, `-@admin` or `+client|id`. The last rule that covers a command
   * decides; without one, the command is denied.
   */
  readonly commands: readonly ByteString[];
  /** The rules for keys: `~pattern`, `%R~pattern` or `%W~pattern`. */
  readonly keys: readonly ByteString[];
  /** The rules for channels, in the form `&pattern`. */
  readonly channels: readonly ByteString[];
}

/** The steps that are charged for adding one permission rule. They pay for comparing the new rule with all earlier ones. */
export const RULE_STEPS = 15;

export const ALL_KEYS_RULE = "~*";
export const ALL_CHANNELS_RULE = "&*";

/**
 * The only rule that forbids SESSION.ATTACH. The proxy needs that command for each write, and rules that come from Redis never
 * name it.
 */
export const NO_ATTACH_RULE = "-session.attach";

export const NOTHING: Selector = { commands: ["-@all"], keys: [], channels: [] };
export const EVERYTHING: Selector = { commands: ["+@all"], keys: [ALL_KEYS_RULE], channels: [ALL_CHANNELS_RULE] };

export const rulesOf = ({ channels, commands, keys }: Selector): readonly ByteString[] => [
  ...keys,
  ...channels,
  ...commands,
];

/**
 * Groups a flat list of permission rules into the rules for commands, for keys and for channels. It is the inverse of `rulesOf`.
 */
export function selectorOf(rules: readonly ByteString[]): Selector {
  const starting = (signs: string): ByteString[] => rules.filter((rule) => signs.includes(rule[0]!));
  return { commands: starting("+-"), keys: starting("~%"), channels: starting("&") };
}

export interface KeyPattern {
  readonly reads: boolean;
  readonly writes: boolean;
  readonly pattern: ByteString;
}

/** Parses a rule for keys, such as `%R~pattern`. Returns undefined if the rule is not about keys. */
export function keyPatternOf(rule: ByteString): KeyPattern | undefined {
  const [head, letters = "rw"] = /^(?:%([rw]{1,8}))?~/i.exec(rule) ?? [];
  if (head === undefined) return undefined;
  return { reads: /r/i.test(letters), writes: /w/i.test(letters), pattern: rule.slice(head.length) };
}

/** Whether a pattern needs glob matching, because it is neither a whole name nor a prefix followed by a star. */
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

/**
 * Returns a copy of a set of permission rules (`selector`) with the rule `word` applied. Throws if the rule is invalid; the error
 * message quotes the rule as `shown`.
 */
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
  const reads = added.reads || before.reads;
  const writes = added.writes || before.writes;
  const rule = `${reads && writes ? "" : reads ? "%R" : "%W"}~${pattern}`;
  return at < 0 ? [...rules, rule] : rules.with(at, rule);
}

function withChannels(rules: readonly ByteString[], rule: ByteString, shown: ByteString): readonly ByteString[] {
  if (rule === ALL_CHANNELS_RULE) return [rule];
  if (rules.includes(ALL_CHANNELS_RULE)) throw accessErrors.ruleAfterAllChannels(shown);
  return rules.includes(rule) ? rules : [...rules, rule];
}

/**
 * Returns the permission rules `rules` with the command rule `rule`, such as `+get` or `-@all`, added at the end. Earlier rules
 * that the new rule overrides completely are left out.
 */
function withCommands(rules: readonly ByteString[], rule: ByteString): readonly ByteString[] {
  const name = rule.slice(1);
  if (rule === "-@all" && rules.includes(NO_ATTACH_RULE)) return [rule, NO_ATTACH_RULE];
  if (name === "@all") return [rule];
  if (rules.length === 1 && rules[0] === `${rule[0]}@all` && rule !== NO_ATTACH_RULE) return rules;
  return [...rules.filter((each) => each.slice(1) !== name && !each.startsWith(`${name}|`, 1)), rule];
}

/** Throws unless a rule names a known command or category, because a rule with a misspelled name would deny nothing. */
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

/** Returns all names that a rule may use: commands, subcommands, and categories with their `@`. */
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
