// Decides whether the author of a block may speak for the user of a command. A refused command changes nothing, not even its session.
//
// In a guarded cluster:
// - The command of a key user needs that user's signature, and counts once.
// - The command of another user needs an author to which that user is bound.
// - Without a user, a member can write only the commands that replicas write for themselves.

import { fromHex, type MemberNumber, unsignedCommand, userCommandStatement } from "@quorate/core";
import { principalOf, SYSTEM } from "../../access/principals.ts";
import { SIGNATURE_STEPS } from "../../accounts/budget.ts";
import { byteString, bytesOf } from "../../base/byte-string.ts";
import { withoutLocation } from "../../base/database-names.ts";
import { guardErrors as errors } from "../../base/guard-errors.ts";
import type { LoggedCommand } from "../../base/logged-command.ts";
import { type Reply, replyBytes } from "../../base/reply.ts";
import type { KernelContext, TableEntry } from "../../run/kernel-context.ts";
import { UsedSignatures } from "./signatures.ts";

/** Each of them changes only what concerns its author, or checks a signature in its words. */
const OF_REPLICAS: ReadonlySet<string> = new Set([
  "AUDIT.REFUSED",
  "EVICTION.TOUCH",
  "LEVEL.SUPPORT",
  "MEMBER.DEAD",
  "MEMBER.DIRECTORY",
  "MEMBER.JOIN",
  "MEMBER.READY",
  "PART",
  "RESUME",
]);

/** WATCH sends it for the database of its connection. */
const WATCH_READ = "CHANGES.RANGE";

const KEPT_BYTES_MAX = 1024;
/** The state keeps the reply of a signed command without a session until the command expires, outside of all quotas. */
const VALID_MS_MAX = 3_600_000;
/** Deadlines have 48 bits. */
const NOT_AFTER_MAX = 2 ** 47;

/** `signed`: a key of the command's user has signed it. A reply: the command does not run. */
export type Admission = "signed" | "unsigned" | Reply;

/** `found` is the command in database 0. */
export function admit(
  context: KernelContext,
  author: MemberNumber,
  command: LoggedCommand,
  found: TableEntry | undefined,
): Admission {
  const { guard } = context;
  // Signatures count once in crash mode too. Otherwise a member could repeat them as soon as the cluster is guarded.
  if (!guard.isOn) return isSigned(context, author, command) ? unlessUsed(context, command) : "unsigned";
  const admission = admitGuarded(context, author, command, found);
  if (admission === "signed") return unlessUsed(context, command);
  if (admission === "unsigned") return admission;
  const name = context.members.roster.members.find(({ number }) => number === author)?.name;
  if (name !== undefined) guard.refused.set(name, (guard.refused.get(name) ?? 0) + 1);
  return admission;
}

function admitGuarded(
  context: KernelContext,
  author: MemberNumber,
  command: LoggedCommand,
  found?: TableEntry,
): Admission {
  const { session, user } = command;
  if (principalOf(user) === SYSTEM) {
    const isOfReplica =
      OF_REPLICAS.has(found?.name ?? "") ||
      found?.flags.includes("self-signed") === true ||
      withoutLocation(command.words)[0] === WATCH_READ;
    return session === undefined && isOfReplica ? "unsigned" : errors.guardNoUser.reply();
  }
  if (context.guard.isBound(user, author)) return "unsigned";
  if (!context.guard.hasKeys(user)) return errors.guardUnbound.reply();
  return isSigned(context, author, command) ? "signed" : errors.guardSignature.reply();
}

function isSigned(context: KernelContext, author: MemberNumber, command: LoggedCommand): boolean {
  const { clientSignature, notAfter, user, words } = command;
  if (clientSignature === undefined || notAfter > NOT_AFTER_MAX) return false;
  const { keys } = context.guard.trustOf(user);
  if (keys.length === 0) return false;
  const { cluster } = context.members;
  const unsigned = unsignedCommand({ ...command, words: words.map(bytesOf) });
  const statement = userCommandStatement(cluster.id, unsigned);
  return keys.some((key) => {
    context.rateLimits.spend(author, SIGNATURE_STEPS);
    return cluster.verify(fromHex(key), statement, clientSignature);
  });
}

/**
 * A session applies each number once. Without one, the state keeps the reply: another member may have copied the command from the
 * block of the client's replica, and may have run it first.
 */
function unlessUsed(context: KernelContext, { clientSignature, notAfter, session }: LoggedCommand): Admission {
  if (session !== undefined) return "signed";
  if (notAfter > context.time + VALID_MS_MAX) return errors.guardTooEarly.reply(VALID_MS_MAX);
  return new UsedSignatures(context).replyOf(byteString(clientSignature!)) ?? "signed";
}

/** Call it after a signed command has run, also if it has failed. */
export function recordUse(
  context: KernelContext,
  { clientSignature, notAfter, session }: LoggedCommand,
  reply: Reply,
): void {
  if (session !== undefined || notAfter < context.time) return;
  const isShort = replyBytes(reply, KEPT_BYTES_MAX) <= KEPT_BYTES_MAX;
  new UsedSignatures(context).keep(
    byteString(clientSignature!),
    isShort ? reply : errors.guardRepeated.reply(),
    notAfter,
  );
}
