// Commands that enter the hash chain. docs/reference/specification.md specifies the bytes of an entry.

import { principalOf, userNameOf } from "../../access/principals.ts";
import { SHA256_BYTES_PER_STEP } from "../../accounts/budget.ts";
import { rangedInteger } from "../../base/arguments.ts";
import { joined, textOf, utf8 } from "../../base/byte-string.ts";
import { type Arguments, NO_KEYS } from "../../base/command.ts";
import { type DeclaredErrors, declareErrors } from "../../base/command-error.ts";
import { packReply } from "../../base/pack-reply.ts";
import { packList, sized, U48_MAX, Unpacker, varint } from "../../base/packing.ts";
import { array, bulk, integer, NULL, type Reply, replyBytes } from "../../base/reply.ts";
import type { BuiltInFamily, KernelContext } from "../../run/kernel-context.ts";
import { ENTRY_BYTES_MAX, Receipts } from "./receipts.ts";

const WORDS = {
  receiptTooLarge:
    "ERR a receipt holds at most {0} bytes of a command and its reply, so the command is undone; store large data first, and ask for a receipt of their hash",
  receiptForeign: "NOPERM receipt {0} belongs to another user",
} as const;

const errors: DeclaredErrors<typeof WORDS> = declareErrors("kernel", WORDS);

/** The fixed steps for appending an entry to the hash chain of receipts. They pay for the two hashes that a short entry needs. */
const APPEND_STEPS = 40;

function run(context: KernelContext, [tag, ...words]: Arguments): Reply {
  const { index, time, user } = context;
  const { database } = context.meta;
  const checkSize = (bytes: number): void => {
    if (bytes > ENTRY_BYTES_MAX) throw errors.receiptTooLarge(ENTRY_BYTES_MAX);
  };
  checkSize(words.reduce((sum, { length }) => sum + 1 + length, tag!.length));
  const reply = context.call(words, undefined, true);
  checkSize(replyBytes(reply, ENTRY_BYTES_MAX));
  const number = new Receipts(context).length + 1;
  const place = [index, time, database].map(varint).join("");
  const entry = joined(
    varint(number) + sized(utf8(userNameOf(user))) + place + sized(tag!) + packList(words) + packReply(reply),
  );
  checkSize(entry.length);
  context.budget.step(APPEND_STEPS + Math.ceil(entry.length / SHA256_BYTES_PER_STEP));
  new Receipts(context).append(entry, context.owners.idOf(user));
  return array([integer(number), reply]);
}

function get(context: KernelContext, [word]: Arguments): Reply {
  const { user } = context;
  const { isAdministrator } = context.access;
  const number = rangedInteger(word!, 1, U48_MAX);
  const entry = new Receipts(context).entry(number);
  if (entry === undefined) return NULL;
  const name = textOf(new Unpacker(entry, varint(number).length).sized()) ?? "";
  if (
    !context.owners.is({ name: principalOf(name), id: new Receipts(context).userIdOf(number) }, user) &&
    !isAdministrator
  )
    throw errors.receiptForeign(number);
  return bulk(entry);
}

export const receiptCommands: BuiltInFamily = {
  name: "receipt",
  title: "Receipts",
  commands: [
    {
      name: "RECEIPT.ENTRY",
      arity: 2,
      flags: ["readonly"],
      keys: NO_KEYS,
      summary:
        "Returns the bytes of an entry of the hash chain, or null if the cluster does not keep it. Only its user and administrators can read it. `GET /v1/receipts/NUMBER` adds the proof.",
      syntax: "RECEIPT.ENTRY number",
      examples: [{ run: "RECEIPT.ENTRY 1", reply: "(nil)" }],
      run: get,
    },
    {
      name: "RECEIPT.RUN",
      arity: -3,
      flags: ["write", "no-multi"],
      keys: NO_KEYS,
      summary:
        "Runs a command or a transaction, and adds it with its reply to the hash chain, even if it fails. Returns the number of the receipt, and the reply. The tag distinguishes equal commands; choose a random one.",
      syntax: "RECEIPT.RUN tag command [argument ...]",
      examples: [
        { run: "RECEIPT.RUN 7f3a INCR orders", reply: "1) (integer) 1\n2) (integer) 1" },
        {
          run: "RECEIPT.RUN c91e TXN IF VALUE orders = 1 THEN 3 INCRBY orders 4",
          reply: "1) (integer) 2\n2) 1) (integer) 1\n   2) 1) (integer) 5",
        },
      ],
      within: ([, ...words]) => [words],
      run,
    },
  ],
};
