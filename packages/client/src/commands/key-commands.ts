// Commands for keys of any type.
import { type Command, read, type Word, write } from "../base/command.ts";
import { flag, integer, list, nothing, orNull, text, tuple } from "../base/reply.ts";
import { Family, option, type ScanOptions, scanWords, when } from "./family.ts";

/** One page of the keys of a scan. `cursor` continues the scan, and is `"0"` after the last page. */
export interface KeyPage {
  readonly cursor: string;
  readonly keys: string[];
}

/** The commands for keys of any type, such as removal and expiry. */
export class KeyCommands<V> extends Family<V> {
  /** Removes keys. Returns the number of removed keys. */
  del(...keys: Word[]): Command<number> {
    return write(integer, "DEL", ...keys);
  }

  /** Returns how many of the keys exist. A key that is given several times counts each time. */
  exists(...keys: Word[]): Command<number> {
    return read(integer, "EXISTS", ...keys);
  }

  /**
   * Returns the type of a key: `string`, `list`, `hash`, `set`, `zset`, one of Quorate's own types, or `none` if the key is
   * missing.
   */
  type(key: Word): Command<string> {
    return read(text, "TYPE", key);
  }

  /** Returns the revision of the key's last change, or 0 if the key is missing. */
  revision(key: Word): Command<number> {
    return read(integer, "REVISION", key);
  }

  /** Sets the time to live in seconds of log time. Returns false if the key is missing. */
  expire(key: Word, seconds: number): Command<boolean> {
    return write(flag, "EXPIRE", key, seconds);
  }

  /** Sets the time to live in milliseconds of log time. Returns false if the key is missing. */
  pexpire(key: Word, ms: number): Command<boolean> {
    return write(flag, "PEXPIRE", key, ms);
  }

  /** Sets the time at which the key expires. Returns false if the key is missing. */
  expireAt(key: Word, time: Date): Command<boolean> {
    return write(flag, "PEXPIREAT", key, time.getTime());
  }

  /** Removes the time to live. Returns false if there was none. */
  persist(key: Word): Command<boolean> {
    return write(flag, "PERSIST", key);
  }

  /** The estimated time to live in seconds; -1 if there is none, -2 if the key is missing. */
  ttl(key: Word): Command<number> {
    return read(integer, "TTL", key);
  }

  /** The estimated time to live in milliseconds; -1 if there is none, -2 if the key is missing. */
  pttl(key: Word): Command<number> {
    return read(integer, "PTTL", key);
  }

  /** Renames the key `from` to `to`, and replaces `to` if it exists. */
  rename(from: Word, to: Word): Command<void> {
    return write(nothing, "RENAME", from, to);
  }

  /** Renames a key if `to` is missing. Returns whether it was renamed. */
  renamenx(from: Word, to: Word): Command<boolean> {
    return write(flag, "RENAMENX", from, to);
  }

  /** Copies value and time to live. Returns false if `to` exists and `replace` is not set. */
  copy(from: Word, to: Word, { replace }: { readonly replace?: boolean } = {}): Command<boolean> {
    return write(flag, "COPY", from, to, ...when("REPLACE", replace));
  }

  /** One page of the keys. The first cursor is `"0"`. */
  scan(cursor: Word = "0", options: ScanOptions & { readonly type?: string } = {}): Command<KeyPage> {
    const words = [...scanWords(options), ...option("TYPE", options.type)];
    return read(
      (reply) => {
        const [next, keys] = tuple(reply, 2);
        return { cursor: text(next!), keys: list(text)(keys!) };
      },
      "SCAN",
      cursor,
      ...words,
    );
  }

  /** Returns the keys that match a pattern. It reads all keys in one command, so prefer `scan`. */
  keys(pattern: string): Command<string[]> {
    return read(list(text), "KEYS", pattern);
  }

  /** A random key; null if there is none. */
  randomkey(): Command<string | null> {
    return read(orNull(text), "RANDOMKEY");
  }

  /** The number of keys. */
  dbsize(): Command<number> {
    return read(integer, "DBSIZE");
  }

  /** Removes all keys. */
  flushall(): Command<void> {
    return write(nothing, "FLUSHALL");
  }
}
