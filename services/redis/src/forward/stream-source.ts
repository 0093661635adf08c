// Reads a feed or a plain stream. One transaction reads the entries and the counts of the stream, so missing entries are noticed.

import { type ByteString, quote } from "@quorate/machine";
import { printAddress } from "@quorate/server";
import { fieldsOf, idAfter, itemsOf } from "../client/read-value.ts";
import { RespError, type RespReply } from "../client/resp-client.ts";
import { changeIn, DEFER, FEED_KEYS, isBookkeeping, isMark, STOP } from "../module/feeds/format.ts";
import { Link } from "./link.ts";
import { ForwardError, type Item, type Page, type RedisEndpoint, type SideOptions, type Source } from "./sides.ts";

const PAGE_ENTRIES = 4000;
const PAGE_BYTES = 4 * 1024 * 1024;
const WAIT_MS = 1000;
const START = "0-0";

type Info = ReadonlyMap<string, RespReply>;
type Entry = readonly [id: string, fields: readonly ByteString[]];

const sizeOf = (fields: readonly ByteString[]): number => fields.reduce((sum, { length }) => sum + length + 8, 0);

function isBefore(one: string, other: string): boolean {
  const [a = 0n, b = 0n] = one.split("-").map(BigInt);
  const [c = 0n, d = 0n] = other.split("-").map(BigInt);
  return a < c || (a === c && b < d);
}

/**
 * Returns the ID of the last entry that was read. It is the first word of `position`, the text that records how far a stream has
 * been copied.
 */
const idIn = (position: string): string => position.split(" ")[0]!;

abstract class StreamReader implements Source {
  protected readonly link: Link;
  protected readonly endpoint: RedisEndpoint;
  protected readonly options: SideOptions;
  protected position: string | undefined;
  readonly #key: ByteString;
  #confirmed: string | undefined;
  /**
   * The copy position that the target has stored, as long as no read has confirmed that the position belongs to this stream.
   * Afterwards it is undefined. The stream is not trimmed up to this position before that read, because trimming a different
   * stream would lose entries.
   */
  #unchecked: string | undefined;
  #count = 64;

  constructor(endpoint: RedisEndpoint, key: ByteString, options: SideOptions) {
    this.link = new Link(endpoint, "source");
    this.endpoint = endpoint;
    this.options = options;
    this.#key = key;
  }

  abstract open(): Promise<string>;
  protected abstract get infoCommand(): readonly ByteString[];
  /**
   * Converts the entries that one read has returned into a page of items to copy. `info` is the server's description of the
   * stream, from the same transaction. Returns undefined if the method has moved the read position, for example past lost
   * entries, so that the caller must read again.
   */
  protected abstract pageOf(info: RespReply, entries: readonly Entry[]): Page | undefined;

  async seek(position: string | undefined): Promise<void> {
    this.moveTo(position);
  }

  protected moveTo(position: string | undefined): void {
    this.position = this.#unchecked = position;
    this.#confirmed = undefined;
  }

  confirm(position: string): void {
    this.#confirmed = position;
  }

