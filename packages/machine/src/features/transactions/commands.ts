// Transactions that are one command.

import { rangedInteger, word } from "../../base/arguments.ts";
import type { ByteString } from "../../base/byte-string.ts";
import type { Arguments, RuleFacts } from "../../base/command.ts";
import { CommandError } from "../../base/command-error.ts";
import { errors, syntaxError } from "../../base/errors.ts";
import { array, integer, NULL_ARRAY, type Reply } from "../../base/reply.ts";
import type { BuiltInFamily, KernelContext } from "../../run/kernel-context.ts";
import { tokenArgument } from "../locks/commands.ts";
import { holds } from "../locks/leases.ts";

// A command inside another command is written as the number of its words, followed by the words. The words may contain
// any bytes.

type QueuedCommand = readonly ByteString[];

/**
 * Parses one inner command of a transaction, which is written at `position` as its number of words followed by the words. Returns
 * the words, and the position after them.
 */
function readQueued(args: Arguments, position: number): { readonly words: QueuedCommand; readonly next: number } {
  const count = rangedInteger(args[position] ?? "", 1, args.length, errors.wordCountMissing);
  const next = position + 1 + count;
  if (next > args.length) throw errors.wordsMissing();
  return { words: args.slice(position + 1, next), next };
}

/**
 * Parses the commands that are listed in the arguments of a transaction, starting at `position`. It stops at the first invalid
 * command instead of throwing, and returns the commands before it.
 */
function queuedFrom(args: Arguments, position: number): readonly QueuedCommand[] {
  const commands: QueuedCommand[] = [];
  try {
    for (let at = position; at < args.length;) {
      const { words, next } = readQueued(args, at);
      commands.push(words);
      at = next;
    }
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
  }
  return commands;
}

/** The steps for parsing and validating one command of a transaction. All commands are validated before the first one runs. */
const QUEUED_STEPS = 2;

function checkQueued(context: KernelContext, commands: readonly QueuedCommand[]): void {
  const max = context.config.transactionCommandsMax;
  if (commands.length > max) throw errors.transactionTooLong(max);
  context.budget.step(QUEUED_STEPS * commands.length);
  for (const words of commands) context.check(words);
}

const watchedKeys = (words: Arguments): readonly number[] =>
  Array.from({ length: Math.min(Number(words[1]) || 0, words.length) }, (_, at) => 2 + 2 * at);

const EXEC_RULES: RuleFacts = { alias: "exec", categories: () => ["transaction", "slow"], keys: ["any"] };

const queuedCommands = (args: Arguments): readonly QueuedCommand[] => queuedFrom(args, 1 + 2 * (Number(args[0]) || 0));

function runQueued(context: KernelContext, args: Arguments): Reply {
  const watched = rangedInteger(args[0]!, 0, args.length, errors.watchedCount);
  const first = 1 + 2 * watched;
  if (first > args.length) throw errors.watchedRevisionMissing();
  const commands: QueuedCommand[] = [];
  for (let at = first; at < args.length;) {
    const { words, next } = readQueued(args, at);
    commands.push(words);
    at = next;
  }
  checkQueued(context, commands);
  for (let at = 1; at < first; at += 2) {
    const revision = rangedInteger(args[at + 1]!, 1 - 2 ** 48, 2 ** 48 - 1, errors.revisionRange);
    if (context.keys.changedSince(args[at]!, Math.abs(revision), revision < 0)) return NULL_ARRAY;
  }
  return array(commands.map((words) => context.call(words)));
}

