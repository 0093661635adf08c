// The two sides of a connector. After each failure, the connector closes both and opens them again.
import type { ByteString } from "@quorate/machine";
import type { Address } from "@quorate/server";
import type { FeedChange } from "../module/feeds/format.ts";

export interface Servers {
  /** The connector uses one at a time, and the next one after a failure. */
  readonly addresses: readonly Address[];
  readonly tls: boolean;
  readonly user: string;
  readonly password: string;
}

export interface RedisEndpoint extends Servers {
  /** `keys`: the keys of the database, to which a feed is applied. */
  readonly kind: "feed" | "stream" | "keys";
  readonly database: number;
  /** Of the feed or the stream. */
  readonly name: ByteString;
}

export interface KafkaEndpoint extends Servers {
  readonly kind: "kafka";
  /** Of the topic. */
  readonly name: string;
  readonly sasl: string;
}

export type Endpoint = RedisEndpoint | KafkaEndpoint;

/** An entry of a stream, or a record of Kafka. */
export interface Item {
  readonly id: string;
  /** Where the source continues after this item. */
  readonly position: string;
  /** Names and values. */
  readonly fields: readonly ByteString[];
  readonly bytes: number;
  /** Unix time in milliseconds. */
  readonly time: number;
  /** Ends a transaction. */
  readonly isLast: boolean;
  /** From DEFER to READY, all items are one transaction. If that is too large, it is best split after such an item. */
  readonly endsPart?: boolean;
  /** Only from a feed. */
  readonly change?: FeedChange | undefined;
  /** Why the item is malformed. */
  readonly problem?: string | undefined;
}

export interface Page {
  readonly items: readonly Item[];
  /** The number of items after these. */
  readonly left: number;
  /** A feed has not recorded all existing keys yet. */
  readonly isCopying: boolean;
}

export interface Source {
  /** Returns what tells this source from others. */
  open(): Promise<string>;
  /** Undefined: from the start. */
  seek(position: string | undefined): Promise<void>;
  /** Waits about a second if there is nothing to read. */
  read(): Promise<Page>;
  /** The target has stored everything up to this position. */
  confirm(position: string): void;
  close(): Promise<void>;
}

export interface Stored {
  readonly source: string;
  readonly position: string;
}

export interface Target {
  /**
   * Returns the position that `resume` makes of the stored one. The first call fences all earlier connectors of this name, unless
   * `resume` throws. Later calls fail if this connector is fenced.
   */
  open(source: string, resume: (stored: Stored | undefined) => string | undefined): Promise<string | undefined>;
  /** Stores the items together with the position. */
  write(items: readonly Item[], position: string): Promise<void>;
  /** Called when there is nothing to write. Throws if the target can tell that the connector is fenced. */
  check(): Promise<void>;
  close(): Promise<void>;
}

export interface SideOptions {
  /** Of the connector. */
  readonly name: string;
  /** The user has chosen the name, and so guarantees that it stands for one source. */
  readonly isNamed: boolean;
  readonly trims: boolean;
  readonly replaces: boolean;
  /** Returns if the user accepts gaps, or if `isRepaired`. */
  onGap(what: string, isRepaired?: boolean): void;
  report(message: string): void;
}

/** The connector cannot continue. The message says what to do. */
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

/** The same attempt may succeed later. */
export class Interrupted extends Error {
  override readonly name: string = "Interrupted";
}

/** The target does not accept one of the items, or so many of them. */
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
