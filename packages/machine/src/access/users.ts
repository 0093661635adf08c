// Users: credentials and permissions. All replicas have the same users after the same commit. The servers check
// passwords and tokens. `run/authorize.ts` checks permissions.
//
// Invariants: secrets are stored as hashes only, a token belongs to one user, and if there are users, at least one of
// them can sign in and administer users.

import { accessErrors } from "../base/access-errors.ts";
import { type ByteString, copyOf, utf8 } from "../base/byte-string.ts";
import { endOf } from "../base/layout.ts";
import { packList, Unpacker, varint } from "../base/packing.ts";
import type { Batch } from "../store/batch.ts";
import { Permissions } from "./permissions.ts";
import { DROPPED, OPERATOR } from "./principals.ts";
import { NO_ATTACH_RULE, NOTHING, rulesOf, selectorOf } from "./rules.ts";
import type { User } from "./user.ts";
import { memoryOf, USERS_BYTES_MAX, UserCache } from "./user-cache.ts";
import { CLOSED, DEFAULT_USER } from "./user-rules.ts";

export interface StoredUser extends User {
  /**
   * The user's id. It is the value of the counter of user changes (`Users.revision`) at which the user was created, so no later
   * user gets the same id.
   */
  readonly id: number;
}

export const USER_NAME: RegExp = /^[A-Za-z0-9._@-]{1,64}$/;

const NAMES = "an";
const TOKENS = "at";
const REVISION = "ar";
const REVOKED = "av";
const MEMORY = "az";
const NAMES_END = endOf(NAMES);

const NO_PERMISSIONS = new Permissions({ ...CLOSED, name: DROPPED, stepsMax: 0, tenant: 0 });

/**
 * The commands that the operators may run, which are those that `quorate vote` needs. They may use VOTE.OPEN only for the panel
 * of the operators.
 */
const OPERATOR_COMMANDS = [
  `vote.open|${OPERATOR}`,
  ..."vote.ballots vote.cast vote.get vote.list vote.result vote.wait".split(" "),
  ..."session.close session.keep session.key session.open session.outcome session.resolve".split(" "),
];

export const OPERATOR_USER: User = {
  ...CLOSED,
  name: OPERATOR,
  enabled: true,
  selectors: [{ ...NOTHING, commands: ["-@all", NO_ATTACH_RULE, ...OPERATOR_COMMANDS.map((name) => `+${name}`)] }],
  stepsMax: 0,
  tenant: 0,
};
const OPERATOR_PERMISSIONS = new Permissions(OPERATOR_USER);

interface Decoded {
  readonly key: ByteString;
  readonly record: ByteString;
  readonly user: StoredUser;
  readonly permissions: Permissions;
}

export class Users {
  readonly #batch: Batch;
  /** A cache of decoded users, by name. An entry is valid only while its record equals the stored record. */
  readonly #decoded = new UserCache<Decoded>();

  constructor(batch: Batch) {
    this.#batch = batch;
  }

  /** The number of times that any user was created, changed or removed. */
  get revision(): number {
    const record = this.#batch.peek(REVISION);
    return record === undefined ? 0 : new Unpacker(record).varint();
  }

  read(name: ByteString): StoredUser | undefined {
    const record = this.#batch.get(NAMES + name);
    return record === undefined ? undefined : unpackUser(name, record);
  }

  /**
   * Returns the permissions of a user. Returns undefined while there are no users, because all clients may then do everything.
   *
   * The look-up costs no steps. Otherwise the permission checks for a script's commands would use up a part of the script's step
   * limit, and that part would depend on the user.
   */
  permissionsOf(name: string): Permissions | undefined {
    const stored = this.#decode(name)?.permissions;
    if (stored !== undefined || this.#batch.peek(REVISION) === undefined) return stored;
    return name === OPERATOR ? OPERATOR_PERMISSIONS : NO_PERMISSIONS;
  }

  get isOpenDespiteOthers(): boolean {
    const user = this.#peek(DEFAULT_USER);
    return user?.enabled === true && user.nopass && this.list(2).length > 1;
  }

  /** Whether clients that have not signed in may do everything, although there are users. */
  get isDefaultUnlimited(): boolean {
    const found = this.#decode(DEFAULT_USER);
    if (found === undefined) return false;
    const { permissions, user } = found;
    return user.enabled && user.nopass && permissions.mayRunEverything && !permissions.dependsOnArguments;
  }

  /**
   * Returns the value of the counter of user changes (`revision`) at which this user last lost a password, a token or a key; 0 if
   * that never happened.
   */
  revokedAt(name: string): number {
    const record = this.#batch.peek(REVOKED + utf8(name));
    return record === undefined ? 0 : new Unpacker(record).varint();
  }

  /**
   * Records that this user loses a password, a token or a key in the next revision of the users. Call it before the changed user
   * is written, because that write begins the next revision.
   */
  revoke(name: ByteString): void {
    this.#batch.put(REVOKED + name, varint(this.revision + 1));
  }

  /**
   * Increments the counter of user changes, which makes servers read the users again. Call it after a change that affects users
   * but is stored outside of their records. Does nothing in a cluster without users.
   */
  touch(): void {
    if (this.revision > 0) this.#changed();
  }

  idOf(name: string): number | undefined {
    return this.#peek(name)?.id;
  }

  /** Returns the value of `revision` after the last change of a user. For an unknown user, it is the current value. */
  changedAt(name: string): number {
    const record = this.#batch.peek(NAMES + utf8(name));
    return record === undefined ? this.revision : new Unpacker(record).varint();
  }

  stepsMax(name: string): number {
    return this.#peek(name)?.stepsMax ?? 0;
  }

  tenantOf(name: string): number {
    return this.#peek(name)?.tenant ?? 0;
  }

  #peek(name: string): StoredUser | undefined {
    return this.#decode(name)?.user;
  }

