// Hashes: one key with several fields.
import { type Command, read, type Word, write } from "../base/command.ts";
import { flag, float, integer, list, record, text, tuple } from "../base/reply.ts";
import { type Entries, Family, flat, type ScanOptions, scanWords } from "./family.ts";

/** One page of the fields of a hash. `cursor` continues the scan, and is `"0"` after the last page. */
export interface FieldPage<V> {
  readonly cursor: string;
  readonly fields: Record<string, V>;
}

const counted = (fields: readonly Word[]): readonly Word[] => ["FIELDS", fields.length, ...fields];

/** The commands for hashes, which map fields to values. */
export class HashCommands<V> extends Family<V> {
  /** Returns the value of a field, or null if the field is missing. */
  hget(key: Word, field: Word): Command<V | null> {
    return read(this.maybe, "HGET", key, field);
  }

  /** Sets fields: `hset("user:1", { name: "Ada", age: 36 })`. Returns the number of new fields. */
  hset(key: Word, fields: Entries<Word>): Command<number> {
    return write(integer, "HSET", key, ...flat(fields));
  }

  /** Sets a field if it is missing. Returns whether it was set. */
  hsetnx(key: Word, field: Word, value: Word): Command<boolean> {
    return write(flag, "HSETNX", key, field, value);
  }

  /** Removes fields. Returns the number of removed fields. */
  hdel(key: Word, ...fields: Word[]): Command<number> {
    return write(integer, "HDEL", key, ...fields);
  }

  hexists(key: Word, field: Word): Command<boolean> {
    return read(flag, "HEXISTS", key, field);
  }

  /** Returns all fields of a hash with their values. The result is empty if the key is missing. */
  hgetall(key: Word): Command<Record<string, V>> {
    return read(record(this.value), "HGETALL", key);
  }

  /** The values in the order of the arguments; null for missing fields. */
  hmget(key: Word, ...fields: Word[]): Command<(V | null)[]> {
    return read(list(this.maybe), "HMGET", key, ...fields);
  }

  hkeys(key: Word): Command<string[]> {
    return read(list(text), "HKEYS", key);
  }

  hvals(key: Word): Command<V[]> {
    return read(list(this.value), "HVALS", key);
  }

  hlen(key: Word): Command<number> {
    return read(integer, "HLEN", key);
  }

  /** Adds to a field; a missing one counts as 0. Returns the sum. */
  hincrby(key: Word, field: Word, amount: number | bigint): Command<number> {
    return write(integer, "HINCRBY", key, field, amount);
  }

  /** Like `hincrby`, for numbers with a fraction. */
  hincrbyfloat(key: Word, field: Word, amount: number): Command<number> {
    return write(float, "HINCRBYFLOAT", key, field, amount);
  }

  /**
   * Sets the time to live of fields in seconds. Returns a code for each field: 1 if the time was set, 2 if the field was removed
   * immediately, or -2 if the field is missing.
   */
  hexpire(key: Word, seconds: number, ...fields: Word[]): Command<number[]> {
    return write(list(integer), "HEXPIRE", key, seconds, ...counted(fields));
  }

  /** Sets the time to live of fields like `hexpire`, but in milliseconds. */
  hpexpire(key: Word, ms: number, ...fields: Word[]): Command<number[]> {
    return write(list(integer), "HPEXPIRE", key, ms, ...counted(fields));
  }

  /**
   * Removes the time to live of fields. Returns a code for each field: 1 if the time was removed, -1 if the field had none, or -2
   * if the field is missing.
   */
  hpersist(key: Word, ...fields: Word[]): Command<number[]> {
    return write(list(integer), "HPERSIST", key, ...counted(fields));
  }

  /** The estimated time to live of each field in seconds; -1 if there is none, -2 if the field is missing. */
  httl(key: Word, ...fields: Word[]): Command<number[]> {
    return read(list(integer), "HTTL", key, ...counted(fields));
  }

  /** Returns the estimated time to live of each field like `httl`, but in milliseconds. */
  hpttl(key: Word, ...fields: Word[]): Command<number[]> {
    return read(list(integer), "HPTTL", key, ...counted(fields));
  }

  /** One page of the fields. The first cursor is `"0"`. */
  hscan(key: Word, cursor: Word = "0", options: ScanOptions = {}): Command<FieldPage<V>> {
    const decode = record(this.value);
    return read(
      (reply) => {
        const [next, fields] = tuple(reply, 2);
        return { cursor: text(next!), fields: decode(fields!) };
      },
      "HSCAN",
      key,
      cursor,
      ...scanWords(options),
    );
  }
}
