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
  /** The principal that has stored the work. */
  readonly name: string;
  /** Of the user; `NO_USER` if no user had the name. */
  readonly id: number;
  /** For `SYSTEM`: the cluster had users. Otherwise: no member could have stored the work in this name without the user's key. */
  readonly isProven: boolean;
}

/** A user `default` with this id has existed since the cluster has users. */
const FIRST_USER = 1;

export const packOwner = ({ name, id, isProven }: Owner): ByteString =>
  sized(utf8(userNameOf(name))) + varint(2 * id + Number(isProven));

export function unpackOwner(from: Unpacker): Owner {
  const [name, number] = [principalOf(textOf(from.sized()) ?? ""), from.varint()];
  return { name, id: Math.floor(number / 2), isProven: number % 2 === 1 };
}

/** No method costs steps. */
export class Owners {
  readonly #users: Users;
  readonly #guard: Guard;

  constructor(users: Users, guard: Guard) {
    this.#users = users;
    this.#guard = guard;
  }

  /** The owner of work that this user stores now. */
  of(name: string): Owner {
    if (name === SYSTEM) return { name, id: NO_USER, isProven: this.#users.revision > 0 };
    return { name, id: this.idOf(name), isProven: this.#guard.hasKeys(name) };
  }

  idOf(name: string): number {
    return this.#users.idOf(name) ?? NO_USER;
  }

  /** Whether the present user of this name is the owner. */
  is({ id, name }: Pick<Owner, "id" | "name">, user: string): boolean {
    return name === user && (name === SYSTEM || id === this.idOf(name));
  }

  /** The user whose permissions the stored work has now; `DROPPED` if it has none. */
  userOf(owner: Owner): string {
    const { isProven, name } = owner;
    // A member could store work without a user in an open cluster, and for a password user that has a key now.
    if (this.#guard.isOn && (name === SYSTEM || (!isProven && this.#guard.hasKeys(name)))) return DROPPED;
    if (name !== SYSTEM) return this.is(owner, name) ? name : DROPPED;
    if (isProven || this.#users.revision === 0) return name;
    // The work came from an anonymous client, and such a client is now the user `default`, or cannot sign in.
    return this.continuesOpenCluster(DEFAULT_USER) ? DEFAULT_USER : DROPPED;
  }

  /** Whether the clients of the cluster without users have become this user. */
  continuesOpenCluster(user: string): boolean {
    return user === DEFAULT_USER && this.idOf(user) === FIRST_USER;
  }
}
