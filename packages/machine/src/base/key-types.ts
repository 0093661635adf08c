// The types of keys.

/** The types of keys, as TYPE returns them. The index of a type is its code in records, so new types are added at the end. */
export const KEY_TYPES = [
  "string",
  "list",
  "hash",
  "set",
  "zset",
  "lock",
  "election",
  "semaphore",
  "rate",
  "stream",
  "ReJSON-RL",
] as const;
export type KeyType = (typeof KEY_TYPES)[number];
