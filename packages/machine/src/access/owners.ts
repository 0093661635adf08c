// The owners of stored work: timers, votes, sessions, feeds and the deadlines of modules. A name is only a label. The id of a user
// is never reused, so a later user of the same name inherits nothing.
import { NO_USER } from "../accounts/usage.ts";
import { type ByteString, textOf, utf8 } from "../base/byte-string.ts";
import { sized, type Unpacker, varint } from "../base/packing.ts";
import type { Guard } from "./guard.ts";
import { DROPPED, principalOf, SYSTEM, userNameOf } from "./principals.ts";
import { DEFAULT_USER } from "./user-rules.ts";
import type { Users } from "./users.ts";

export interface Owner {
  /** The name of the principal that has created the timer, vote, session or other stored work. */
  readonly name: string;
  /** The id of the user named `name` at the time when the work was stored; `NO_USER` if no user had that name. */
  readonly id: number;
  /**
   * Whether it is proven that this owner has created the stored work, such as a timer. If the owner is a user, this is true if
   * the user had a signing key, so that no member could create the work in the user's name. If the owner is the principal
   * `SYSTEM`, it is true if the cluster had users, so that the work cannot have come from an anonymous client.
   */
  readonly isProven: boolean;
}

/**
 * The id of the first user that is created in a cluster. If the user named `default` has this id, it is that first user, and was
 * not dropped and created again since.
 */
const FIRST_USER = 1;

export const packOwner = ({ name, id, isProven }: Owner): ByteString =>
  sized(utf8(userNameOf(name))) + varint(2 * id + Number(isProven));

export function unpackOwner(from: Unpacker): Owner {
  const name = principalOf(textOf(from.sized()) ?? "");
  const number = from.varint();
  return { name, id: Math.floor(number / 2), isProven: number % 2 === 1 };
}

/**
 * Determines who owns stored work, such as a timer, a vote or a session, and with which user's permissions that work runs now. No
 * method costs steps.
 */
export class Owners {
  readonly #users: Users;
  readonly #guard: Guard;

  constructor(users: Users, guard: Guard) {
    this.#users = users;
    this.#guard = guard;
  }

  /** Returns the `Owner` to store with an object that the user `name` creates now, such as a timer. */
  of(name: string): Owner {
    if (name === SYSTEM) return { name, id: NO_USER, isProven: this.#users.revision > 0 };
    return { name, id: this.idOf(name), isProven: this.#guard.hasKeys(name) };
  }

  idOf(name: string): number {
    return this.#users.idOf(name) ?? NO_USER;
  }

  /** Whether the current user with the name `user` is the owner, and not merely a later user of the same name. */
  is({ id, name }: Pick<Owner, "id" | "name">, user: string): boolean {
    return name === user && (name === SYSTEM || id === this.idOf(name));
  }

  /**
   * Returns the principal with whose permissions this owner's stored work, such as a timer, runs now. Returns `DROPPED`, which
   * has no permissions, if the owner no longer exists or can no longer be trusted. For example, signed-command mode does not
   * trust work that was stored before its user had a signing key, because a member could have forged it.
   */
  userOf(owner: Owner): string {
    const { isProven, name } = owner;
    // A member could store work without a user in an open cluster, and for a password user that has a key now.
    if (this.#guard.isOn && (name === SYSTEM || (!isProven && this.#guard.hasKeys(name)))) return DROPPED;
    if (name !== SYSTEM) return this.is(owner, name) ? name : DROPPED;
    if (isProven || this.#users.revision === 0) return name;
    // The work came from an anonymous client, and such a client is now the user `default`, or cannot sign in.
    return this.continuesOpenCluster(DEFAULT_USER) ? DEFAULT_USER : DROPPED;
  }

  /**
   * Whether this user inherits the stored work, such as timers, that anonymous clients created while the cluster had no users.
   * Only the cluster's first user does, and only if it is named `default`.
   */
  continuesOpenCluster(user: string): boolean {
    return user === DEFAULT_USER && this.idOf(user) === FIRST_USER;
  }
}
