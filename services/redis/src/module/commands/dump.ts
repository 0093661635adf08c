// DUMP and RESTORE. A dump has the format of Redis, so that values can move between Redis and Quorate.

import {
  type Arguments,
  bulk,
  type CommandContext,
  type CommandDefinition,
  DeclaredError,
  FIRST_KEY,
  int64,
  NULL,
  OK,
  syntaxError,
  word,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { dumpOf } from "../rdb/encode.ts";
import { restoreValue } from "../rdb/restore.ts";
import { expireTime, hasPassed } from "./expiry.ts";
import { fieldCount } from "./hash-fields.ts";

interface RestoreOptions {
  readonly replace: boolean;
  readonly absolute: boolean;
}

/** Parses the options of RESTORE. IDLETIME and FREQ are accepted but have no effect: the key counts as used now. */
function restoreOptions(args: Arguments): RestoreOptions {
  let replace = false;
  let absolute = false;
  let statistic: string | undefined;
  for (let at = 0; at < args.length; at++) {
    const option = word(args[at]);
    if (option === "replace") replace = true;
    else if (option === "absttl") absolute = true;
    else if ((option === "idletime" || option === "freq") && at + 1 < args.length && (statistic ?? option) === option) {
      statistic = option;
      const value = int64(args[++at]!);
      if (option === "idletime" && value < 0n) throw errors.restoreIdleTime();
      if (option === "freq" && (value < 0n || value > 255n)) throw errors.restoreFrequency();
    } else throw syntaxError();
  }
  return { replace, absolute };
}

function restore(context: CommandContext, [key, ttl, dump, ...options]: Arguments): void {
  const { keys } = context;
  const { replace, absolute } = restoreOptions(options);
  const before = keys.read(key!);
  if (!replace && before !== undefined) throw errors.busyKey();
  if (int64(ttl!) < 0n) throw errors.restoreTtl();
  // Charge for two passes: one for the checksum, and one to read the elements.
  context.meter.chargeScan(2 * dump!.length);
  const { kind, value } = restoreValue(context, dump!);
  const form = { unit: 1, absolute } as const;
  const expireAt = ttl === "0" ? 0 : expireTime(context, "RESTORE", form, ttl!);
  const hasNoFields = typeof value !== "string" && fieldCount(context, value) === 0;
  if (hasNoFields || (expireAt !== 0 && hasPassed(context, form, expireAt))) {
    if (typeof value !== "string") keys.discard(value);
    if (before !== undefined) keys.remove(key!, "del");
  } else if (kind === "document") {
    if (before !== undefined) keys.remove(key!, "del");
    // Only the search service can check the text.
    const reply = context.call(["JSON.SET", key!, "$", value]);
    if (reply.kind === "error") throw new DeclaredError(reply);
    if (expireAt !== 0) keys.expire(key!, expireAt, "restore");
  } else if (typeof value === "string") keys.writeString(key!, value, "restore", expireAt);
  else keys.saveCollection(key!, { ...value, expireAt }, "restore");
}

export const dumpCommands: readonly CommandDefinition[] = [
  {
    name: "DUMP",
    arity: 2,
    flags: ["readonly"],
    keys: FIRST_KEY,
    summary:
      "Returns the value of a key for RESTORE here or in Redis. The format is that of Redis 7.0; for a hash whose fields have an expiry, that of 7.4.",
    syntax: "DUMP key",
    examples: [
      { run: "SET city Delft", reply: "OK" },
      { run: "DUMP city", reply: '"\\x00\\x05Delft\\n\\x00C\\xb3J\\x8c\\xc0\\xa7\\x1e\\x15"' },
    ],
    run(context, [key]) {
      const entry = context.keys.read(key!);
      return entry === undefined ? NULL : bulk(dumpOf(context, entry));
    },
  },
  {
    name: "RESTORE",
    arity: -4,
    flags: ["write", "grows"],
    keys: FIRST_KEY,
    summary:
      "Creates a key from the result of DUMP, also of Redis 5.0 to 8.8 and of Valkey. A time to live of 0 means none. IDLETIME and FREQ have no effect.",
    syntax: "RESTORE key ttl-milliseconds serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]",
    examples: [{ run: "RESTORE city 0 x", reply: "(error) ERR DUMP payload version or checksum are wrong" }],
    run(context, args) {
      restore(context, args);
      return OK;
    },
  },
];
