// The options of USER.SET for keys and members, and the rules that keep a cluster guarded.
import { fromHex, isWeakKey, OPERATORS_PANEL, PUBLIC_KEY_BYTES } from "@quorate/core";
import { mayChangeUsers } from "../access/permissions.ts";
import type { ByteString } from "../bytes/byte-string.ts";
import { array, bulk, integer, type Reply } from "../reply/reply.ts";
import { type Binding, NO_TRUST, type Trust } from "../state/guard.ts";
import type { State } from "../state/state.ts";
import type { StoredUser } from "../state/users.ts";
import { type Authority, type CommandContext, type CommandDefinition, NO_KEYS } from "./command.ts";
import { type DeclaredErrors, declareErrors } from "./command-error.ts";
import { errors, shown } from "./errors.ts";
import { presentObservers } from "./observers.ts";

const WORDS = {
  guardNoUser:
    "NOPERM in a guarded cluster, this command needs a user; sign in, or pass a user that is bound to this member",
  guardSignature:
    "NOPERM the command has no valid signature of its user for this cluster; send it with a client that has the user's key",
  guardRepeated: "INDETERMINATE the signed command has run before, and its reply was too long to keep; read its result",
  guardUnbound:
    "NOPERM the user is not bound to the member that has written the command; use another replica, or ask an administrator for USER.SET name MEMBER member",
  guardAdministration: "NOPERM in a guarded cluster, only a user with a key or a vote can run '{0}'",
  guardOpenCluster:
    "NOPERM this cluster in Byzantine mode is open, and each member could undo permissions; restore its backup with --secure, or create a cluster with quorate init --secure or quorate local --admin",
  guardNoAdministrator:
    "ERR in Byzantine mode, an administrator needs a key; first run USER.SET name KEY public-key +@all",
  guardUnboundUsers:
    "ERR {0} could sign in nowhere in a guarded cluster; first run USER.SET name MEMBER member for each, or give it a KEY, or turn it OFF",
  userKey: "ERR give the public key as 32 bytes in lower-case hex, as quorate key make prints it",
  userKeyOfDefault: "ERR the user 'default' cannot have a key; choose another name",
  userKeysAndMembers: "ERR a user has keys or is bound to members, not both; add NOKEYS or NOMEMBERS before the option",
  userTooManyKeys: "ERR a user has at most {0} keys; remove the old ones with NOKEYS",
  userMemberUnknown: "ERR there is no member, spare, observer or invitation '{0}'; see quorate member list",
} as const;

export const guardErrors: DeclaredErrors<typeof WORDS> = declareErrors("kernel", WORDS);

/** A signature does not name its key, so a check may try all of them. */
const KEYS_MAX = 4;

const USER_CHANGES: ReadonlySet<string> = new Set(["TENANT.DROP", "TENANT.SET", "USER.DROP", "USER.RULES", "USER.SET"]);

export const isOperators = (authority: Authority): boolean =>
  authority.kind === "panel" && authority.panel === OPERATORS_PANEL;

/** No other command can contain a change of users. */
export function isVotedUserChange(name: string, authority: Authority): boolean {
  return isOperators(authority) && USER_CHANGES.has(name);
}

/** In an open cluster in Byzantine mode, each member could become the first administrator. So only the genesis creates users. */
export function checkMayGivePermissions({ state, via }: CommandContext): void {
  if (state.isByzantine && !state.guard.isOn && via !== "cluster") throw guardErrors.guardOpenCluster();
}

/** The replicas that a user can be bound to. A member precedes the learner that will replace it. */
function seats({ guard, members: { roster } }: State): readonly Binding[] {
  const replicas = [...roster.members, ...roster.learners, ...presentObservers(roster), ...roster.invitations];
  return replicas.map(({ name, number }) => ({ name, seat: guard.seatOf(number) }));
}

/** Without those of removed members. */
function presentBindings(state: State, { bindings }: Trust): readonly Binding[] {
  if (bindings.length === 0) return bindings;
  const present = new Set(seats(state).map(({ seat }) => seat));
  state.budget.step(present.size);
  return bindings.filter(({ seat }) => present.has(seat));
}

