// User commands.

import { mayChangeUsers } from "../../access/permissions.ts";
import { OPERATOR } from "../../access/principals.ts";
import { EVERYTHING, isRule, RULE_STEPS, rulesOf } from "../../access/rules.ts";
import { isPasswordHash } from "../../access/user.ts";
import { CLOSED, DEFAULT_USER, OPEN, withRules } from "../../access/user-rules.ts";
import { OPERATOR_USER, type StoredUser, USER_NAME } from "../../access/users.ts";
import { SUBJECTS } from "../../accounts/suspensions.ts";
import { accessErrors } from "../../base/access-errors.ts";
import { word } from "../../base/arguments.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { type Arguments, NO_KEYS } from "../../base/command.ts";
import { errors, syntaxError } from "../../base/errors.ts";
import { array, bulk, bulkOrNull, integer, NULL, OK } from "../../base/reply.ts";
import { authorizeTarget } from "../../run/authorize.ts";
import type { BuiltInFamily, KernelContext } from "../../run/kernel-context.ts";
import { release } from "../../run/release.ts";
import { stepLimitArgument } from "../settings/commands.ts";
import { existingTenant } from "./tenant-commands.ts";
import {
  changeTrust,
  checkGuard,
  checkMayGivePermissions,
  hasKey,
  removeTrust,
  trustFields,
  userSigned,
} from "./trust.ts";

/** The size of the arguments that an audit entry shows, with four more bytes for each. It must name each removed user. */
const DROP_BYTES_MAX = 4096;

/**
 * Throws if no user is left that can sign in and administer users. Call it after a change of a user; the error then undoes that
 * change. `versions` are the changed user before and after the change.
 */
function checkAdministered(context: KernelContext, ...versions: readonly (StoredUser | undefined)[]): void {
  const { commands, config } = context;
  // Reading all users takes long. Only the first user, or one that administers before or after the change, can matter.
  const matters = versions.some((user) => user !== undefined && mayChangeUsers(user, commands));
  if (context.users.revision > 1 && !matters) return;
  const users = context.users.list(config.usersMax);
  const canSignIn = (user: StoredUser): boolean =>
    user.nopass || user.passwords.length + user.tokens.length > 0 || hasKey(context, user);
  checkGuard(context, users);
  const administers = (user: StoredUser): boolean =>
    canSignIn(user) && !context.guard.isBarredFromAdministration(user.name) && mayChangeUsers(user, commands);
  if (!users.some(administers)) throw errors.lastAdministrator();
}

/**
 * Returns the stored user that a command is about to change, or undefined if the user is new. Throws if a new user would exceed
 * `usersMax`.
 */
function userBefore({ config, users }: KernelContext, name: ByteString): StoredUser | undefined {
  const before = users.read(name);
  if (before === undefined && users.names(config.usersMax).length >= config.usersMax)
    throw errors.tooManyUsers(config.usersMax);
  return before;
}

/**
 * Runs USER.RULES, which implements `ACL SETUSER`. If the cluster has no users yet, it also creates the user `default` with all
 * permissions and no password. So, as in Redis, clients that do not sign in keep their access.
 */
function setRules(context: KernelContext, [name = "", ...rules]: Arguments): void {
  const { commands, users } = context;
  checkMayGivePermissions(context);
  checkUserName(name);
  context.budget.step(RULE_STEPS * rules.length);
  if (users.revision === 0) users.write({ ...newUser(DEFAULT_USER, 1), ...OPEN });
  const before = userBefore(context, name);
  const user = withRules(before ?? { ...newUser(name, users.revision + 1), ...CLOSED }, rules, commands);
  checkSecretCount(user);
  if (rules.some((rule) => word(rule) === "reset")) removeTrust(context, name);
  users.write(user);
  checkAdministered(context, before, user);
}

function checkNoBelongings(context: KernelContext, user: StoredUser): void {
  const found = context.databases.visit(user.tenant, () =>
    context.commands.modules.flatMap((module) => module.belongingsOf?.(context, user.id) ?? []),
  );
  if (found.length > 0) throw accessErrors.userHasBelongings(user.name, found.join(" and "));
}

function checkSecretCount({ passwords, tokens }: StoredUser): void {
  if (passwords.length > SECRETS_MAX || tokens.length > SECRETS_MAX)
    throw errors.tooManySecrets(SECRETS_MAX, SECRETS_MAX);
}

export type UserChange =
  | { readonly kind: "on" | "off" | "reset" | "nopasswords" | "notokens" | "nokeys" | "nomembers" }
  /**
   * A change of a user that an option with a value requests, such as a new password. `at` is the position of the option among the
   * words of the command.
   */
  | {
      readonly kind:
        | "password"
        | "hash"
        | "token"
        | "tokenhash"
        | "revoke"
        | "rule"
        | "steps"
        | "key"
        | "member"
        | "tenant";
      readonly at: number;
      readonly value: ByteString;
    };

