// The commands for values of one type. For a path with `$` they return a list, with null for each value of another type. For a
// legacy path, a read returns its first result and a write its last one.
import {
  type Arguments,
  array,
  type ByteMap,
  type ByteString,
  bulk,
  type CommandContext,
  type CommandDefinition,
  double,
  dual,
  integer,
  integerArgument,
  NULL,
  positionRange,
  type Reply,
  syntaxError,
  word,
} from "@quorate/machine";
import { define } from "../definition.ts";
import { errors, excerpt } from "../errors.ts";
import { type Steps, stepBytes, stepNumbers } from "../steps.ts";
import { Document, pathArgument, replyText } from "./document.ts";
import { fitsInteger, isContainer, isEqual, isNumber, isObject, type Json, parseJson, typeOf } from "./value.ts";
import { respOf, SET_USER } from "./whole-commands.ts";

interface Type<Value extends Json> {
  readonly name: string;
  has(value: Json): value is Value;
}

const ANY: Type<Json> = { name: "any", has: (_): _ is Json => true };
const ARRAY: Type<Json[]> = { name: "array", has: (value) => Array.isArray(value) };
const OBJECT: Type<ByteMap<Json>> = { name: "object", has: isObject };
const STRING: Type<ByteString> = { name: "string", has: (value) => typeof value === "string" };
const BOOLEAN: Type<boolean> = { name: "boolean", has: (value) => typeof value === "boolean" };
const NUMBER: Type<bigint | number> = { name: "number", has: isNumber };

interface Operation<Value extends Json, Result> {
  readonly type: Type<Value>;
  /** The keyspace event that the operation emits. It is set only for writes. */
  readonly event?: string;
  /**
   * Whether a missing key gives null instead of an error. By default, it does so only for reads with a legacy path (a path that
   * does not begin with `$`).
   */
  readonly allowsNoKey?: boolean;
  /** Whether the reply is null instead of an error if a legacy path (a path that does not begin with `$`) selects nothing. */
  readonly allowsNoPath?: boolean;
  apply(value: Value, replace: (next: Json) => void): Result;
}

const RESULT_STEPS = 2;

/**
 * The results of a JSON command for the values that its path selects. A path that begins with `$` gives one result for each
 * value, and a legacy path (without `$`) gives a single result. A result is undefined if its value has the wrong type.
 */
type Results<Result> = { readonly one: Result | undefined } | { readonly all: readonly (Result | undefined)[] };

function resultsOf<Value extends Json, Result>(
  context: CommandContext,
  [key, pathText = "."]: Arguments,
  { type, event, allowsNoKey, allowsNoPath, apply }: Operation<Value, Result>,
): Results<Result> {
  const path = pathArgument(context.meter, pathText);
  const document = Document.read(context, key!);
  if (document === undefined) {
    if (allowsNoKey ?? (event === undefined && path.isLegacy)) return { one: undefined };
    throw errors.noKey();
  }
  const matches = document.select(path).slice(0, path.isLegacy && event === undefined ? 1 : undefined);
  context.meter.step(RESULT_STEPS * matches.length);
  const all = matches.map((match) =>
    type.has(match.value) ? apply(match.value, (next) => document.replace(match, next)) : undefined,
  );
  const one = all.findLast((result) => result !== undefined);
  if (event !== undefined && one !== undefined) document.save(event);
  if (!path.isLegacy) return { all };
  if (one !== undefined || (matches.length === 0 && allowsNoPath === true)) return { one };
  throw matches.length === 0 ? errors.noPath(excerpt(pathText)) : errors.pathType(type.name, typeOf(matches[0]!.value));
}

function run<Value extends Json>(context: CommandContext, args: Arguments, operation: Operation<Value, Reply>): Reply {
  const results = resultsOf(context, args, operation);
  return "all" in results ? array(results.all.map((reply) => reply ?? NULL)) : (results.one ?? NULL);
}

function atMost(count: number, args: Arguments): Arguments {
  if (args.length > count) throw syntaxError();
  return args;
}

