// The categories of commands, by which rules permit or deny commands. They follow from the definition: `read` or `write`, the
// family, and the part of the name before the dot.
//
// Administrative commands are only in `admin`, so that permission to read and write does not include them.
import type { BuiltInCommand, BuiltInFamily } from "./kernel-context.ts";

export function deriveCategories(
  { name, flags, categories: stated }: BuiltInCommand,
  family: BuiltInFamily,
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
