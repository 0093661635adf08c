// The expiry of single fields of a hash. Each command returns one number for each field.
import type { Millis } from "@quorate/core";
import {
  type Arguments,
  array,
  ByteMap,
  type ByteString,
  type Collection,
  type CommandContext,
  type CommandDefinition,
  type CommandExample,
  type DeclaredError,
  FIRST_KEY,
  int64,
  integer,
  memberKey,
  type Reply,
  rangedInteger,
  word,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { expireTime, hasPassed, isMet, type TimeForm } from "./expiry.ts";
import { hasExpired, removeField } from "./hash-fields.ts";

const MISSING = integer(-2);
const NO_EXPIRY = integer(-1);
const NOT_MET = integer(0);
const CHANGED = integer(1);
const REMOVED = integer(2);

/** The latest expiry time of a hash field, as Unix time. This is Redis's limit, in the year 4199. */
export const FIELD_EXPIRE_AT_MAX: Millis = 2 ** 46 - 1;

const CONDITIONS = ["nx", "xx", "gt", "lt"];

/** Parses `FIELDS count field ...`, and returns for each field the key under which the hash's tree stores it. */
export function parseFields([keyword, count = "", ...fields]: Arguments, invalidCount: () => DeclaredError): Arguments {
  if (word(keyword) !== "fields") throw errors.fieldsMissing();
  if (rangedInteger(count, 1, Infinity, invalidCount) !== fields.length) throw errors.fieldCountDiffers();
  return fields.map(memberKey);
}

export function parseTime(context: CommandContext, name: string, form: TimeForm, arg: ByteString): Millis {
  if (int64(arg) < 0n) throw errors.expireNegative();
  const at = expireTime(context, name, form, arg);
  if (at - context.aheadMs > FIELD_EXPIRE_AT_MAX) throw errors.invalidExpire(name.toLowerCase());
  return at;
}

function expireFields(context: CommandContext, name: string, form: TimeForm, [key, time, ...rest]: Arguments): Reply {
  const found = context.keys.readCollection(key!, "hash");
  const at = parseTime(context, name, form, time!);
  const condition = CONDITIONS.find((each) => each === word(rest[0]));
  const fields = parseFields(rest.slice(condition === undefined ? 0 : 1), errors.fieldCountNotAboveZero);
  if (found === undefined) return array(fields.map(() => MISSING));
  return setExpiries(context, key!, found, fields, { at, form, condition });
}

export interface FieldExpiry {
  readonly at: Millis;
  readonly form: TimeForm;
  readonly condition?: string | undefined;
}

export function setExpiries(
  context: CommandContext,
  key: ByteString,
  found: Collection,
  fields: Arguments,
  { at, condition, form }: FieldExpiry,
): Reply {
  const { keys } = context;
  const hash = keys.withExpiries(found);
  const isRemoval = hasPassed(context, form, at);
  const changed = new ByteMap<Millis>();
  const replies = fields.map((field) => {
    if (!hash.index.has(field) || hasExpired(context, hash, field)) return MISSING;
    if (condition !== undefined && !isMet(condition, changed.get(field) ?? hash.expiries.get(field), at))
      return NOT_MET;
    if (isRemoval) removeField(context, hash, field);
    else changed.set(field, at);
    return isRemoval ? REMOVED : CHANGED;
  });
  hash.expiries.setAll(changed);
  if (changed.size > 0) keys.saveCollection(key, hash, "hexpire");
  else if (replies.includes(REMOVED)) keys.saveCollection(key, found, "hdel");
  return array(replies);
}

function readExpiries(context: CommandContext, [key, ...rest]: Arguments, print: (at: Millis) => number): Reply {
  const hash = context.keys.readCollection(key!, "hash");
  return array(
    parseFields(rest, errors.fieldCountNotPositive).map((field) => {
      if (hash?.index.has(field) !== true || hasExpired(context, hash, field)) return MISSING;
      const at = hash.expiries?.get(field) ?? 0;
      return at === 0 ? NO_EXPIRY : integer(print(at));
    }),
  );
}

function persistFields(context: CommandContext, [key, ...rest]: Arguments): Reply {
  const hash = context.keys.readCollection(key!, "hash");
  return clearExpiries(context, key!, hash, parseFields(rest, errors.fieldCountNotPositive));
}

export function clearExpiries(
  context: CommandContext,
  key: ByteString,
  hash: Collection | undefined,
  fields: Arguments,
): Reply {
  const replies = fields.map((field) => {
    if (hash?.index.has(field) !== true || hasExpired(context, hash, field)) return MISSING;
    return (hash.expiries?.delete(field) ?? 0) === 0 ? NO_EXPIRY : CHANGED;
  });
  if (replies.includes(CHANGED)) context.keys.saveCollection(key, hash!, "hpersist");
  return array(replies);
}

const FIELDS = "FIELDS numfields field [field ...]";
const SESSION: CommandExample = { run: "HSET session user ann code 4711", reply: "(integer) 2" };

const unitName = ({ unit }: TimeForm): string => (unit === 1 ? "milliseconds" : "seconds");
const timeName = (form: TimeForm): string =>
  `${form.absolute ? "expiry as a Unix time" : "time to live"} in ${unitName(form)}`;

/**
 * Defines two commands for the expiry of hash fields: `setter` sets the time, and `getter` returns it. `form` says whether the
 * time is in seconds or milliseconds, and whether it is relative or absolute. `time` is a value for the examples.
 */
function commandPair(setter: string, getter: string, form: TimeForm, time: number): readonly CommandDefinition[] {
  const set = { run: `${setter} session ${time} FIELDS 1 code`, reply: "1) (integer) 1" };
  return [
    {
      name: setter,
      arity: -6,
      flags: ["write", "grows", "fast"],
      keys: FIRST_KEY,
      summary: `Sets the ${timeName(form)} for fields of a hash. Returns for each field: 1; 0 if the condition is not met; 2 if the time has passed and the field was removed; -2 if the field is missing.`,
      syntax: `${setter} key ${form.absolute ? "unix-time-" : ""}${unitName(form)} [NX | XX | GT | LT] ${FIELDS}`,
      examples: [
        SESSION,
        set,
        { run: `${setter} session ${time} NX FIELDS 2 code other`, reply: "1) (integer) 0\n2) (integer) -2" },
      ],
      run: (context, args) => expireFields(context, setter, form, args),
    },
    {
      name: getter,
      arity: -5,
      flags: ["readonly", "fast"],
      keys: FIRST_KEY,
      summary: `Returns the ${timeName(form)} for fields of a hash; -1 without expiry, -2 if the field is missing.`,
      syntax: `${getter} key ${FIELDS}`,
      examples: [
        SESSION,
        set,
        { run: `${getter} session FIELDS 2 code user`, reply: `1) (integer) ${time}\n2) (integer) -1` },
      ],
      run(context, args) {
        const start = form.absolute ? context.aheadMs : context.now;
        return readExpiries(context, args, (at) => Math.max(1, Math.ceil((at - start) / form.unit)));
      },
    },
  ];
}

export const fieldExpiryCommands: readonly CommandDefinition[] = [
  ...commandPair("HEXPIRE", "HTTL", { unit: 1000, absolute: false }, 60),
  ...commandPair("HPEXPIRE", "HPTTL", { unit: 1, absolute: false }, 60_000),
  ...commandPair("HEXPIREAT", "HEXPIRETIME", { unit: 1000, absolute: true }, 4_102_444_800),
  ...commandPair("HPEXPIREAT", "HPEXPIRETIME", { unit: 1, absolute: true }, 4_102_444_800_000),
  {
    name: "HPERSIST",
    arity: -5,
    flags: ["write", "fast"],
    keys: FIRST_KEY,
    summary:
      "Removes the expiry of fields of a hash. Returns for each field: 1; -1 if it had none; -2 if it is missing.",
    syntax: `HPERSIST key ${FIELDS}`,
    examples: [
      SESSION,
      { run: "HEXPIRE session 60 FIELDS 1 code", reply: "1) (integer) 1" },
      { run: "HPERSIST session FIELDS 2 code user", reply: "1) (integer) 1\n2) (integer) -1" },
    ],
    run: persistFields,
  },
];
