// Changes a user by the rules of Redis's ACL SETUSER.

import { accessErrors } from "../base/access-errors.ts";
import type { ByteString } from "../base/byte-string.ts";
import type { Arguments, KnownCommands } from "../base/command.ts";
import { errors, shown } from "../base/errors.ts";
import { EVERYTHING, isGlob, NOTHING, type Selector, withRule } from "./rules.ts";
import { isPasswordHash, type User } from "./user.ts";

const RULES_MAX = 512;
const SELECTORS_MAX = 16;
/** The maximum total size of a user's key and channel patterns. It is limited so that a single command can still read all users. */
const PATTERNS_BYTES_MAX = 32 * 1024;
/**
 * The maximum total size of a user's patterns that are neither whole names nor prefixes. A comparison with such patterns takes
 * about 0.3 µs for each byte.
 */
const GLOBS_BYTES_MAX = 2 * 1024;

/** The name of the default user. Clients that have not signed in act as this user, if it needs no password. */
export const DEFAULT_USER = "default";

type Rules = Pick<User, "enabled" | "nopass" | "passwords" | "tokens" | "selectors">;

/**
 * The settings of a new user, and of a user after the ACL rule `reset`: the user is disabled, and has no passwords, tokens or
 * permissions.
 */
export const CLOSED: Rules = {
  enabled: false,
  nopass: false,
  passwords: [],
  tokens: [],
  selectors: [NOTHING],
};

/** The settings that apply to all clients while there are no users: everything is permitted, without a password. */
export const OPEN: Rules = {
  ...CLOSED,
  enabled: true,
  nopass: true,
  selectors: [EVERYTHING],
};

export function withRules<Changed extends User>(before: Changed, words: Arguments, table: KnownCommands): Changed {
  if (words.length > 2 * RULES_MAX) throw accessErrors.tooManyRules(RULES_MAX, SELECTORS_MAX);
  let user = before;
  for (const rule of joinSelectors(words)) {
    user = { ...user, ...changeOf(user, rule, table) };
    checkRuleCount(user);
  }
  const patterns = user.selectors.flatMap(({ channels, keys }) => [...keys, ...channels]);
  if (patterns.join("").length > PATTERNS_BYTES_MAX) throw accessErrors.patternsTooLong(PATTERNS_BYTES_MAX);
  if (patterns.filter(isGlob).join("").length > GLOBS_BYTES_MAX) throw accessErrors.globsTooLong(GLOBS_BYTES_MAX);
  return user;
}

function checkRuleCount({ selectors }: User): void {
  const count = selectors.reduce(
    (sum, { channels, commands, keys }) => sum + channels.length + commands.length + keys.length,
    0,
  );
  if (selectors.length > 1 + SELECTORS_MAX || count > RULES_MAX)
    throw accessErrors.tooManyRules(RULES_MAX, SELECTORS_MAX);
}

/**
 * Splits the arguments of a command into permission rules. A group of rules in parentheses (a selector) can span several
 * arguments, from `(` to `)`; those arguments are joined into one rule.
 */
function joinSelectors(words: Arguments): readonly ByteString[] {
  const rules: ByteString[] = [];
  for (let at = 0; at < words.length; at++) {
    const first = at;
    if (words[at]!.startsWith("(")) while (at < words.length && !words[at]!.endsWith(")")) at++;
    if (at === words.length) throw accessErrors.ruleParenthesis(shown(words[first]!));
    rules.push(words.slice(first, at + 1).join(" "));
  }
  return rules;
}

/**
 * For each ACL rule that takes no parameter, such as `on` or `nopass`, the fields of a user that the rule sets, with their new
 * values.
 */
const CHANGES: ReadonlyMap<string, Partial<Rules>> = new Map<string, Partial<Rules>>([
  ["on", { enabled: true }],
  ["off", { enabled: false }],
  ["nopass", { nopass: true, passwords: [] }],
  ["resetpass", { nopass: false, passwords: [] }],
  ["reset", CLOSED],
  // RESTORE always checks its payload.
  ["sanitize-payload", {}],
  ["skip-sanitize-payload", {}],
]);

function changeOf({ passwords, selectors }: User, rule: ByteString, table: KnownCommands): Partial<Rules> {
  const lower = shown(rule).toLowerCase();
  const change = CHANGES.get(lower);
  if (change !== undefined) return change;
  if (lower === "clearselectors") return { selectors: selectors.slice(0, 1) };
  switch (rule[0]) {
    case ">":
    case "<":
      throw errors.plainSecret();
    case "#":
      return { nopass: false, passwords: [...new Set([...passwords, hashIn(rule)])].sort() };
    case "!":
      if (!passwords.includes(hashIn(rule))) throw accessErrors.ruleNoSuchPassword("!");
      return { passwords: passwords.filter((hash) => hash !== hashIn(rule)) };
    case "(":
      return { selectors: [...selectors, selectorIn(rule, table)] };
    default:
      return { selectors: selectors.with(0, withRule(selectors[0]!, rule, table, shown(rule))) };
  }
}

/** Returns the password hash in a `#hash` or `!hash` rule. Throws if it is invalid; the error must not contain the hash. */
function hashIn(rule: ByteString): ByteString {
  const text = rule.slice(1);
  const hash = /^[0-9a-f]{64}$/.test(text) ? SHA256 + text : text;
  if (!isPasswordHash(hash)) throw accessErrors.ruleHash(rule[0]!);
  return hash;
}

/** The prefix of a password hash in Redis's format, which has no salt. */
export const SHA256 = "sha256$";

function selectorIn(rule: ByteString, table: KnownCommands): Selector {
  const words = rule.slice(1, -1).split(" ", 2 * RULES_MAX + 1);
  if (words.length > 2 * RULES_MAX) throw accessErrors.tooManyRules(RULES_MAX, SELECTORS_MAX);
  return words.reduce(
    (selector, word) => (word === "" ? selector : withRule(selector, word, table, shown(rule))),
    NOTHING,
  );
}