/** Applies the options of USER.SET in order, and ignores those of other files. Call it before the user is written. */
export function changeTrust(
  state: State,
  user: ByteString,
  changes: readonly { readonly kind: string; readonly value?: ByteString }[],
): void {
  const before = state.guard.trustOf(user);
  let keys = before.keys;
  let bindings = presentBindings(state, before);
  for (const { kind, value = "" } of changes) {
    if (kind === "reset" || kind === "nokeys") keys = [];
    if (kind === "reset" || kind === "nomembers") bindings = [];
    if (kind === "key") keys = withKey(keys, value);
    if (kind === "member") bindings = withBinding(state, bindings, value);
  }
  if (keys.length > 0 && bindings.length > 0) throw guardErrors.userKeysAndMembers();
  if (keys.length > 0 && user === "default") throw guardErrors.userKeyOfDefault();
  state.guard.setTrust(user, { keys, bindings });
}

export const removeTrust = ({ guard }: State, user: ByteString): void => guard.setTrust(user, NO_TRUST);

function withKey(keys: readonly ByteString[], key: ByteString): readonly ByteString[] {
  if (key.length !== 2 * PUBLIC_KEY_BYTES || !/^[0-9a-f]+$/.test(key)) throw guardErrors.userKey();
  if (isWeakKey(fromHex(key))) throw errors.weakKey();
  if (keys.includes(key)) return keys;
  if (keys.length === KEYS_MAX) throw guardErrors.userTooManyKeys(KEYS_MAX);
  return [...keys, key];
}

function withBinding(state: State, bindings: readonly Binding[], name: ByteString): readonly Binding[] {
  const all = seats(state);
  state.budget.step(all.length);
  const binding = all.find((each) => each.name === name);
  if (binding === undefined) throw guardErrors.userMemberUnknown(shown(name));
  return [...bindings.filter(({ seat }) => seat !== binding.seat), binding];
}

/** The fields of USER.GET; none for a user without keys and members. */
export function trustFields(state: State, user: ByteString): readonly (readonly [Reply, Reply])[] {
  const trust = state.guard.trustOf(user);
  const members = presentBindings(state, trust).map(({ name }) => name);
  const lists = Object.entries({ keys: trust.keys, members }).filter(([, items]) => items.length > 0);
  return lists.map(([field, items]) => [bulk(field), array(items.map(bulk))]);
}

export const hasKey = ({ guard }: State, { name }: StoredUser): boolean => guard.trustOf(name).keys.length > 0;

const hasKeyAdministrator = ({ commands, state }: CommandContext, users: readonly StoredUser[]): boolean =>
  users.some((user) => hasKey(state, user) && mayChangeUsers(user, commands));

const isUnbound = (state: State, user: StoredUser): boolean =>
  user.enabled && !hasKey(state, user) && presentBindings(state, state.guard.trustOf(user.name)).length === 0;

function checkAllBound(state: State, users: readonly StoredUser[]): void {
  const names = users.filter((user) => isUnbound(state, user)).map(({ name }) => name);
  if (names.length > 0) throw guardErrors.guardUnboundUsers(shown(names.join(", ")));
}

/** Call it after each change of users. Throws if a guarded cluster would have no administrator. */
export function checkGuard(context: CommandContext, users: readonly StoredUser[]): void {
  if (context.state.isByzantine && !hasKeyAdministrator(context, users)) throw guardErrors.guardNoAdministrator();
}

/** Whether the state has users, and none of them could administer a guarded cluster. */
export const lacksKeyAdministrator = (context: CommandContext): boolean =>
  context.state.users.revision > 0 && !hasKeyAdministrator(context, context.state.users.list(context.config.usersMax));

/** A cluster with users enters Byzantine mode only as a guarded one. */
export function mayEnterByzantineMode(context: CommandContext): boolean {
  const { config, state } = context;
  if (state.users.revision === 0) return true;
  const users = state.users.list(config.usersMax);
  return hasKeyAdministrator(context, users) && !users.some((user) => isUnbound(state, user));
}

/** Throws the reason unless `mayEnterByzantineMode`. */
export function checkMayEnterByzantineMode(context: CommandContext): void {
  if (mayEnterByzantineMode(context)) return;
  const { config, state } = context;
  const users = state.users.list(config.usersMax);
  if (!hasKeyAdministrator(context, users)) throw guardErrors.guardNoAdministrator();
  checkAllBound(state, users);
}

export const userGuarded: CommandDefinition = {
  name: "USER.GUARDED",
  arity: 1,
  flags: ["readonly", "no-multi", "admin", "when-diverged", "fast"],
  keys: NO_KEYS,
  summary:
    "Returns 1 if the cluster is in Byzantine mode and has users. Then every replica checks that a member may speak for the user of a command.",
  syntax: "USER.GUARDED",
  examples: [{ run: "USER.GUARDED", reply: "(integer) 0" }],
  run: ({ state }) => integer(state.guard.isOn ? 1 : 0),
};
