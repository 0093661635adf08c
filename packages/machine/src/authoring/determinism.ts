// The determinism check for modules, for development. It runs each command twice from the same state and compares
// replies and writes. It also forbids globals that differ between replicas. A violation throws an `InvariantError` that
// names the command, so it cannot be mistaken for an error reply.
//
// Either all replicas of a cluster have the check, or none. The first run is undone, but it shares caches and accounts with the
// second, so it can change what a command costs. Near a limit, that changes the result.

import { InvariantError } from "@quorate/core";
import { isCounted } from "@quorate/counters";
import { forbidGlobals, isGuarded } from "../base/forbidden-globals.ts";
import { packReply } from "../base/pack-reply.ts";
import type { Reply } from "../base/reply.ts";
import type { KernelContext } from "../run/kernel-context.ts";
import type { CommandDefinition, Module } from "../run/module.ts";
import { StoreFailure } from "../store/store.ts";

/**
 * Returns the names of the modules whose code does not count its work. One command of such a module can crash or stall all
 * replicas.
 */
export const uncountedModules = (modules: readonly Module[]): readonly string[] =>
  modules.filter((module) => !isCountedModule(module)).map(({ name }) => name);

function isCountedModule(module: Module): boolean {
  const { captures = {}, deadlines = [], families, records = [] } = module;
  const holders = [module, captures, ...deadlines, ...records, ...families.flatMap(({ commands }) => commands)];
  const functions = holders.flatMap((holder) => Object.values(holder).filter((value) => typeof value === "function"));
  return module.isCounted ?? functions.every((run) => isCounted(run as () => unknown));
}

/**
 * Returns copies of the modules with a determinism check added. Each command then runs twice, and both runs must have the same
 * reply and writes. Commands and hooks also cannot use globals that differ between replicas, such as `Date` and `Math.random`.
 * Hooks run only once. Give the result to all replicas of a cluster, or to none.
 */
export function guardModules(modules: readonly Module[]): readonly Module[] {
  return modules.map((module) => ({
    ...module,
    isCounted: isCountedModule(module),
    families: module.families.map((family) => ({ ...family, commands: family.commands.map(guarded) })),
    deadlines: (module.deadlines ?? []).map((kind) => ({
      ...kind,
      run: (...args) => forbidGlobals(kind.name, () => kind.run(...args)),
      ...(kind.payersOf && { payersOf: (...args) => forbidGlobals(kind.name, () => kind.payersOf!(...args)) }),
    })),
    onKeyChange: (context, change) =>
      forbidGlobals(`onKeyChange of ${module.name}`, () => module.onKeyChange?.(context, change) ?? 0),
    nextWork(...args) {
      const name = `nextWork of ${module.name}`;
      const work = forbidGlobals(name, () => module.nextWork?.(...args));
      return work && { ...work, run: (turn) => forbidGlobals(name, () => work.run(turn)) };
    },
    // An additional hook would change the random numbers of later hooks.
    ...(module.endCommit && {
      endCommit: (context) => forbidGlobals(`endCommit of ${module.name}`, () => module.endCommit?.(context)),
    }),
  }));
}

function guarded(command: CommandDefinition): CommandDefinition {
  return {
    ...command,
    // The check is a part of the kernel, and the kernel passes its own context to each module.
    run(context: KernelContext, args) {
      // The check of the outer command covers this one. Otherwise each level of nesting would double the work.
      if (isGuarded()) return command.run(context, args);
      const first = context.rehearse(() => outcomeOf(command, context, args));
      const second = outcomeOf(command, context, args);
      if (first.effects !== second.effects) {
        throw new InvariantError(
          `${command.name} is not deterministic: two runs from the same state had the effects ${first.effects} and ${second.effects}`,
        );
      }
      if (second.error !== undefined) throw second.error;
      return second.reply!;
    },
  };
}

interface Outcome {
  /** The command's reply or error and all its writes, as a text that can be compared between runs. */
  readonly effects: string;
  readonly reply?: Reply;
  readonly error?: unknown;
}

function outcomeOf(command: CommandDefinition, context: KernelContext, args: readonly string[]): Outcome {
  const from = context.savepoints.save();
  const write = (): string => context.savepoints.changesSince(from);
  try {
    const reply = forbidGlobals(command.name, () => command.run(context, args));
    return { effects: `${JSON.stringify(packReply(reply))} ${write()}`, reply };
  } catch (error) {
    if (error instanceof InvariantError || error instanceof StoreFailure) throw error;
    return { effects: `${String(error)} ${write()}`, error };
  } finally {
    context.savepoints.release(from);
  }
}