export const transactionCommands: BuiltInFamily = {
  name: "transactions",
  category: "transaction",
  title: "Transactions in one command",
  isForTenants: true,
  commands: [
    {
      name: "TXN",
      arity: -3,
      flags: ["write", "no-multi"],
      // These are the keys of the conditions.
      rules: { keys: ["read"] },
      keys: (words) => parse(words.slice(1), true).keyPositions.map((position) => position + 1),
      summary:
        "Runs the commands after THEN if all conditions are true, otherwise those after ELSE. Returns 1 or 0, and the replies. If a command fails, the whole transaction is undone. VALUE compares bytes, not numbers, and needs the permission for GET.",
      syntax:
        "TXN [IF {VALUE key = | != | < | > value | REVISION key = | != | < | > revision | EXISTS key | MISSING key | FENCE key token} ...] [THEN words command [argument ...] ...] [ELSE words command [argument ...] ...]",
      examples: [
        { run: "MSET from 10 to 0", reply: "OK" },
        {
          run: "TXN IF VALUE from = 10 THEN 3 DECRBY from 4 3 INCRBY to 4 ELSE 2 GET from",
          reply: "1) (integer) 1\n2) 1) (integer) 6\n   2) (integer) 4",
        },
        {
          run: "TXN IF VALUE from = 10 THEN 3 DECRBY from 4 3 INCRBY to 4 ELSE 2 GET from",
          reply: '1) (integer) 0\n2) 1) "6"',
        },
        {
          run: "TXN THEN 2 INCR from 3 LPUSH from x",
          reply: "(error) ABORTED 'lpush': WRONGTYPE Operation against a key holding the wrong kind of value",
        },
        { run: "GET from", reply: '"6"' },
      ],
      within(args) {
        const { whenTrue, whenFalse } = parse(args, true);
        return [...whenTrue, ...whenFalse];
      },
      run(context, args) {
        const { conditions, whenTrue, whenFalse } = parse(args);
        checkQueued(context, [...whenTrue, ...whenFalse]);
        if (conditions.some(({ kind }) => kind === "value")) checkMayReadStrings(context);
        const holdAll = conditions.every((condition) => conditionHolds(context, condition));
        const replies = (holdAll ? whenTrue : whenFalse).map((words) => runOrAbort(context, words));
        return array([integer(holdAll ? 1 : 0), array(replies)]);
      },
    },
    // Servers translate MULTI ... EXEC to this command. As in Redis, an error undoes its own command and no other.
    {
      name: "TXN.EXEC",
      arity: -2,
      flags: ["write", "no-multi"],
      // The permissions of the nested commands are checked separately.
      categories: ["connection", "transaction"],
      rules: EXEC_RULES,
      keys: watchedKeys,
      summary:
        "Runs commands atomically if no watched key has changed since the given revision. Returns the replies, or null. A negative revision stands for a key that was missing. A command that fails does not undo the others.",
      syntax: "TXN.EXEC watched [key revision ...] [words command [argument ...] ...]",
      examples: [
        { run: "SET a 1", reply: "OK" },
        { run: "TXN.EXEC 1 a 1 2 INCR a 2 GET a", reply: '1) (integer) 2\n2) "2"' },
        { run: "TXN.EXEC 1 a 1 2 INCR a", reply: "(nil)" },
      ],
      within: queuedCommands,
      run: runQueued,
    },
    // EXEC uses it if all commands only read: then the transaction does not enter the log.
    {
      name: "TXN.EXEC_RO",
      arity: -2,
      flags: ["readonly", "no-multi"],
      categories: ["connection", "transaction"],
      rules: EXEC_RULES,
      keys: watchedKeys,
      summary: "Like TXN.EXEC, for commands that only read.",
      syntax: "TXN.EXEC_RO watched [key revision ...] [words command [argument ...] ...]",
      examples: [
        { run: "SET a 1", reply: "OK" },
        { run: "TXN.EXEC_RO 0 2 GET a 2 STRLEN a", reply: '1) "1"\n2) (integer) 1' },
      ],
      within: queuedCommands,
      run: runQueued,
    },
  ],
};

type Condition =
  | { readonly kind: "value"; readonly key: ByteString; readonly operator: string; readonly value: ByteString }
  | { readonly kind: "revision"; readonly key: ByteString; readonly operator: string; readonly revision: number }
  | { readonly kind: "exists" | "missing"; readonly key: ByteString }
  | { readonly kind: "fence"; readonly key: ByteString; readonly token: number };

interface Parsed {
  readonly conditions: readonly Condition[];
  readonly whenTrue: readonly QueuedCommand[];
  readonly whenFalse: readonly QueuedCommand[];
  /** The positions, among the arguments of TXN, of the keys that its conditions test. */
  readonly keyPositions: readonly number[];
}

/**
 * Parses the arguments of TXN. With `lenient`, it stops at the first error instead of throwing, and returns the commands and keys
 * found so far.
 */
