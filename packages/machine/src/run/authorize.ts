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
import { signedModeErrors } from "../base/signed-mode-errors.ts";
import type { KernelContext } from "./kernel-context.ts";
import type { Via } from "./task.ts";

type Subject = Pick<KernelContext, "authority" | "budget" | "find" | "guard" | "isByzantine" | "user" | "users">;
type Words = readonly ByteString[];

const STORED: ReadonlySet<Via> = new Set(["timer", "vote", "module"]);

/**
 * Throws unless the command is permitted, either to the running user or to the panel that has approved it (`authority`). In a
 * script, the errors have the texts that Redis uses there.
 */
export function authorize(
  subject: Subject,
  command: KnownCommand,
  words: Words,
  authority: Authority,
  isInScript: boolean,
): void {
  const denial = denialOf(subject, command, words, authority);
  if (denial === undefined) return;
  if (isBarred(subject, command.categories))
    throw signedModeErrors.signedModeAdministration(command.name.toLowerCase());
  if (!isInScript) throw new DeclaredError(denialReply(denial));
  if (denial.reason === "command") throw errors.scriptNotPermitted();
  throw denial.reason === "channel" ? accessErrors.scriptChannelNotPermitted() : accessErrors.scriptKeyNotPermitted();
}

/**
 * Throws unless a command would also be permitted with this first argument. A command with several targets calls it for each
 * further one, because a rule such as `+user.drop|ann` sees only the first.
 */
export function authorizeTarget(subject: Subject, name: string, target: ByteString): void {
  authorize(subject, subject.find(name)!, [name, target], subject.authority, false);
}

/**
 * Returns the reason why a command is not permitted, or undefined if it is permitted. It is permitted if the running user may run
 * it, or if a panel has approved the command in a vote and that panel (`authority`) may run it. Without `words`, keys and
 * channels are not checked.
 */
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
 * Whether the running work has the rights of an administrator, such as changing the timers of other users.
 *
 * In a cluster with users, a script never has these rights, even if an administrator calls it, because another user may have
 * replaced the stored function. Such a function could also create timers and votes in the administrator's name. Therefore the
 * commands that timers and votes run do not have the rights either, except in a vote of the operators.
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

/** Returns the permissions of a user, or undefined if the user may do everything. */
export const permissionsOf = ({ user, users }: Pick<Subject, "user" | "users">): Permissions | undefined =>
  user === SYSTEM ? undefined : users.permissionsOf(user);

/**
 * Whether the command runs for an approved vote whose panel has the permission for it. The permissions of a panel cover all keys
 * and channels.
 */
const isGranted = (authority: Authority, command: KnownCommand, words: Words | undefined): boolean =>
  authority.kind === "panel" && rulesPermit(authority.rules, command, words);

/**
 * Whether a command must be refused because it is administrative and its user has no signing key. In signed-command mode, only
 * users with such a key may run administrative commands.
 */
const isBarred = ({ guard, isByzantine, user }: Subject, categories: readonly string[]): boolean =>
  user !== SYSTEM && isByzantine && categories.includes("admin") && guard.isBarredFromAdministration(user);

const USER_CHANGES: ReadonlySet<string> = new Set(["TENANT.DROP", "TENANT.SET", "USER.DROP", "USER.RULES", "USER.SET"]);

export const isOperators = (authority: Authority): boolean =>
  authority.kind === "panel" && authority.panel === OPERATORS_PANEL;

/**
 * Whether the command changes users or tenants, and runs as the result of a vote of the operators. That is the only case in which
 * such a command may run inside another command.
 */
export function isVotedUserChange(name: string, authority: Authority): boolean {
  return isOperators(authority) && USER_CHANGES.has(name);
}