function parsedAs<Value extends Json>(type: Type<Value>, text: ByteString, steps: Steps): Value {
  const value = parseJson(text, steps);
  if (!type.has(value)) throw errors.pathType(type.name, typeOf(value));
  return value;
}

function calculate(context: CommandContext, args: Arguments, event: "json.numincrby" | "json.nummultby"): Reply {
  const operand = parsedAs(NUMBER, args[2]!, context.meter);
  const isSum = event === "json.numincrby";
  const results = resultsOf(context, args, {
    type: NUMBER,
    event,
    apply(value, replace) {
      const left = Number(value);
      const right = Number(operand);
      const areIntegers = typeof value === "bigint" && typeof operand === "bigint";
      const result = areIntegers ? (isSum ? value + operand : value * operand) : isSum ? left + right : left * right;
      if (!(typeof result === "bigint" ? fitsInteger(result) : Number.isFinite(result))) throw errors.numberRange();
      replace(result);
      return result;
    },
  });
  const numbers = ("all" in results ? results.all : [results.one]).map((result) => result ?? null);
  const replies = numbers.map((each) => (typeof each === "number" ? double(each) : respOf(each, context.meter)));
  return dual(bulk(replyText(context, "all" in results ? numbers : numbers[0]!)), array(replies));
}

function insert(context: CommandContext, args: Arguments, event: string, index: number | undefined): Reply {
  const { meter } = context;
  const values = args.slice(index === undefined ? 2 : 3).map((text) => parseJson(text, meter));
  return run(context, args, {
    type: ARRAY,
    event,
    apply(items) {
      const at = index === undefined ? items.length : index < 0 ? index + items.length : index;
      if (at < 0 || at > items.length) throw errors.arrayIndex();
      meter.step(values.length + items.length - at);
      for (const item of values.concat(items.splice(at))) items.push(item);
      return integer(items.length);
    },
  });
}

function clear(context: CommandContext, [key, pathText = "$"]: Arguments): Reply {
  const path = pathArgument(context.meter, pathText);
  const document = Document.read(context, key!);
  if (document === undefined) throw errors.noKey();
  const matches = document.select(path);
  // Numbers come first, because writing one into a container that is already empty would add it again.
  for (const match of matches) if (isNumber(match.value)) document.replace(match, 0n);
  const cleared = matches.filter(({ value }) => {
    const size = isNumber(value)
      ? Number(value)
      : !isContainer(value)
        ? 0
        : isObject(value)
          ? value.size
          : value.length;
    if (isObject(value)) value.clear();
    else if (Array.isArray(value)) value.length = 0;
    return size !== 0;
  });
  if (cleared.length > 0) document.save("json.clear");
  return integer(cleared.length);
}

const GROWS = ["write", "grows"] as const;

