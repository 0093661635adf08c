// The options of USER.SET for keys and members, and the rules that keep a cluster in signed-command mode.

import { fromHex, isWeakKey, PUBLIC_KEY_BYTES } from "@quorate/core";
import { type Binding, NO_TRUST, type Trust } from "../../access/guard.ts";
import { mayChangeUsers } from "../../access/permissions.ts";
import type { StoredUser } from "../../access/users.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { NO_KEYS } from "../../base/command.ts";
import { errors, shown } from "../../base/errors.ts";
import { array, bulk, integer, type Reply } from "../../base/reply.ts";
import { signedModeErrors } from "../../base/signed-mode-errors.ts";
import { presentObservers } from "../../cluster/members.ts";
import type { BuiltInCommand, KernelContext } from "../../run/kernel-context.ts";

/**
 * The maximum number of public keys of one user. It is low because a signature does not name its key, so a check may try all of
 * them.
 */
const KEYS_MAX = 4;

/**
 * Throws if the cluster is in Byzantine mode and has no users, unless the running command comes from the genesis. Commands that
 * create users or give permissions call it. Without the check, any member of such a cluster could make itself the first
 * administrator.
 */
export function checkMayGivePermissions({ guard, isByzantine, via }: KernelContext): void {
  if (isByzantine && !guard.isOn && via !== "cluster") throw signedModeErrors.signedModeOpenCluster();
}

/**
 * Returns the replicas to which a user can be bound: members, learners, observers and invited replicas. Members come first, so a
 * search by name finds a member before the learner of the same name that will replace it.
 */
function seats({ guard, members: { roster } }: KernelContext): readonly Binding[] {
  const replicas = [...roster.members, ...roster.learners, ...presentObservers(roster), ...roster.invitations];
  return replicas.map(({ name, number }) => ({ name, seat: guard.seatOf(number) }));
}

/** Returns the replicas to which a user is bound, leaving out those that were removed from the cluster. */
function presentBindings(context: KernelContext, { bindings }: Trust): readonly Binding[] {
  if (bindings.length === 0) return bindings;
  const present = new Set(seats(context).map(({ seat }) => seat));
  context.budget.step(present.size);
  return bindings.filter(({ seat }) => present.has(seat));
}

/**
 * Applies, in order, the options of USER.SET that change a user's signing keys and the members to which it is bound. Ignores the
 * other options. Call it before the user is written.
 */
export function changeTrust(
  context: KernelContext,
  user: ByteString,
  changes: readonly { readonly kind: string; readonly value?: ByteString }[],
): void {
  const before = context.guard.trustOf(user);
  let keys = before.keys;
  let bindings = presentBindings(context, before);
  for (const { kind, value = "" } of changes) {
    if (kind === "reset" || kind === "nokeys") keys = [];
    if (kind === "reset" || kind === "nomembers") bindings = [];
    if (kind === "key") keys = withKey(keys, value);
    if (kind === "member") bindings = withBinding(context, bindings, value);
  }
  if (keys.length > 0 && bindings.length > 0) throw signedModeErrors.userKeysAndMembers();
  if (keys.length > 0 && user === "default") throw signedModeErrors.userKeyOfDefault();
  context.guard.setTrust(user, { keys, bindings });
}

export const removeTrust = ({ guard }: KernelContext, user: ByteString): void => guard.setTrust(user, NO_TRUST);

function withKey(keys: readonly ByteString[], key: ByteString): readonly ByteString[] {
  if (key.length !== 2 * PUBLIC_KEY_BYTES || !/^[0-9a-f]+$/.test(key)) throw signedModeErrors.userKey();
  if (isWeakKey(fromHex(key))) throw errors.weakKey();
  if (keys.includes(key)) return keys;
  if (keys.length === KEYS_MAX) throw signedModeErrors.userTooManyKeys(KEYS_MAX);
  return [...keys, key];
}

