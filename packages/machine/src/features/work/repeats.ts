// A skip covers the repeats of its work, because each of them would cost all replicas another restart. A skipped command is
// suspended for a day. The second skip of one kind of background work within a day suspends that kind.
import type { Millis } from "@quorate/core";
import { SYSTEM } from "../../access/principals.ts";
import { commandSubject, SUBJECTS } from "../../accounts/suspensions.ts";
import { type ByteString, utf8 } from "../../base/byte-string.ts";
import { type Arguments, keysOf } from "../../base/command.ts";
import { tenantOf } from "../../base/database-names.ts";
import { errors } from "../../base/errors.ts";
import { Unpacker, varint } from "../../base/packing.ts";
import type { ErrorReply } from "../../base/reply.ts";
import { suspendableKinds } from "../../run/background-work.ts";
import type { KernelContext } from "../../run/kernel-context.ts";
import type { RecordKind } from "../../run/module.ts";
import type { Work } from "../../run/work.ts";

/** The log time for which a skip counts. */
export const REPEAT_MS: Millis = 24 * 3_600_000;

/**
 * One record for each kind of background work that was skipped: the tenant of the last skip, the log time until which that skip
 * counts, and the same time for the last skip in another tenant.
 */
const SKIPPED_KINDS: RecordKind = { name: "kernel.kinds" };

/** The commands that only run other commands. Their own arguments, such as ids, tokens and revisions, can differ in a repeat. */
const WRAPPERS: ReadonlySet<string> = new Set(["FENCE", "ONCE", "RECEIPT.RUN", "TXN", "TXN.EXEC", "TXN.EXEC_RO"]);
/** The number of nested wrappers that a repeat may change. Each one costs a copy of the words, for which no user pays. */
const WRAPPERS_MAX = 3;

/**
 * Whether a command is never suspended. An administrator needs `WORK.*` to end a suspension, and without `RESUME`, those commands
 * could stay postponed. A command with too many words never runs, and hashing it would take too much memory.
 */
function isExempt({ config }: KernelContext, { command }: Work): boolean {
  const { entry, words } = command!;
  return entry?.family === "work" || entry?.name === "RESUME" || words.length > config.argumentsMax;
}

/** Returns the commands inside the wrappers. */
function unwrapped(context: KernelContext, words: Arguments, depth = 0): readonly Arguments[] {
  const entry = context.find(words[0] ?? "");
  const inner = WRAPPERS.has(entry?.name ?? "") && depth < WRAPPERS_MAX ? entry!.within!(words.slice(1)) : [];
  if (inner.length === 1) return unwrapped(context, inner[0]!, depth + 1);
  return inner.length === 0 ? [words] : inner;
}

/**
 * Returns the words that all repeats of a command share: its name and its keys. Other arguments often have a new time or token in
 * each attempt, so they count only if there is no key. The name is that of the command table, and empty for an unknown command.
 */
function repeatedWords(context: KernelContext, words: Arguments): Arguments {
  const entry = context.find(words[0] ?? "");
  // Clients alternate between EVAL and EVALSHA for one script.
  const name = entry?.runsScript === true ? "EVAL" : (entry?.name ?? "");
  // Parsing each wrapper inside a transaction would take far longer than decoding it.
  const keys = entry === undefined || WRAPPERS.has(name) ? [] : keysOf(entry.targets ?? entry.keys, words);
  return [name].concat(keys.length > 0 ? keys : words.slice(1));
}

function subjectOf(context: KernelContext, { command, database, user }: Work): ByteString {
  const { owners } = context;
  const commands = unwrapped(context, command!.words).map((words) => repeatedWords(context, words));
  const sender = owners.continuesOpenCluster(user) ? SYSTEM : user;
  const label = commands[0]![0]! + (sender === SYSTEM ? "" : ` by ${utf8(sender)}`);
  return commandSubject(owners.idOf(sender), database, commands, label);
}

/** Returns an error if the work is a command of a block, and it or its user is suspended. Costs no steps. */
export function suspensionError(context: KernelContext, work: Work): ErrorReply | undefined {
  const { owners, suspensions } = context;
  if (work.logged === undefined || isExempt(context, work)) return undefined;
  if (suspensions.hasUser(owners.idOf(work.user)) && work.command!.entry?.flags.includes("when-suspended") !== true)
    return errors.userSuspended.reply();
  const isRepeat = suspensions.nextEnd !== Infinity && suspensions.has(subjectOf(context, work));
  return isRepeat ? errors.commandSuspended.reply() : undefined;
}

/** Suspends the repeats of a unit that the members have skipped. */
export function suspendRepeats(context: KernelContext, work: Work): void {
  const { index, suspensions } = context;
  const origin = { kind: work.kind, tenant: tenantOf(work.database), commit: index, error: errors.skipped.reply() };
  if (work.logged !== undefined) {
    if (!isExempt(context, work))
      suspensions.addUntil({ ...origin, subject: subjectOf(context, work) }, work.start + REPEAT_MS);
  } else if (suspendableKinds(context).includes(work.kind)) {
    const scope = countSkip(context, work.kind, origin.tenant);
    if (scope === "tenant") suspensions.add({ ...origin, subject: SUBJECTS.kindOfTenant(work.kind, origin.tenant) });
    if (scope === "cluster") suspensions.add({ ...origin, subject: SUBJECTS.kind(work.kind), tenant: 0 });
  }
}

/** Records a skip of background work, and returns how far the skips of that kind have spread within a day. */
function countSkip(context: KernelContext, kind: string, tenant: number): "unit" | "tenant" | "cluster" {
  const records = context.records(SKIPPED_KINDS);
  const { time } = context;
  const from = new Unpacker(records.peek(kind) ?? varint(0).repeat(3));
  const lastTenant = from.varint();
  const lastUntil = from.varint();
  const otherUntil = from.varint();
  const foreignUntil = lastTenant === tenant ? otherUntil : lastUntil;
  records.put(kind, varint(tenant) + varint(time + REPEAT_MS) + varint(foreignUntil));
  if (time < foreignUntil) return "cluster";
  return time < lastUntil ? "tenant" : "unit";
}
