// Roles give users ranges of keys. A user may use a range if the patterns of its rules cover it, or if its roles do.
//
// Records of the kind `etcd.roles`: the name of a role, and its permissions in the order of their keys.
// Records of the kind `etcd.grants`: the id of a user, which owns the record, and the names of its roles.
import {
  array,
  type ByteString,
  bulk,
  type CommandContext,
  type CommandDefinition,
  compareByteStrings,
  NO_KEYS,
  OK,
  packList,
  type RecordKind,
  type Reply,
  SYSTEM,
  sized,
  Unpacker,
  u48,
  varint,
} from "@quorate/machine";
import { errors } from "./errors.ts";
import { ALL_KEYS, isCovered, isEmpty, isOneKey, type KeyRange, prefixOf, rangeOf } from "./key-range.ts";
import { entriesOf, KEY_BYTES_MAX } from "./store.ts";
import { shortBound, Words } from "./words.ts";

const ROLES: RecordKind = { name: "etcd.roles" };
export const GRANTS: RecordKind = { name: "etcd.grants", hasOwners: true };

const ROLES_MAX = 1000;
const PERMISSIONS_MAX = 256;
const ROLES_OF_USER_MAX = 32;
const NAME_BYTES_MAX = 256;

/** The types of a role's permissions. The index of a name is its number in etcd's enumeration. */
export const PERMISSION_TYPES = ["READ", "WRITE", "READWRITE"] as const;

interface Permission {
  readonly type: (typeof PERMISSION_TYPES)[number];
  readonly key: ByteString;
  readonly end: ByteString;
}

/**
 * Checks whether the user of one command may read or write a range of etcd keys. Access comes either from the user's ACL rules or
 * from its etcd roles.
 */
export class Permits {
  readonly #context: CommandContext;
  readonly #command: string;
  #ofRoles: Readonly<Record<"read" | "write", readonly KeyRange[]>> | undefined;

  constructor(context: CommandContext, command: string) {
    this.#context = context;
    this.#command = command;
  }

  check(range: KeyRange, access: "read" | "write"): void {
    if (!this.has(range, access)) throw errors.denied();
  }

