// The commands of JSON documents. Paths begin with `$`.
import { type Command, read, type Word, write } from "../base/command.ts";
import { done, float, integer, list, orNull, text } from "../base/reply.ts";

/** The functions that build commands for JSON documents, without sending them. */
export interface DocumentCommands {
  /** Returns the whole JSON document at a key, or null if the key is missing. The result is not checked against the type `T`. */
  get<T>(key: Word): Command<T | null>;
  /** The values that a path selects; null if the key is missing. */
  select<T>(key: Word, path: string): Command<T[] | null>;
  /**
   * Stores a value in a JSON document, at `options.path` or as the whole document. It takes any value that `JSON.stringify`
   * accepts. Returns false if nothing was stored, because the path selects nothing or the condition `only` does not hold.
   */
  set(
    key: Word,
    value: unknown,
    options?: { readonly path?: string; readonly only?: "new" | "existing" },
  ): Command<boolean>;
  /**
   * Merges a patch into a JSON document, as RFC 7396 describes. If a property has the value null in the patch, that property is
   * removed from the document.
   */
  merge(key: Word, patch: unknown, path?: string): Command<boolean>;
  /** Removes the values that a path selects, by default the whole document. Returns the number of removed values. */
  delete(key: Word, path?: string): Command<number>;
  /**
   * Adds `by` (default: 1) to the numbers that a path selects. Returns the new numbers, and null for each value of another type.
   */
  increment(key: Word, path: string, by?: number): Command<(number | null)[]>;
  /**
   * Appends values to the arrays that a path selects. Returns the new lengths of the arrays, and null for each value of another
   * type.
   */
  append(key: Word, path: string, ...values: readonly unknown[]): Command<(number | null)[]>;
}

const parsed = <T>() => orNull((reply) => JSON.parse(text(reply)) as T);
const CONDITIONS = { new: "NX", existing: "XX" } as const;

// `write` refuses undefined, which has no JSON.
/** Builds commands for JSON documents, for pipelines and transactions. To send a single command, use `documentsOf`. */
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
