// The types of `@quorate/client/feeds`.
import type { Word } from "../base/command.ts";

/** Text, or bytes that are not UTF-8. */
type Bytes = string | Uint8Array;

export interface FeedOptions {
  /** An empty prefix covers all keys. */
  readonly prefix: Word;
  /** Default: 1,000,000 entries. */
  readonly maxLength?: number;
  /** Default: 256 MiB. */
  readonly maxBytes?: number;
  /** `trim`, the default, removes the oldest entries. `refuse` makes writes fail until a reader trims the feed. */
  readonly whenFull?: "trim" | "refuse";
  /** With false, the feed leaves out expiry times. */
  readonly ttl?: boolean;
}

export interface FeedInfo extends Required<FeedOptions> {
  readonly name: string;
  readonly prefix: Bytes;
  /** The key of the stream. */
  readonly stream: string;
  /** Empty in a cluster without users. */
  readonly owner: string;
  /** `copying` and `waiting` (for room in the stream) concern the keys that existed at the start. */
  readonly state: "copying" | "waiting" | "following" | "full" | "stopped";
  /** Why the feed has stopped. */
  readonly reason: "permission" | "stream-changed" | null;
  /** The entries and bytes that the stream has now. */
  readonly length: number;
  readonly bytes: number;
  /** The end of the feed. A read after it returns only later changes. */
  readonly position: string;
}

/** A command that repeats a change, or one of the marks `RESET`, `DEFER`, `READY` and `STOP`, whose key is the prefix. */
export interface FeedChange {
  /** The ID of the entry: Unix time in milliseconds, and its number. */
  readonly id: string;
  readonly command: string;
  readonly key: Bytes;
  readonly args: readonly Bytes[];
}

export interface FeedReadOptions {
  /** The position of an earlier page. Default: the read begins with the last `RESET`, which all keys follow. */
  readonly after?: string | undefined;
  /** The approximate number of changes; default: 256. A larger transaction is still returned whole. */
  readonly count?: number;
  /** How long to wait if there is no change; default: 0. */
  readonly waitMs?: number;
}

export interface FeedPage {
  readonly transactions: readonly (readonly FeedChange[])[];
  /** Store it together with the effects of the transactions, and pass it as `after`. */
  readonly position: string;
}

export interface Feeds {
  create(name: string, options: FeedOptions): Promise<void>;
  info(name: string): Promise<FeedInfo>;
  list(): Promise<string[]>;
  /** Empties the stream, and records the existing keys again. The user becomes the owner. */
  restart(name: string): Promise<void>;
  /** Removes the feed and its stream. */
  drop(name: string): Promise<void>;
  /**
   * Returns whole transactions, in order. Throws a `QuorateError` with the code `GAP` if the next change is missing, and
   * with `STOPPED` at the end of a stopped feed.
   */
  read(name: string, options?: FeedReadOptions): Promise<FeedPage>;
  /** Removes the entries up to a position, for all readers. */
  trim(name: string, position: string): Promise<void>;
}
