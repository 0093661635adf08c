// Keeps decoded users by name. A user with many rules takes 100 kB, so the number of users alone does not bound the memory.
//
// No budget counts a miss, which can take a millisecond. So all users of a cluster must fit into the cache together.
import { ByteMap } from "../base/byte-map.ts";
import type { User } from "./user.ts";

/** The limit for `memoryOf` of all users together. */
export const USERS_BYTES_MAX: number = 4 * 1024 * 1024;
/** The size of the cache, which has room for outdated entries. Otherwise each change of a user could empty it. */
const BYTES_MAX = 1.25 * USERS_BYTES_MAX;
const USER_BYTES = 1024;
/** The memory of a rule besides its bytes: its string, and the object of its compiled form. */
const RULE_BYTES = 192;

export function memoryOf(user: User | undefined): number {
  const rules = user?.selectors.flatMap(({ channels, commands, keys }) => [...commands, ...keys, ...channels]) ?? [];
  return rules.reduce((bytes, rule) => bytes + RULE_BYTES + 2 * rule.length, USER_BYTES);
}

/** A map that drops all its entries when it is full. */
export class UserCache<Value> {
  readonly #values = new ByteMap<Value>();
  #bytes = 0;

  get(name: string): Value | undefined {
    return this.#values.get(name);
  }

  has(name: string): boolean {
    return this.#values.has(name);
  }

  /** Adds an entry. Its size is that of `user`, because the value keeps the user in memory. */
  set(name: string, value: Value, user: User | undefined): void {
    const bytes = memoryOf(user);
    if (this.#bytes + bytes > BYTES_MAX) this.clear();
    this.#bytes += bytes;
    this.#values.set(name, value);
  }

  clear(): void {
    this.#values.clear();
    this.#bytes = 0;
  }
}
