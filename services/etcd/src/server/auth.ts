// The Auth service. An etcd user is a user of the cluster, and the role `root` makes it an administrator. Authentication is enabled
// while clients without a user may do nothing, on all servers.
import { DEFAULT_USER, type Reply, textOf, utf8 } from "@quorate/machine";
import { errors } from "../module/errors.ts";
import { UNBOUNDED } from "../module/key-range.ts";
import { PERMISSION_TYPES } from "../module/roles.ts";
import { fieldIn, itemsIn, numberIn, textIn } from "../replies.ts";
import { bytesOfText, type Keys } from "../wire/messages.ts";
import { etcdError, Status, statusOf } from "../wire/status.ts";
import type { Call } from "./call.ts";
import type { Word } from "./callers.ts";
import { keyWords } from "./commands.ts";
import { type Context, type Handler, revisionOf, type ServerParts, withRequest } from "./handler.ts";

const ROOT = "root";
/** The ACL rules of an ordinary etcd user. Such a user may run only etcd commands, and only on the keys of its roles. */
const ETCD_RULES = ["-@all", "+@etcd", "resetkeys", "resetchannels", "clearselectors"];
const ROOT_RULES = ["allcommands", "allkeys", "allchannels"];

interface Password {
  readonly name: string;
  readonly password: string;
  readonly hashedPassword: string;
  readonly options?: { readonly noPassword: boolean } | null;
}

export async function authenticate(server: ServerParts, call: Call): Promise<object> {
  const { name = "", password = "" } = (await call.next<Password>()) ?? {};
  const token = await server.callers.signIn(call, name, password);
  return { header: server.header(revisionOf(server, server.access.permissionsOf(name)?.user.tenant ?? 0)), token };
}

/** Builds the handler of an Auth method. Its response has a header, and the fields that `handle` returns. */
const method = <Request>(handle: (request: Request, context: Context) => Promise<object | undefined>): Handler =>
  withRequest(async (request: Request, context) => {
    const fields = await handle(request, context);
    const { caller, server } = context;
    return { header: server.header(revisionOf(server, caller.tenant)), ...fields };
  });

/**
 * Builds the handler for a method of etcd's Auth service that is implemented by a single Quorate command. `wordsOf` converts the
 * request to the words of that command.
 */
const command = <Request>(wordsOf: (request: Request, context: Context) => Promise<Word[]> | Word[]): Handler =>
  method(async (request: Request, context) => void (await context.caller.run(await wordsOf(request, context))));

/** Reads a user, or returns undefined if the user does not exist. Only administrators may read a user. */
async function readUser({ caller }: Context, name: string): Promise<Reply | undefined> {
  const reply = await caller.run(["USER.GET", utf8(name)]);
  return reply.kind === "null" ? undefined : reply;
}

async function checkExists(context: Context, name: string): Promise<void> {
  if ((await readUser(context, name)) === undefined) throw statusOf(errors.userNotFound().reply);
}

const isRoot = ({ server }: Context, name: string): boolean =>
  server.access.permissionsOf(name)?.isAdministrator === true;

/**
 * Throws if `name` is `root` and authentication is enabled. As in etcd, the user `root` must keep its role while clients have to
 * sign in.
 */
function checkRootStays({ server }: Context, name: string): void {
  if (name === ROOT && server.access.anonymous === undefined) throw statusOf(errors.invalidAuthChange().reply);
}

function passwordRules({ hashedPassword, options, password }: Password): Word[] {
  if (hashedPassword !== "") throw new Status("INVALID", "hashes of bcrypt are not supported; send the password");
  return options?.noPassword === true || password === "" ? [] : [`>${utf8(password)}`];
}

const namesIn = (reply: Reply): string[] => itemsIn(reply).map((name) => textOf(textIn(name)) ?? textIn(name));

