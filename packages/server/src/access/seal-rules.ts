// Replaces the plain passwords in the words of USER.RULES by hashes: `>secret` by `#hash`, and `<secret` by `!hash`.
//
// Hashes have a random salt. So a password is compared with the hashes that the user has: programs that set the same password at
// each start must not add a hash each time.
import { accessErrors, type ByteString, CommandError, kernelErrors, SHA256 } from "@quorate/machine";
import { checkSecret, isPasswordHash, textOfSecret } from "./secrets.ts";

/** The maximum number of plain passwords in one USER.RULES command, because hashing each of them takes as long as a sign-in. */
const PASSWORDS_MAX = 16;

export interface PasswordHasher {
  hash(password: string): Promise<string>;
  /** Returns the hash among `hashes` that matches the password, or undefined if none does. */
  find(hashes: readonly string[], password: string): Promise<string | undefined>;
}

/**
 * Replaces the plain passwords in the words of a USER.RULES command by their hashes, so that no password enters the log. `known`
 * lists the password hashes that the user already has in this replica's state.
 */
export async function sealRules(
  words: readonly ByteString[],
  known: readonly string[],
  hasher: PasswordHasher,
): Promise<readonly ByteString[]> {
  const rules = words.slice(2);
  if (rules.filter((rule) => /^[<>]/.test(rule)).length > PASSWORDS_MAX)
    throw new CommandError(`ERR a command may contain at most ${PASSWORDS_MAX} passwords`);
  // The machine refuses a password as the name, in a selector or among quoted rules, but only after it is in the log.
  if (/[<>]/.test(words[1] ?? "")) throw kernelErrors.userName();
  if (rules.some((rule) => rule.length > RULE_BYTES_MAX || (!/^[<>]/.test(rule) && /(^\(|[ \t\n])[<>]/.test(rule))))
    throw accessErrors.ruleSyntax("(");
  const hashes = [...known];
  const sealed = words.slice(0, 2);
  for (const rule of rules) {
    const sign = rule[0];
    const value = rule.slice(1);
    if (sign === "#" && value.includes("$") && !value.startsWith(SHA256) && !isPasswordHash(value))
      throw accessErrors.ruleHash(sign);
    if (sign !== ">" && sign !== "<") {
      sealed.push(rule);
      continue;
    }
    checkSecret({ kind: "password", at: 0, value });
    const password = textOfSecret(value);
    const found = await hasher.find(hashes, password);
    if (sign === "<" && found === undefined) throw accessErrors.ruleNoSuchPassword(sign);
    if (found === undefined) hashes.push(await hasher.hash(password));
    sealed.push((sign === ">" ? "#" : "!") + (found ?? hashes.at(-1)));
  }
  return sealed;
}

const RULE_BYTES_MAX = 64 * 1024;
