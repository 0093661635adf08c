// Users: credentials and permissions. All replicas have the same users after the same commit. The servers check
// passwords and tokens. The runner checks permissions.
//
// Invariants: secrets are stored as hashes only, a token belongs to one user, and if there are users, at least one of
// them can sign in and administer users.
import { ByteMap } from "../bytes/byte-map.ts";
import { type ByteString, utf8 } from "../bytes/byte-string.ts";
import { packList, Unpacker, varint } from "../bytes/packing.ts";
import type { Batch } from "../store/batch.ts";
import { endOf } from "./layout.ts";

export interface User {
  readonly name: ByteString;
  readonly enabled: boolean;
  /** Salted hashes in the format of the servers. Each of them is valid. */
  readonly passwords: readonly ByteString[];
  /** SHA-256 of each token, in hex. Tokens are long and random, so they need no salt. */
  readonly tokens: readonly ByteString[];
  /** Command categories, or `all`. */
  readonly allow: readonly ByteString[];
  /** Denied categories. They take precedence over `allow`. */
  readonly deny: readonly ByteString[];
  /** The steps that one command may use, if the cluster allows more; 0: no limit of its own. */
  readonly stepsMax: number;
}

export interface StoredUser extends User {
  /** The revision of the users just before this one was created. */
  readonly created: number;
}

export const USER_NAME: RegExp = /^[A-Za-z0-9._@-]{1,64}$/;

/** No user can have this name. */
export const DROPPED = "(dropped)";

/** Stands for every category. */
export const ALL_CATEGORIES = "all";

const NAMES = "an";
const TOKENS = "at";
const REVISION = "ar";
const NAMES_END = endOf(NAMES);

/** Whether the user may run a command of these categories: at least one is allowed and none is denied. */
export function permits({ allow, deny }: Pick<User, "allow" | "deny">, categories: readonly string[]): boolean {
  return covers(allow, categories) && !covers(deny, categories);
}

function covers(rules: readonly string[], categories: readonly string[]): boolean {
  for (const rule of rules) if (rule === ALL_CATEGORIES || categories.includes(rule)) return true;
  return false;
}

export class Users {
  readonly #batch: Batch;
  /** For `allows`, by name. An entry is valid while its record is the current one. */
  readonly #decoded = new ByteMap<{
    readonly key: ByteString;
    readonly record: ByteString;
    readonly user: StoredUser;
  }>();
  /** The last result of `stepsMax`. */
  readonly #last: { name: string | undefined; stepsMax: number } = { name: undefined, stepsMax: 0 };

  constructor(batch: Batch) {
    this.#batch = batch;
  }

  /** The number of changes of users so far. */
  get revision(): number {
    const record = this.#batch.peek(REVISION);
    return record === undefined ? 0 : new Unpacker(record).varint();
  }

  read(name: ByteString): StoredUser | undefined {
    const record = this.#batch.get(NAMES + name);
    return record === undefined ? undefined : unpackUser(name, record);
  }

  /**
   * Whether a user may run a command of these categories. Without users, all clients may. The check costs no steps, so a script
   * has the same budget with every user.
   */
  allows(name: string, categories: readonly string[]): boolean {
    const user = this.#peek(name);
    if (user === undefined) return this.#batch.peek(REVISION) === undefined;
    return user.enabled && permits(user, categories);
  }

  /**
   * The name under which a command runs that this user has stored at that revision. A later user of the same name lends the
   * command no permission.
   */
  nameSince(name: string, revision: number): string {
    return (this.#peek(name)?.created ?? -1) >= revision ? DROPPED : name;
  }

  /** Only between commands: undoing a change does not reset the remembered result. */
  stepsMax(name: string): number {
    const last = this.#last;
    if (last.name !== name) {
      last.name = name;
      last.stepsMax = this.#peek(name)?.stepsMax ?? 0;
    }
    return last.stepsMax;
  }

  #peek(name: string): StoredUser | undefined {
    let known = this.#decoded.get(name);
    const key = known?.key ?? NAMES + utf8(name);
    const record = this.#batch.peek(key);
    if (record === undefined) return undefined;
    if (known?.record !== record) this.#decoded.set(name, (known = { key, record, user: unpackUser(name, record) }));
    return known.user;
  }

  /** Up to `limit` users, in order of name. */
  list(limit: number): readonly StoredUser[] {
    const page = this.#batch.range({ from: NAMES, to: NAMES_END, limit });
    return page.map(([key, record]) => unpackUser(key.slice(NAMES.length), record));
  }

  /** The user with this token hash. */
  ownerOf(tokenHash: ByteString): ByteString | undefined {
    return this.#batch.get(TOKENS + tokenHash);
  }

  write(user: StoredUser): void {
    this.#forgetTokens(user.name);
    for (const hash of user.tokens) this.#batch.put(TOKENS + hash, user.name);
    this.#batch.put(NAMES + user.name, packUser(user));
    this.#changed();
  }

  remove(name: ByteString): void {
    this.#forgetTokens(name);
    this.#batch.delete(NAMES + name);
    this.#decoded.delete(name);
    this.#changed();
  }

  #forgetTokens(name: ByteString): void {
    for (const hash of this.read(name)?.tokens ?? []) this.#batch.delete(TOKENS + hash);
  }

  #changed(): void {
    this.#last.name = undefined;
    this.#batch.put(REVISION, varint(this.revision + 1));
  }
}

function packUser({ enabled, passwords, tokens, allow, deny, stepsMax, created }: StoredUser): ByteString {
  const lists = [passwords, tokens, allow, deny].map(packList).join("");
  return varint(enabled ? 1 : 0) + lists + varint(stepsMax) + varint(created);
}

function unpackUser(name: ByteString, record: ByteString): StoredUser {
  const from = new Unpacker(record);
  const enabled = from.varint() === 1;
  return {
    name,
    enabled,
    passwords: from.list(),
    tokens: from.list(),
    allow: from.list(),
    deny: from.list(),
    stepsMax: from.varint(),
    created: from.varint(),
  };
}
