// `ONCE` makes retries safe for clients that have no sessions. As in a session, a command that fails uses up its id: otherwise a
// delayed attempt could succeed after the client has seen the error. That includes the errors of limits, which undo
// `ONCE` itself: `afterLimit` keeps them. Only a refusal of `ONCE`, by a permission or a quota, leaves the id unused.

import { sha256 } from "@noble/hashes/sha2.js";
import { SHA256_BYTES_PER_STEP } from "../../accounts/budget.ts";
import { rangedInteger, word } from "../../base/arguments.ts";
import { type ByteString, byteString, bytesOf } from "../../base/byte-string.ts";
import { type Arguments, NO_KEYS } from "../../base/command.ts";
import { type DeclaredErrors, declareErrors, OverBudget } from "../../base/command-error.ts";
import { syntaxError } from "../../base/errors.ts";
import { packList, varint } from "../../base/packing.ts";
import { type Reply, replyBytes } from "../../base/reply.ts";
import type { BuiltInCommand, KernelContext } from "../../run/kernel-context.ts";
import { keepRequest, REQUESTS, readRequest } from "./request-ids.ts";

const WORDS = {
  onceId: "ERR the id of ONCE must have 1 to {0} bytes",
  onceDuration: "ERR ONCE keeps an id from 1 ms to 30 days",
  onceReused: "ERR the id '{0}' was used for another command; this command was not applied; use a new id",
  onceQuota:
    "OOM the ids and replies of ONCE exceed {0} bytes for this user; the command was not applied; wait until ids expire, and use a shorter PX",
  onceReplyTooLarge:
    "ERR ONCE keeps at most {0} bytes of a reply, so the command is undone; read large values without ONCE",
} as const;

const errors: DeclaredErrors<typeof WORDS> = declareErrors("kernel", WORDS);

const ID_BYTES_MAX = 256;
const KEEP_MS_MAX = 30 * 24 * 3_600_000;
/**
 * The length to which ONCE truncates the hash of its command. The hash only detects that a user has reused an id for a different
 * command. A collision could affect no other user, so a short hash is enough.
 */
const HASH_BYTES = 16;
/**
 * The steps that are charged for hashing any command, in addition to the steps for its length. They cover the work of hashing a
 * short command.
 */
const HASH_STEPS = 20;

const hasDuration = (args: Arguments): boolean => word(args[1]) === "px";
const commandIn = (args: Arguments): Arguments => args.slice(hasDuration(args) ? 3 : 1);

function hashOf({ budget, meta }: KernelContext, [name, ...args]: Arguments): ByteString {
  const bytes = varint(meta.database) + packList([word(name), ...args]);
  budget.step(HASH_STEPS + Math.ceil(bytes.length / SHA256_BYTES_PER_STEP));
  return byteString(sha256(bytesOf(bytes)).subarray(0, HASH_BYTES));
}

/**
 * Runs the command ONCE, whose arguments are an id and another command. If the id is known, it returns the reply that is stored
 * for the id. Otherwise it runs the other command, and stores its reply. If `failure` is given, it stores `failure` as that
 * reply, without running the command. This is how the error is stored after a first attempt to run the command has exceeded a
 * limit.
 */
function run(context: KernelContext, args: Arguments, failure?: Reply): Reply {
  const { config, start, user } = context;
  const id = args[0]!;
  const words = commandIn(args);
  if (words.length === 0) throw syntaxError();
  if (id === "" || id.length > ID_BYTES_MAX) throw errors.onceId(ID_BYTES_MAX);
  const keepMs = hasDuration(args) ? rangedInteger(args[2]!, 1, KEEP_MS_MAX, errors.onceDuration) : config.onceKeepMs;
  const commandHash = hashOf(context, words);
  const kept = readRequest(context, user, id);
  if (kept !== undefined && kept.commandHash !== commandHash) throw errors.onceReused(id);
  if (kept !== undefined) return kept.reply;
  const { recordBytesPerUserMax, onceReplyBytesMax } = config;
  if (context.records(REQUESTS).usageOf(context.owners.idOf(user)).bytes >= recordBytesPerUserMax)
    throw errors.onceQuota(recordBytesPerUserMax);
  const reply = failure ?? context.call(words, undefined, true);
  if (replyBytes(reply, onceReplyBytesMax) > onceReplyBytesMax)
    throw new OverBudget(errors.onceReplyTooLarge.reply(onceReplyBytesMax));
  // The outcome of ONCE is that of its command.
  const { count } = context.effects;
  keepRequest(context, user, id, { commandHash, reply }, start + keepMs);
  context.effects.resetTo(count);
  return reply;
}

export const onceCommand: BuiltInCommand = {
  name: "ONCE",
  arity: -3,
  // Inside a vote, it would keep for the user a reply that needs the permissions of the panel.
  flags: ["write", "grows", "no-multi"],
  keys: NO_KEYS,
  summary:
    "Runs a command or a transaction, unless the user has sent this id before: then it returns the first reply, even if that was an error. The cluster keeps the id for ten minutes, or for `PX`. The same id with another command is an error.",
  syntax: "ONCE id [PX milliseconds] command [argument ...]",
  examples: [
    { run: "ONCE 7f3a INCR orders", reply: "(integer) 1" },
    { run: "ONCE 7f3a INCR orders", reply: "(integer) 1" },
    { run: "ONCE c91e PX 60000 INCR orders", reply: "(integer) 2" },
    {
      run: "ONCE 7f3a DEL orders",
      reply: "(error) ERR the id '7f3a' was used for another command; this command was not applied; use a new id",
    },
  ],
  // The limit applies to the inner command. A retry must get its reply.
  ignoresMemoryLimit: () => true,
  within: (args) => [commandIn(args)],
  run,
  afterLimit: run,
};
