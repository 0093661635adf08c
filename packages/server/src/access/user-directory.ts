// The users in this replica's state. Users are cached until the state counts another change of users, so that a permission
// check needs no query.
import type { SignInStamp } from "@quorate/core";
import { bytesOf, Permissions, type Reply, selectorOf, type User, UserCache, utf8 } from "@quorate/machine";
import type { ReplicaApi } from "../replica-api.ts";
import { costOf, decoyOf } from "./secrets.ts";

const NAME_CHARACTERS_MAX = 64;

export interface KnownUser extends User {
  readonly permissions: Permissions;
  readonly tenantName: string | undefined;
  /** The step quota of the user's tenant; 0 if there is none. */
  readonly tenantSteps: number;
  /** An id that distinguishes this user from earlier and later users of the same name. */
  readonly id: number | undefined;
  readonly keys: readonly string[];
  readonly isBoundHere: boolean;
}

export class UserDirectory {
  readonly #replica: ReplicaApi;
  /** The users by name. An unknown name is cached too, so that a repeated attempt needs no query. */
  readonly #users = new UserCache<KnownUser | undefined>();
  #revisionIndex = -1;
  #revision: number | undefined;
  #hashCounts: { readonly revision: number | undefined; readonly counts: ReadonlyMap<string, number> } | undefined;

  constructor(replica: ReplicaApi) {
    this.#replica = replica;
  }

  /**
   * The number of times that any user was created, changed or removed. It is 0 if there were never any users, and undefined while
   * this replica does not know its users.
   */
  get revision(): number | undefined {
    const { appliedIndex } = this.#replica;
    // At commit 0, the state may be the empty one that has replaced a corrupt one.
    if (appliedIndex !== this.#revisionIndex || appliedIndex === 0 || this.#revision === undefined) {
      const revision = this.#replica.usersRevision;
      if (revision !== this.#revision) this.#users.clear();
      this.#revision = revision;
      this.#revisionIndex = appliedIndex;
    }
    return this.#revision;
  }

  /**
   * Returns the user with this name, even if the user is disabled. Returns undefined if there is no such user, or if the replica
   * cannot tell from its state yet which users exist.
   */
  find(name: string): KnownUser | undefined {
    if (this.revision === undefined || name.length > NAME_CHARACTERS_MAX) return undefined;
    if (!this.#users.has(name)) {
      const user = this.#read(name);
      this.#users.set(name, user, user);
    }
    return this.#users.get(name);
  }

  /** For each set of scrypt parameters, the largest number of password hashes with those parameters that any one user has. */
  get hashCounts(): ReadonlyMap<string, number> {
    const { revision } = this;
    if (this.#hashCounts === undefined || this.#hashCounts.revision !== revision) {
      const reply = this.#query("USER.LIST");
      const names = reply?.kind === "array" ? reply.items.map(textIn) : [];
      const counts = maxCounts(names.map((name) => countByCost(validHashes(this.find(name)))));
      this.#hashCounts = { revision, counts };
    }
    return this.#hashCounts.counts;
  }

  /**
   * Whether a change of a user from `before` to `after` signs out the user's clients. It does if the user was deleted and created
   * again, has lost a signing key, or, in Byzantine mode, is no longer bound to this replica.
   */
  endsSignIns(before: KnownUser, after: KnownUser): boolean {
    if (before.id !== after.id || before.keys.some((key) => !after.keys.includes(key))) return true;
    return before.isBoundHere && !after.isBoundHere && this.#replica.epoch.fault.byzantine > 0;
  }

  holds({ stamp, user }: { readonly user: string; readonly stamp: SignInStamp | undefined }): boolean {
    return stamp === undefined || this.#replica.holdsSignIn(user, stamp);
  }

  /** The user whose token has this hash. */
  ownerOf(tokenHash: string): User | undefined {
    const reply = this.#query("USER.OF", tokenHash);
    return reply?.kind === "bulk" ? this.find(reply.value) : undefined;
  }

  /** Returns a tenant's connection quota. */
  connectionsMax(tenant: string): number {
    return integerIn(fieldsIn(this.#query("TENANT.GET", tenant))?.get("connections-max"));
  }

  #read(name: string): KnownUser | undefined {
    const fields = fieldsIn(this.#query("USER.GET", name));
    if (fields === undefined) return undefined;
    const rules = fields.get("rules");
    const tenantName = textIn(fields.get("tenant")) || undefined;
    const tenantFields = tenantName === undefined ? undefined : fieldsIn(this.#query("TENANT.GET", tenantName));
    const tenant = integerIn(tenantFields?.get("database"));
    if (tenantName !== undefined && tenant === 0) return undefined;
    const user: User = {
      name,
      enabled: textIn(fields.get("state")) === "on",
      passwords: textsIn(fields.get("passwords")),
      tokens: textsIn(fields.get("tokens")),
      stepsMax: integerIn(fields.get("steps")),
      nopass: integerIn(fields.get("nopass")) === 1,
      selectors: rules?.kind === "array" ? rules.items.map(textsIn).map(selectorOf) : [],
      tenant,
    };
    const replica = this.#replica;
    return {
      ...user,
      permissions: new Permissions(user),
      tenantName,
      tenantSteps: integerIn(tenantFields?.get("steps-max")),
      id: replica.userId(name),
      keys: textsIn(fields.get("keys")),
      isBoundHere: textsIn(fields.get("members")).includes(replica.name),
    };
  }

  #query(...words: readonly string[]): Reply | undefined {
    const outcome = this.#replica.readStale(words.map((word) => bytesOf(utf8(word))));
    return outcome.kind === "reply" && outcome.reply.kind !== "error" ? outcome.reply : undefined;
  }
}

function validHashes(user: User | undefined): readonly string[] {
  return user?.enabled === true ? user.passwords : [];
}

/**
 * Returns the hashes against which a password of this user is checked: the user's own hashes, padded with dummy hashes. The
 * padding makes the check take the same time for every name, whether or not the user exists and however many passwords the user
 * has.
 */
export function hashesToCheck(user: User | undefined, hashCounts: ReadonlyMap<string, number>): readonly string[] {
  const own = validHashes(user);
  const counts = countByCost(own);
  const decoys = [...hashCounts].flatMap(([cost, count]) =>
    Array<string>(Math.max(0, count - (counts.get(cost) ?? 0))).fill(decoyOf(cost)),
  );
  return [...own, ...decoys];
}

function countByCost(hashes: readonly string[]): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  for (const hash of hashes) {
    const cost = costOf(hash);
    if (cost !== undefined) counts.set(cost, (counts.get(cost) ?? 0) + 1);
  }
  return counts;
}

function maxCounts(all: readonly ReadonlyMap<string, number>[]): ReadonlyMap<string, number> {
  const max = new Map<string, number>();
  for (const counts of all) for (const [cost, count] of counts) max.set(cost, Math.max(count, max.get(cost) ?? 0));
  return max;
}

function fieldsIn(reply: Reply | undefined): ReadonlyMap<string, Reply> | undefined {
  return reply?.kind === "map" ? new Map(reply.entries.map(([field, value]) => [textIn(field), value])) : undefined;
}

const textsIn = (reply: Reply | undefined): readonly string[] =>
  reply?.kind === "array" ? reply.items.map(textIn) : [];
const integerIn = (reply: Reply | undefined): number => (reply?.kind === "integer" ? Number(reply.value) : 0);

function textIn(reply: Reply | undefined): string {
  return reply?.kind === "bulk" ? reply.value : "";
}
