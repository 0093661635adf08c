// Commands that wait until a key has elements. The machine never waits: it answers null, and the server runs the command again
// when one of its keys has changed. So in transactions and scripts these commands return immediately, as in Redis.
import type { Millis } from "@quorate/core";
import {
  type Arguments,
  array,
  bulk,
  type CommandContext,
  type CommandDefinition,
  countedKeys,
  FIRST_KEY,
  multiPopArguments,
  NULL_ARRAY,
  parseDouble,
  type Reply,
  TWO_KEYS,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { endArgument, listCommands } from "./lists.ts";
import { sortedEndArgument, sortedSetCommands } from "./zsets.ts";

/** The key positions of a command whose arguments are all keys, except for the timeout at the end. */
const KEYS_BEFORE_TIMEOUT = { first: 1, last: -2, step: 1 };
const TIMEOUT_MS_MAX = 2 ** 63;

/** Parses a timeout in seconds, and returns it in milliseconds. 0 means no timeout. */
function timeoutOf(arg: string | undefined): Millis {
  const seconds = parseDouble(arg ?? "");
  if (seconds === undefined) throw errors.timeoutNotAFloat();
  if (seconds < 0) throw errors.timeoutNegative();
  const ms = Math.ceil(seconds * 1000);
  if (ms >= TIMEOUT_MS_MAX) throw errors.timeoutRange();
  return ms;
}

const POPS: readonly CommandDefinition[] = [...listCommands.commands, ...sortedSetCommands.commands];

function run(context: CommandContext, name: string, args: Arguments): Reply {
  return POPS.find((command) => command.name === name)!.run(context, args);
}

/**
 * Runs the pop command `name` on the first of the given keys that exists, and returns that key and the popped element. Returns a
 * null array if none of the keys exists.
 */
function popFirst(context: CommandContext, type: "list" | "zset", name: string, args: Arguments): Reply {
  timeoutOf(args.at(-1));
  for (const key of args.slice(0, -1)) {
    if (context.keys.readAs(key, type) === undefined) continue;
    const popped = run(context, name, [key]);
    return array([bulk(key), ...(popped.kind === "array" ? popped.items : [popped])]);
  }
  return NULL_ARRAY;
}

const blocksForLast = (args: Arguments): Millis => timeoutOf(args.at(-1));

/**
 * Validates the arguments of BLMOVE and returns its timeout. All arguments are checked here, because the command may wait before
 * it runs for the first time, and a wrong argument must fail at once.
 */
function blocksForMove(args: Arguments): Millis {
  for (const end of args.slice(2, 4)) endArgument(end);
  return blocksForLast(args);
}

function blocksForMultiPop([timeout, ...args]: Arguments, parseEnd: (arg: string) => string): Millis {
  multiPopArguments(args, parseEnd);
  return timeoutOf(timeout);
}

export const blockingListCommands: readonly CommandDefinition[] = [
  {
    name: "BLPOP",
    arity: -3,
    flags: ["write"],
    keys: KEYS_BEFORE_TIMEOUT,
    summary:
      "Removes the first element of the first list that exists, and returns its key and the element. Waits up to `timeout` seconds for an element; 0 waits forever.",
    syntax: "BLPOP key [key ...] timeout",
    examples: [
      { run: "RPUSH low a b", reply: "(integer) 2" },
      { run: "BLPOP high low 5", reply: '1) "low"\n2) "a"' },
    ],
    blocks: blocksForLast,
    run: (context, args) => popFirst(context, "list", "LPOP", args),
  },
  {
    name: "BRPOP",
    arity: -3,
    flags: ["write"],
    keys: KEYS_BEFORE_TIMEOUT,
    summary: "Like BLPOP, with the last element.",
    syntax: "BRPOP key [key ...] timeout",
    examples: [
      { run: "RPUSH low a b", reply: "(integer) 2" },
      { run: "BRPOP high low 5", reply: '1) "low"\n2) "b"' },
    ],
    blocks: blocksForLast,
    run: (context, args) => popFirst(context, "list", "RPOP", args),
  },
  {
    name: "BLMPOP",
    arity: -5,
    flags: ["write"],
    keys: countedKeys(2),
    summary: "Like LMPOP. Waits up to `timeout` seconds for an element; 0 waits forever.",
    syntax: "BLMPOP timeout numkeys key [key ...] <LEFT | RIGHT> [COUNT count]",
    examples: [
      { run: "RPUSH low a b c", reply: "(integer) 3" },
      { run: "BLMPOP 5 2 high low LEFT COUNT 2", reply: '1) "low"\n2) 1) "a"\n   2) "b"' },
    ],
    blocks: (args) => blocksForMultiPop(args, endArgument),
    run(context, [timeout, ...args]) {
      timeoutOf(timeout);
      return run(context, "LMPOP", args);
    },
  },
  {
    name: "BLMOVE",
    arity: 6,
    flags: ["write", "grows"],
    keys: TWO_KEYS,
    waitsFor: FIRST_KEY,
    summary: "Like LMOVE. Waits up to `timeout` seconds for an element; 0 waits forever.",
    syntax: "BLMOVE source destination <LEFT | RIGHT> <LEFT | RIGHT> timeout",
    examples: [
      { run: "RPUSH waiting a b", reply: "(integer) 2" },
      { run: "BLMOVE waiting running LEFT RIGHT 5", reply: '"a"' },
    ],
    blocks: blocksForMove,
    run(context, args) {
      timeoutOf(args.at(-1));
      return run(context, "LMOVE", args.slice(0, -1));
    },
  },
  {
    name: "BRPOPLPUSH",
    arity: 4,
    flags: ["write", "grows"],
    keys: TWO_KEYS,
    waitsFor: FIRST_KEY,
    summary: "Like RPOPLPUSH. Waits up to `timeout` seconds for an element; 0 waits forever.",
    syntax: "BRPOPLPUSH source destination timeout",
    examples: [
      { run: "RPUSH waiting a b", reply: "(integer) 2" },
      { run: "BRPOPLPUSH waiting running 5", reply: '"b"' },
    ],
    blocks: blocksForLast,
    run(context, args) {
      timeoutOf(args.at(-1));
      return run(context, "RPOPLPUSH", args.slice(0, -1));
    },
  },
];

export const blockingSortedSetCommands: readonly CommandDefinition[] = [
  {
    name: "BZPOPMIN",
    arity: -3,
    flags: ["write", "fast"],
    keys: KEYS_BEFORE_TIMEOUT,
    summary:
      "Removes the member with the lowest score of the first sorted set that exists, and returns its key, the member and the score. Waits up to `timeout` seconds for a member; 0 waits forever.",
    syntax: "BZPOPMIN key [key ...] timeout",
    examples: [
      { run: "ZADD board 10 ann 20 bob", reply: "(integer) 2" },
      { run: "BZPOPMIN other board 5", reply: '1) "board"\n2) "ann"\n3) "10"' },
    ],
    blocks: blocksForLast,
    run: (context, args) => popFirst(context, "zset", "ZPOPMIN", args),
  },
  {
    name: "BZPOPMAX",
    arity: -3,
    flags: ["write", "fast"],
    keys: KEYS_BEFORE_TIMEOUT,
    summary: "Like BZPOPMIN, with the highest score.",
    syntax: "BZPOPMAX key [key ...] timeout",
    examples: [
      { run: "ZADD board 10 ann 20 bob", reply: "(integer) 2" },
      { run: "BZPOPMAX other board 5", reply: '1) "board"\n2) "bob"\n3) "20"' },
    ],
    blocks: blocksForLast,
    run: (context, args) => popFirst(context, "zset", "ZPOPMAX", args),
  },
  {
    name: "BZMPOP",
    arity: -5,
    flags: ["write"],
    keys: countedKeys(2),
    summary: "Like ZMPOP. Waits up to `timeout` seconds for a member; 0 waits forever.",
    syntax: "BZMPOP timeout numkeys key [key ...] <MIN | MAX> [COUNT count]",
    examples: [
      { run: "ZADD board 10 ann 20 bob", reply: "(integer) 2" },
      { run: "BZMPOP 5 2 other board MIN", reply: '1) "board"\n2) 1) 1) "ann"\n      2) "10"' },
    ],
    blocks: (args) => blocksForMultiPop(args, sortedEndArgument),
    run(context, [timeout, ...args]) {
      timeoutOf(timeout);
      return run(context, "ZMPOP", args);
    },
  },
];