  #decode(name: string): Decoded | undefined {
    const known = this.#decoded.get(name);
    const key = known?.key ?? NAMES + utf8(name);
    const record = this.#batch.peek(key);
    if (record === undefined) return undefined;
    if (known?.record === record) return known;
    const user = unpackUser(copyOf(name), record);
    const decoded = { key, record, user, permissions: new Permissions(user) };
    this.#decoded.set(user.name, decoded, user);
    return decoded;
  }

  /** Up to `limit` users, in order of name. */
  list(limit: number): readonly StoredUser[] {
    const page = this.#batch.range({ from: NAMES, to: NAMES_END, limit });
    return page.map(([key, record]) => unpackUser(key.slice(NAMES.length), record));
  }

  names(limit: number): readonly ByteString[] {
    return this.#batch.range({ from: NAMES, to: NAMES_END, limit }).map(([key]) => key.slice(NAMES.length));
  }

  /** The user with this token hash. */
  ownerOf(tokenHash: ByteString): ByteString | undefined {
    return this.#batch.get(TOKENS + tokenHash);
  }

  write(user: StoredUser): void {
    const before = this.#peek(user.name);
    this.#addMemory(memoryOf(user) - (before === undefined ? 0 : memoryOf(before)));
    if (before !== undefined && hasLostSecret(before, user)) this.revoke(user.name);
    this.#forgetTokens(user.name);
    for (const hash of user.tokens) this.#batch.put(TOKENS + hash, user.name);
    this.#batch.put(NAMES + user.name, varint(this.revision + 1) + packUser(user));
    this.#changed();
  }

  remove(name: ByteString): void {
    this.#addMemory(-memoryOf(this.#peek(name)));
    this.#forgetTokens(name);
    this.#batch.delete(NAMES + name);
    if (this.revokedAt(name) > 0) this.#batch.delete(REVOKED + name);
    this.#changed();
  }

  #addMemory(bytes: number): void {
    if (bytes === 0) return;
    const total = new Unpacker(this.#batch.peek(MEMORY) ?? varint(0)).varint() + bytes;
    if (total > USERS_BYTES_MAX) throw accessErrors.usersTooLarge(USERS_BYTES_MAX);
    this.#batch.put(MEMORY, varint(total));
  }

  #forgetTokens(name: ByteString): void {
    for (const hash of this.read(name)?.tokens ?? []) this.#batch.delete(TOKENS + hash);
  }

  #changed(): void {
    this.#batch.put(REVISION, varint(this.revision + 1));
  }
}

function hasLostSecret(before: User, after: User): boolean {
  if (before.tokens.some((hash) => !after.tokens.includes(hash))) return true;
  return !after.nopass && (before.nopass || before.passwords.some((hash) => !after.passwords.includes(hash)));
}

function packUser(user: StoredUser): ByteString {
  const { enabled, passwords, tokens, stepsMax, id, nopass, selectors, tenant } = user;
  const lists = [passwords, tokens].map(packList).join("");
  const record = varint(enabled ? 1 : 0) + lists + varint(stepsMax) + varint(id);
  return record + varint(nopass ? 1 : 0) + varint(tenant) + selectors.map(rulesOf).map(packList).join("");
}

function unpackUser(name: ByteString, record: ByteString): StoredUser {
  const from = new Unpacker(record);
  // Only `changedAt` needs the first number.
  from.varint();
  const enabled = from.varint() === 1;
  const passwords = from.list();
  const tokens = from.list();
  const user = { name, enabled, passwords, tokens, stepsMax: from.varint(), id: from.varint() };
  const nopass = from.varint() === 1;
  const tenant = from.varint();
  const selectors = [];
  while (!from.done) selectors.push(selectorOf(from.list()));
  return { ...user, nopass, tenant, selectors };
}
