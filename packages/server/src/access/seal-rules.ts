// Replaces the plain passwords in the words of USER.RULES by hashes: `>secret` by `#hash`, and `<secret` by `!hash`.
//
// Hashes have a random salt. So a password is compared with the hashes that the user has: programs that set the same password at
// each start must not add a hash each time.
import { accessErrors, type ByteString, CommandError, SHA256 } from "@quorate/machine";
import { checkSecret, isPasswordHash, textOfSecret } from "./secrets.ts";

/** Each one takes as long as a sign-in. */
const PASSWORDS_MAX = 16;

export interface PasswordHasher {
  hash(password: string): Promise<string>;
  /** The hash that matches. */
  find(hashes: readonly string[], password: string): Promise<string | undefined>;
}

/** `known` are the hashes of the user in the state of this replica. */
export async function sealRules(
  words: readonly ByteString[],
  known: readonly string[],
  hasher: PasswordHasher,
): Promise<readonly ByteString[]> {
  const rules = words.slice(2);
  if (rules.filter((rule) => /^[<>]/.test(rule)).length > PASSWORDS_MAX)
    throw new CommandError(`ERR a command may contain at most ${PASSWORDS_MAX} passwords`);
  // The machine refuses a password inside a selector, but only after it is in the log.
  if (rules.some((rule) => /^\((?:[^ ]* )*[<>]/.test(rule.slice(0, RULE_BYTES_MAX)) || rule.length > RULE_BYTES_MAX))
    throw accessErrors.ruleSyntax("(");
  const hashes = [...known];
  const sealed = words.slice(0, 2);
  for (const rule of rules) {
    const [sign, value] = [rule[0], rule.slice(1)];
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
