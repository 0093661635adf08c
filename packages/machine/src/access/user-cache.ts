// Keeps decoded users by name. A user with many rules takes 100 kB, so the number of users alone does not bound the memory.
//
// No budget counts a miss, which can take a millisecond. So all users of a cluster must fit into the cache together.
import { ByteMap } from "../base/byte-map.ts";
import type { User } from "./user.ts";

/** The maximum memory of all users together, as `memoryOf` estimates it. */
export const USERS_BYTES_MAX: number = 4 * 1024 * 1024;
/**
 * The size limit of the cache of decoded users, which is emptied when it reaches this limit. The limit is higher than the maximum
 * size of all users together, because the old entry of a changed user still counts towards it. Without that extra room, each
 * change of a user could empty the cache.
 */
const BYTES_MAX = 1.25 * USERS_BYTES_MAX;
const USER_BYTES = 1024;
/** The memory of one permission rule, not counting its text: the string's overhead, and the object of its compiled form. */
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

  /**
   * Adds an entry to the cache. `user` is the user that `value` keeps in memory, and the estimated size of that user counts as
   * the size of the entry.
   */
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