const ALONE: ReadonlySet<string> = new Set(["on", "off", "reset", "nopasswords", "notokens", "nokeys", "nomembers"]);
const WITH_VALUE: ReadonlySet<string> = new Set([
  "tenant",
  "password",
  "hash",
  "token",
  "tokenhash",
  "revoke",
  "steps",
  "key",
  "member",
]);

/** The maximum number of passwords, and of tokens, of one user. It is low because a sign-in may have to check all of them. */
const SECRETS_MAX = 8;

/**
 * Parses the words of USER.SET, including its name. Servers use it to find and hash plain secrets. The error texts
 * never contain a secret.
 */
export function userChanges(words: Arguments): readonly UserChange[] {
  checkUserName(words[1]!);
  const changes: UserChange[] = [];
  for (let at = 2; at < words.length; at++) {
    const kind = word(words[at]);
    const value = words[at + 1];
    if (ALONE.has(kind)) changes.push({ kind } as UserChange);
    else if (isRule(words[at]!)) changes.push({ kind: "rule", at, value: words[at]! });
    else if (!WITH_VALUE.has(kind)) throw errors.unknownUserOption(at + 1);
    else if (value === undefined) throw errors.userOptionValue(kind.toUpperCase());
    else {
      changes.push({ kind, at, value } as UserChange);
      at++;
    }
  }
  return changes;
}

function checkUserName(name: ByteString): void {
  if (!USER_NAME.test(name)) throw errors.userName();
}

/** Returns the user with the changes of USER.SET applied in order. */
function changeUser(before: StoredUser, changes: readonly UserChange[], context: KernelContext): StoredUser {
  const { commands } = context;
  let user = before;
  for (const change of changes) {
    switch (change.kind) {
      case "on":
      case "off":
        user = { ...user, enabled: change.kind === "on" };
        break;
      case "reset":
        user = { ...newUser(user.name, user.id), tenant: user.tenant };
        break;
      case "nopasswords":
        user = { ...user, nopass: false, passwords: [] };
        break;
      case "notokens":
        user = { ...user, tokens: [] };
        break;
      case "password":
      case "token":
        throw errors.plainSecret();
      case "hash":
        if (!isPasswordHash(change.value)) throw errors.passwordHash();
        user = { ...user, nopass: false, passwords: withOne(user.passwords, change.value) };
        break;
      case "tokenhash":
        checkTokenHash(change.value);
        user = { ...user, tokens: withOne(user.tokens, change.value) };
        break;
      case "revoke":
        if (!user.tokens.includes(change.value)) throw errors.noSuchToken();
        user = { ...user, tokens: without(user.tokens, change.value) };
        break;
      case "rule":
        context.budget.step(RULE_STEPS);
        user = withRules(user, [change.value], commands);
        break;
      case "steps":
        user = { ...user, stepsMax: stepLimitArgument(change.value) };
        break;
      case "tenant":
        user = { ...user, tenant: existingTenant(context, change.value).database };
        break;
    }
  }
  checkSecretCount(user);
  return user;
}

/**
 * The permission rules for commands with which a new user starts. They permit the connection and transaction commands, with some
 * exceptions: commands that disconnect other clients or report the names of changed keys, and `TXN`, whose conditions read keys.
 */
const FIRST_RULES = [
  "-@all",
  "+@connection",
  "+@transaction",
  "-@dangerous",
  "-client|tracking",
  "-txn",
  "+acl|whoami",
];

/**
 * Returns a new user without secrets, so that it cannot sign in yet. Its rules cover all keys and channels, but permit only
 * connection and transaction commands.
 */
function newUser(name: ByteString, id: number): StoredUser {
  return {
    ...CLOSED,
    name,
    enabled: true,
    selectors: [{ ...EVERYTHING, commands: FIRST_RULES }],
    stepsMax: 0,
    tenant: 0,
    id,
  };
}

function checkTokenHash(hash: ByteString): void {
  if (!/^[0-9a-f]{64}$/.test(hash)) throw errors.tokenHash();
}

const withOne = (items: readonly ByteString[], item: ByteString): readonly ByteString[] =>
  items.includes(item) ? items : [...items, item].sort();

const without = (items: readonly ByteString[], item: ByteString): readonly ByteString[] =>
  items.filter((each) => each !== item);

const EXAMPLE_TOKEN = "6b86b273ff34fce19d6b804eff5a3f5747ada4eaa22f1d49c01e52ddb7875b4b";
const EXAMPLE_HASH = "scrypt$15$8$1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNo";

