// Strings and numbers.
import { type Command, read, type Word, write } from "../base/command.ts";
import { done, flag, float, integer, list, nothing } from "../base/reply.ts";
import { type Entries, Family, flat, option, when } from "./family.ts";

/** The condition under which `set` stores a value, and the expiry of the key. */
export interface SetOptions extends Lifetime {
  /** Only set a missing key. */
  readonly ifMissing?: boolean;
  /** Only set an existing key. */
  readonly ifExists?: boolean;
  /** Whether the key keeps its time to live. Without this option, setting a value removes the time to live. */
  readonly keepTtl?: boolean;
}

/** The expiry of a key, as a duration or as a point in time. */
interface Lifetime {
  /** The time to live of the key, measured in log time, the clock of the cluster. */
  readonly ttlMs?: number;
  readonly expireAt?: Date;
}

/** The commands for keys with a single value, including counters. */
export class StringCommands<V> extends Family<V> {
  /** Returns the value of a key, or null if the key is missing. */
  get(key: Word): Command<V | null> {
    return read(this.maybe, "GET", key);
  }

  /** Sets a value. Returns false if a condition of `options` prevented it. */
  set(key: Word, value: Word, options: SetOptions = {}): Command<boolean> {
    return write(done, "SET", key, value, ...setWords(options));
  }

  /** Like `set`, but returns the previous value; null if there was none. */
  getset(key: Word, value: Word, options: SetOptions = {}): Command<V | null> {
    return write(this.maybe, "SET", key, value, "GET", ...setWords(options));
  }

  /** Removes a key and returns its value. */
  getdel(key: Word): Command<V | null> {
    return write(this.maybe, "GETDEL", key);
  }

  /** Returns the value, and changes or removes the time to live. */
  getex(key: Word, options: Lifetime & { readonly persist?: boolean }): Command<V | null> {
    return write(this.maybe, "GETEX", key, ...lifetimeWords(options), ...when("PERSIST", options.persist));
  }

  /** Returns the values of several keys, with null for each key that is missing or not a string. */
  mget(...keys: Word[]): Command<(V | null)[]> {
    return read(list(this.maybe), "MGET", ...keys);
  }

  /** Sets several keys atomically. */
  mset(entries: Entries<Word>): Command<void> {
    return write(nothing, "MSET", ...flat(entries));
  }

  /** Sets several keys atomically if all are missing. Returns whether they were set. */
  msetnx(entries: Entries<Word>): Command<boolean> {
    return write(flag, "MSETNX", ...flat(entries));
  }

  /** Adds 1; a missing key counts as 0. Returns the sum. */
  incr(key: Word): Command<number> {
    return write(integer, "INCR", key);
  }

  /** Subtracts 1 from the integer at `key`, and returns the new value. */
  decr(key: Word): Command<number> {
    return write(integer, "DECR", key);
  }

  /** Adds `amount` to the integer at a key. Returns the new value. */
  incrby(key: Word, amount: number | bigint): Command<number> {
    return write(integer, "INCRBY", key, amount);
  }

  /** Subtracts `amount` from the integer at a key. Returns the new value. */
  decrby(key: Word, amount: number | bigint): Command<number> {
    return write(integer, "DECRBY", key, amount);
  }

  /** Adds a number that may have a fraction. Returns the sum. */
  incrbyfloat(key: Word, amount: number): Command<number> {
    return write(float, "INCRBYFLOAT", key, amount);
  }

  /** Appends text or bytes. Returns the length in bytes. */
  append(key: Word, value: Word): Command<number> {
    return write(integer, "APPEND", key, value);
  }

  /** The bytes from `start` to `end`, inclusive. Negative indexes count from the end. */
  getrange(key: Word, start: number, end: number): Command<V> {
    return read(this.value, "GETRANGE", key, start, end);
  }

  /** Overwrites the bytes from `offset` on. Returns the length in bytes. */
  setrange(key: Word, offset: number, value: Word): Command<number> {
    return write(integer, "SETRANGE", key, offset, value);
  }

  /** Returns the length of a value in bytes, or 0 if the key is missing. */
  strlen(key: Word): Command<number> {
    return read(integer, "STRLEN", key);
  }
}

export function setWords({ ifMissing, ifExists, keepTtl, ...lifetime }: SetOptions): Word[] {
  return [...when("NX", ifMissing), ...when("XX", ifExists), ...lifetimeWords(lifetime), ...when("KEEPTTL", keepTtl)];
}

function lifetimeWords({ ttlMs, expireAt }: Lifetime): Word[] {
  return [...option("PX", ttlMs), ...option("PXAT", expireAt?.getTime())];
}
