// The commands for keys. A key in a reply is a list: see `keyValue`.
import { type CommandDefinition, FIRST_KEY, NO_KEYS, word } from "@quorate/machine";
import { errors } from "./errors.ts";
import { runRequest } from "./kv.ts";
import { allOf, parseDelete, parsePut, parseRange, parseTxn } from "./requests.ts";
import { Words } from "./words.ts";

export const PUT_EXAMPLE = { run: "ETCD.PUT color red", reply: "1) (integer) 2\n2) (nil)" } as const;

/**
 * Returns the text that redis-cli prints for the etcd key `color`, for the examples in the command documentation. `start` is the
 * text before the first line, which consists of the item numbers of the enclosing lists, such as `4) 1) `.
 */
export function printedColor(start: string, value: string, modRevision: number): string {
  const numbers = [2, modRevision, modRevision - 1].map((number) => `(integer) ${number}`);
  const lines = ['"color"', `"${value}"`, ...numbers, '"0"'].map((field, at) => `${at + 1}) ${field}`);
  return start + lines.join(`\n${" ".repeat(start.length)}`);
}

const CLAUSES = "[OPERATIONS count] [IF count key [END end] VERSION|CREATE|MOD|VALUE|LEASE =|!=|<|> operand] ...";

/** Returns the position of the key in each clause of a transaction, at any depth. Unlike `parseTxn`, it accepts any words. */
function keysOfClauses(words: readonly string[]): readonly number[] {
  const positions: number[] = [];
  let at = word(words[1]) === "operations" ? 3 : 1;
  while (/^[0-9]{1,7}$/.test(words[at + 1] ?? "")) {
    const isComparison = word(words[at]) === "if";
    if (!isComparison && word(words[at + 2]) === "txn") at += 3;
    else {
      positions.push(at + (isComparison ? 2 : 3));
      at += 2 + Number(words[at + 1]);
    }
  }
  return positions;
}

export const kvCommands: readonly CommandDefinition[] = [
  {
    name: "ETCD.DELETE",
    arity: -2,
    flags: ["write", "changes-no-keys"],
    keys: NO_KEYS,
    targets: FIRST_KEY,
    summary:
      "Deletes a key, or the keys from it to before `end`. The end `\\x00` means all further keys. Returns the revision, the number of deleted keys, and with PREVIOUS those keys. With LAZY, the command does little work for any number of keys: they are gone at once, but later commits write their events. The number is then null, and `ETCD.DELETED` returns it.",
    syntax: "ETCD.DELETE key [END end] [PREVIOUS | LAZY]",
    examples: [PUT_EXAMPLE, { run: "ETCD.DELETE a END z", reply: "1) (integer) 3\n2) (integer) 1\n3) (empty array)" }],
    onlyRemoves: () => true,
    run: (context, args) => runRequest(context, "ETCD.DELETE", parseDelete(new Words(args), true)),
  },
  {
    name: "ETCD.PUT",
    arity: -3,
    flags: ["write", "grows", "fast", "changes-no-keys"],
    keys: NO_KEYS,
    targets: FIRST_KEY,
    summary:
      "Writes a key in a new revision. Returns the revision, and with PREVIOUS the key as it was: its name, value, revision of creation, revision of the last change, version and lease. KEEPVALUE needs an empty value.",
    syntax: "ETCD.PUT key value [LEASE lease | KEEPLEASE] [KEEPVALUE] [PREVIOUS]",
    examples: [
      PUT_EXAMPLE,
      { run: "ETCD.PUT color blue PREVIOUS", reply: `1) (integer) 3\n${printedColor("2) ", "red", 2)}` },
    ],
    run: (context, args) => runRequest(context, "ETCD.PUT", parsePut(new Words(args))),
  },
  {
    name: "ETCD.RANGE",
    arity: -2,
    flags: ["readonly"],
    keys: NO_KEYS,
    summary:
      "Reads a key or a range, now or at a revision. Returns the revision, the number of keys in the range, 1 if the limit has left keys out, and the keys. With SLICE, it reads, counts and sorts only a short part of the range, and also returns the key at which the rest begins.",
    syntax:
      "ETCD.RANGE key [END end] [REVISION revision] [LIMIT count] [SORT KEY|VERSION|CREATE|MOD|VALUE NONE|ASCEND|DESCEND] [KEYSONLY] [COUNTONLY] [MINMOD | MAXMOD | MINCREATE | MAXCREATE revision] ... [SLICE]",
    examples: [
      PUT_EXAMPLE,
      { run: "ETCD.PUT color blue", reply: "1) (integer) 3\n2) (nil)" },
      {
        run: "ETCD.RANGE a END z REVISION 2",
        reply: `1) (integer) 3\n2) (integer) 1\n3) (integer) 0\n${printedColor("4) 1) ", "red", 2)}`,
      },
    ],
    run: (context, args) => runRequest(context, "ETCD.RANGE", parseRange(new Words(args))),
  },
  {
    name: "ETCD.TXN",
    arity: -1,
    flags: ["write", "grows", "changes-no-keys"],
    keys: NO_KEYS,
    targets: keysOfClauses,
    summary:
      "Runs the operations of THEN if all comparisons hold, and otherwise those of ELSE, in one revision. Each clause begins with the number of its words. An operation is RANGE, PUT, DELETE or TXN with the arguments of that command. OPERATIONS changes the limit of 128 clauses of each kind, up to 10,000. Returns the revision, 1 if the comparisons hold, and the replies.",
    syntax: `ETCD.TXN ${CLAUSES} [THEN count operation] ... [ELSE count operation] ...`,
    examples: [
      {
        run: "ETCD.TXN IF 4 color VERSION = 0 THEN 3 PUT color red ELSE 2 DELETE color",
        reply: "1) (integer) 2\n2) (integer) 1\n3) 1) 1) (integer) 2\n      2) (nil)",
      },
    ],
    onlyRemoves: (args) => !args.some((arg) => arg.length === 3 && word(arg) === "put"),
    run: (context, args) => runRequest(context, "ETCD.TXN", parseTxn(new Words(args))),
  },
  {
    name: "ETCD.TXN_RO",
    arity: -1,
    flags: ["readonly"],
    keys: NO_KEYS,
    summary: "Like `ETCD.TXN` without PUT and DELETE. It does not go through the log.",
    syntax: `ETCD.TXN_RO ${CLAUSES} [THEN count operation] ... [ELSE count operation] ...`,
    examples: [
      PUT_EXAMPLE,
      { run: "ETCD.TXN_RO IF 4 color VALUE = red", reply: "1) (integer) 2\n2) (integer) 1\n3) (empty array)" },
    ],
    run(context, args) {
      const request = parseTxn(new Words(args));
      for (const { kind } of allOf(request)) if (kind === "PUT" || kind === "DELETE") throw errors.notReadOnly();
      return runRequest(context, "ETCD.TXN_RO", request);
    },
  },
];
