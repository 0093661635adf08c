// Makes the entries of the command table.
import type { Traits } from "../base/command.ts";
import type { TableEntry } from "./kernel-context.ts";

/**
 * Completes a command's definition. All entries get the same fields in the same order, even those that are undefined. With hundreds
 * of different shapes, V8 would search a hash table at each access. The compiler checks that the list is complete.
 */
export function tableEntryOf(command: Omit<TableEntry, keyof Traits>): TableEntry {
  const { flags } = command;
  const entry: Record<keyof TableEntry, unknown> = {
    isReadonly: flags.includes("readonly"),
    isPlainRead: flags.includes("readonly") && flags.includes("fast"),
    isOfConnection: flags.includes("connection"),
    isNestable: !flags.includes("no-multi"),
    isForScripts: !flags.includes("no-script"),
    isAdministrative: flags.includes("admin"),
    mayChangeKeys: !flags.includes("changes-no-keys"),
    isWatched: command.family === "panel" || flags.includes("admin") || flags.includes("dangerous"),
    name: command.name,
    since: command.since,
    arity: command.arity,
    flags: command.flags,
    keys: command.keys,
    targets: command.targets,
    summary: command.summary,
    syntax: command.syntax,
    examples: command.examples,
    isInternal: command.isInternal,
    onlyRemoves: command.onlyRemoves,
    ignoresMemoryLimit: command.ignoresMemoryLimit,
    growsCaptures: command.growsCaptures,
    runsScript: command.runsScript,
    stepsMax: command.stepsMax,
    hasPublicArguments: command.hasPublicArguments,
    subcommands: command.subcommands,
    categories: command.categories,
    rules: command.rules,
    validate: command.validate,
    within: command.within,
    delegates: command.delegates,
    blocks: command.blocks,
    waitsFor: command.waitsFor,
    waitsForEvent: command.waitsForEvent,
    needsStreams: command.needsStreams,
    repeatedArguments: command.repeatedArguments,
    readsWhole: command.readsWhole,
    discardsChanges: command.discardsChanges,
    run: command.run,
    afterLimit: command.afterLimit,
    unwrap: command.unwrap,
    module: command.module,
    isBuiltIn: command.isBuiltIn,
    family: command.family,
    isForTenants: command.isForTenants,
  };
  return entry as TableEntry;
}
