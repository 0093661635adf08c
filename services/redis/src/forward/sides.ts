// The two sides of a connector. After each failure, the connector closes both and opens them again.
import type { ByteString } from "@quorate/machine";
import type { Servers } from "../client/resp-client.ts";
import type { FeedChange } from "../module/feeds/format.ts";

export interface RedisEndpoint extends Servers {
  /**
   * What is read or written on the server: a `feed`, a `stream`, or the `keys` of the database. `keys` is only for a target, to
   * which the changes that a feed records are applied.
   */
  readonly kind: "feed" | "stream" | "keys";
  readonly database: number;
  /** The name of the feed or the stream. */
  readonly name: ByteString;
}

export interface KafkaEndpoint extends Servers {
  readonly kind: "kafka";
  /** The name of the Kafka topic. */
  readonly name: string;
  readonly sasl: string;
}

export type Endpoint = RedisEndpoint | KafkaEndpoint;

/** An entry of a stream, or a record of Kafka. */
export interface Item {
  readonly id: string;
  /** The position at which reading the source resumes after this item. */
  readonly position: string;
  /** The fields of the entry, as alternating names and values. */
  readonly fields: readonly ByteString[];
  readonly bytes: number;
  /** The time of the entry or record, as Unix time in milliseconds. */
  readonly time: number;
  /** Whether this is the last item of a transaction. */
  readonly isLast: boolean;
  /**
   * Whether this item ends one of several transactions of a feed that were joined into one. If the joined transaction is too
   * large for one write, this is a good place to split it.
   *
   * Transactions are joined if a change was too large for its commit. The feed then writes a DEFER entry, sends the key's value
   * later, and then writes READY. All items from DEFER to READY form one transaction.
   */
  readonly endsPart?: boolean;
  /** The change of a key that this item describes. It is set only if the item was read from a feed. */
  readonly change?: FeedChange | undefined;
  /**
   * The reason why this entry is malformed, or undefined if it is valid. `quorate forward` refuses to write a malformed entry to
   * the target.
   */
  readonly problem?: string | undefined;
}

export interface Page {
  readonly items: readonly Item[];
  /** The number of items that the source has after this page. */
  readonly left: number;
  /** Whether the source is a feed that has not yet recorded all existing keys. */
  readonly isCopying: boolean;
}

export interface Source {
  /**
   * Connects to the feed, stream or topic that is copied. Returns a string that identifies it, so that a position that the target
   * has stored for a different one is recognized.
   */
  open(): Promise<string>;
  /** Sets the position at which reading continues. Undefined means the start of the source. */
  seek(position: string | undefined): Promise<void>;
  /** Reads the next page of items. Waits about a second if there is nothing to read. */
  read(): Promise<Page>;
  /** Informs the source that the target has stored everything up to this position. */
  confirm(position: string): void;
  close(): Promise<void>;
}

export interface Stored {
  readonly source: string;
  readonly position: string;
}

export interface Target {
  /**
   * Connects to the target, passes the copy position that the target has stored to `resume`, and returns the result of `resume`.
   *
   * Unless `resume` throws, the first call fences all earlier `quorate forward` processes with the same name, so that they can no
   * longer write. Later calls fail if a newer process has fenced this one.
   */
  open(source: string, resume: (stored: Stored | undefined) => string | undefined): Promise<string | undefined>;
  /** Writes the items to the target, together with the position at which reading the source continues after them. */
  write(items: readonly Item[], position: string): Promise<void>;
  /**
   * Throws if the target shows that a newer `quorate forward` process with the same name has taken over. It is called when there
   * is nothing to write.
   */
  check(): Promise<void>;
  close(): Promise<void>;
}

export interface SideOptions {
  /** The name under which the target stores how far this run of `quorate forward` has copied. */
  readonly name: string;
  /**
   * Whether the user has chosen `name` with the flag `--name`. A position that the target has stored is valid only for the source
   * from which it was read. With `--name`, the user guarantees that the name is used for only one feed, stream or topic, so the
   * addresses of the server are not needed to identify a Redis stream.
   */
  readonly isNamed: boolean;
  readonly trims: boolean;
  readonly replaces: boolean;
  /**
   * Reports that the source has lost entries before they could be copied. `what` describes the loss. Throws, unless the user has
   * passed `--accept-gaps` or `isRepaired` is true. `isRepaired` means that the source is a feed that sends all keys again, which
   * makes up for the loss.
   */
  onGap(what: string, isRepaired?: boolean): void;
  report(message: string): void;
}

/** An error after which `quorate forward` cannot continue. The message says what to do. */
export class ForwardError extends Error {
  override readonly name: string = "ForwardError";
  readonly code: string;

  constructor(
    message: string,
    code: "failed" | "not-allowed" | "not-found" | "configuration" | "unavailable" = "failed",
  ) {
    super(message);
    this.code = code;
  }
}

/** A temporary failure: the same attempt may succeed later. */
export class Interrupted extends Error {
  override readonly name: string = "Interrupted";
}

/** The error for a write that the target refuses, because of one of its items or because the write is too large. */
export class Refused extends Error {
  override readonly name: string = "Refused";
  readonly isTooLarge: boolean;

  constructor(message: string, isTooLarge = false) {
    super(message);
    this.isTooLarge = isTooLarge;
  }
}

export const fenced = (name: string): ForwardError =>
  new ForwardError(`another connector with the name '${name}' has taken over; this one has stopped`);