export const typedCommands: readonly CommandDefinition[] = [
  define({
    syntax: "JSON.TYPE key [path]",
    arity: -2,
    summary: "Returns the type of each value: `object`, `array`, `string`, `integer`, `number`, `boolean` or `null`.",
    examples: [SET_USER, ["JSON.TYPE user $.tags", '1) "array"']],
    run(context, args) {
      const apply = (value: Json) => bulk(typeOf(value));
      const reply = run(context, atMost(2, args), { type: ANY, allowsNoKey: true, allowsNoPath: true, apply });
      return dual(reply, array([reply]));
    },
  }),
  define({
    syntax: "JSON.RESP key [path]",
    arity: -2,
    summary: "Returns values as nested replies. An array begins with `[`, and an object with `{`.",
    examples: [SET_USER, ["JSON.RESP user .tags", '1) [\n2) "a"\n3) "b"']],
    run: (context, args) =>
      run(context, atMost(2, args), {
        type: ANY,
        allowsNoKey: true,
        apply: (value) => respOf(value, context.meter),
      }),
  }),
  define({
    syntax: "JSON.DEBUG MEMORY key [path]",
    arity: -3,
    keys: { first: 2, last: 2, step: 1 },
    summary: "Returns the bytes of the text of each value.",
    examples: [SET_USER, ["JSON.DEBUG MEMORY user .tags", "(integer) 9"], ["JSON.DEBUG MEMORY missing", "(integer) 0"]],
    run(context, [subcommand, ...args]) {
      if (word(subcommand) !== "memory") throw syntaxError();
      const [key, path] = atMost(2, args);
      if (context.keys.read(key!) === undefined) return path?.startsWith("$") ? array([]) : integer(0);
      return run(context, args, { type: ANY, apply: (value) => integer(replyText(context, value).length) });
    },
  }),
  define({
    syntax: "JSON.CLEAR key [path]",
    arity: -2,
    flags: ["write"],
    summary: "Empties arrays and objects, and sets numbers to 0. Returns the number of changed values.",
    examples: [SET_USER, ["JSON.CLEAR user $.*", "(integer) 2"]],
    run: (context, args) => clear(context, atMost(2, args)),
  }),
  define({
    syntax: "JSON.TOGGLE key path",
    arity: 3,
    flags: ["write"],
    summary: "Inverts booleans, and returns their new values.",
    examples: [SET_USER, ["JSON.TOGGLE user $.active", "1) (integer) 0"]],
    run(context, args) {
      const apply = (value: boolean, replace: (next: Json) => void): boolean => {
        replace(!value);
        return !value;
      };
      const results = resultsOf(context, args, { type: BOOLEAN, event: "json.toggle", apply });
      if ("one" in results) return bulk(String(results.one));
      return array(results.all.map((value) => (value === undefined ? NULL : integer(Number(value)))));
    },
  }),
  define({
    syntax: "JSON.NUMINCRBY key path number",
    arity: 4,
    flags: GROWS,
    summary: "Adds to numbers, and returns the results. Integers of 64 bits stay exact.",
    examples: [SET_USER, ["JSON.NUMINCRBY user $.visits 2", '"[3]"']],
    run: (context, args) => calculate(context, args, "json.numincrby"),
  }),
  define({
    syntax: "JSON.NUMMULTBY key path number",
    arity: 4,
    flags: GROWS,
    summary: "Multiplies numbers, and returns the results.",
    examples: [SET_USER, ["JSON.NUMMULTBY user $.visits 2.5", '"[2.5]"']],
    run: (context, args) => calculate(context, args, "json.nummultby"),
  }),
  define({
    syntax: "JSON.STRAPPEND key [path] string",
    arity: -3,
    flags: GROWS,
    summary: "Appends a JSON string to strings, and returns their lengths in bytes.",
    examples: [SET_USER, ['JSON.STRAPPEND user $.name "\\" L.\\""', "1) (integer) 6"]],
    run(context, args) {
      const { meter } = context;
      const suffix = parsedAs(STRING, atMost(3, args).at(-1)!, meter);
      return run(context, args.slice(0, -1), {
        type: STRING,
        event: "json.strappend",
        apply(value, replace) {
          stepBytes(meter, suffix.length);
          replace(value + suffix);
          return integer(value.length + suffix.length);
        },
      });
    },
  }),
  define({
    syntax: "JSON.STRLEN key [path]",
    arity: -2,
    summary: "Returns the lengths of strings in bytes.",
    examples: [SET_USER, ["JSON.STRLEN user $.name", "1) (integer) 3"]],
    run: (context, args) => run(context, atMost(2, args), { type: STRING, apply: ({ length }) => integer(length) }),
  }),
  define({
    syntax: "JSON.ARRAPPEND key path value [value ...]",
    arity: -4,
    flags: GROWS,
    summary: "Appends values to arrays, and returns their lengths.",
    examples: [SET_USER, ["JSON.ARRAPPEND user $.tags 1 2", "1) (integer) 4"]],
    run: (context, args) => insert(context, args, "json.arrappend", undefined),
  }),
  define({
    syntax: "JSON.ARRINSERT key path index value [value ...]",
    arity: -5,
    flags: GROWS,
    summary:
      "Inserts values before an index, and returns the lengths of the arrays. A negative index counts from the end.",
    examples: [SET_USER, ["JSON.ARRINSERT user $.tags 0 true", "1) (integer) 3"]],
    run: (context, args) => insert(context, args, "json.arrinsert", integerArgument(args[2]!)),
  }),
  define({
    syntax: "JSON.ARRINDEX key path value [start [stop]]",
    arity: -4,
    summary: "Returns the first index of a value in each array, or -1. `stop` is not included; 0 stands for the end.",
    examples: [SET_USER, ['JSON.ARRINDEX user $.tags "\\"b\\""', "1) (integer) 1"]],
    run(context, args) {
      const { meter } = context;
      const [, , text, start = "0", stop = "0"] = atMost(5, args);
      const wanted = parseJson(text!, meter);
      const first = integerArgument(start);
      const last = integerArgument(stop) - 1;
      return run(context, args, {
        type: ARRAY,
        allowsNoKey: false,
        apply(items) {
          const range = positionRange(first, last, items.length);
          for (let at = range.first; at < range.first + range.count; at++)
            if (isEqual(items[at]!, wanted, meter)) return integer(at);
          return integer(-1);
        },
      });
    },
  }),
  define({
    syntax: "JSON.ARRLEN key [path]",
    arity: -2,
    summary: "Returns the lengths of arrays.",
    examples: [SET_USER, ["JSON.ARRLEN user $.tags", "1) (integer) 2"]],
    run: (context, args) => run(context, atMost(2, args), { type: ARRAY, apply: ({ length }) => integer(length) }),
  }),
  define({
    syntax: "JSON.ARRPOP key [path [index]]",
    arity: -2,
    flags: ["write"],
    summary: "Removes an element of each array, by default the last one, and returns it as JSON text.",
    examples: [SET_USER, ["JSON.ARRPOP user $.tags", '1) "\\"b\\""']],
    run(context, args) {
      const index = integerArgument(atMost(3, args)[2] ?? "-1");
      return run(context, args, {
        type: ARRAY,
        event: "json.arrpop",
        apply(items) {
          stepNumbers(context.meter, items.length);
          const [item] = items.splice(Math.min(index, items.length - 1), 1);
          return item === undefined ? NULL : bulk(replyText(context, item));
        },
      });
    },
  }),
  define({
    syntax: "JSON.ARRTRIM key path start stop",
    arity: 5,
    flags: ["write"],
    summary: "Keeps the elements from `start` to `stop`, both included, and returns the lengths of the arrays.",
    examples: [SET_USER, ["JSON.ARRTRIM user $.tags 1 -1", "1) (integer) 1"]],
    run(context, args) {
      const start = integerArgument(args[2]!);
      const stop = integerArgument(args[3]!);
      return run(context, args, {
        type: ARRAY,
        event: "json.arrtrim",
        apply(items) {
          stepNumbers(context.meter, items.length);
          const { first, count } = positionRange(start, stop, items.length);
          items.copyWithin(0, first).length = count;
          return integer(count);
        },
      });
    },
  }),
  define({
    syntax: "JSON.OBJKEYS key [path]",
    arity: -2,
    summary: "Returns the names of the members of objects.",
    examples: [SET_USER, ["JSON.OBJKEYS user", '1) "name"\n2) "visits"\n3) "tags"\n4) "active"']],
    run: (context, args) =>
      run(context, atMost(2, args), {
        type: OBJECT,
        allowsNoPath: true,
        apply(members) {
          context.meter.step(2 * members.size);
          return array(Array.from(members.keys(), bulk));
        },
      }),
  }),
  define({
    syntax: "JSON.OBJLEN key [path]",
    arity: -2,
    summary: "Returns the numbers of the members of objects.",
    examples: [SET_USER, ["JSON.OBJLEN user $", "1) (integer) 4"]],
    run: (context, args) =>
      run(context, atMost(2, args), { type: OBJECT, allowsNoPath: true, apply: ({ size }) => integer(size) }),
  }),
];
