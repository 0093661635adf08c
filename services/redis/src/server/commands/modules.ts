// The modules of Redis whose commands the machine has. Some clients read their versions before they use these commands.
import { array, bulk, error, integer, map } from "../replies.ts";
import type { ServerCommand, ServerView } from "../server-command.ts";

/**
 * The Redis modules that the server can report, with the versions that came with Redis 7.4. `command` is a command whose presence
 * shows that the machine has the module.
 */
const MODULES = [
  { name: "ReJSON", version: 20800, command: "json.set" },
  { name: "search", version: 21005, command: "ft.search" },
] as const;

export const modulesOf = ({ replica }: ServerView): readonly { readonly name: string; readonly version: number }[] =>
  MODULES.filter(({ command }) => replica.commands.has(command));

export const moduleCommand: ServerCommand = {
  name: "MODULE",
  arity: -1,
  group: "server",
  need: "replica-admin",
  summary: "LIST returns the modules of Redis whose commands Quorate has. The other subcommands are refused.",
  syntax: "MODULE LIST",
  inTransaction: "refuse",
  run({ args, server }) {
    if (args.length !== 1 || args[0]!.toLowerCase() !== "list")
      return error("ERR MODULE is refused: modules are loaded when the replica is created (defineModule)");
    return array(
      modulesOf(server).map(({ name, version }) =>
        map({ name: bulk(name), ver: integer(version), path: bulk(""), args: array([]) }),
      ),
    );
  },
};
