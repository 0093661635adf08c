// Commands for keys of every type: existence, names and expiry.
import {
  ALL_KEYS,
  type Arguments,
  array,
  bulk,
  type CommandContext,
  type CommandFamily,
  databaseAt,
  FIRST_KEY,
  globOf,
  integer,
  integerArgument,
  isLease,
  kernelErrors,
  NO_KEYS,
  NULL,
  OK,
  type Reply,
  simple,
  syntaxError,
  TWO_KEYS,
  untilZero,
  word,
  wrongType,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { dumpCommands } from "./dump.ts";
import { expireTime, hasPassed, isMet, type TimeForm } from "./expiry.ts";
import { memoryCommand, objectCommand } from "./objects.ts";
import { CURSOR_MAX, parseCursor, parseScanOptions } from "./scan.ts";
import { sortCommands } from "./sort.ts";

function removeKeys(context: CommandContext, keys: Arguments): Reply {
  let removed = 0;
  for (const key of keys) {
    if (context.keys.read(key) === undefined) continue;
    context.keys.remove(key, "del");
    removed++;
  }
  return integer(removed);
}

function countKeys({ keys }: CommandContext, args: Arguments): Reply {
  return integer(args.filter((key) => keys.read(key) !== undefined).length);
}

/** Sets the expiry of a key if all conditions are true. A time in the past removes the key. */
function expireKey(context: CommandContext, name: string, form: TimeForm, [key, time, ...options]: Arguments): Reply {
  const { keys } = context;
  const conditions = parseConditions(options);
  const at = expireTime(context, name, form, time!);
  const entry = keys.read(key!);
  if (entry === undefined || !conditions.every((condition) => isMet(condition, entry.expireAt, at))) return integer(0);
  if (hasPassed(context, form, at)) keys.remove(key!, "del");
  else keys.expire(key!, at, "expire");
  return integer(1);
}

function checkFlush([mode, ...rest]: Arguments): void {
  if (rest.length > 0 || !["", "async", "sync"].includes(word(mode)) || mode === "") throw syntaxError();
}

function flushDatabase({ keys }: CommandContext, args: Arguments): Reply {
  checkFlush(args);
  keys.flush();
  return OK;
}

function flushAll({ databases }: CommandContext, args: Arguments): Reply {
  checkFlush(args);
  databases.flushAll();
  return OK;
}

/**
 * Renames a key, and replies 1. Replies 0 without a change if the new name equals the old one, or if `careful` is set (RENAMENX)
 * and a key with the new name exists.
 */
function renameKey(context: CommandContext, [key, target]: Arguments, careful: boolean): Reply {
  const { keys } = context;
  const entry = keys.read(key!);
  if (entry === undefined) throw errors.noSuchKey();
  if (isLease(entry)) throw wrongType();
  if (key === target || (careful && keys.read(target!) !== undefined)) return integer(0);
  keys.rename(key!, entry, target!);
  return integer(1);
}

/**
 * Returns the reply of TTL or PTTL, which is the key's remaining time to live, or with `absolute` that of EXPIRETIME or
 * PEXPIRETIME. `print` converts milliseconds to the unit of the reply. The remaining time is an estimate, and at least 1.
 */
function expiryOf(
  { aheadMs, keys, now }: CommandContext,
  key: string,
  print: (left: number) => number,
  absolute = false,
): Reply {
  const entry = keys.read(key);
  if (entry === undefined) return integer(-2);
  if (entry.expireAt === 0) return integer(-1);
  return integer(absolute ? print(entry.expireAt - aheadMs) : Math.max(1, print(entry.expireAt - now)));
}

export const keyCommands: CommandFamily = {
  name: "generic",
  category: "keyspace",
  title: "Keys",
  commands: [
    ...dumpCommands,
    ...sortCommands,
    {
      name: "COPY",
      arity: -3,
      flags: ["write", "grows"],
      keys: TWO_KEYS,
      summary: "Copies the value and expiry of a key to another key.",
      syntax: "COPY source destination [DB index] [REPLACE]",
      examples: [
        { run: "SET a 1", reply: "OK" },
        { run: "COPY a b", reply: "(integer) 1" },
        { run: "COPY a b", reply: "(integer) 0" },
        { run: "COPY a b REPLACE", reply: "(integer) 1" },
      ],
      run(context, [source, target, ...rest]) {
        const { keys } = context;
        const current = context.databases.selected;
        const { replace, database = current } = copyOptions(context, rest);
        if (source === target && database === current) throw errors.sameObject();
        const entry = keys.read(source!);
        if (entry === undefined) return integer(0);
        return context.databases.visit(database, () => {
          if (!replace && keys.read(target!) !== undefined) return integer(0);
          if (isLease(entry)) throw wrongType();
          keys.write(target!, keys.duplicate(source!, entry), "copy_to");
          return integer(1);
        });
      },
    },
    {
      name: "MOVE",
      arity: 3,
      flags: ["write", "fast"],
      growsCaptures: true,
      keys: FIRST_KEY,
      summary: "Moves a key to another database. Returns 0 if the key is missing here or exists there.",
      syntax: "MOVE key index",
      examples: [
        { run: "SET a 1", reply: "OK" },
        { run: "MOVE a 1", reply: "(integer) 1" },
        { run: "GET a", reply: "(nil)" },
      ],
      run(context, [key, index]) {
        const { keys } = context;
        const database = databaseArgument(context, index!);
        if (database === context.databases.selected) throw errors.sameObject();
        const entry = keys.read(key!);
        if (entry === undefined) return integer(0);
        if (isLease(entry)) throw wrongType();
        if (context.databases.visit(database, () => keys.read(key!)) !== undefined) return integer(0);
        const content = keys.detach(key!, entry, "move_from");
        context.databases.visit(database, () => keys.write(key!, content, "move_to"));
        return integer(1);
      },
    },
    {
      name: "SWAPDB",
      arity: 3,
      flags: ["write", "fast", "dangerous"],
      hasPublicArguments: true,
      growsCaptures: true,
      keys: NO_KEYS,
      summary: "Exchanges the keys of two databases. Connections see the other keys at once.",
      syntax: "SWAPDB index index",
      examples: [
        { run: "SET a 1", reply: "OK" },
        { run: "SWAPDB 0 1", reply: "OK" },
        { run: "GET a", reply: "(nil)" },
        { run: "SWAPDB 0 1", reply: "OK" },
        { run: "GET a", reply: '"1"' },
      ],
      run(context, indexes) {
        const invalid = indexes.findIndex((index) => !/^-?\d{1,9}$/.test(index));
        if (invalid >= 0) throw invalid === 0 ? errors.firstDatabase() : errors.secondDatabase();
        const [one, other] = indexes.map((index) => databaseArgument(context, index)) as [number, number];
        if (one !== other) context.databases.swap(one, other);
        return OK;
      },
    },
    {
      name: "DBSIZE",
      arity: 1,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      summary: "Returns the number of keys of the database.",
      syntax: "DBSIZE",
      examples: [
        { run: "MSET a 1 b 2", reply: "OK" },
        { run: "DBSIZE", reply: "(integer) 2" },
      ],
      run: ({ keys }) => integer(keys.count),
    },
    {
      name: "DEL",
      arity: -2,
      flags: ["write"],
      keys: ALL_KEYS,
      summary: "Removes keys and returns how many existed.",
      syntax: "DEL key [key ...]",
      examples: [
        { run: "MSET a 1 b 2", reply: "OK" },
        { run: "DEL a b c", reply: "(integer) 2" },
      ],
      run: removeKeys,
    },
    {
      name: "EXISTS",
      arity: -2,
      flags: ["readonly", "fast", "no-touch"],
      keys: ALL_KEYS,
      summary: "Returns how many of the given keys exist. A key that is given twice counts twice.",
      syntax: "EXISTS key [key ...]",
      examples: [
        { run: "SET a 1", reply: "OK" },
        { run: "EXISTS a a missing", reply: "(integer) 2" },
      ],
      run: countKeys,
    },
    {
      name: "EXPIRE",
      arity: -3,
      flags: ["write", "fast"],
      growsCaptures: true,
      keys: FIRST_KEY,
      summary: "Sets the time to live of a key in seconds. The key never expires early in log time.",
      syntax: "EXPIRE key seconds [NX | XX | GT | LT]",
      examples: [
        { run: "SET a 1", reply: "OK" },
        { run: "EXPIRE a 60", reply: "(integer) 1" },
        { run: "EXPIRE a 90 NX", reply: "(integer) 0" },
        { run: "TTL a", reply: "(integer) 60" },
      ],
      run: (context, args) => expireKey(context, "EXPIRE", { unit: 1000, absolute: false }, args),
    },
    {
      name: "EXPIREAT",
      arity: -3,
      flags: ["write", "fast"],
      growsCaptures: true,
      keys: FIRST_KEY,
      summary: "Sets the expiry of a key as a Unix time in seconds.",
      syntax: "EXPIREAT key unix-time-seconds [NX | XX | GT | LT]",
      examples: [
        { run: "SET a 1", reply: "OK" },
        { run: "EXPIREAT a 4102444800", reply: "(integer) 1" },
        { run: "EXPIRETIME a", reply: "(integer) 4102444800" },
      ],
      run: (context, args) => expireKey(context, "EXPIREAT", { unit: 1000, absolute: true }, args),
    },
    {
      name: "EXPIRETIME",
      arity: 2,
      flags: ["readonly", "fast", "no-touch"],
      keys: FIRST_KEY,
      summary: "Returns the expiry of a key as a Unix time in seconds; -1 without expiry, -2 if the key is missing.",
      syntax: "EXPIRETIME key",
      examples: [
        { run: "SET a 1 EXAT 4102444800", reply: "OK" },
        { run: "EXPIRETIME a", reply: "(integer) 4102444800" },
      ],
      run: (context, [key]) => expiryOf(context, key!, (at) => Math.floor((at + 500) / 1000), true),
    },
    {
      name: "FLUSHALL",
      arity: -1,
      flags: ["write", "dangerous"],
      keys: NO_KEYS,
      summary: "Removes all keys of all databases.",
      syntax: "FLUSHALL [ASYNC | SYNC]",
      examples: [
        { run: "SET a 1", reply: "OK" },
        { run: "FLUSHALL", reply: "OK" },
        { run: "DBSIZE", reply: "(integer) 0" },
      ],
      run: flushAll,
    },
    {
      name: "FLUSHDB",
      arity: -1,
      flags: ["write", "dangerous"],
      keys: NO_KEYS,
      summary: "Removes all keys of the database.",
      syntax: "FLUSHDB [ASYNC | SYNC]",
      examples: [
        { run: "SET a 1", reply: "OK" },
        { run: "FLUSHDB ASYNC", reply: "OK" },
        { run: "DBSIZE", reply: "(integer) 0" },
      ],
      run: flushDatabase,
    },
    {
      name: "KEYS",
      arity: 2,
      flags: ["readonly", "dangerous"],
      keys: NO_KEYS,
      summary: "Returns all keys that match a pattern, in no particular order. It reads every key, so prefer SCAN.",
      syntax: "KEYS pattern",
      examples: [
        { run: "MSET one 1 two 2", reply: "OK" },
        { run: "KEYS t*", reply: '1) "two"' },
      ],
      run(context, [pattern]) {
        const matches = globOf(pattern!, context.meter);
        const { keyFilter } = context.access;
        const found: Reply[] = [];
        let position = 0;
        do {
          const page = context.keys.scan(position, STEP);
          for (const [key] of page.keys) if (matches(key) && keyFilter?.(key) !== false) found.push(bulk(key));
          position = page.next;
        } while (position !== 0);
        return array(found);
      },
    },
    memoryCommand,
    objectCommand,
    {
      name: "PERSIST",
      arity: 2,
      flags: ["write", "fast"],
      growsCaptures: true,
      keys: FIRST_KEY,
      summary: "Removes the expiry of a key.",
      syntax: "PERSIST key",
      examples: [
        { run: "SET a 1 EX 60", reply: "OK" },
        { run: "PERSIST a", reply: "(integer) 1" },
        { run: "TTL a", reply: "(integer) -1" },
      ],
      run({ keys }, [key]) {
        const entry = keys.read(key!);
        if (entry === undefined || entry.expireAt === 0) return integer(0);
        keys.expire(key!, 0, "persist");
        return integer(1);
      },
    },
    {
      name: "PEXPIRE",
      arity: -3,
      flags: ["write", "fast"],
      growsCaptures: true,
      keys: FIRST_KEY,
      summary: "Sets the time to live of a key in milliseconds.",
      syntax: "PEXPIRE key milliseconds [NX | XX | GT | LT]",
      examples: [
        { run: "SET a 1", reply: "OK" },
        { run: "PEXPIRE a 60000", reply: "(integer) 1" },
        { run: "TTL a", reply: "(integer) 60" },
      ],
      run: (context, args) => expireKey(context, "PEXPIRE", { unit: 1, absolute: false }, args),
    },
    {
      name: "PEXPIREAT",
      arity: -3,
      flags: ["write", "fast"],
      growsCaptures: true,
      keys: FIRST_KEY,
      summary: "Sets the expiry of a key as a Unix time in milliseconds.",
      syntax: "PEXPIREAT key unix-time-milliseconds [NX | XX | GT | LT]",
      examples: [
        { run: "SET a 1", reply: "OK" },
        { run: "PEXPIREAT a 4102444800000", reply: "(integer) 1" },
        { run: "EXPIRETIME a", reply: "(integer) 4102444800" },
      ],
      run: (context, args) => expireKey(context, "PEXPIREAT", { unit: 1, absolute: true }, args),
    },
    {
      name: "PEXPIRETIME",
      arity: 2,
      flags: ["readonly", "fast", "no-touch"],
      keys: FIRST_KEY,
      summary:
        "Returns the expiry of a key as a Unix time in milliseconds; -1 without expiry, -2 if the key is missing.",
      syntax: "PEXPIRETIME key",
      examples: [
        { run: "SET a 1 PXAT 4102444800123", reply: "OK" },
        { run: "PEXPIRETIME a", reply: "(integer) 4102444800123" },
      ],
      run: (context, [key]) => expiryOf(context, key!, (at) => at, true),
    },
    {
      name: "PTTL",
      arity: 2,
      flags: ["readonly", "fast", "no-touch"],
      keys: FIRST_KEY,
      summary:
        "Returns the estimated time to live of a key in milliseconds; -1 without expiry, -2 if the key is missing.",
      syntax: "PTTL key",
      examples: [
        { run: "SET a 1 PX 60000", reply: "OK" },
        { run: "PTTL a", reply: "(integer) 60000" },
      ],
      run: (context, [key]) => expiryOf(context, key!, (left) => left),
    },
    {
      name: "RANDOMKEY",
      arity: 1,
      flags: ["readonly"],
      keys: NO_KEYS,
      summary: "Returns a random key, or null if there are no keys.",
      syntax: "RANDOMKEY",
      examples: [
        { run: "RANDOMKEY", reply: "(nil)" },
        { run: "SET a 1", reply: "OK" },
        { run: "RANDOMKEY", reply: '"a"' },
      ],
      run({ keys, random }) {
        // Keys are sorted by hash, so the first key after a random position is almost uniformly distributed.
        let position = random.below(CURSOR_MAX);
        let wrapped = false;
        for (;;) {
          const page = keys.scan(position, 1);
          const found = page.keys[0];
          if (found !== undefined) return bulk(found[0]);
          position = page.next;
          if (position !== 0) continue;
          if (wrapped) return NULL;
          wrapped = true;
        }
      },
    },
    {
      name: "RENAME",
      arity: 3,
      flags: ["write"],
      growsCaptures: true,
      keys: TWO_KEYS,
      summary: "Renames a key. An existing key with the new name is replaced.",
      syntax: "RENAME key newkey",
      examples: [
        { run: "SET a 1", reply: "OK" },
        { run: "RENAME a b", reply: "OK" },
        { run: "RENAME a b", reply: "(error) ERR no such key" },
      ],
      run: (context, args) => {
        renameKey(context, args, false);
        return OK;
      },
    },
    {
      name: "RENAMENX",
      arity: 3,
      flags: ["write", "fast"],
      growsCaptures: true,
      keys: TWO_KEYS,
      summary: "Renames a key if no key has the new name.",
      syntax: "RENAMENX key newkey",
      examples: [
        { run: "MSET a 1 b 2", reply: "OK" },
        { run: "RENAMENX a b", reply: "(integer) 0" },
        { run: "RENAMENX a c", reply: "(integer) 1" },
      ],
      run: (context, args) => renameKey(context, args, true),
    },
    {
      name: "SCAN",
      arity: -2,
      flags: ["readonly"],
      keys: NO_KEYS,
      summary:
        "Returns some of the keys and the cursor for the next call. Start with cursor 0; the scan is complete when the returned cursor is 0. Every replica accepts every cursor.",
      syntax: "SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]",
      examples: [
        { run: "SET a 1", reply: "OK" },
        { run: "SCAN 0", reply: '1) "0"\n2) 1) "a"' },
      ],
      run(context, [cursor, ...rest]) {
        const position = parseCursor(cursor!);
        const { matches, count, type } = parseScanOptions(context, rest);
        if (position > CURSOR_MAX) return array([bulk("0"), array([])]);
        const { keyFilter } = context.access;
        const page = context.keys.scan(position, count);
        const found = page.keys.filter(
          ([key, entry]) =>
            matches(key) && keyFilter?.(key) !== false && (type === undefined || type === word(entry.type)),
        );
        return array([bulk(String(page.next)), array(found.map(([key]) => bulk(key)))]);
      },
    },
    {
      name: "TOUCH",
      arity: -2,
      flags: ["readonly", "fast"],
      keys: ALL_KEYS,
      summary: "Returns how many of the given keys exist. Like other reads, it counts as their use for eviction.",
      syntax: "TOUCH key [key ...]",
      examples: [
        { run: "SET a 1", reply: "OK" },
        { run: "TOUCH a missing", reply: "(integer) 1" },
      ],
      run: countKeys,
    },
    {
      name: "TTL",
      arity: 2,
      flags: ["readonly", "fast", "no-touch"],
      keys: FIRST_KEY,
      summary: "Returns the estimated time to live of a key in seconds; -1 without expiry, -2 if the key is missing.",
      syntax: "TTL key",
      examples: [
        { run: "SET a 1 EX 60", reply: "OK" },
        { run: "TTL a", reply: "(integer) 60" },
        { run: "TTL missing", reply: "(integer) -2" },
      ],
      run: (context, [key]) => expiryOf(context, key!, (left) => Math.floor((left + 500) / 1000)),
    },
    {
      name: "TYPE",
      arity: 2,
      flags: ["readonly", "fast", "no-touch"],
      keys: FIRST_KEY,
      summary:
        "Returns the type of a key: `string`, `list`, `hash`, `set`, `zset`, `lock`, `election`, `semaphore`, `rate`, `stream`, `ReJSON-RL`, or `none` if the key is missing.",
      syntax: "TYPE key",
      examples: [
        { run: "SET a 1", reply: "OK" },
        { run: "TYPE a", reply: "string" },
        { run: "TYPE missing", reply: "none" },
      ],
      run: ({ keys }, [key]) => simple(keys.read(key!)?.type ?? "none"),
    },
    {
      name: "UNLINK",
      arity: -2,
      flags: ["write", "fast"],
      keys: ALL_KEYS,
      summary: "Removes keys and returns how many existed. Same as DEL.",
      syntax: "UNLINK key [key ...]",
      examples: [
        { run: "MSET a 1 b 2", reply: "OK" },
        { run: "UNLINK a b c", reply: "(integer) 2" },
      ],
      run: removeKeys,
    },
  ],
};

const INT_MAX = 2 ** 31 - 1;

interface CopyOptions {
  readonly replace: boolean;
  readonly database?: number;
}

function copyOptions(context: CommandContext, args: Arguments): CopyOptions {
  let options: CopyOptions = { replace: false };
  for (let at = 0; at < args.length; at++) {
    const option = word(args[at]);
    if (option === "replace") options = { ...options, replace: true };
    else if (option === "db" && at + 1 < args.length)
      options = { ...options, database: databaseArgument(context, args[++at]!) };
    else throw syntaxError();
  }
  return options;
}

function databaseArgument(context: CommandContext, arg: string): number {
  const database = integerArgument(arg);
  if (database > INT_MAX || database < -INT_MAX - 1) {
    throw kernelErrors.notBetween(-INT_MAX - 1, INT_MAX);
  }
  const selected = databaseAt(context.databases.selected, database);
  if (selected === undefined) throw errors.databaseRange();
  return selected;
}

function parseConditions(args: Arguments): string[] {
  const conditions = args.map(word);
  for (const [position, condition] of conditions.entries()) {
    if (!["nx", "xx", "gt", "lt"].includes(condition)) throw errors.unsupportedOption(untilZero(args[position]!));
  }
  const has = (condition: string): boolean => conditions.includes(condition);
  if (has("nx") && (has("xx") || has("gt") || has("lt"))) throw errors.expireNxConflict();
  if (has("gt") && has("lt")) throw errors.expireGtAndLt();
  return conditions;
}

const STEP = 1000;
