// Commands whose first argument names a subcommand: OBJECT, XGROUP, XINFO.
import {
  type Arguments,
  array,
  type ByteString,
  type CommandContext,
  type CommandDefinition,
  type DeclaredError,
  type Reply,
  shown,
  simple,
  word,
  wrongArity,
} from "@quorate/machine";
import { errors } from "../errors.ts";

export interface Subcommand {
  /** The number of words, including the names of the command and the subcommand. A negative number -n means at least n words. */
  readonly arity: number;
  readonly help: string;
  /** Runs the subcommand. `args` are the words after the subcommand, and `typed` is the subcommand as the client wrote it. */
  run(context: CommandContext, args: Arguments, typed: ByteString): Reply;
}

/** Builds the part of a command definition that validates and dispatches these subcommands. It adds the subcommand HELP. */
export function withSubcommands(
  name: string,
  subcommands: Readonly<Record<string, Subcommand>>,
): Pick<CommandDefinition, "subcommands" | "validate" | "run"> {
  const help: Subcommand = {
    arity: 2,
    help: "",
    run: () => array(Object.values(subcommands).map((each) => simple(each.help))),
  };
  const table = new Map(Object.entries({ ...subcommands, help }));
  return {
    subcommands: [...table.keys()],
    validate([subcommand, ...rest]) {
      const found = table.get(word(subcommand));
      if (found === undefined) throw unknownSubcommand(name, subcommand!);
      const words = rest.length + 2;
      if (found.arity > 0 ? words !== found.arity : words < -found.arity)
        throw wrongArity(`${name}|${word(subcommand)}`);
    },
    run: (context, [subcommand, ...rest]) => table.get(word(subcommand))!.run(context, rest, subcommand!),
  };
}

function unknownSubcommand(name: string, subcommand: ByteString): DeclaredError {
  return errors.unknownSubcommand(shown(subcommand.slice(0, 128)), name);
}

/** The error if a subcommand has arguments that it does not know. */
export function subcommandSyntaxError(name: string, subcommand: ByteString): DeclaredError {
  return errors.subcommandSyntax(shown(subcommand.slice(0, 128)), name);
}
