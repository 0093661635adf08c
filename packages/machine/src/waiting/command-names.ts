// Finds out from the words of a submitted command which commands it may run. The words can be anything.
import { byteStringAt } from "../base/byte-string.ts";
import { databaseOf } from "../base/database-names.ts";
import type { CommandTable, TableEntry } from "../run/kernel-context.ts";

type Words = readonly Uint8Array[];

/** No command has a longer name. */
const NAME_BYTES_MAX = 256;

const textOf = (word: Uint8Array | undefined): string | undefined =>
  word && byteStringAt(word, 0, Math.min(word.length, NAME_BYTES_MAX));

const commandNamed = (commands: CommandTable, name: string | undefined): TableEntry | undefined =>
  name === undefined ? undefined : commands.get(name.toLowerCase());

export function outermostCommand(commands: CommandTable, words: Words): TableEntry | undefined {
  const first = textOf(words[0]);
  return commandNamed(commands, databaseOf(first) === 0 ? first : textOf(words[1]));
}

/**
 * Whether a command may run one with the flag `copyable`. A false yes only turns a refusal into an unknown outcome. So each word of
 * a command that contains others counts as a name, and each script counts, because it can compute the names that it calls.
 */
export function mayRunCopyable(commands: CommandTable, words: Words): boolean {
  if (!commands.hasCopyable) return false;
  const counts = (command: TableEntry | undefined): boolean =>
    command !== undefined && (command.runsScript === true || command.flags.includes("copyable"));
  const outermost = outermostCommand(commands, words);
  if ((outermost?.within ?? outermost?.delegates) === undefined) return counts(outermost);
  return words.some((word) => counts(commandNamed(commands, textOf(word))));
}
