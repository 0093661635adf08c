// The examples of all registered commands, and ways to make them large. The checks of the kernel take their inputs from here.
import { commandTable, keysOf, type TableEntry } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { splitLine } from "@quorate/test-kit/driver";
import { Key } from "../../../machine/test/polls/fixtures.ts";
import { MODULES, World } from "./world.ts";

export type Words = readonly string[];

export interface Example {
  readonly command: TableEntry;
  /** The commands to run. The last one is the command under test, and the earlier ones build its state. */
  readonly lines: readonly Words[];
}

export const COMMANDS = commandTable([redisModule, ...MODULES]);

const entryOf = (words: Words): TableEntry | undefined => COMMANDS.get(words[0]!.toLowerCase());
const runsInMachine = (command: TableEntry | undefined): boolean => command?.flags.includes("connection") === false;

/**
 * Replaces the voters in a documented example of `PANEL.SET`, so that it also runs for the test's users. A user may name only
 * existing users or public keys as voters. So the last voter becomes the test user `eve`, and the others become public keys.
 */
function withKnownVoters(words: Words): Words {
  const first = words[0] === "PANEL.SET" ? words.indexOf("VOTERS") + 1 : words.length;
  const voterAt = (at: number): string => (at === words.length - 1 ? "eve" : new Key(at).voter);
  return words.map((word, at) => (at < first ? word : word.replace(/^[^=]+/, voterAt(at))));
}

/**
 * The test inputs that are derived from the documented examples of all commands. A documented example is a list of lines. Each
 * line that runs the command itself gives one entry, together with the lines before it.
 */
export const EXAMPLES: readonly Example[] = [...COMMANDS.values()].filter(runsInMachine).flatMap((command) => {
  const all = command.examples
    .map(({ run }) => withKnownVoters(splitLine(run)))
    .filter((words) => runsInMachine(entryOf(words)));
  return all.flatMap((words, at) => (entryOf(words) === command ? { command, lines: all.slice(0, at + 1) } : []));
});

export const FAMILIES: readonly string[] = [
  ...new Set([...COMMANDS.values()].filter(runsInMachine).map(({ family }) => family)),
];

/**
 * Returns the test user with the fewest permissions that may run all commands of the example: `eve`, who belongs to a tenant,
 * otherwise `mallory`, who does not, and otherwise the administrator `root`.
 */
export const userOf = ({ lines }: Example): string => {
  const commands = lines.map((words) => entryOf(words)!);
  if (commands.some(({ flags }) => flags.includes("admin"))) return "root";
  return commands.every(({ isForTenants }) => isForTenants) ? "eve" : "mallory";
};

/** Returns the names on which a command acts: its keys, or, if it has no keys, a first argument that looks like a name. */
export function subjectsOf(words: Words): Words {
  const keys = keysOf(entryOf(words)!.keys, words);
  return keys.length > 0 ? keys : words.slice(1, 2).filter((word) => /^[a-z][\w:]*$/.test(word));
}

export const withWord = (lines: readonly Words[], word: string, other: string): readonly Words[] =>
  lines.map((words) => words.map((each, at) => (at > 0 && each === word ? other : each)));

/**
 * Returns `count` copies of the commands in `lines`. Each copy gets a new suffix from `newName`, which is appended to the keys
 * and names on which its commands act, so that the copies act on different data.
 */
export function copiesOf(lines: readonly Words[], count: number, newName: () => string): readonly Words[] {
  const subjects = [...new Set(lines.flatMap(subjectsOf))];
  return Array.from({ length: count }, newName).flatMap((name) =>
    subjects.reduce((renamed, subject) => withWord(renamed, subject, subject + name), lines),
  );
}

/** Returns the command with its last `period` words repeated `count` more times, each time with different values. */
export function withTail(words: Words, period: number, count: number): Words {
  const tail = words.slice(Math.max(1, words.length - period));
  const other = (word: string, at: number): string => (/^\d+$/.test(word) ? String(Number(word) + at) : word + at);
  return [...words, ...Array.from({ length: count }, (_, at) => tail.map((word) => other(word, at + 1))).flat()];
}

/**
 * A cache, keyed by the text of a command, of how many trailing words form one element that the command adds to a collection,
 * such as 2 for the field and value of HSET. Repeating these words makes the collection large. 0 means that no such repetition
 * works.
 */
const periods = new Map<string, number>();

/** Extends each command that adds elements to one key, so that it adds `count` more elements. */
export const grown = (lines: readonly Words[], count: number): readonly Words[] =>
  lines.map((words) => {
    const text = words.join(" ");
    if (!periods.has(text))
      periods.set(text, [1, 2, 3].find((period) => growsOneKey(withTail(words, period, 12))) ?? 0);
    return periods.get(text) === 0 ? words : withTail(words, periods.get(text)!, count);
  });

function growsOneKey(words: Words): boolean {
  const { flags, keys } = entryOf(words)!;
  if (!flags.includes("grows") || keysOf(keys, words).length !== 1) return false;
  return new World().all("mallory", [words])[0]!.kind !== "error";
}

/**
 * Returns a copy of the commands in which each list in square brackets, such as a JSON array or the indexes in a JSON path, has
 * about `bytes` bytes. It lengthens a list by repeating its items. Of nested lists, only the innermost are lengthened.
 */
export const withLongLists = (lines: readonly Words[], bytes: number): readonly Words[] =>
  lines.map((words) =>
    words.map((word) =>
      word.replace(
        /\[([^[\]]+)\]/g,
        (_, items: string) => `[${`${items},`.repeat(bytes / (items.length + 1))}${items}]`,
      ),
    ),
  );
