// The pages of the command reference: one for the kernel, one for each service with a module, and one for internal commands.
import { BUILT_IN_MODULES, type CommandFamily, commandReference } from "@quorate/machine";
import { SERVICES } from "quorate/internals";

const GENERATED =
  "Generated from the command definitions by `npm run docs`. The tests run all examples; the output is that of `redis-cli`.";
const INTERNAL =
  "Replicas and their servers send these commands by themselves, so applications do not need them. You may see them in metrics and in the log of commits. Applications use [other commands](../commands.md).";

/** Returns the generated pages of the command reference, as a map from each page's path in docs/ to its Markdown text. */
export function commandPages(): ReadonlyMap<string, string> {
  const builtIn: readonly CommandFamily[] = BUILT_IN_MODULES.flatMap(({ families }) => families);
  const services = SERVICES.flatMap(({ module, name, server }) =>
    module === undefined
      ? []
      : { families: module.families, path: `commands/${name}.md`, title: server?.title ?? name },
  );
  const links = services.map(({ path, title }) => `[${title}](${path})`).join(", ");
  const head = `# Commands\n\nThis page lists the commands that are specific to Quorate. Each service has a page for its own: ${links}. Commands that only replicas send are [listed separately](commands/internal.md).\n\n${GENERATED}`;
  const internal = only(true, [...builtIn, ...services.flatMap(({ families }) => families)]);
  return new Map([
    ["commands.md", commandReference(head, only(false, builtIn))],
    ...services.map(({ families, path, title }) => {
      const own = `# Commands: ${title}\n\nEvery client can run these commands, and [those of Quorate](../commands.md).\n\n${GENERATED}`;
      return [path, commandReference(own, only(false, families))] as const;
    }),
    ["commands/internal.md", commandReference(`# Internal commands\n\n${INTERNAL}\n\n${GENERATED}`, internal)],
  ]);
}

/**
 * Filters the commands of each family, and drops the families that become empty. If `internal` is true, it keeps the commands
 * that only replicas send; otherwise it keeps the commands for applications.
 */
function only(internal: boolean, families: readonly CommandFamily[]): readonly CommandFamily[] {
  return families
    .map((family) => ({
      ...family,
      commands: family.commands.filter(({ isInternal = false }) => isInternal === internal),
    }))
    .filter(({ commands }) => commands.length > 0);
}
