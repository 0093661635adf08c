// The commands of JSON documents. Paths begin with `$`.
import { type Command, read, type Word, write } from "../base/command.ts";
import { done, float, integer, list, orNull, text } from "../base/reply.ts";

export interface DocumentCommands {
  /** Null if the key is missing. The type is not checked. */
  get<T>(key: Word): Command<T | null>;
  /** The values that a path selects; null if the key is missing. */
  select<T>(key: Word, path: string): Command<T[] | null>;
  /** Stores any value that `JSON.stringify` accepts. Returns false if the path or the condition selects nothing. */
  set(
    key: Word,
    value: unknown,
    options?: { readonly path?: string; readonly only?: "new" | "existing" },
  ): Command<boolean>;
  /** Merges as RFC 7396 describes: null removes a member. */
  merge(key: Word, patch: unknown, path?: string): Command<boolean>;
  /** Returns the number of removed values. */
  delete(key: Word, path?: string): Command<number>;
  /** Returns the new numbers, and null for each value of another type. */
  increment(key: Word, path: string, by?: number): Command<(number | null)[]>;
  /** Returns the new lengths of the arrays, and null for each value of another type. */
  append(key: Word, path: string, ...values: readonly unknown[]): Command<(number | null)[]>;
}

const parsed = <T>() => orNull((reply) => JSON.parse(text(reply)) as T);
const CONDITIONS = { new: "NX", existing: "XX" } as const;

// `write` refuses undefined, which has no JSON.
export const documentCmd: DocumentCommands = {
  get: <T>(key: Word) => read(parsed<T>(), "JSON.GET", key),
  select: <T>(key: Word, path: string) => read(parsed<T[]>(), "JSON.GET", key, path),
  set: (key, value, { path = "$", only } = {}) =>
    write(done, "JSON.SET", key, path, JSON.stringify(value), ...(only ? [CONDITIONS[only]] : [])),
  merge: (key, patch, path = "$") => write(done, "JSON.MERGE", key, path, JSON.stringify(patch)),
  delete: (key, path = "$") => write(integer, "JSON.DEL", key, path),
  increment: (key, path, by = 1) => write(list(orNull(float)), "JSON.NUMINCRBY", key, path, by),
  append: (key, path, ...values) =>
    write(list(orNull(integer)), "JSON.ARRAPPEND", key, path, ...values.map((value) => JSON.stringify(value))),
};
