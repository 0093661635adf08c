// The commands of the audit log.

import { toHex } from "@quorate/core";
import { SYSTEM } from "../../access/principals.ts";
import { rangedInteger, word } from "../../base/arguments.ts";
import { type ByteString, bytesOf } from "../../base/byte-string.ts";
import { type Arguments, NO_KEYS } from "../../base/command.ts";
import { type DeclaredErrors, declareErrors } from "../../base/command-error.ts";
import { errors as kernelErrors, syntaxError } from "../../base/errors.ts";
import { U48_MAX } from "../../base/packing.ts";
import { array, bulk, integer, NULL, OK, type Reply } from "../../base/reply.ts";
import { signedModeErrors } from "../../base/signed-mode-errors.ts";
import type { BuiltInFamily, KernelContext } from "../../run/kernel-context.ts";
import { auditOf } from "./audit.ts";
import { REPORT_REFUSAL } from "./audited-commands.ts";
import { RULE_BYTES_MAX, RULES_KEY, RULES_MAX, unpackRules } from "./rules.ts";
import { shownWord } from "./shown-words.ts";
import { AUDIT, boundsOf, headOf, readEntry, TRAILS } from "./trails.ts";

const WORDS = {
  auditTrail: "ERR unknown trail; use admin, keys, refused or flushes",
  auditRules: "ERR the audit log has at most {0} rules of {1} bytes each; remove one, or use a shorter pattern",
  auditText: "ERR the text to find has more than {0} bytes; use a shorter one",
} as const;

const errors: DeclaredErrors<typeof WORDS> = declareErrors("kernel", WORDS);

const COUNT = 100;
/** The maximum number of entries that one AUDIT.READ examines. `READ_BYTES_MAX` limits their size. */
const READ_MAX = 1000;
const READ_BYTES_MAX = 512 * 1024;
const TEXT_BYTES_MAX = 128;
const NAME_BYTES_MAX = 128;
const DATABASE_MAX = 2 ** 30;

function readOptions(args: Arguments): { count: number; text: ByteString; step: 1 | -1 } {
  const options = { count: COUNT, text: "", step: 1 as 1 | -1 };
  for (let at = 0; at < args.length; at++) {
    const option = word(args[at]);
    if (option === "rev") options.step = -1;
    else if (++at === args.length) throw syntaxError();
    else if (option === "count") options.count = rangedInteger(args[at]!, 1, READ_MAX);
    else if (option === "match") options.text = args[at]!;
    else throw syntaxError();
  }
  if (options.text.length > TEXT_BYTES_MAX) throw errors.auditText(TEXT_BYTES_MAX);
  return options;
}

function read(context: KernelContext, [name, cursorWord, ...rest]: Arguments): Reply {
  const trail = TRAILS.find((one) => one === word(name));
  if (trail === undefined) throw errors.auditTrail();
  const cursor = rangedInteger(cursorWord!, 0, U48_MAX);
  const { count, step, text } = readOptions(rest);
  const wanted = text.toLowerCase();
  const { first, last } = boundsOf(context, trail);
  const isKept = (number: number): boolean => first <= number && number <= last;
  const found: Reply[] = [];
  let number = step > 0 ? Math.max(first, cursor) : Math.min(last, cursor || last);
  for (
    let seen = 0, bytes = 0;
    isKept(number) && found.length < count && seen < READ_MAX && bytes < READ_BYTES_MAX;
    seen++
  ) {
    const entry = readEntry(context, trail, number);
    context.budget.chargeScan(entry.length);
    if (entry.toLowerCase().includes(wanted)) found.push(bulk(entry));
    bytes += entry.length;
    number += step;
  }
  return array([integer(isKept(number) ? number : 0), array(found)]);
}

function head(context: KernelContext): Reply {
  const hex = (hash: ByteString): Reply => bulk(toHex(bytesOf(hash)));
  return array(
    TRAILS.map((trail) => {
      const bounds = boundsOf(context, trail);
      const { base, first, last } = bounds;
      return array([bulk(trail), integer(first), integer(last), hex(base), hex(headOf(context, trail, bounds))]);
    }),
  );
}

function changeRule(context: KernelContext, [verb, pattern = "", ...rest]: Arguments): Reply {
  const audit = auditOf(context);
  const isAdded = word(verb) === "add";
  const hasDatabase = rest.length === 2 && word(rest[0]) === "db";
  if (!(isAdded || word(verb) === "del") || !(hasDatabase || rest.length === 0)) throw syntaxError();
  const database = hasDatabase ? rangedInteger(rest[1]!, 0, DATABASE_MAX) : undefined;
  const { rules } = audit;
  const others = rules.filter((rule) => rule.pattern !== pattern || rule.database !== database);
  if (isAdded === others.length < rules.length) return integer(0);
  if (isAdded && (rules.length === RULES_MAX || pattern.length > RULE_BYTES_MAX))
    throw errors.auditRules(RULES_MAX, RULE_BYTES_MAX);
  audit.setRules(isAdded ? [...rules, { pattern, database }] : others);
  return integer(1);
}

