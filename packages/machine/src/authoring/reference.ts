// Generates a page of the command reference from the command definitions. A test runs all examples.
import type { CommandDefinition, CommandFamily } from "../run/module.ts";

/** Returns the Markdown reference page for these command families. `head` is its title and introduction. */
export function commandReference(head: string, all: readonly CommandFamily[]): string {
  const families = all.map((family) => ({ ...family, commands: newest(family.commands) }));
  const index = families.map(({ title, commands }) => {
    const names = commands.map(({ name }) => `[${name}](#${anchor(name)})`).sort();
    return `- **${title}** (${commands.length}): ${names.join(", ")}`;
  });
  return `${[head, index.join("\n"), ...families.map(section)].join("\n\n")}\n`;
}

/** Returns only the newest definition of each command, which is the one with the highest feature level. */
const newest = (commands: readonly CommandDefinition[]): readonly CommandDefinition[] =>
  commands.filter(
    ({ name, since = 1 }) => !commands.some((other) => other.name === name && (other.since ?? 1) > since),
  );

function section({ title, commands }: CommandFamily): string {
  const sorted = commands.toSorted((left, right) => (left.name < right.name ? -1 : 1));
  return [`## ${title}`, ...sorted.map(entry)].join("\n\n");
}

function entry({ name, syntax, summary, flags, examples }: CommandDefinition): string {
  const kind = flags.includes("connection") ? "connection" : flags.includes("write") ? "write" : "read";
  const lines = examples.map(({ run, reply }) => `> ${run}\n${reply}`).join("\n");
  const blocks = [syntax, ...(lines === "" ? [] : [lines])].map((text) => `\`\`\`text\n${text}\n\`\`\``);
  return [`### ${name}`, `${summary} *(${kind})*`.trimStart(), ...blocks].join("\n\n");
}

/** Returns the link fragment that Markdown renderers generate for a heading. */
function anchor(name: string): string {
  return name.toLowerCase().replace(/[^a-z0-9_ -]/g, "");
}