export const userCommands: BuiltInFamily = {
  name: "user",
  title: "Users",
  commands: [
    {
      name: "USER.DROP",
      arity: -2,
      flags: ["write", "no-multi", "admin"],
      keys: NO_KEYS,
      summary:
        "Removes a user. Later commits remove all that it owns: timers, votes, sessions and ids of `ONCE`. If it owns panels, feeds or follows of the ledger, the command needs `CASCADE`. `AND` names further users; after an error, none is removed. Returns the number of removed users. The last user that can administer users cannot be removed.",
      syntax: "USER.DROP name [AND name [AND name ...]] [CASCADE]",
      examples: [
        { run: `USER.SET root HASH ${EXAMPLE_HASH} +@all`, reply: "OK" },
        { run: `USER.SET ann HASH ${EXAMPLE_HASH} +@read`, reply: "OK" },
        { run: "USER.DROP ann", reply: "(integer) 1" },
        { run: "USER.DROP ann", reply: "(integer) 0" },
        {
          run: "USER.DROP root",
          reply:
            "(error) ERR no user could administer users after this change; first give another user +@all and a password or token",
        },
      ],
      rules: { alias: "acl|deluser" },
      run(context, args) {
        const cascades = args.length % 2 === 0;
        for (let at = 1; at < args.length; at += 2)
          if (word(args[at]) !== (at === args.length - 1 ? "cascade" : "and")) throw syntaxError();
        if (args.length > 2 && args.reduce((bytes, arg) => bytes + arg.length + 4, 0) > DROP_BYTES_MAX)
          throw errors.commandTooLarge(DROP_BYTES_MAX);
        for (let at = 2; at < args.length; at += 2) authorizeTarget(context, "USER.DROP", args[at]!);
        const removed: StoredUser[] = [];
        for (let at = 0; at < args.length; at += 2) {
          const before = context.users.read(args[at]!);
          if (before === undefined) continue;
          if (!cascades) checkNoBelongings(context, before);
          removeTrust(context, before.name);
          context.users.remove(before.name);
          context.suspensions.remove(SUBJECTS.user(before.id));
          release(context, before.tenant, before.id);
          removed.push(before);
        }
        if (removed.length > 0) checkAdministered(context, ...removed);
        return integer(removed.length);
      },
    },
    {
      name: "USER.GET",
      arity: 2,
      flags: ["readonly", "no-multi", "admin", "when-diverged"],
      keys: NO_KEYS,
      summary:
        "Returns the state, password and token hashes, step limit, rules for each selector, and tenant of a user, and its keys or members if it has any. Null if there is none.",
      syntax: "USER.GET name",
      examples: [
        { run: `USER.SET root HASH ${EXAMPLE_HASH} +@all -flushall`, reply: "OK" },
        {
          run: "USER.GET root",
          reply: [
            ' 1) "state"\n 2) "on"',
            ` 3) "passwords"\n 4) 1) "${EXAMPLE_HASH}"`,
            ' 5) "tokens"\n 6) (empty array)',
            ' 7) "steps"\n 8) (integer) 0',
            ' 9) "nopass"\n10) (integer) 0',
            '11) "rules"\n12) 1) 1) "~*"\n       2) "&*"\n       3) "+@all"\n       4) "-flushall"',
            '13) "tenant"\n14) (nil)',
          ].join("\n"),
        },
        { run: "USER.GET nobody", reply: "(nil)" },
      ],
      rules: { alias: "acl|getuser" },
      run(context, [name]) {
        const user = name === OPERATOR ? OPERATOR_USER : context.users.read(name!);
        if (user === undefined) return NULL;
        const lists = (["passwords", "tokens"] as const).map(
          (field) => [bulk(field), array(user[field].map(bulk))] as const,
        );
        return {
          kind: "map",
          entries: [
            [bulk("state"), bulk(user.enabled ? "on" : "off")],
            ...lists,
            [bulk("steps"), integer(user.stepsMax)],
            [bulk("nopass"), integer(user.nopass ? 1 : 0)],
            [bulk("rules"), array(user.selectors.map((selector) => array(rulesOf(selector).map(bulk))))],
            [bulk("tenant"), bulkOrNull(context.tenants.at(user.tenant)?.name)],
            ...trustFields(context, name!),
          ],
        };
      },
    },
    userSigned,
    {
      name: "USER.LIST",
      arity: 1,
      flags: ["readonly", "no-multi", "admin", "when-diverged"],
      keys: NO_KEYS,
      summary: "Returns the names of all users in order. Without users, every client has all permissions.",
      syntax: "USER.LIST",
      examples: [
        { run: "USER.LIST", reply: "(empty array)" },
        { run: `USER.SET root HASH ${EXAMPLE_HASH} +@all`, reply: "OK" },
        { run: "USER.LIST", reply: '1) "root"' },
      ],
      rules: { alias: "acl|users" },
      run: ({ config, users }) => array(users.names(config.usersMax).map(bulk)),
    },
    {
      name: "USER.OF",
      arity: 2,
      flags: ["readonly", "no-multi", "admin", "when-diverged"],
      keys: NO_KEYS,
      summary: "Returns the user whose token has this SHA-256 hash; null if there is none.",
      isInternal: true,
      syntax: "USER.OF sha256",
      examples: [
        { run: `USER.SET root TOKENHASH ${EXAMPLE_TOKEN} +@all`, reply: "OK" },
        { run: `USER.OF ${EXAMPLE_TOKEN}`, reply: '"root"' },
      ],
      run({ users }, [hash]) {
        checkTokenHash(hash!);
        return bulkOrNull(users.ownerOf(hash!));
      },
    },
    {
      name: "USER.REVISION",
      arity: 1,
      flags: ["readonly", "no-multi", "admin", "when-diverged", "fast"],
      keys: NO_KEYS,
      summary: "Returns the number of changes of users so far.",
      isInternal: true,
      syntax: "USER.REVISION",
      examples: [
        { run: "USER.REVISION", reply: "(integer) 0" },
        { run: `USER.SET root HASH ${EXAMPLE_HASH} +@all`, reply: "OK" },
        { run: "USER.REVISION", reply: "(integer) 1" },
      ],
      run: ({ users }) => integer(users.revision),
    },
    {
      name: "USER.RULES",
      arity: -2,
      flags: ["write", "no-multi", "admin"],
      rules: { alias: "acl|setuser" },
      keys: NO_KEYS,
      summary:
        "Creates or changes a user with the rules of Redis; `ACL SETUSER` runs this command. A new user is disabled and may do nothing. If the cluster has no users yet, it stays open: the user `default` is created with all permissions and without a password.",
      syntax: "USER.RULES name [rule ...]",
      examples: [
        { run: `USER.RULES web on #${EXAMPLE_HASH} ~cache:* %R~config:* &news +@read +set`, reply: "OK" },
        {
          run: "USER.RULES web +gte",
          reply: "(error) ERR Error in ACL SETUSER modifier '+gte': Unknown command or category name in ACL",
        },
        { run: "USER.LIST", reply: '1) "default"\n2) "web"' },
      ],
      run(context, args) {
        setRules(context, args);
        return OK;
      },
    },
    {
      name: "USER.SET",
      arity: -2,
      flags: ["write", "no-multi", "admin"],
      keys: NO_KEYS,
      summary:
        "Creates or changes a user. Servers replace plain secrets by hashes before the command enters the log. A rule is one of `ACL SETUSER` for commands, keys or channels, such as `+@read`, `-flushall` or `resetkeys ~cart:*`. STEPS is the step limit for each command of the user; 0 selects the cluster's limit. KEY adds an Ed25519 key, and MEMBER binds the user to a member. TENANT puts a new user into a tenant. A new user has all keys and channels, and can only run connection commands. The first user must be allowed to administer users.",
      syntax:
        "USER.SET name [RESET] [ON | OFF] [NOPASSWORDS] [PASSWORD secret | HASH hash] ... [NOTOKENS] [TOKEN secret | TOKENHASH sha256] ... [REVOKE sha256] ... [rule] ... [STEPS limit] [NOKEYS] [KEY public-key] ... [NOMEMBERS] [MEMBER name] ... [TENANT tenant]",
      examples: [
        { run: `USER.SET root HASH ${EXAMPLE_HASH} +@all`, reply: "OK" },
        { run: `USER.SET ann HASH ${EXAMPLE_HASH} +@read +@lock -@dangerous`, reply: "OK" },
        { run: "USER.LIST", reply: '1) "ann"\n2) "root"' },
        {
          run: "USER.SET root OFF",
          reply:
            "(error) ERR no user could administer users after this change; first give another user +@all and a password or token",
        },
      ],
      rules: { alias: "acl|setuser" },
      run(context, args) {
        checkMayGivePermissions(context);
        const changes = userChanges(["", ...args]);
        const name = args[0]!;
        const before = userBefore(context, name);
        const user = changeUser(before ?? newUser(name, context.users.revision + 1), changes, context);
        if (before !== undefined && user.tenant !== before.tenant) throw accessErrors.tenantOfUser();
        for (const hash of user.tokens) {
          if ((context.users.ownerOf(hash) ?? name) !== name) throw errors.foreignToken();
        }
        changeTrust(context, name, changes);
        context.users.write(user);
        checkAdministered(context, before, user);
        return OK;
      },
    },
  ],
};
