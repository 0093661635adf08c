// Finds what the audit log records of a refused command.
import type { ByteString } from "../../base/byte-string.ts";
import { type Arguments, keysOf, NESTING_MAX } from "../../base/command.ts";
import type { BuiltInCommand, CommandTable } from "../../run/kernel-context.ts";
import { isAdministration } from "./audited-commands.ts";
import { type KeyTest, RULES_MAX } from "./rules.ts";

/** Of one user at one member, in a minute. */
export const REFUSALS_MAX = 20;
export const REFUSAL_WINDOW_MS = 60_000;

/** Longer than any key. */
const KEY_BYTES_MAX = 2048;
/** No budget counts the search in a refused command, so it ends after so many commands and keys. */
const SEARCHED_MAX = 64;

/** For each byte of a key, as many steps as a command may always use for its own words. */
const STEPS_PER_KEY_BYTE = 2;

class SearchEnded extends Error {}

/** No budget counts the test of a refused command's key. If the rules need more work than its size allows, the key counts as covered. */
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

/** A refused command, and the name or the key that it concerns. */
export type Attempt = readonly [command: string, subject: ByteString | undefined];

/** The first administrative command or write to a covered key, in a command that was refused or in those inside it. */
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

/** Any later word of a wrong command can be a secret. So can the first one, unless it has the form of a name. */
export function attemptOf({ name }: Pick<BuiltInCommand, "name">, [, first = ""]: Arguments): Attempt {
  return [name, /^[\w.@-]{1,31}$/.test(first) ? first : undefined];
}
