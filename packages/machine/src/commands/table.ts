// The table of all commands. Servers, COMMAND DOCS and the command reference use it.
import { invariant, LEVEL_MAX, type Level } from "@quorate/core";
import { auditedRun } from "../audit/audited-commands.ts";
import { type DeadlineKind, MODULE_NAME, type Module } from "../modules/module.ts";
import { deriveCategories } from "./categories.ts";
import { type Arguments, type CommandDefinition, NESTING_MAX } from "./command.ts";
import { kernelModule } from "./kernel.ts";

export interface TableEntry extends CommandDefinition {
  /** The name of the command's family. */
  readonly family: string;
  readonly categories: readonly string[];
  readonly isForTenants: boolean;
}

export interface RegisteredDeadline extends DeadlineKind {
  /** The name of its module. */
  readonly module: string;
}

export interface CommandTable extends ReadonlyMap<string, TableEntry> {
  /** See `Module.serverCommands`. */
  readonly ofServers: readonly string[];
  /** Without the kernel. */
  readonly modules: readonly Module[];
  /** The kinds of deadlines, by name. */
  readonly deadlines: ReadonlyMap<string, RegisteredDeadline>;
}

/** The commands of these modules and of the kernel at a feature level. The keys of the table are in lower case. */
export function commandTable(modules: readonly Module[], level: Level = LEVEL_MAX): CommandTable {
  const table = new Map<string, TableEntry>();
  const names = new Set<string>();
  const deadlines = new Map<string, RegisteredDeadline>();
  for (const module of [...modules, kernelModule]) {
    if (!MODULE_NAME.test(module.name))
      throw new TypeError(`a module's name is lower case letters, digits and -: ${module.name}`);
    invariant(!names.has(module.name), () => `two modules are named ${module.name}`);
    names.add(module.name);
    for (const kind of module.deadlines ?? []) {
      if (module !== kernelModule && !kind.name.startsWith(`${module.name}.`))
        throw new TypeError(`the name of a kind of deadlines begins with "${module.name}.": ${kind.name}`);
      invariant(!deadlines.has(kind.name), () => `two kinds of deadlines are named ${kind.name}`);
      deadlines.set(kind.name, { ...kind, module: module.name });
    }
    for (const family of module.families) {
      for (const command of family.commands) {
        const name = command.name.toLowerCase();
        const [since, before] = [command.since ?? 1, table.has(name) ? (table.get(name)!.since ?? 1) : 0];
        invariant(since !== before, () => `two commands are named ${command.name}`);
        if (since > level || since < before) continue;
        const run = auditedRun(command, family.name, module === kernelModule);
        const isForTenants = family.isForTenants === true && !command.flags.includes("admin");
        const categories = deriveCategories(command, family);
        // Another user may have replaced the function that an administrator calls.
        const flags = command.flags.includes("admin") ? [...command.flags, "no-script" as const] : command.flags;
        table.set(name, { ...command, flags, run, family: family.name, categories, isForTenants });
      }
    }
  }
  const ofServers = modules.flatMap(({ serverCommands = [] }) => serverCommands);
  return Object.assign(table, { ofServers, modules, deadlines });
}

export interface InnerCommand {
  /** In lower case. */
  readonly name: string;
  /** Undefined if the command is unknown. */
  readonly command: TableEntry | undefined;
  /** With the name. */
  readonly words: Arguments;
  /** 1 for commands directly inside the outermost one. */
  readonly depth: number;
  /** It may run with more permissions than the user has. */
  readonly isDelegated: boolean;
}

/**
 * The commands that a command would run, at every depth up to `NESTING_MAX`. Permissions and limits must be checked for
 * each; otherwise a transaction could bypass them.
 */
export function commandsWithin(
  commands: CommandTable,
  outermost: CommandDefinition,
  outermostArgs: Arguments,
): readonly InnerCommand[] {
  const found: InnerCommand[] = [];
  const waiting = [{ command: outermost, args: outermostArgs, depth: 1, isDelegated: false }];
  for (let outer = waiting.pop(); outer !== undefined; outer = waiting.pop()) {
    const { depth } = outer;
    const own = outer.command.within?.(outer.args) ?? [];
    const delegated = outer.command.delegates?.(outer.args) ?? [];
    for (const [at, words] of own.concat(delegated).entries()) {
      const [word = "", ...args] = words;
      const isDelegated = outer.isDelegated || at >= own.length;
      const name = word.toLowerCase();
      const command = commands.get(name);
      found.push({ name, command, words, depth, isDelegated });
      if (command !== undefined && depth <= NESTING_MAX) waiting.push({ command, args, depth: depth + 1, isDelegated });
    }
  }
  return found;
}

/** Whether the command, or a command inside it, can increase the size of the state. */
export function mayGrow(commands: CommandTable, command: CommandDefinition, args: Arguments): boolean {
  if (command.flags.includes("grows")) return command.onlyRemoves?.(args) !== true;
  return commandsWithin(commands, command, args).some((inner) => inner.command?.flags.includes("grows"));
}

/** Whether it can do so through a journal. */
export function mayGrowJournals(commands: CommandTable, command: CommandDefinition, args: Arguments): boolean {
  return [{ command }, ...commandsWithin(commands, command, args)].some((each) => each.command?.growsJournals);
}
