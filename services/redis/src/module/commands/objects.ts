// OBJECT and MEMORY USAGE. The machine does not keep values in the forms of Redis. Tools that ask get the form that Redis would choose with
// its default settings.
import {
  bulk,
  type CommandContext,
  type CommandDefinition,
  type HostKeys,
  integer,
  integerArgument,
  type KeyEntry,
  keyBytes,
  NULL,
  parseInt64,
  type Reply,
  recentUses,
  syntaxError,
  word,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { collectionEncoding } from "./encodings.ts";
import { type Subcommand, withSubcommands } from "./subcommands.ts";

const EMBEDDED_BYTES_MAX = 44;

function encodingOf(keys: HostKeys, entry: KeyEntry): string {
  if (entry.trees !== undefined) return collectionEncoding(keys.open(entry));
  if (entry.type !== "string" || entry.body.length > EMBEDDED_BYTES_MAX) return "raw";
  return parseInt64(keys.bodyOf(entry)) === undefined ? "embstr" : "int";
}

/** Defines a subcommand of OBJECT that describes the value of a key. The reply is null if the key is missing. */
function describing(help: string, describe: (context: CommandContext, entry: KeyEntry) => Reply): Subcommand {
  return {
    arity: 3,
    help,
    run(context, [key]) {
      const entry = context.keys.read(key!);
      return entry === undefined ? NULL : describe(context, entry);
    },
  };
}

export const objectCommand: CommandDefinition = {
  name: "OBJECT",
  arity: -2,
  flags: ["readonly", "no-touch"],
  keys: { first: 2, last: 2, step: 1 },
  summary:
    "Returns the encoding that Redis would use for a value, or its reference count, which is always 1. With an `lru` policy, IDLETIME returns the seconds since the last use of the key. With an `lfu` policy, FREQ returns its uses on the logarithmic scale of Redis.",
  syntax: "OBJECT <ENCODING | REFCOUNT | FREQ | IDLETIME> key | OBJECT HELP",
  examples: [
    { run: "SET a 1", reply: "OK" },
    { run: "OBJECT ENCODING a", reply: '"int"' },
    { run: "OBJECT REFCOUNT a", reply: "(integer) 1" },
  ],
  ...withSubcommands("OBJECT", {
    encoding: describing("OBJECT ENCODING key: the form in which Redis would keep it.", ({ keys }, entry) =>
      bulk(encodingOf(keys, entry)),
    ),
    refcount: describing("OBJECT REFCOUNT key: always 1.", () => integer(1)),
    freq: describing("OBJECT FREQ key: how often it was used lately.", ({ keys, time }, { use }) => {
      if (keys.useOrder !== "lfu") throw errors.frequencyNotTracked();
      return integer(logarithmic(recentUses(use, time)));
    }),
    idletime: describing("OBJECT IDLETIME key: seconds since its last use.", ({ keys, now }, { use }) => {
      if (keys.useOrder !== "lru") throw errors.idleTimeNotTracked();
      return use === undefined ? NULL : integer(Math.floor((now - use.at) / 1000));
    }),
  }),
};

/**
 * Converts the number of times that a key was used to Redis's logarithmic LFU counter, which begins at 5 and reaches 5 + n after
 * about 5 n² uses.
 */
const logarithmic = (uses: number): number => (uses === 0 ? 0 : Math.min(255, 5 + Math.floor(Math.sqrt(uses / 5))));

/**
 * The MEMORY command of the state machine, whose only subcommand is USAGE. The other subcommands of MEMORY describe a single
 * replica, so that replica's server answers them.
 */
export const memoryCommand: CommandDefinition = {
  name: "MEMORY",
  arity: -2,
  flags: ["readonly", "no-touch"],
  keys: { first: 2, last: 2, step: 1 },
  summary:
    "Returns the bytes that a key counts for `maxmemory`: its name, its value and 64 bytes. SAMPLES has no effect.",
  syntax: "MEMORY USAGE key [SAMPLES count]",
  examples: [
    { run: "SET city Delft", reply: "OK" },
    { run: "MEMORY USAGE city", reply: "(integer) 73" },
  ],
  ...withSubcommands("MEMORY", {
    usage: {
      arity: -3,
      help: "MEMORY USAGE key [SAMPLES count]: the bytes of a key.",
      run({ keys }, [key, ...options]) {
        for (let at = 0; at < options.length; at += 2) {
          const count = options[at + 1];
          if (word(options[at]) !== "samples" || count === undefined || integerArgument(count) < 0) throw syntaxError();
        }
        const entry = keys.read(key!);
        return entry === undefined ? NULL : integer(keyBytes(key!, entry));
      },
    },
  }),
};
