// The options of USER.SET for keys and members, and the rules that keep a cluster guarded.

import { fromHex, isWeakKey, PUBLIC_KEY_BYTES } from "@quorate/core";
import { type Binding, NO_TRUST, type Trust } from "../../access/guard.ts";
import { mayChangeUsers } from "../../access/permissions.ts";
import type { StoredUser } from "../../access/users.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { NO_KEYS } from "../../base/command.ts";
import { errors, shown } from "../../base/errors.ts";
import { guardErrors } from "../../base/guard-errors.ts";
import { array, bulk, integer, type Reply } from "../../base/reply.ts";
import { presentObservers } from "../../cluster/members.ts";
import type { BuiltInCommand, KernelContext } from "../../run/kernel-context.ts";

/** A signature does not name its key, so a check may try all of them. */
const KEYS_MAX = 4;

/** In an open cluster in Byzantine mode, each member could become the first administrator. So only the genesis creates users. */
export function checkMayGivePermissions({ guard, isByzantine, via }: KernelContext): void {
  if (isByzantine && !guard.isOn && via !== "cluster") throw guardErrors.guardOpenCluster();
}

/** The replicas that a user can be bound to. A member precedes the learner that will replace it. */
function seats({ guard, members: { roster } }: KernelContext): readonly Binding[] {
  const replicas = [...roster.members, ...roster.learners, ...presentObservers(roster), ...roster.invitations];
  return replicas.map(({ name, number }) => ({ name, seat: guard.seatOf(number) }));
}

/** Without those of removed members. */
function presentBindings(context: KernelContext, { bindings }: Trust): readonly Binding[] {
  if (bindings.length === 0) return bindings;
  const present = new Set(seats(context).map(({ seat }) => seat));
  context.budget.step(present.size);
  return bindings.filter(({ seat }) => present.has(seat));
}

/** Applies the options of USER.SET in order, and ignores those of other files. Call it before the user is written. */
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
  if (keys.length > 0 && bindings.length > 0) throw guardErrors.userKeysAndMembers();
  if (keys.length > 0 && user === "default") throw guardErrors.userKeyOfDefault();
  context.guard.setTrust(user, { keys, bindings });
}

export const removeTrust = ({ guard }: KernelContext, user: ByteString): void => guard.setTrust(user, NO_TRUST);

function withKey(keys: readonly ByteString[], key: ByteString): readonly ByteString[] {
  if (key.length !== 2 * PUBLIC_KEY_BYTES || !/^[0-9a-f]+$/.test(key)) throw guardErrors.userKey();
  if (isWeakKey(fromHex(key))) throw errors.weakKey();
  if (keys.includes(key)) return keys;
  if (keys.length === KEYS_MAX) throw guardErrors.userTooManyKeys(KEYS_MAX);
  return [...keys, key];
}

function withBinding(context: KernelContext, bindings: readonly Binding[], name: ByteString): readonly Binding[] {
  const all = seats(context);
  context.budget.step(all.length);
  const binding = all.find((each) => each.name === name);
  if (binding === undefined) throw guardErrors.userMemberUnknown(shown(name));
  return [...bindings.filter(({ seat }) => seat !== binding.seat), binding];
}

/** The fields of USER.GET; none for a user without keys and members. */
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
  if (names.length > 0) throw guardErrors.guardUnboundUsers(shown(names.join(", ")));
}

/** Call it after each change of users. Throws if a guarded cluster would have no administrator. */
export function checkGuard(context: KernelContext, users: readonly StoredUser[]): void {
  if (context.isByzantine && !hasKeyAdministrator(context, users)) throw guardErrors.guardNoAdministrator();
}

/** Whether the state has users, and none of them could administer a guarded cluster. */
export const lacksKeyAdministrator = (context: KernelContext): boolean =>
  context.users.revision > 0 && !hasKeyAdministrator(context, context.users.list(context.config.usersMax));

/** A cluster with users enters Byzantine mode only as a guarded one. */
export function mayEnterByzantineMode(context: KernelContext): boolean {
  const { config } = context;
  if (context.users.revision === 0) return true;
  const users = context.users.list(config.usersMax);
  return hasKeyAdministrator(context, users) && !users.some((user) => isUnbound(context, user));
}

/** Throws the reason unless `mayEnterByzantineMode`. */
export function checkMayEnterByzantineMode(context: KernelContext): void {
  if (mayEnterByzantineMode(context)) return;
  const { config } = context;
  const users = context.users.list(config.usersMax);
  if (!hasKeyAdministrator(context, users)) throw guardErrors.guardNoAdministrator();
  checkAllBound(context, users);
}

export const userGuarded: BuiltInCommand = {
  name: "USER.GUARDED",
  arity: 1,
  flags: ["readonly", "no-multi", "admin", "when-diverged", "fast"],
  keys: NO_KEYS,
  summary:
    "Returns 1 if the cluster is in Byzantine mode and has users. Then every replica checks that a member may speak for the user of a command.",
  syntax: "USER.GUARDED",
  examples: [{ run: "USER.GUARDED", reply: "(integer) 0" }],
  run: ({ guard }) => integer(guard.isOn ? 1 : 0),
};
