// The pages of the command reference: one for the kernel, and one for each service with a module.
import { BUILT_IN_MODULES, commandReference } from "@quorate/machine";
import { SERVICES } from "quorate";

const GENERATED =
  "Generated from the command definitions by `npm run docs`. The tests run all examples; the output is that of `redis-cli`.";

/** The texts by their path in docs/. */
export function commandPages(): ReadonlyMap<string, string> {
  const services = SERVICES.flatMap(({ module, name, server }) =>
    module === undefined
      ? []
      : { families: module.families, path: `commands/${name}.md`, title: server?.title ?? name },
  );
  const links = services.map(({ path, title }) => `[${title}](${path})`).join(", ");
  const head = `# Commands\n\nThis page lists the commands that are specific to Quorate. Each service has a page for its own: ${links}.\n\n${GENERATED}`;
  return new Map([
    [
      "commands.md",
      commandReference(
        head,
        BUILT_IN_MODULES.flatMap(({ families }) => families),
      ),
    ],
    ...services.map(({ families, path, title }) => {
      const own = `# Commands: ${title}\n\nEvery client can run these commands, and [those of Quorate](../commands.md).\n\n${GENERATED}`;
      return [path, commandReference(own, families)] as const;
    }),
  ]);
}
