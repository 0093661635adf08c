// The parts that the definitions of all commands of this module share.
import { type CommandDefinition, type CommandExample, FIRST_KEY, NO_KEYS } from "@quorate/machine";

type Definition = Pick<CommandDefinition, "arity" | "run" | "summary" | "syntax"> &
  Partial<Omit<CommandDefinition, "examples">> & {
    readonly examples: readonly (readonly [run: string, reply: string])[];
  };

/** The name is the first word of the syntax. Default: a read of the first key. */
export function define({ examples, ...rest }: Definition): CommandDefinition {
  return {
    name: rest.syntax.split(" ")[0]!,
    flags: ["readonly"],
    keys: FIRST_KEY,
    examples: examples.map(([run, reply]): CommandExample => ({ run, reply })),
    ...rest,
  };
}

/** A query indexes hashes again that have lost fields. In the log, that would add data without the check of a quota. */
export const QUERY: Pick<CommandDefinition, "discardsChanges" | "keys"> = { keys: NO_KEYS, discardsChanges: true };
