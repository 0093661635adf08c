// The command that carries a part of a large command.
import { type CommandFamily, NO_KEYS } from "./command.ts";
import { CommandError } from "./command-error.ts";

export const partCommands: CommandFamily = {
  name: "parts",
  title: "Large commands",
  commands: [
    // The runner handles it. Users that may run it may run everything, because the part contains the name of a user.
    {
      name: "PART",
      arity: 5,
      flags: ["write", "admin", "no-multi"],
      keys: NO_KEYS,
      summary:
        "A part of a command that is larger than a block. Replicas write it to the log; clients send large commands as they are.",
      syntax: "PART id number count bytes",
      examples: [
        { run: "PART 7f 0 2 x", reply: "OK" },
        {
          run: "PART 7f 1 2 y",
          reply: "(error) ERR the parts of the command are incomplete; it was not applied",
        },
      ],
      run: () => {
        throw new CommandError("ERR 'part' cannot be run here");
      },
    },
  ],
};
