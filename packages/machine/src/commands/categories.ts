// The categories of commands, by which users are allowed or denied commands. They follow from the definition: `read` or
// `write`, the family, and the part of the name before the dot.
//
// Administrative commands are only in `admin`, so that permission to read and write does not include them.
import { ALL_CATEGORIES } from "../state/users.ts";
import type { CommandDefinition } from "./command.ts";
import { type CommandTable, FAMILIES } from "./table.ts";

/** Categories whose name differs from the family's. Redis's categories have Redis's names. */
const CATEGORY_OF_FAMILY: Readonly<Record<string, string>> = {
  generic: "keyspace",
  "sorted-set": "sortedset",
  transactions: "transaction",
  limits: "limit",
};

const FAMILY_CATEGORY: ReadonlyMap<string, string> = new Map(
  FAMILIES.flatMap(({ name, commands }) =>
    commands.map((command) => [command.name.toLowerCase(), CATEGORY_OF_FAMILY[name] ?? name] as const),
  ),
);

/** Each command of a user needs its categories. */
const KNOWN = new WeakMap<CommandDefinition, readonly string[]>();

export function categoriesOf(command: CommandDefinition): readonly string[] {
  let categories = KNOWN.get(command);
  if (categories === undefined) KNOWN.set(command, (categories = deriveCategories(command)));
  return categories;
}

function deriveCategories({ name, flags, categories: stated }: CommandDefinition): readonly string[] {
  if (stated !== undefined) return stated;
  if (flags.includes("admin")) return ["admin"];
  const categories = new Set<string>();
  if (flags.includes("readonly")) categories.add("read");
  if (flags.includes("write")) categories.add("write");
  if (flags.includes("connection")) categories.add("connection");
  if (flags.includes("dangerous")) categories.add("dangerous");
  const lower = name.toLowerCase();
  const family = FAMILY_CATEGORY.get(lower);
  if (family !== undefined) categories.add(family);
  const dot = lower.indexOf(".");
  if (dot > 0) categories.add(lower.slice(0, dot));
  return [...categories];
}

/** All categories of the commands in a table, and `all`, sorted. */
export function categoriesIn(commands: CommandTable): readonly string[] {
  const categories = new Set([ALL_CATEGORIES]);
  for (const command of commands.values()) for (const category of categoriesOf(command)) categories.add(category);
  return [...categories].sort();
}
