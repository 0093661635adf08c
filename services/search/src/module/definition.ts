// The parts that the definitions of all commands of this module share.
import { type CommandDefinition, type CommandExample, FIRST_KEY, NO_KEYS } from "@quorate/machine";

type Definition = Pick<CommandDefinition, "arity" | "run" | "summary" | "syntax"> &
  Partial<Omit<CommandDefinition, "examples">> & {
    readonly examples: readonly (readonly [run: string, reply: string])[];
  };

/**
 * Builds a command definition. The command's name is the first word of `syntax`. By default, the command only reads, and its
 * first argument is its key.
 */
export function define({ examples, ...rest }: Definition): CommandDefinition {
  return {
    name: rest.syntax.split(" ")[0]!,
    flags: ["readonly"],
    keys: FIRST_KEY,
    examples: examples.map(([run, reply]): CommandExample => ({ run, reply })),
    ...rest,
  };
}

/**
 * The common fields in the definitions of the search commands that only read. Before it searches, such a command updates the
 * index for hashes whose fields have expired. These updates are discarded when the command ends. If they were kept, a search that
 * runs in a commit, for example inside a transaction, would add data without a quota check.
 */
export const QUERY: Pick<CommandDefinition, "discardsChanges" | "keys"> = { keys: NO_KEYS, discardsChanges: true };
