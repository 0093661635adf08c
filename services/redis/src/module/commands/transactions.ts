// The commands of Redis's transactions. A connection runs them (`../../connection/transaction.ts`), and sends one command of the
// kernel.
import { unreachable } from "@quorate/core";
import { ALL_KEYS, type CommandFamily, NO_KEYS, OK } from "@quorate/machine";

/**
 * The placeholder `run` function of commands such as MULTI, which the client's connection executes instead of the state machine.
 * It is never called, because the state machine rejects these commands before it would run them.
 */
const ofConnection = (): never => unreachable("a command of the connection" as never);

export const transactionCommands: CommandFamily = {
  name: "transactions",
  category: "transaction",
  title: "Transactions",
  commands: [
    {
      name: "MULTI",
      arity: 1,
      flags: ["connection", "no-multi", "fast"],
      keys: NO_KEYS,
      summary: "Starts a transaction. The following commands are queued until EXEC.",
      syntax: "MULTI",
      examples: [
        { run: "MULTI", reply: "OK" },
        { run: "INCR a", reply: "QUEUED" },
        { run: "EXEC", reply: "1) (integer) 1" },
      ],
      run: ofConnection,
    },
    {
      name: "EXEC",
      arity: 1,
      flags: ["connection", "no-multi", "fast"],
      keys: NO_KEYS,
      summary: "Runs the queued commands atomically. Returns null without running them if a watched key has changed.",
      syntax: "EXEC",
      examples: [
        { run: "MULTI", reply: "OK" },
        { run: "SET a 1", reply: "QUEUED" },
        { run: "INCR a", reply: "QUEUED" },
        { run: "EXEC", reply: "1) OK\n2) (integer) 2" },
      ],
      run: ofConnection,
    },
    {
      name: "DISCARD",
      arity: 1,
      flags: ["connection", "no-multi", "fast"],
      keys: NO_KEYS,
      summary: "Discards the queued commands and the watched keys.",
      syntax: "DISCARD",
      examples: [
        { run: "MULTI", reply: "OK" },
        { run: "SET a 1", reply: "QUEUED" },
        { run: "DISCARD", reply: "OK" },
        { run: "GET a", reply: "(nil)" },
      ],
      run: ofConnection,
    },
    {
      name: "WATCH",
      arity: -2,
      flags: ["connection", "no-multi", "fast"],
      keys: ALL_KEYS,
      summary: "Watches keys. The next EXEC runs nothing if one of them has changed on any replica.",
      syntax: "WATCH key [key ...]",
      examples: [
        { run: "WATCH a", reply: "OK" },
        { run: "SET a 1", reply: "OK" },
        { run: "MULTI", reply: "OK" },
        { run: "INCR a", reply: "QUEUED" },
        { run: "EXEC", reply: "(nil)" },
      ],
      run: ofConnection,
    },
    // The connection forgets the watched keys. The machine runs UNWATCH only inside a transaction, where it does nothing.
    {
      name: "UNWATCH",
      arity: 1,
      flags: ["readonly", "fast", "no-script"],
      keys: NO_KEYS,
      summary: "Discards all watched keys.",
      syntax: "UNWATCH",
      examples: [
        { run: "WATCH a", reply: "OK" },
        { run: "UNWATCH", reply: "OK" },
      ],
      run: () => OK,
    },
  ],
};
