// ACL SETUSER at feature level 1, which has only the categories of USER.SET. A rule that would restrict commands, keys or channels
// is refused, because the user would otherwise get more permissions than the rule allows.
import { type ByteString, CommandError } from "@quorate/machine";

/** Rules without a parameter, as words of USER.SET. */
const RULES: ReadonlyMap<string, readonly string[]> = new Map(
  Object.entries({
    on: ["ON"],
    off: ["OFF"],
    reset: ["RESET"],
    resetpass: ["NOPASSWORDS"],
    allcommands: ["ALLOW", "all"],
    allkeys: [],
    "~*": [],
    "%rw~*": [],
    allchannels: [],
    "&*": [],
    "sanitize-payload": [],
    "skip-sanitize-payload": [],
  }),
);

const refusal = (rule: ByteString, why: string): CommandError =>
  new CommandError(`ERR Error in ACL SETUSER modifier '${rule.slice(0, 128)}': ${why}`);

function wordsOfRule(rule: ByteString): readonly ByteString[] {
  const words = RULES.get(rule.toLowerCase());
  if (words !== undefined) return words;
  if (rule.startsWith(">")) return ["PASSWORD", rule.slice(1)];
  if (rule.startsWith("+@")) return ["ALLOW", rule.slice(2)];
  if (rule.startsWith("-@") && rule.toLowerCase() !== "-@all") return ["DENY", rule.slice(2)];
  // The text of a rule with a secret must not be in the error.
  if (/^[<#!]/.test(rule))
    throw refusal(rule[0]!, "give a new password with '>', or remove all of them with 'resetpass'");
  if (/^(-@all|nocommands)$/i.test(rule)) throw refusal(rule, "use 'reset', which removes all permissions");
  if (/^nopass$/i.test(rule))
    throw refusal(rule, "a user without a password needs feature level 2; run quorate level raise");
  throw refusal(rule, "rules for commands, keys and channels need feature level 2; run quorate level raise");
}

export function setUserAtLevel1([name, ...rules]: readonly ByteString[]): readonly ByteString[] {
  const allows = rules.find((rule) => /^(\+|allcommands$)/i.test(rule));
  if (allows !== undefined && !rules.some((rule) => /^(allkeys|~\*|%rw~\*)$/i.test(rule)))
    throw refusal(allows, "add 'allkeys', or run quorate level raise for permissions by key");
  return ["USER.SET", name!, ...rules.flatMap(wordsOfRule)];
}