function withBinding(context: KernelContext, bindings: readonly Binding[], name: ByteString): readonly Binding[] {
  const all = seats(context);
  context.budget.step(all.length);
  const binding = all.find((each) => each.name === name);
  if (binding === undefined) throw signedModeErrors.userMemberUnknown(shown(name));
  return [...bindings.filter(({ seat }) => seat !== binding.seat), binding];
}

/**
 * Returns two fields of the USER.GET reply: `keys`, the user's signing keys, and `members`, the members to which the user is
 * bound. A field whose list is empty is omitted.
 */
export function trustFields(context: KernelContext, user: ByteString): readonly (readonly [Reply, Reply])[] {
  const trust = context.guard.trustOf(user);
  const members = presentBindings(context, trust).map(({ name }) => name);
  const lists = Object.entries({ keys: trust.keys, members }).filter(([, items]) => items.length > 0);
  return lists.map(([field, items]) => [bulk(field), array(items.map(bulk))]);
}

export const hasKey = ({ guard }: KernelContext, { name }: StoredUser): boolean => guard.trustOf(name).keys.length > 0;

const hasKeyAdministrator = (context: KernelContext, users: readonly StoredUser[]): boolean =>
  users.some((user) => hasKey(context, user) && mayChangeUsers(user, context.commands));

const isUnbound = (context: KernelContext, user: StoredUser): boolean =>
  user.enabled && !hasKey(context, user) && presentBindings(context, context.guard.trustOf(user.name)).length === 0;

function checkAllBound(context: KernelContext, users: readonly StoredUser[]): void {
  const names = users.filter((user) => isUnbound(context, user)).map(({ name }) => name);
  if (names.length > 0) throw signedModeErrors.signedModeUnboundUsers(shown(names.join(", ")));
}

/**
 * Throws if the cluster is in Byzantine mode and none of the users is an administrator with a signing key. Call it after each
 * change of users.
 */
export function checkGuard(context: KernelContext, users: readonly StoredUser[]): void {
  if (context.isByzantine && !hasKeyAdministrator(context, users)) throw signedModeErrors.signedModeNoAdministrator();
}

/**
 * Whether the state has users, but none that could administer a cluster in signed-command mode. Such a user needs a signing key
 * and the permission to change users.
 */
export const lacksKeyAdministrator = (context: KernelContext): boolean =>
  context.users.revision > 0 && !hasKeyAdministrator(context, context.users.list(context.config.usersMax));

/**
 * Whether the cluster's users are set up for a switch to Byzantine mode. True if the cluster has no users. With users, the switch
 * also starts signed-command mode. So there must be an administrator with a signing key, and each enabled user must have a key or
 * be bound to a member.
 */
export function mayEnterByzantineMode(context: KernelContext): boolean {
  const { config } = context;
  if (context.users.revision === 0) return true;
  const users = context.users.list(config.usersMax);
  return hasKeyAdministrator(context, users) && !users.some((user) => isUnbound(context, user));
}

/** Throws an error with the reason if the cluster's users do not allow a change to Byzantine mode (see `mayEnterByzantineMode`). */
export function checkMayEnterByzantineMode(context: KernelContext): void {
  if (mayEnterByzantineMode(context)) return;
  const { config } = context;
  const users = context.users.list(config.usersMax);
  if (!hasKeyAdministrator(context, users)) throw signedModeErrors.signedModeNoAdministrator();
  checkAllBound(context, users);
}

export const userSigned: BuiltInCommand = {
  name: "USER.SIGNED",
  arity: 1,
  flags: ["readonly", "no-multi", "admin", "when-diverged", "fast"],
  keys: NO_KEYS,
  summary:
    "Returns 1 if the cluster is in signed-command mode, which means that it is in Byzantine mode and has users. Every replica then checks that a member may act for the user of a command.",
  isInternal: true,
  syntax: "USER.SIGNED",
  examples: [{ run: "USER.SIGNED", reply: "(integer) 0" }],
  run: ({ guard }) => integer(guard.isOn ? 1 : 0),
};
