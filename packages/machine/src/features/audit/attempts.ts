// Finds what the audit log records of a refused command.
import type { ByteString } from "../../base/byte-string.ts";
import { type Arguments, keysOf, NESTING_MAX } from "../../base/command.ts";
import type { BuiltInCommand, CommandTable } from "../../run/kernel-context.ts";
import { isAdministration } from "./audited-commands.ts";
import { type KeyTest, RULES_MAX } from "./rules.ts";

/** The maximum number of refused commands that the audit log records for one user at one member, in a minute. */
export const REFUSALS_MAX = 20;
export const REFUSAL_WINDOW_MS = 60_000;

/**
 * The length to which a key of a refused command is cut before it is compared with the audit rules. It is longer than any valid
 * key.
 */
const KEY_BYTES_MAX = 2048;
/**
 * The maximum number of nested commands, and of keys, that are examined to decide whether the audit log records a refused
 * command. The limit is needed because no meter limits this search.
 */
const SEARCHED_MAX = 64;

/**
 * The steps, per byte of the key, that comparing a refused command's key with the audit rules may use. It equals the allowance
 * that every command gets per byte of its arguments.
 */
const STEPS_PER_KEY_BYTE = 2;

class SearchEnded extends Error {}

/**
 * Whether an audit rule covers a key of a refused command. The rules are matched without a meter, so this function sets its own
 * step limit, which grows with the size of the key. If matching needs more steps than that, the key counts as covered.
 */
export function coversRefused(test: KeyTest, database: number, key: ByteString): boolean {
  let left = RULES_MAX + STEPS_PER_KEY_BYTE * key.length;
  const step = (count = 1): void => {
    if ((left -= count) < 0) throw new SearchEnded();
  };
  try {
    return test(database, key, { step });
  } catch (error) {
    if (error instanceof SearchEnded) return true;
    throw error;
  }
}

/**
 * What the audit log records about a refused command: the command's name, and its subject if one may be shown. The subject is the
 * audited key that the command tried to write, or a name in its first argument, such as that of a user.
 */
export type Attempt = readonly [command: string, subject: ByteString | undefined];

/**
 * Searches a refused command, and the commands nested in it, for something that the audit log must record. That is an
 * administrative command, or a write to a key that an audit rule covers. Returns the first one found, or undefined.
 */
export function attemptIn(
  commands: CommandTable,
  words: Arguments,
  isCovered: ((key: ByteString) => boolean) | undefined,
): Attempt | undefined {
  const waiting = [{ words, depth: 0 }];
  let keysLeft = SEARCHED_MAX;
  for (const { words, depth } of waiting) {
    const command = commands.get(words[0]?.toLowerCase() ?? "");
    if (command === undefined) continue;
    if (isAdministration(command)) return attemptOf(command, words);
    if (isCovered !== undefined && command.flags.includes("write")) {
      const keys = keysOf(command.keys, words).slice(0, keysLeft);
      keysLeft -= keys.length;
      const key = keys.find((one) => isCovered(one.slice(0, KEY_BYTES_MAX)));
      if (key !== undefined) return [command.name, key];
    }
    if (depth === NESTING_MAX || (command.within ?? command.delegates) === undefined) continue;
    const args = words.slice(1);
    const inner = (command.within?.(args) ?? []).concat(command.delegates?.(args) ?? []);
    for (const one of inner.slice(0, SEARCHED_MAX - waiting.length)) waiting.push({ words: one, depth: depth + 1 });
  }
  return undefined;
}

/**
 * Returns what the audit log shows of a refused command: the command's name, and its first argument if that looks like a short
 * name. Nothing else is shown, because in an invalid command any word can be a secret.
 */
export function attemptOf({ name }: Pick<BuiltInCommand, "name">, [, first = ""]: Arguments): Attempt {
  return [name, /^[\w.@-]{1,31}$/.test(first) ? first : undefined];
}
