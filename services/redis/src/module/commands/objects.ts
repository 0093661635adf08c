// OBJECT. The machine does not keep values in the forms of Redis. Tools that ask get the form that Redis would choose with
// its default settings.
import {
  type ByteString,
  bulk,
  type CommandDefinition,
  integer,
  type KeyEntry,
  type Keyspace,
  memberOf,
  NULL,
  parseInt64,
  type Reply,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { SortedSet } from "./sorted-set.ts";
import { type Subcommand, withSubcommands } from "./subcommands.ts";

const LISTPACK_ENTRIES_MAX = 128;
const LISTPACK_BYTES_MAX = 64;
const INTSET_ENTRIES_MAX = 512;
const EMBEDDED_BYTES_MAX = 44;

function encodingOf(keys: Keyspace, entry: KeyEntry): string {
  switch (entry.type) {
    case "string":
      if (entry.body.length > EMBEDDED_BYTES_MAX) return "raw";
      return parseInt64(keys.bodyOf(entry)) === undefined ? "embstr" : "int";
    case "list":
      return "quicklist";
    case "set": {
      const { index } = keys.open(entry);
      if (index.size > INTSET_ENTRIES_MAX) return "hashtable";
      const isWhole = index.slice(0, index.size).every(([key]) => parseInt64(memberOf(key)) !== undefined);
      return isWhole ? "intset" : "hashtable";
    }
    case "hash": {
      const { index } = keys.open(entry);
      if (index.size > LISTPACK_ENTRIES_MAX) return "hashtable";
      const isSmall = index.slice(0, index.size).every(([key, value]) => isShort(memberOf(key)) && isShort(value));
      return isSmall ? "listpack" : "hashtable";
    }
    case "zset": {
      const set = new SortedSet(keys.open(entry));
      if (set.size > LISTPACK_ENTRIES_MAX) return "skiplist";
      return set.slice({ first: 0, count: set.size }).every(({ member }) => isShort(member)) ? "listpack" : "skiplist";
    }
    case "stream":
      return "stream";
    default:
      return "raw";
  }
}

const isShort = (text: ByteString): boolean => text.length <= LISTPACK_BYTES_MAX;

/** A subcommand that describes the value of a key. The reply is null if the key is missing. */
function describing(help: string, describe: (keys: Keyspace, entry: KeyEntry) => Reply): Subcommand {
  return {
    arity: 3,
    help,
    run({ keys }, [key]) {
      const entry = keys.read(key!);
      return entry === undefined ? NULL : describe(keys, entry);
    },
  };
}

export const objectCommand: CommandDefinition = {
  name: "OBJECT",
  arity: -2,
  flags: ["readonly"],
  keys: { first: 2, last: 2, step: 1 },
  summary: "Returns the encoding that Redis would use for a value, or its reference count, which is always 1.",
  syntax: "OBJECT <ENCODING | REFCOUNT | FREQ | IDLETIME> key | OBJECT HELP",
  examples: [
    { run: "SET a 1", reply: "OK" },
    { run: "OBJECT ENCODING a", reply: '"int"' },
    { run: "OBJECT REFCOUNT a", reply: "(integer) 1" },
    { run: "OBJECT IDLETIME a", reply: "(error) ERR idle time is not tracked" },
  ],
  ...withSubcommands("OBJECT", {
    encoding: describing("OBJECT ENCODING key: the form in which Redis would keep it.", (keys, entry) =>
      bulk(encodingOf(keys, entry)),
    ),
    refcount: describing("OBJECT REFCOUNT key: always 1.", () => integer(1)),
    freq: describing("OBJECT FREQ key: refused, since uses are not counted.", () => {
      throw errors.frequencyNotTracked();
    }),
    idletime: describing("OBJECT IDLETIME key: refused, since uses are not tracked.", () => {
      throw errors.idleTimeNotTracked();
    }),
  }),
};
