// The commands of Redis 8 that read or write fields of a hash, and change their expiry or remove them in the same step.
import {
  type Arguments,
  array,
  type ByteString,
  bulkOrNull,
  type Collection,
  type CommandContext,
  type CommandDefinition,
  FIRST_KEY,
  integer,
  memberKey,
  type Reply,
  rangedInteger,
  type TreeEntry,
  untilZero,
  word,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { hasPassed, TIME_OPTIONS } from "./expiry.ts";
import { clearExpiries, type FieldExpiry, parseFields, parseTime, setExpiries } from "./hash-expiry.ts";
import { clearExpiry, fieldValue, removeField, removeIfExpired } from "./hash-fields.ts";

interface Options {
  /** The arguments after `FIELDS numfields`: the fields, or for HSETEX alternating fields and values. */
  words?: Arguments;
  expiry?: FieldExpiry;
  /** Whether KEEPTTL was given to HSETEX, or PERSIST to HGETEX. */
  hasKeyword?: true;
  condition?: string;
}

function parseOptions(
  context: CommandContext,
  name: "HGETEX" | "HSETEX",
  args: Arguments,
): Options & { words: Arguments } {
  const [keyword, width] = name === "HSETEX" ? ["keepttl", 2] : ["persist", 1];
  const options: Options = {};
  for (let at = 0; at < args.length; at++) {
    const option = word(args[at]);
    const form = TIME_OPTIONS.get(option);
    if (option === "fields") {
      if (options.words !== undefined) throw errors.fieldsTwice();
      if (at + 2 >= args.length) throw errors.tooFewFields();
      const length = width * rangedInteger(args[++at]!, 1, 2 ** 31 - 1, errors.invalidFieldCount);
      options.words = args.slice(at + 1, at + 1 + length);
      if (options.words.length < length) throw errors.tooFewFields();
      at += length;
    } else if (form !== undefined || option === keyword) {
      if (options.expiry !== undefined || options.hasKeyword) throw errors.expiryTwice(keyword.toUpperCase());
      if (form === undefined) options.hasKeyword = true;
      else if (++at === args.length) throw errors.expireTimeMissing();
      else options.expiry = { form, at: parseTime(context, name, form, args[at]!) };
    } else if (name === "HSETEX" && (option === "fnx" || option === "fxx")) {
      if (options.condition !== undefined) throw errors.fieldConditionTwice();
      options.condition = option;
    } else throw errors.unknownArgument(untilZero(args[at]!.slice(0, 128)));
  }
  if (options.words === undefined) throw errors.noFields();
  return { ...options, words: options.words };
}

function setFields(context: CommandContext, [key, ...args]: Arguments): Reply {
  const { keys } = context;
  const { condition, expiry, hasKeyword: keepsExpiry, words } = parseOptions(context, "HSETEX", args);
  const entries: TreeEntry[] = [];
  for (let at = 0; at < words.length; at += 2) entries.push([memberKey(words[at]!), words[at + 1]!]);
  const fields = entries.map(([field]) => field);
  const hash = keys.editCollection(key!, "hash");
  const breaksCondition = (field: ByteString): boolean =>
    (fieldValue(context, hash, field) === undefined) !== (condition === "fnx");
  if (condition !== undefined && fields.some(breaksCondition)) return integer(0);
  for (const field of fields) (keepsExpiry ? removeIfExpired : clearExpiry)(context, hash, field);
  hash.index.putAll(entries);
  keys.saveCollection(key!, hash, "hset");
  if (expiry !== undefined) setExpiries(context, key!, keys.readCollection(key!, "hash")!, fields, expiry);
  return integer(1);
}

/** Removes fields from a hash and returns their values. A field that is named twice has a value only the first time. */
function takeFields(context: CommandContext, key: ByteString, hash: Collection | undefined, fields: Arguments): Reply {
  const values = fields.map((field) => {
    const value = fieldValue(context, hash, field);
    if (value !== undefined) removeField(context, hash!, field);
    return value;
  });
  if (values.some((value) => value !== undefined)) context.keys.saveCollection(key, hash!, "hdel");
  return array(values.map(bulkOrNull));
}

function getFields(context: CommandContext, [key, ...args]: Arguments): Reply {
  const hash = context.keys.readCollection(key!, "hash");
  const { expiry, hasKeyword: persists, words } = parseOptions(context, "HGETEX", args);
  const fields = words.map(memberKey);
  if (expiry !== undefined && hasPassed(context, expiry.form, expiry.at))
    return takeFields(context, key!, hash, fields);
  const values = fields.map((field) => bulkOrNull(fieldValue(context, hash, field)));
  if (persists) clearExpiries(context, key!, hash, fields);
  if (expiry !== undefined && hash !== undefined) setExpiries(context, key!, hash, fields, expiry);
  return array(values);
}

const TIMES = "EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds";
const SESSION = { run: "HSET session user ann code 4711", reply: "(integer) 2" };

export const fieldUpdateCommands: readonly CommandDefinition[] = [
  {
    name: "HGETDEL",
    arity: -5,
    flags: ["write", "fast"],
    keys: FIRST_KEY,
    summary: "Returns the values of fields of a hash, and removes the fields.",
    syntax: "HGETDEL key FIELDS numfields field [field ...]",
    examples: [SESSION, { run: "HGETDEL session FIELDS 2 code other", reply: '1) "4711"\n2) (nil)' }],
    run(context, [key, ...rest]) {
      const hash = context.keys.readCollection(key!, "hash");
      return takeFields(context, key!, hash, parseFields(rest, errors.fieldCountNotPositive));
    },
  },
  {
    name: "HGETEX",
    arity: -5,
    flags: ["write", "grows", "fast"],
    keys: FIRST_KEY,
    summary: "Returns the values of fields of a hash, and sets or removes their expiry.",
    syntax: `HGETEX key [${TIMES} | PERSIST] FIELDS numfields field [field ...]`,
    examples: [
      SESSION,
      { run: "HGETEX session EX 60 FIELDS 1 code", reply: '1) "4711"' },
      { run: "HTTL session FIELDS 1 code", reply: "1) (integer) 60" },
    ],
    run: getFields,
  },
  {
    name: "HSETEX",
    arity: -6,
    flags: ["write", "grows", "fast"],
    keys: FIRST_KEY,
    summary:
      "Sets fields of a hash with their expiry. With FNX none of the fields may exist, and with FXX all must; otherwise it returns 0.",
    syntax: `HSETEX key [FNX | FXX] [${TIMES} | KEEPTTL] FIELDS numfields field value [field value ...]`,
    examples: [
      { run: "HSETEX session EX 60 FIELDS 1 code 4711", reply: "(integer) 1" },
      { run: "HSETEX session FNX FIELDS 2 code 1 user ann", reply: "(integer) 0" },
      { run: "HTTL session FIELDS 1 code", reply: "1) (integer) 60" },
    ],
    run: setFields,
  },
];
