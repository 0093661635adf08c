// The determinism check for modules, for development. It runs each command twice from the same state and compares
// replies and writes. It also forbids globals that differ between replicas. A violation throws an `InvariantError` that
// names the command, so it cannot be mistaken for an error reply.
import { InvariantError } from "@quorate/core";
import type { CommandContext, CommandDefinition } from "../commands/command.ts";
import { packReply } from "../reply/pack-reply.ts";
import type { Reply } from "../reply/reply.ts";
import type { Savepoint } from "../state/state.ts";
import { StoreFailure } from "../store/store.ts";
import { forbidGlobals } from "./forbidden-globals.ts";
import type { Module } from "./module.ts";

/** Adds the check to all commands, which then run twice. Hooks run once, without the forbidden globals. */
export function guardModules(modules: readonly Module[]): readonly Module[] {
  return modules.map((module) => ({
    name: module.name,
    families: module.families.map((family) => ({ ...family, commands: family.commands.map(guarded) })),
    onDeadline: (context, id) => forbidGlobals(`onDeadline of ${module.name}`, () => module.onDeadline?.(context, id)),
    endCommit: (context) => forbidGlobals(`endCommit of ${module.name}`, () => module.endCommit?.(context)),
  }));
}

function guarded(command: CommandDefinition): CommandDefinition {
  return {
    ...command,
    run(context, args) {
      const before = context.state.savepoint();
      const chance = context.random.save();
      const { innerReplyBytes } = context;
      const first = outcomeOf(command, context, args, before);
      context.state.rollback(before);
      context.random.restore(chance);
      context.innerReplyBytes = innerReplyBytes;
      const second = outcomeOf(command, context, args, before);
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
  /** Reply or error, and all writes. */
  readonly effects: string;
  readonly reply?: Reply;
  readonly error?: unknown;
}

function outcomeOf(
  command: CommandDefinition,
  context: CommandContext,
  args: readonly string[],
  from: Savepoint,
): Outcome {
  const write = (): string => context.state.changesSince(from);
  try {
    const reply = forbidGlobals(command.name, () => command.run(context, args));
    return { effects: `${JSON.stringify(packReply(reply))} ${write()}`, reply };
  } catch (error) {
    if (error instanceof InvariantError || error instanceof StoreFailure) throw error;
    return { effects: `${String(error)} ${write()}`, error };
  }
}
