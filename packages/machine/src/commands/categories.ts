// The categories of commands, by which users are allowed or denied commands. They follow from the definition: `read` or
// `write`, the family, and the part of the name before the dot.
//
// Administrative commands are only in `admin`, so that permission to read and write does not include them.
import type { CommandDefinition, CommandFamily } from "./command.ts";
import type { CommandTable } from "./table.ts";

/** Stands for every category. */
const ALL_CATEGORIES = "all";

interface Grants {
  readonly allow: readonly string[];
  readonly deny: readonly string[];
}

/** Whether the user may run a command of these categories: at least one is allowed and none is denied. */
export function permits({ allow, deny }: Grants, categories: readonly string[]): boolean {
  return covers(allow, categories) && !covers(deny, categories);
}

function covers(rules: readonly string[], categories: readonly string[]): boolean {
  for (const rule of rules) if (rule === ALL_CATEGORIES || categories.includes(rule)) return true;
  return false;
}

export function deriveCategories(
  { name, flags, categories: stated }: CommandDefinition,
  family: CommandFamily,
): readonly string[] {
  if (stated !== undefined) return stated;
  if (flags.includes("admin")) return ["admin"];
  const categories = new Set<string>();
  if (flags.includes("readonly")) categories.add("read");
  if (flags.includes("write")) categories.add("write");
  if (flags.includes("connection")) categories.add("connection");
  if (flags.includes("dangerous")) categories.add("dangerous");
  const lower = name.toLowerCase();
  categories.add(family.category ?? family.name);
  const dot = lower.indexOf(".");
  if (dot > 0) categories.add(lower.slice(0, dot));
  return [...categories];
}

/** All categories of the commands in a table, and `all`, sorted. */
export function categoriesIn(commands: CommandTable): readonly string[] {
  const categories = new Set([ALL_CATEGORIES]);
  for (const command of commands.values()) for (const category of command.categories) categories.add(category);
  return [...categories].sort();
}
