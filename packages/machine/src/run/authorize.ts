// Decides whether the running work may run a command. `Runner` asks it for each command, whether that comes from a block, a query,
// a timer, a vote, a script or another command. Feeds and follows, which write without a command, ask the same
// `Permissions`. A feature checks itself who owns a timer, a panel or a receipt.

import { OPERATORS_PANEL } from "@quorate/core";
import { type Denial, denialReply, type Permissions, rulesPermit } from "../access/permissions.ts";
import { SYSTEM } from "../access/principals.ts";
import { accessErrors } from "../base/access-errors.ts";
import type { ByteString } from "../base/byte-string.ts";
import type { Authority, KeyAccess, KnownCommand } from "../base/command.ts";
import { DeclaredError } from "../base/command-error.ts";
import { errors } from "../base/errors.ts";
import { guardErrors } from "../base/guard-errors.ts";
import type { KernelContext } from "./kernel-context.ts";
import type { Via } from "./task.ts";

type Subject = Pick<KernelContext, "authority" | "budget" | "find" | "guard" | "isByzantine" | "user" | "users">;
type Words = readonly ByteString[];

const STORED: ReadonlySet<Via> = new Set(["timer", "vote", "module"]);

/** Throws unless the user or the authority may run the command. In a script, the errors have the words of Redis. */
export function authorize(
  subject: Subject,
  command: KnownCommand,
  words: Words,
  authority: Authority,
  isInScript: boolean,
): void {
  const denial = denialOf(subject, command, words, authority);
  if (denial === undefined) return;
  if (isBarred(subject, command.categories)) throw guardErrors.guardAdministration(command.name.toLowerCase());
  if (!isInScript) throw new DeclaredError(denialReply(denial));
  if (denial.reason === "command") throw errors.scriptNotPermitted();
  throw denial.reason === "channel" ? accessErrors.scriptChannelNotPermitted() : accessErrors.scriptKeyNotPermitted();
}

/** Without `words`, keys and channels do not count. */
export function denialOf(
  subject: Subject,
  command: KnownCommand,
  words: Words | undefined,
  authority: Authority,
): Denial | undefined {
  const denial: Denial | undefined = isBarred(subject, command.categories)
    ? { reason: "command", object: command.name.toLowerCase() }
    : permissionsOf(subject)?.denialOf(command, words, subject.budget);
  return denial === undefined || isGranted(authority, command, words) ? undefined : denial;
}

export const permitsKey = (subject: Subject, command: KnownCommand, key: ByteString, access: KeyAccess): boolean =>
  permissionsOf(subject)?.permitsKey(command, key, access, subject.budget) !== false ||
  isGranted(subject.authority, command, undefined);

/**
 * A script never counts as an administrator, because another user may have replaced the function that an administrator calls. Timers
 * and votes do not count either, because such a function can create them.
 */
export function isAdministrator(subject: Subject, via: Via): boolean {
  if (via === "script") return subject.users.revision === 0;
  const permissions = permissionsOf(subject);
  if (permissions === undefined || isOperators(subject.authority)) return true;
  if (STORED.has(via) || isBarred(subject, ["admin"])) return false;
  // An administrator can act as any user. Rules such as `+@all -acl` must not allow that.
  return permissions.isAdministrator && permissions.denialOf(subject.find("user.set")!) === undefined;
}

export function keyFilterOf(subject: Subject): ((key: ByteString) => boolean) | undefined {
  const permissions = permissionsOf(subject);
  if (permissions === undefined || permissions.readsAllKeys) return undefined;
  return (key) => permissions.mayAccess(key, "any", subject.budget);
}

/** Undefined: all. */
export const permissionsOf = ({ user, users }: Pick<Subject, "user" | "users">): Permissions | undefined =>
  user === SYSTEM ? undefined : users.permissionsOf(user);

/** The permissions of a panel cover all keys and channels. */
const isGranted = (authority: Authority, command: KnownCommand, words: Words | undefined): boolean =>
  authority.kind === "panel" && rulesPermit(authority.rules, command, words);

/** In a guarded cluster, only key users administer. */
const isBarred = ({ guard, isByzantine, user }: Subject, categories: readonly string[]): boolean =>
  user !== SYSTEM && isByzantine && categories.includes("admin") && guard.isBarredFromAdministration(user);

const USER_CHANGES: ReadonlySet<string> = new Set(["TENANT.DROP", "TENANT.SET", "USER.DROP", "USER.RULES", "USER.SET"]);

export const isOperators = (authority: Authority): boolean =>
  authority.kind === "panel" && authority.panel === OPERATORS_PANEL;

/** No other command can contain a change of users. */
export function isVotedUserChange(name: string, authority: Authority): boolean {
  return isOperators(authority) && USER_CHANGES.has(name);
}