  has(range: KeyRange, access: "read" | "write"): boolean {
    const context = this.#context;
    if (context.user === SYSTEM) return true;
    const command = context.find(this.#command)!;
    const byRules = isOneKey(range)
      ? context.access.permitsKey(command, range.from, access)
      : context.access.permitsKey(command, prefixOf(range), access === "read" ? "prefix" : "prefix-both");
    if (byRules) return true;
    const ranges = (this.#ofRoles ??= this.#readRoles())[access];
    context.meter.chargeScan(ranges.length * (16 + range.from.length));
    return isCovered(range, ranges);
  }

  hasAll(access: "read" | "write"): boolean {
    return this.has(ALL_KEYS, access);
  }

  #readRoles(): Readonly<Record<"read" | "write", readonly KeyRange[]>> {
    const context = this.#context;
    const permissions = rolesOf(context, context.access.owner.id)
      .flatMap((role) => permissionsOf(context, role))
      .sort(byKey);
    const without = (other: Permission["type"]): KeyRange[] =>
      permissions.flatMap(({ end, key, type }) => (type === other ? [] : rangeOf(key, end)));
    return { read: without("WRITE"), write: without("READ") };
  }
}

const byKey = (one: Permission, other: Permission): number => compareByteStrings(one.key, other.key);

function rolesOf(context: CommandContext, user: number): readonly ByteString[] {
  const record = context.records(GRANTS).get(u48(user));
  return record === undefined ? [] : new Unpacker(record).list();
}

function setRoles(context: CommandContext, user: number, roles: readonly ByteString[]): void {
  const records = context.records(GRANTS);
  if (roles.length === 0) records.delete(u48(user));
  else records.put(u48(user), packList(roles.toSorted(compareByteStrings)), user);
}

function permissionsOf(context: CommandContext, role: ByteString): Permission[] {
  const record = context.records(ROLES).get(role);
  if (record === undefined) throw errors.roleNotFound();
  const permissions: Permission[] = [];
  for (const from = new Unpacker(record); !from.done;)
    permissions.push({ type: PERMISSION_TYPES[from.varint()]!, key: from.sized(), end: from.sized() });
  context.meter.step(2 * permissions.length);
  return permissions;
}

function setPermissions(context: CommandContext, role: ByteString, permissions: readonly Permission[]): Reply {
  const pack = ({ end, key, type }: Permission): ByteString =>
    varint(PERMISSION_TYPES.indexOf(type)) + sized(key) + sized(end);
  context.records(ROLES).put(role, permissions.toSorted(byKey).map(pack).join(""));
  return OK;
}

function idOf({ access }: CommandContext, name: ByteString): number {
  const id = access.readUser(name)?.id;
  if (id === undefined) throw errors.userNotFound();
  return id;
}

const tooMany = (): Error => errors.tooManyRoles(ROLES_MAX, PERMISSIONS_MAX, ROLES_OF_USER_MAX);

const CHANGES = {
  ADD(context, role, words) {
    words.end();
    const records = context.records(ROLES);
    if (role === "") throw errors.roleEmpty();
    if (role.length > NAME_BYTES_MAX) throw errors.keyTooLong(NAME_BYTES_MAX);
    if (records.get(role) !== undefined) throw errors.roleExists();
    if (records.usageOf(0).count >= ROLES_MAX) throw tooMany();
    return setPermissions(context, role, []);
  },
  DROP(context, role, words) {
    words.end();
    permissionsOf(context, role);
    context.records(ROLES).delete(role);
    for (const [key, record] of entriesOf(context.records(GRANTS), "", { from: "", to: undefined })) {
      const roles = new Unpacker(record).list();
      const others = roles.filter((each) => each !== role);
      if (others.length < roles.length) setRoles(context, new Unpacker(key).u48(), others);
    }
    return OK;
  },
  PERMIT(context, role, words) {
    const type = words.oneOf(PERMISSION_TYPES);
    const key = words.text();
    const end = words.takes("END") ? words.text() : "";
    words.end();
    if (key === "" || isEmpty(rangeOf(key, end))) throw errors.invalidAuthChange();
    if (Math.max(key.length, end.length) > KEY_BYTES_MAX) throw errors.keyTooLong(KEY_BYTES_MAX);
    const others = permissionsOf(context, role).filter((each) => each.key !== key || each.end !== end);
    if (others.length >= PERMISSIONS_MAX) throw tooMany();
    return setPermissions(context, role, [...others, { type, key, end }]);
  },
  FORBID(context, role, words) {
    const key = shortBound(words.text());
    const end = words.takes("END") ? shortBound(words.text()) : "";
    words.end();
    const permissions = permissionsOf(context, role);
    const others = permissions.filter((each) => each.key !== key || each.end !== end);
    if (others.length === permissions.length) throw errors.permissionNotGranted();
    return setPermissions(context, role, others);
  },
  GRANT(context, role, words) {
    const user = idOf(context, words.text());
    words.end();
    permissionsOf(context, role);
    const others = rolesOf(context, user).filter((each) => each !== role);
    if (others.length >= ROLES_OF_USER_MAX) throw tooMany();
    setRoles(context, user, [...others, role]);
    return OK;
  },
  REVOKE(context, role, words) {
    const user = idOf(context, words.text());
    words.end();
    const roles = rolesOf(context, user);
    if (!roles.includes(role)) throw errors.roleNotGranted();
    const others = roles.filter((each) => each !== role);
    setRoles(context, user, others);
    return OK;
  },
} satisfies Record<string, (context: CommandContext, role: ByteString, words: Words) => Reply>;

const EXAMPLE_ROLE = [
  { run: "ETCD.ROLE ADD app", reply: "OK" },
  { run: "ETCD.ROLE PERMIT app READWRITE /app/ END /app0", reply: "OK" },
];
const EXAMPLE_GRANT = [
  { run: "USER.RULES web on nopass +@etcd", reply: "OK" },
  { run: "ETCD.ROLE GRANT app web", reply: "OK" },
];

export const roleCommands: readonly CommandDefinition[] = [
  {
    name: "ETCD.ROLE",
    arity: -3,
    flags: ["write", "admin", "no-multi", "changes-no-keys"],
    keys: NO_KEYS,
    hasPublicArguments: true,
    summary:
      "Adds or drops a role, gives it a range of keys or takes one away, or grants it to a user or revokes it. A user may use the keys of its roles, besides those that the patterns of its rules cover.",
    syntax:
      "ETCD.ROLE ADD role | DROP role | PERMIT role READ|WRITE|READWRITE key [END end] | FORBID role key [END end] | GRANT role user | REVOKE role user",
    examples: [
      ...EXAMPLE_ROLE,
      ...EXAMPLE_GRANT,
      {
        run: "ETCD.ROLE FORBID app /other",
        reply: "(error) PRECONDITION etcdserver: permission is not granted to the role",
      },
      { run: "ETCD.ROLE DROP app", reply: "OK" },
    ],
    run(context, args) {
      const words = new Words(args);
      return CHANGES[words.oneOf(Object.keys(CHANGES) as (keyof typeof CHANGES)[])](context, words.text(), words);
    },
  },
  {
    name: "ETCD.ROLES",
    arity: -1,
    flags: ["readonly"],
    keys: NO_KEYS,
    summary:
      "Returns the names of all roles, the roles of a user, or the permissions of a role with their types, keys and ends. Only administrators see other roles than their own.",
    syntax: "ETCD.ROLES [USER user | ROLE role]",
    examples: [
      ...EXAMPLE_ROLE,
      { run: "ETCD.ROLES", reply: '1) "app"' },
      { run: "ETCD.ROLES ROLE app", reply: '1) 1) "READWRITE"\n   2) "/app/"\n   3) "/app0"' },
      ...EXAMPLE_GRANT,
      { run: "ETCD.ROLES USER web", reply: '1) "app"' },
    ],
    run(context, args) {
      const { access, user } = context;
      const words = new Words(args);
      const [subject, name] = words.isDone ? ["ALL", ""] : [words.oneOf(["USER", "ROLE"]), words.text()];
      words.end();
      const isOwn = subject === "USER" ? name === user : rolesOf(context, access.owner.id).includes(name);
      if (!access.isAdministrator && !isOwn) throw errors.denied();
      if (subject === "USER") return array(rolesOf(context, idOf(context, name)).map(bulk));
      if (subject === "ROLE")
        return array(permissionsOf(context, name).map(({ end, key, type }) => array([type, key, end].map(bulk))));
      return array(Array.from(entriesOf(context.records(ROLES), "", ALL_KEYS), ([role]) => bulk(role)));
    },
  },
];
