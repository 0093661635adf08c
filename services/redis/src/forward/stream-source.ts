// Reads a feed or a plain stream. One transaction reads the entries and the counts of the stream, so missing entries are noticed.

import { type ByteString, quote } from "@quorate/machine";
import { printAddress } from "@quorate/server";
import { fieldsOf, idAfter, itemsOf } from "../import/read-value.ts";
import { RespError, type RespReply } from "../import/resp-client.ts";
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
  const [[a = 0n, b = 0n], [c = 0n, d = 0n]] = [one.split("-").map(BigInt), other.split("-").map(BigInt)];
  return a < c || (a === c && b < d);
}

/** A position begins with the ID of the last entry that was read. */
const idIn = (position: string): string => position.split(" ")[0]!;

abstract class StreamReader implements Source {
  protected readonly link: Link;
  protected readonly endpoint: RedisEndpoint;
  protected readonly options: SideOptions;
  protected position: string | undefined;
  readonly #key: ByteString;
  #confirmed: string | undefined;
  /** The stored position, until a read has shown that it belongs to this stream. Trimming another stream would lose its entries. */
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
  /** Undefined: the position has moved, so the entries must be read again. */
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
    // An error appears again in the transaction.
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

/** The position is the ID, whose second part numbers the entries. */
export class FeedSource extends StreamReader {
  #id = "";
  #isWaiting = false;
  /** A key of an earlier transaction has not arrived yet. */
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
    const [total, state, read] = [Number(info.get("entries")), info.get("state"), numberIn(this.position ?? START)];
    if (info.get("id") !== this.#id || total < read)
      throw new ForwardError(
        `the feed '${name}' was replaced by another one; to follow that, start the connector with --replace`,
      );
    const next = entries[0] === undefined ? total + 1 : numberIn(entries[0][0]);
    if (entries.length > 0 && (next <= read || next > total))
      throw new ForwardError(
        `the feed '${name}' has not written the entry ${entries[0]![0]} of its stream; run FEED.RESTART ${name}`,
      );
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
        `the feed '${name}' waits for room in its stream; use --trim, or create it with higher limits`,
      );
    this.#isWaiting = isWaiting;
    // The next read begins with a gap in the middle of these entries.
    const unbroken = entries.filter(([id], at) => numberIn(id) === next + at && next + at <= total);
    const prefix = String(info.get("prefix"));
    const items = unbroken.map((entry) => this.#joined(changeItem(entry, prefix)));
    return { items, left: total - read - items.length, isCopying: state === "copying" || state === "waiting" };
  }

  #joined(item: Item): Item {
    const command = item.change?.words[0] ?? "";
    if (isMark(command) && command !== STOP) this.#isDeferring = command === DEFER;
    return this.#isDeferring ? { ...item, isLast: false, endsPart: item.isLast } : item;
  }

  /** `known` is the ID of `next`, or of the last entry if the stream has none after the gap. */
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
 * The position has the ID, the number of entries that were added up to it, and the highest deleted ID that the connector knows. Entries
 * are missing if more were removed than that number, or if XDEL has removed a later one.
 */
export class StreamSource extends StreamReader {
  constructor(endpoint: RedisEndpoint, options: SideOptions) {
    super(endpoint, endpoint.name, options);
  }

  protected get infoCommand(): readonly ByteString[] {
    return ["XINFO", "STREAM", this.endpoint.name];
  }

  /** Many sites have a stream of the same name. A Redis server has no lasting identity. */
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
    const [added, deletedId] = [
      Number(info.get("entries-added") ?? 0),
      String(info.get("max-deleted-entry-id") ?? START),
    ];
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
