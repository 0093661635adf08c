// The state of a module: JSON values with text keys, ordered by their UTF-8 bytes. Modules cannot access each other's
// state. Values are stored as canonical JSON, so that equal values are equal bytes on all replicas, and reads return
// copies.
import { invariant } from "@quorate/core";
import { afterPrefix, type ByteString, textOf, utf8 } from "../base/byte-string.ts";
import { errors } from "../base/errors.ts";
import type { HostRecords } from "../run/host.ts";

/** The error that a module's command throws to answer with an error reply. All changes of the command are undone. */
export class Refusal extends Error {
  override readonly name: string = "Refusal";
  readonly code: string;

  /** Creates the error with which a module refuses a command. `code` is the first word of the error reply, in capitals. */
  constructor(message: string, code = "REFUSED") {
    super(message);
    this.code = code;
  }
}

/** The values that a command can return and store. */
export type Json = null | boolean | number | string | readonly Json[] | { readonly [name: string]: Json };

/** The range of keys that `ModuleState.entries` returns. Default: all keys, up to `limit`. */
export interface EntriesOptions {
  readonly prefix?: string;
  /** The key after which the listing starts, in the direction of the iteration. The key itself is excluded. */
  readonly after?: string;
  readonly reverse?: boolean;
  /** The maximum number of entries to return. Default: 1,000. */
  readonly limit?: number;
}

/**
 * The replicated state of one module: JSON values with text keys of at most 1,024 bytes. Other modules and the commands of Redis
 * cannot reach it.
 */
export interface ModuleState {
  /** Returns a copy of the value, or undefined if the key is missing. The value is not checked against the type `T`. */
  get<T extends Json = Json>(key: string): T | undefined;
  /** Stores a copy of the value. Throws in a read-only command. */
  set(key: string, value: Json): void;
  /** Removes a key. Returns false if it is missing. Throws in a read-only command. */
  delete(key: string): boolean;
  /** Returns keys with their values, in the order of the keys' UTF-8 bytes. */
  entries<T extends Json = Json>(options?: EntriesOptions): [string, T][];
}

const KEY_BYTES_MAX = 1024;
const DEPTH_MAX = 64;

export class StateInRecords implements ModuleState {
  readonly #records: HostRecords;
  readonly #writable: boolean;

  constructor(records: HostRecords, writable: boolean) {
    this.#records = records;
    this.#writable = writable;
  }

  get<T extends Json = Json>(key: string): T | undefined {
    const record = this.#records.get(this.#key(key));
    return record === undefined ? undefined : (parse(record) as T);
  }

  set(key: string, value: Json): void {
    this.#checkWritable();
    checkDepth(value);
    this.#records.put(this.#key(key), canonicalJson(value));
  }

  delete(key: string): boolean {
    this.#checkWritable();
    const position = this.#key(key);
    if (this.#records.get(position) === undefined) return false;
    this.#records.delete(position);
    return true;
  }

  entries<T extends Json = Json>({
    prefix = "",
    after,
    reverse = false,
    limit = 1000,
  }: EntriesOptions = {}): [string, T][] {
    const start = utf8(prefix);
    const cursor = after === undefined ? undefined : this.#key(after);
    const from = cursor !== undefined && !reverse && cursor >= start ? `${cursor}\0` : start;
    const end = afterPrefix(start);
    const to = cursor !== undefined && reverse && (end === undefined || cursor < end) ? cursor : end;
    return this.#records.range({ from, to, reverse, limit }).map(([key, record]) => [textOf(key)!, parse(record) as T]);
  }

  #key(key: string): ByteString {
    const bytes = utf8(key);
    if (bytes.length > KEY_BYTES_MAX) throw errors.stateKeyTooLong(KEY_BYTES_MAX);
    return bytes;
  }

  #checkWritable(): void {
    if (!this.#writable) throw errors.stateReadonly();
  }
}

/**
 * Throws if a JSON value is nested too deeply. The limit is needed because reading a value is recursive, and the stack would
 * overflow at a different depth on each replica.
 */
export function checkDepth(value: Json, deeper: number = DEPTH_MAX): void {
  if (typeof value !== "object" || value === null) return;
  if (deeper === 0) throw errors.valueTooDeep(DEPTH_MAX);
  for (const each of Object.values(value)) checkDepth(each, deeper - 1);
}

/** Encodes a value as JSON with sorted object fields, so that equal values have equal bytes. */
function canonicalJson(value: Json): ByteString {
  const text = JSON.stringify(value, (_, each: Json) =>
    typeof each === "object" && each !== null && !Array.isArray(each)
      ? Object.fromEntries(Object.entries(each).sort(([left], [right]) => (left < right ? -1 : 1)))
      : each,
  );
  if (text === undefined) throw errors.valueNotJson();
  return utf8(text);
}

function parse(record: ByteString): Json {
  const text = textOf(record);
  invariant(text !== undefined, "a module's record is not text");
  return JSON.parse(text) as Json;
}