  async read(): Promise<Page> {
    const page = await this.#fetch();
    if (page.items.length > 0) return page;
    // Errors of XREAD are ignored, because the transaction that follows reports them again.
    await this.link.send([
      ["XREAD", "COUNT", "1", "BLOCK", String(WAIT_MS), "STREAMS", this.#key, idIn(this.position ?? START)],
    ]);
    return await this.#fetch();
  }

  async close(): Promise<void> {
    this.link.close();
  }

  async #fetch(): Promise<Page> {
    const confirmed = this.options.trims ? this.#confirmed : undefined;
    this.#confirmed = undefined;
    const trimming = confirmed && this.link.run("XTRIM", this.#key, "MINID", idAfter(idIn(confirmed)));
    const [page] = await Promise.all([this.#range(), trimming]);
    this.#confirmed ??= this.#unchecked;
    this.#unchecked = undefined;
    return page;
  }

  async #range(): Promise<Page> {
    for (;;) {
      const range = ["XRANGE", this.#key, idAfter(idIn(this.position ?? START)), "+", "COUNT", String(this.#count)];
      const replies = await this.link.send([["MULTI"], this.infoCommand, range, ["EXEC"]]);
      const [info = null, found = null] = itemsOf(replies[3]).map((reply) => this.link.check(reply));
      const error = [...replies, found].find((reply) => reply instanceof RespError);
      if (error !== undefined && (this.#count === 1 || !/exceed/.test(error.message)))
        throw this.link.failure("the read", error);
      if (error !== undefined) this.#count = Math.ceil(this.#count / 8);
      else {
        const entries = found as unknown as readonly Entry[];
        const bytes = entries.reduce((sum, [, fields]) => sum + sizeOf(fields), 1);
        if (entries.length > 0) this.#count = Math.min(PAGE_ENTRIES, Math.ceil((PAGE_BYTES * entries.length) / bytes));
        const page = this.pageOf(info, entries);
        if (page === undefined) continue;
        this.position = page.items.at(-1)?.position ?? this.position;
        return page;
      }
    }
  }
}

const numberIn = (id: string): number => Number(id.slice(id.indexOf("-") + 1));
const timeIn = (id: string): number => Number.parseInt(id, 10);

/**
 * Reads the entries of a feed for `quorate forward`. Its read position is an entry ID. The second part of a feed's IDs numbers
 * the entries consecutively, which reveals lost entries.
 */
export class FeedSource extends StreamReader {
  #id = "";
  #isWaiting = false;
  /**
   * Whether the reader has passed a DEFER entry of the feed, but not yet the READY entry after it. In that case the feed has not
   * yet sent the value of a key that an earlier transaction changed, because the change was too large for its commit.
   */
  #isDeferring = false;

  constructor(endpoint: RedisEndpoint, options: SideOptions) {
    super(endpoint, FEED_KEYS + endpoint.name, options);
  }

  protected get infoCommand(): readonly ByteString[] {
    return ["FEED.INFO", this.endpoint.name];
  }

  async open(): Promise<string> {
    this.#isDeferring = false;
    await this.link.open();
    const [info = null] = await this.link.send([this.infoCommand]);
    this.#id = String(this.#checked(info).get("id"));
    return `feed ${this.#id}`;
  }

  #checked(info: RespReply): Info {
    if (!(info instanceof RespError)) return fieldsOf(info);
    const { message } = this.link.failure("FEED.INFO", info);
    throw new ForwardError(`${message}; create the feed with FEED.CREATE`, "not-found");
  }

  protected pageOf(reply: RespReply, entries: readonly Entry[]): Page | undefined {
    const { name } = this.endpoint;
    const info = this.#checked(reply);
    const total = Number(info.get("entries"));
    const state = info.get("state");
    const read = numberIn(this.position ?? START);
    if (info.get("id") !== this.#id || total < read)
      throw new ForwardError(
        `the feed '${name}' was replaced by another one; to follow that, start the connector with --replace`,
      );
    const next = entries[0] === undefined ? total + 1 : numberIn(entries[0][0]);
    if (next > read + 1) {
      this.#passGap(read, next, String(info.get("last-reset")), entries[0]?.[0] ?? String(info.get("last-id")));
      return undefined;
    }
    if (entries.length === 0 && state === "stopped")
      throw new ForwardError(
        `the feed '${name}' has stopped (${info.get("reason")}); remove the cause, and run FEED.RESTART ${name}`,
      );
    const isWaiting = entries.length === 0 && (state === "waiting" || state === "full") && !this.options.trims;
    if (isWaiting && !this.#isWaiting)
      this.options.report(
        `the feed '${name}' waits for space in its stream; use --trim, or create it with higher limits`,
      );
    this.#isWaiting = isWaiting;
    // Stop at the first gap in these entries. The next read begins at that gap and handles it.
    const unbroken = entries.filter(([id], at) => numberIn(id) === next + at);
    const prefix = String(info.get("prefix"));
    const items = unbroken.map((entry) => this.#joined(changeItem(entry, prefix)));
    return { items, left: total - read - items.length, isCopying: state === "copying" || state === "waiting" };
  }

  #joined(item: Item): Item {
    const command = item.change?.words[0] ?? "";
    if (isMark(command) && command !== STOP) this.#isDeferring = command === DEFER;
    return this.#isDeferring ? { ...item, isLast: false, endsPart: item.isLast } : item;
  }

  /**
   * Handles a gap in the feed: reports that the entries between the numbers `read` and `next` are lost, and moves the read
   * position past them. `lastReset` is the ID of the feed's last RESET entry, after which the feed sends all keys again. If that
   * entry comes after the gap, reading continues there. `known` is the ID of entry `next`, or of the feed's last entry if the
   * stream has none after the gap.
   */
  #passGap(read: number, next: number, lastReset: string, known: string): void {
    this.#isDeferring = false;
    const isRepaired = numberIn(lastReset) >= next;
    const end = isRepaired ? numberIn(lastReset) : next;
    const what = `entries ${read + 1} to ${end - 1} of the feed '${this.endpoint.name}' are lost`;
    if (!isRepaired) this.options.onGap(`${what}; FEED.RESTART ${this.endpoint.name} sends all keys again`);
    // A new target needs nothing from before the last RESET.
    else if (read > 0) this.options.onGap(`${what}; the feed sends all keys again`, true);
    this.position = `${timeIn(isRepaired ? lastReset : known)}-${end - 1}`;
  }
}

function changeItem([id, fields]: Entry, prefix: ByteString): Item {
  const change = changeIn(fields);
  const [command = "", key = ""] = change?.words ?? [];
  const isValid =
    change !== undefined && (isMark(command) ? key === prefix : key.startsWith(prefix) && !isBookkeeping(key));
  const problem = isValid ? undefined : "it is not a change that this feed can have recorded";
  return {
    id,
    position: id,
    fields,
    bytes: sizeOf(fields),
    time: timeIn(id),
    isLast: change?.isLast ?? true,
    change,
    problem,
  };
}

/**
 * Reads the entries of an ordinary Redis stream for `quorate forward`, and detects entries that were removed before it could read
 * them. For that purpose, its read position has three parts:
 *
 * - the ID of the last entry that was read
 * - the number of entries that were ever added to the stream up to that ID
 * - the highest deleted ID seen so far
 *
 * Unread entries are lost if the stream has removed more entries than the second part counts, or if XDEL has newly removed an
 * entry after the last one that was read.
 */
export class StreamSource extends StreamReader {
  constructor(endpoint: RedisEndpoint, options: SideOptions) {
    super(endpoint, endpoint.name, options);
  }

  protected get infoCommand(): readonly ByteString[] {
    return ["XINFO", "STREAM", this.endpoint.name];
  }

  /**
   * Connects to the Redis server, and returns a string that identifies the source stream. Unless the user has passed `--name`,
   * the string includes the server addresses. The stream's name alone is not enough, because many servers can have a stream of
   * the same name, and a Redis server has no persistent ID.
   */
  async open(): Promise<string> {
    await this.link.open();
    const { addresses, database, name } = this.endpoint;
    const place = this.options.isNamed ? "" : ` at ${addresses.map(printAddress).sort().join(",")}`;
    return `stream ${quote(name)} in database ${database}${place}`;
  }

  protected pageOf(reply: RespReply, entries: readonly Entry[]): Page | undefined {
    const name = quote(this.endpoint.name);
    const isMissing = reply instanceof RespError && /no such key/.test(reply.message);
    if (isMissing && this.position === undefined) return { items: [], left: 0, isCopying: false };
    if (reply instanceof RespError && !isMissing) throw this.link.failure("XINFO", reply);
    const info = fieldsOf(reply);
    if (!isMissing && !info.has("entries-added"))
      throw new ForwardError("the source must be Redis 7.0 or newer", "configuration");
    const added = Number(info.get("entries-added") ?? 0);
    const deletedId = String(info.get("max-deleted-entry-id") ?? START);
    const removed = added - Number(info.get("length") ?? 0);
    const [id = START, counted = String(removed), knownDeleted = deletedId] = this.position?.split(" ") ?? [];
    let count = Number(counted);
    if (added < count || isBefore(String(info.get("last-generated-id") ?? START), id)) {
      this.options.onGap(`the stream ${name} was deleted after entry ${id}, and later entries may be lost`);
      this.moveTo(undefined);
      return undefined;
    }
    if (isBefore(id, deletedId) && isBefore(knownDeleted, deletedId))
      this.options.onGap(
        `entry ${deletedId} of the stream ${name}, and perhaps others, were deleted before they were forwarded`,
      );
    else if (removed > count)
      this.options.onGap(`${removed - count} entries of the stream ${name} after ${id} are lost`);
    count = Math.max(count, removed);
    if (this.position !== undefined) this.position = `${id} ${count} ${deletedId}`;
    const items = entries.map(([entryId, fields]): Item => {
      // Deleted entries make the count inexact, until the connector reaches the end.
      count = entryId === info.get("last-generated-id") ? added : Math.min(added, count + 1);
      return {
        id: entryId,
        position: `${entryId} ${count} ${deletedId}`,
        fields,
        bytes: sizeOf(fields),
        time: timeIn(entryId),
        isLast: true,
      };
    });
    return { items, left: items.length === 0 ? 0 : added - count, isCopying: false };
  }
}
