// The types of `@quorate/client/feeds`.
import type { Word } from "../base/command.ts";

/** Text, or bytes that are not UTF-8. */
type Bytes = string | Uint8Array;

/** The keys that a new feed covers, and the limits of its stream. */
export interface FeedOptions {
  /** The prefix of the keys whose changes the feed records. An empty prefix covers all keys. */
  readonly prefix: Word;
  /** The maximum number of entries in the feed's stream. Default: 1,000,000. */
  readonly maxLength?: number;
  /** The maximum size of the feed's stream. Default: 256 MiB. */
  readonly maxBytes?: number;
  /**
   * What happens when the feed is full. `trim`, the default, removes the oldest entries. `refuse` makes writes fail until a
   * reader trims the feed.
   */
  readonly whenFull?: "trim" | "refuse";
  /** Whether the feed records the expiry times of keys. Default: true. */
  readonly ttl?: boolean;
}

/** The options and the current state of a feed. */
export interface FeedInfo extends Required<FeedOptions> {
  readonly name: string;
  readonly prefix: Bytes;
  /** The key of the stream. */
  readonly stream: string;
  /** The user that owns the feed. Empty in a cluster without users. */
  readonly owner: string;
  /**
   * The state of the feed:
   *
   * - `copying`: it is recording whole keys, either those that existed at its start, or those whose changes were too large to
   *   record immediately.
   * - `waiting`: the copy of the existing keys waits for space in the stream.
   * - `following`: it has copied all keys, and records their changes.
   * - `full`: it is full, and makes writes to its keys fail.
   * - `stopped`: it has stopped; see `reason`.
   */
  readonly state: "copying" | "waiting" | "following" | "full" | "stopped";
  /**
   * Why the feed has stopped, or null if it has not. `permission` means that the feed's owner no longer has the permissions that
   * the feed needs. `suspended` means that the feed's work has failed, and waits for an administrator's `WORK.RETRY`.
   */
  readonly reason: "permission" | "suspended" | null;
  /** The current number of entries in the stream. `bytes` is their size. */
  readonly length: number;
  readonly bytes: number;
  /** The position of the feed's end. A read after this position returns only later changes. */
  readonly position: string;
}

/**
 * An entry of a feed. It is either a command that reproduces a change of a key, or a marker for the state of the feed: `RESET`,
 * `DEFER`, `READY` or `STOP`. In a marker, `key` is the feed's prefix.
 */
export interface FeedChange {
  /** The ID of the entry: a Unix time in milliseconds, a dash, and a sequence number within that millisecond. */
  readonly id: string;
  readonly command: string;
  readonly key: Bytes;
  readonly args: readonly Bytes[];
}

/** The position and the size of a read from a feed. */
export interface FeedReadOptions {
  /**
   * The position in the feed after which to read, as an earlier page has returned it. By default, the read begins at the feed's
   * last `RESET` marker, after which the feed has a copy of all its keys.
   */
  readonly after?: string | undefined;
  /** The approximate number of changes; default: 256. A larger transaction is still returned whole. */
  readonly count?: number;
  /** How long to wait if there is no change; default: 0. */
  readonly waitMs?: number;
}

/** The result of one read from a feed: whole transactions, and the position for the next read. */
export interface FeedPage {
  readonly transactions: readonly (readonly FeedChange[])[];
  /**
   * The position in the feed after the transactions of this page. Store it together with the results of processing them, and pass
   * it as `after` to the next read.
   */
  readonly position: string;
}

/** The functions that manage and read feeds, which record the changes of keys in a stream. `feedsOf` returns them. */
export interface Feeds {
  create(name: string, options: FeedOptions): Promise<void>;
  info(name: string): Promise<FeedInfo>;
  list(): Promise<string[]>;
  /** Empties the feed's stream, and records the existing keys again. The calling user becomes the owner of the feed. */
  restart(name: string): Promise<void>;
  /** Removes the feed and its stream. */
  drop(name: string): Promise<void>;
  /**
   * Reads the next changes of a feed, in order and grouped into whole transactions. Throws a `QuorateError` with the code `GAP`
   * if the next change is missing, and with `STOPPED` at the end of a stopped feed.
   */
  read(name: string, options?: FeedReadOptions): Promise<FeedPage>;
  /** Removes the entries up to a position, for all readers. */
  trim(name: string, position: string): Promise<void>;
}