function report(context: KernelContext, [user = "", database, command = "", subject, ...rest]: Arguments): Reply {
  if (context.user !== SYSTEM) throw kernelErrors.noPermission(REPORT_REFUSAL.toLowerCase());
  if (rest.length > 0 || Math.max(user.length, command.length) > NAME_BYTES_MAX) throw syntaxError();
  const { author } = context;
  if (context.guard.isOn && !context.guard.isBound(user, author)) throw signedModeErrors.signedModeUnbound();
  auditOf(context).noteReport(user, rangedInteger(database!, 0, DATABASE_MAX), [shownWord(command), subject]);
  return OK;
}

const READING = { keys: NO_KEYS, flags: ["readonly", "admin"], categories: ["admin", "audit"] } as const;
const ADD = { run: "AUDIT.RULE ADD price:*", reply: "(integer) 1" };
const emptyTrail = (name: string, at: number): string =>
  [
    `${at + 1}) 1) "${name}"`,
    "2) (integer) 1",
    "3) (integer) 0",
    ...[4, 5].map((line) => `${line}) "${"0".repeat(64)}"`),
  ].join("\n   ");

export const auditCommands: BuiltInFamily = {
  name: "audit",
  title: "Audit log",
  commands: [
    {
      ...READING,
      name: "AUDIT.HEAD",
      arity: 1,
      summary:
        "Returns for each trail its name, the first and the last number that it keeps, the hash before the first entry, and the hash after the last one. `quorate audit export` gets a receipt for this reply.",
      syntax: "AUDIT.HEAD",
      examples: [{ run: "AUDIT.HEAD", reply: TRAILS.map(emptyTrail).join("\n") }],
      run: head,
    },
    {
      ...READING,
      name: "AUDIT.READ",
      arity: -3,
      summary:
        "Returns the next cursor, and entries as JSON from the number `cursor` on. 0 stands for the beginning, and in the reply for the end. `REV` begins with the newest entry. `MATCH` selects entries that contain a text, in any case. One call looks at up to 1,000 entries, so a page can be empty before the end.",
      syntax: "AUDIT.READ <admin | keys | refused | flushes> cursor [REV] [COUNT count] [MATCH text]",
      examples: [ADD, { run: "AUDIT.READ admin 0 REV MATCH user.set", reply: "1) (integer) 0\n2) (empty array)" }],
      run: read,
    },
    {
      keys: NO_KEYS,
      name: REPORT_REFUSAL,
      arity: -4,
      flags: ["write", "admin", "no-multi", "changes-no-keys"],
      summary:
        "Records that a server has refused a command before it entered the log. Replicas write it; users cannot. In signed-command mode, the user must be bound to the replica.",
      isInternal: true,
      syntax: `${REPORT_REFUSAL} user database command [subject]`,
      examples: [{ run: `${REPORT_REFUSAL} ann 0 USER.DROP root`, reply: "OK" }],
      run: report,
    },
    {
      keys: NO_KEYS,
      name: "AUDIT.RULE",
      arity: -3,
      flags: ["write", "admin", "changes-no-keys"],
      summary:
        "Adds or removes a rule. The audit log records each change of a key that matches the pattern of a rule, in all databases or in one. Returns 0 if nothing has changed.",
      syntax: "AUDIT.RULE <ADD | DEL> pattern [DB database]",
      examples: [
        ADD,
        { run: "AUDIT.RULE DEL price:* DB 1", reply: "(integer) 0" },
        { run: "AUDIT.RULE DEL price:*", reply: "(integer) 1" },
      ],
      run: changeRule,
    },
    {
      ...READING,
      name: "AUDIT.RULES",
      arity: 1,
      summary: "Returns the pattern and the database of each rule. Null stands for all databases.",
      syntax: "AUDIT.RULES",
      examples: [ADD, { run: "AUDIT.RULES", reply: '1) 1) "price:*"\n   2) (nil)' }],
      run: (context) =>
        array(
          unpackRules(context.records(AUDIT).peek(RULES_KEY)).map(({ database, pattern }) =>
            array([bulk(pattern), database === undefined ? NULL : integer(database)]),
          ),
        ),
    },
  ],
};