function parse(args: Arguments, lenient = false): Parsed {
  const conditions: Condition[] = [];
  const whenTrue: QueuedCommand[] = [];
  const whenFalse: QueuedCommand[] = [];
  const keyPositions: number[] = [];
  try {
    let at = 0;
    if (word(args[at]) === "if") {
      at++;
      while (at < args.length && !isBranch(args[at])) {
        const { condition, words } = readCondition(args, at);
        keyPositions.push(at + 1);
        conditions.push(condition);
        at += words;
      }
    }
    at = readBranches(args, at, { whenTrue, whenFalse });
    if (at !== args.length || args.length === 0) throw syntaxError();
  } catch (error) {
    if (!lenient) throw error;
  }
  return { conditions, whenTrue, whenFalse, keyPositions };
}

/** The commands after THEN and after ELSE. */
export interface Branches {
  readonly whenTrue: QueuedCommand[];
  readonly whenFalse: QueuedCommand[];
}

/**
 * Reads the commands after THEN and ELSE, starting at `position`, and adds them to the branches. Returns the position after them.
 */
export function readBranches(args: Arguments, position: number, { whenTrue, whenFalse }: Branches): number {
  let at = position;
  for (const branch of ["then", "else"] as const) {
    if (word(args[at]) !== branch) continue;
    at++;
    while (at < args.length && !(branch === "then" && word(args[at]) === "else")) {
      const { words, next } = readQueued(args, at);
      (branch === "then" ? whenTrue : whenFalse).push(words);
      at = next;
    }
  }
  return at;
}

const isBranch = (arg: ByteString | undefined): boolean => word(arg) === "then" || word(arg) === "else";

/**
 * Parses the condition of TXN that starts at the index `at`. Returns it and its number of words. It takes an index and not the
 * remaining arguments, because copying those for each condition would take quadratic time.
 */
function readCondition(args: Arguments, at: number): { readonly condition: Condition; readonly words: number } {
  const name = word(args[at]);
  const key = args[at + 1];
  const first = args[at + 2];
  const second = args[at + 3];
  if (key === undefined) throw syntaxError();
  if (name === "exists" || name === "missing") return { condition: { kind: name, key }, words: 2 };
  if (name === "fence" && first !== undefined)
    return { condition: { kind: name, key, token: tokenArgument(first) }, words: 3 };
  if ((name !== "value" && name !== "revision") || second === undefined) throw syntaxError();
  const operator = first!;
  if (!["=", "!=", "<", ">"].includes(operator)) throw syntaxError();
  if (name === "value") return { condition: { kind: name, key, operator, value: second }, words: 4 };
  const revision = rangedInteger(second, 0, 2 ** 48 - 1, errors.revisionRange);
  return { condition: { kind: name, key, operator, revision }, words: 4 };
}

/** Throws if the user may not read strings. Otherwise the comparisons of TXN would reveal a value that the user may not read. */
function checkMayReadStrings(context: KernelContext): void {
  const reader = context.commands.readers.get("string");
  if (reader !== undefined && !context.access.permits(reader)) throw errors.noPermission(reader.name.toLowerCase());
}

function conditionHolds(context: KernelContext, condition: Condition): boolean {
  const { keys } = context;
  const { key } = condition;
  switch (condition.kind) {
    case "value": {
      // A missing key is different from every value, and neither less nor greater.
      const value = keys.readString(key);
      if (value === undefined) return condition.operator === "!=";
      return compares(value, condition.operator, condition.value);
    }
    case "revision":
      return compares(keys.read(key)?.revision ?? 0, condition.operator, condition.revision);
    case "fence":
      return holds(context, key, condition.token);
    default:
      return (keys.read(key) !== undefined) === (condition.kind === "exists");
  }
}

function compares<T extends string | number>(left: T, operator: string, right: T): boolean {
  if (operator === "=") return left === right;
  if (operator === "!=") return left !== right;
  return operator === "<" ? left < right : left > right;
}

export function runOrAbort(context: KernelContext, words: QueuedCommand): Reply {
  const reply = context.call(words);
  if (reply.kind === "error") throw errors.aborted(word(words[0]), reply);
  return reply;
}
