// The commands with which `quorate import --follow` writes. The position in the source is a record and not a key, because the
// source may flush or swap any database.
import {
  type Arguments,
  bulk,
  type CommandContext,
  type CommandFamily,
  DATABASES,
  IMPORT_POSITION,
  integer,
  kernelErrors,
  NO_KEYS,
  rangedInteger,
  word,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { hasSyncReaders } from "../feeds/sync-feed.ts";
import { SELECT } from "../scripts/redis-library.ts";

const { kind: RECORDS, key: POSITION } = IMPORT_POSITION;
const POSITION_BYTES_MAX = 256;

/** Splits words into commands, each of which begins with its number of words. Stops at the first wrong number. */
function commandsIn(args: Arguments): { readonly commands: readonly Arguments[]; readonly isComplete: boolean } {
  const commands: Arguments[] = [];
  let at = 2;
  while (/^[1-9][0-9]{0,6}$/.test(args[at] ?? "") && at + Number(args[at]) < args.length) {
    const end = at + 1 + Number(args[at]);
    commands.push(args.slice(at + 1, end));
    at = end;
  }
  return { commands, isComplete: at === args.length };
}

const isSelect = (words: Arguments): boolean => words.length === 2 && word(words[0]) === "select";

function select({ access, databases }: CommandContext, words: Arguments): void {
  const database = rangedInteger(words[1]!, 0, DATABASES - 1, errors.databaseRange);
  if (database !== databases.selected && !access.permits(SELECT, words)) throw kernelErrors.noPermission("select");
  databases.select(database);
}

function apply(context: CommandContext, args: Arguments): boolean {
  const { databases, keys, meter } = context;
  const [expected = "", next = ""] = args;
  meter.unpack(args.length);
  const { commands, isComplete } = commandsIn(args);
  if (!isComplete || next.length > POSITION_BYTES_MAX) throw errors.importSyntax(POSITION_BYTES_MAX);
  const records = context.records(RECORDS);
  // The reply tells something about the position, so the caller needs the permission to read it.
  const stored = context.call(["IMPORT.POSITION"]);
  if (stored.kind === "error") throw kernelErrors.aborted("position", stored);
  if (stored.kind !== "bulk" || stored.value !== expected) return false;
  if (hasSyncReaders(context)) throw errors.importWithReplica();
  const { selected } = databases;
  const wasImporting = !keys.isExpiring;
  for (let at = 0; at < commands.length; at++) {
    const words = commands[at]!;
    if (isSelect(words)) select(context, words);
    else {
      const reply = context.call(words);
      if (reply.kind === "error") throw kernelErrors.aborted(`#${at}`, reply);
    }
  }
  databases.select(selected);
  // The first transaction of an import turns the mode on, and the last one turns it off.
  if (!wasImporting && keys.isExpiring) throw errors.importModeOff();
  if (next === "") records.delete(POSITION);
  else records.put(POSITION, next);
  return true;
}

const BEGIN = { run: 'IMPORT.APPLY "" first 3 SETTING.SET import-mode yes 3 SET a 1', reply: "(integer) 1" };
const END = { run: 'IMPORT.APPLY first "" 3 SETTING.SET import-mode no', reply: "(integer) 1" };

export const importCommands: CommandFamily = {
  name: "import",
  title: "Import from Redis",
  commands: [
    {
      name: "IMPORT.APPLY",
      arity: -3,
      flags: ["write", "no-multi", "no-script"],
      keys: NO_KEYS,
      rules: { allKeys: () => "both", categories: (derived) => [...derived, "dangerous"] },
      isInternal: true,
      summary:
        "Runs commands atomically and stores the position `next`, if the stored position is `expected`; otherwise returns 0. `SELECT` applies to the commands after it. It needs import mode, a cluster that Redis does not follow, and the permissions for all keys and for IMPORT.POSITION.",
      syntax: "IMPORT.APPLY expected next [words command [argument ...] ...]",
      examples: [BEGIN, { run: 'IMPORT.APPLY "" second 2 INCR a', reply: "(integer) 0" }, END],
      within: (args) => commandsIn(args).commands.filter((words) => !isSelect(words)),
      run: (context, args) => integer(Number(apply(context, args))),
    },
    {
      name: "IMPORT.POSITION",
      arity: 1,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      rules: { allKeys: () => "read" },
      isInternal: true,
      summary: "Returns the position that IMPORT.APPLY has stored last. The end of import mode deletes it.",
      syntax: "IMPORT.POSITION",
      examples: [BEGIN, { run: "IMPORT.POSITION", reply: '"first"' }, END],
      run: (context) => bulk(context.records(RECORDS).get(POSITION) ?? ""),
    },
  ],
};