export const AUTH: Readonly<Record<string, Handler>> = {
  AuthEnable: method(async (_, context) => {
    const root = await readUser(context, ROOT);
    if (context.server.access.anonymous === undefined) return undefined;
    if (root === undefined) throw etcdError("rootMissing");
    if (!isRoot(context, ROOT)) throw etcdError("rootRoleMissing");
    return void (await context.caller.run(["USER.RULES", DEFAULT_USER, "off"]));
  }),
  AuthDisable: method(async (_, context) => {
    const anonymous = await readUser(context, DEFAULT_USER);
    if (context.server.access.anonymous !== undefined) return undefined;
    // Only the effect of AuthEnable is undone here.
    if (anonymous === undefined || numberIn(fieldIn(anonymous, "nopass")) === 0)
      throw new Status("PRECONDITION", "this cluster was not closed by AuthEnable; open it with USER.RULES default");
    return void (await context.caller.run(["USER.RULES", DEFAULT_USER, "on"]));
  }),
  AuthStatus: method(async (_, { call, server }) => {
    const authRevision = 1 + numberIn(await server.callers.read(call, ["USER.REVISION"]));
    return { enabled: server.access.anonymous === undefined, authRevision };
  }),

  UserAdd: command(async (request: Password, context) => {
    if (request.name === "") throw etcdError("userEmpty");
    if (request.name === DEFAULT_USER || (await readUser(context, request.name)) !== undefined)
      throw etcdError("userExists");
    return ["USER.RULES", utf8(request.name), "reset", "on", ...ETCD_RULES, ...passwordRules(request)];
  }),
  UserChangePassword: command(async (request: Password, context) => {
    await checkExists(context, request.name);
    return ["USER.RULES", utf8(request.name), "resetpass", ...passwordRules(request)];
  }),
  UserDelete: command(async ({ name }: Password, context) => {
    await checkExists(context, name);
    checkRootStays(context, name);
    return ["USER.DROP", utf8(name)];
  }),
  UserGet: method(async ({ name }: Password, context) => {
    const roles = namesIn(await context.caller.run(["ETCD.ROLES", "USER", utf8(name)]));
    return { roles: [...new Set(isRoot(context, name) ? [...roles, ROOT] : roles)].sort() };
  }),
  UserList: method(async (_, { caller }) => ({
    users: namesIn(await caller.run(["USER.LIST"])).filter((name) => name !== DEFAULT_USER),
  })),
  UserGrantRole: command(async ({ role, user }: { readonly role: string; readonly user: string }, context) => {
    if (role !== ROOT) return ["ETCD.ROLE", "GRANT", utf8(role), utf8(user)];
    await checkExists(context, user);
    return ["USER.RULES", utf8(user), ...ROOT_RULES];
  }),
  UserRevokeRole: command(async ({ name, role }: { readonly name: string; readonly role: string }, context) => {
    if (role !== ROOT) return ["ETCD.ROLE", "REVOKE", utf8(role), utf8(name)];
    await checkExists(context, name);
    checkRootStays(context, name);
    if (!isRoot(context, name)) throw statusOf(errors.roleNotGranted().reply);
    return ["USER.RULES", utf8(name), ...ETCD_RULES];
  }),

  RoleAdd: command(({ name }: Password) => ["ETCD.ROLE", "ADD", utf8(name)]),
  RoleDelete: command(async ({ role }: { readonly role: string }, context) => {
    const users = namesIn(await context.caller.run(["USER.LIST"]));
    checkRootStays(context, role);
    // The rights of this role are rules of its users, and would outlast it.
    if (role === ROOT && users.some((name) => name !== DEFAULT_USER && isRoot(context, name)))
      throw statusOf(errors.invalidAuthChange().reply);
    return ["ETCD.ROLE", "DROP", utf8(role)];
  }),
  RoleList: method(async (_, { caller }) => ({ roles: namesIn(await caller.run(["ETCD.ROLES"])) })),
  RoleGet: method(async ({ role }: { readonly role: string }, { caller }) => {
    const permissions = itemsIn(await caller.run(["ETCD.ROLES", "ROLE", utf8(role)])).map((each) =>
      itemsIn(each).map(textIn),
    );
    const perm = (role === ROOT ? [["READWRITE", "", UNBOUNDED]] : permissions).map(([type, key = "", end = ""]) => ({
      permType: (PERMISSION_TYPES as readonly unknown[]).indexOf(type),
      key: bytesOfText(key),
      rangeEnd: bytesOfText(end),
    }));
    return { perm };
  }),
  RoleGrantPermission: command(({ name, perm }: { name: string; perm: (Keys & { permType: number }) | null }) => {
    if (perm === null) throw etcdError("permissionMissing");
    return ["ETCD.ROLE", "PERMIT", utf8(name), PERMISSION_TYPES[perm.permType] ?? "", ...keyWords(perm)];
  }),
  RoleRevokePermission: command((request: Keys & { readonly role: string }) => [
    ...["ETCD.ROLE", "FORBID", utf8(request.role)],
    ...keyWords(request),
  ]),
};
