// The examples of all registered commands, and ways to make them large. The checks of the kernel take their inputs from here.
import { commandTable, keysOf, type TableEntry } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { splitLine } from "@quorate/test-kit/driver";
import { Key } from "../../../machine/test/polls/fixtures.ts";
import { MODULES, World } from "./world.ts";

export type Words = readonly string[];

export interface Example {
  readonly command: TableEntry;
  /** The last line is the command itself. */
  readonly lines: readonly Words[];
}

export const COMMANDS = commandTable([redisModule, ...MODULES]);

const entryOf = (words: Words): TableEntry | undefined => COMMANDS.get(words[0]!.toLowerCase());
const runsInMachine = (command: TableEntry | undefined): boolean => command?.flags.includes("connection") === false;

/** A user can list only existing users. So the last voter of an example becomes `eve`, and the others become keys. */
function withKnownVoters(words: Words): Words {
  const first = words[0] === "PANEL.SET" ? words.indexOf("VOTERS") + 1 : words.length;
  const voterAt = (at: number): string => (at === words.length - 1 ? "eve" : new Key(at).voter);
  return words.map((word, at) => (at < first ? word : word.replace(/^[^=]+/, voterAt(at))));
}

/** One for each line of an example that runs its own command. */
export const EXAMPLES: readonly Example[] = [...COMMANDS.values()].filter(runsInMachine).flatMap((command) => {
  const all = command.examples
    .map(({ run }) => withKnownVoters(splitLine(run)))
    .filter((words) => runsInMachine(entryOf(words)));
  return all.flatMap((words, at) => (entryOf(words) === command ? { command, lines: all.slice(0, at + 1) } : []));
});

export const FAMILIES: readonly string[] = [
  ...new Set([...COMMANDS.values()].filter(runsInMachine).map(({ family }) => family)),
];

/** The user that may run the example, and has the least permissions. */
export const userOf = ({ lines }: Example): string => {
  const commands = lines.map((words) => entryOf(words)!);
  if (commands.some(({ flags }) => flags.includes("admin"))) return "root";
  return commands.every(({ isForTenants }) => isForTenants) ? "eve" : "mallory";
};

/** The keys of a command; without keys, a first argument that looks like a name. */
export function subjectsOf(words: Words): Words {
  const keys = keysOf(entryOf(words)!.keys, words);
  return keys.length > 0 ? keys : words.slice(1, 2).filter((word) => /^[a-z][\w:]*$/.test(word));
}

export const withWord = (lines: readonly Words[], word: string, other: string): readonly Words[] =>
  lines.map((words) => words.map((each, at) => (at > 0 && each === word ? other : each)));

/** The lines so many times, each time for other subjects. */
export function copiesOf(lines: readonly Words[], count: number, newName: () => string): readonly Words[] {
  const subjects = [...new Set(lines.flatMap(subjectsOf))];
  return Array.from({ length: count }, newName).flatMap((name) =>
    subjects.reduce((renamed, subject) => withWord(renamed, subject, subject + name), lines),
  );
}

/** Repeats the last `period` words so many times, with other values. */
export function withTail(words: Words, period: number, count: number): Words {
  const tail = words.slice(Math.max(1, words.length - period));
  const other = (word: string, at: number): string => (/^\d+$/.test(word) ? String(Number(word) + at) : word + at);
  return [...words, ...Array.from({ length: count }, (_, at) => tail.map((word) => other(word, at + 1))).flat()];
}

/** By the text of a line: the period with which it makes a large collection; 0: none. */
const periods = new Map<string, number>();

/** Each line that adds elements to one key adds so many more. */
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

/** Repeats the content of each innermost pair of brackets, as in a JSON array or a path, until it has about so many bytes. */
export const withLongLists = (lines: readonly Words[], bytes: number): readonly Words[] =>
  lines.map((words) =>
    words.map((word) =>
      word.replace(
        /\[([^[\]]+)\]/g,
        (_, items: string) => `[${`${items},`.repeat(bytes / (items.length + 1))}${items}]`,
      ),
    ),
  );
