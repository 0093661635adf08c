// Manages and reads feeds. A position is the id of the feed and the ID of an entry, whose second part numbers the entries. So a read
// notices missing entries, and another feed of the same name.
import type { JsonReply } from "../base/api.ts";
import { Deadline } from "../base/clock.ts";
import { read, type Sender, type Word, write } from "../base/command.ts";
import { QuorateError, RejectedError } from "../base/errors.ts";
import { anything, errorIn, flag, integer, list, nothing, record, text, tuple } from "../base/reply.ts";
import { option, when } from "../commands/family.ts";
import type { FeedChange, FeedInfo, FeedPage, FeedReadOptions, Feeds } from "./types.ts";

const COUNT = 256;
/** The longest time for which one request waits for new entries of a feed. It is less than the default of `attemptMs`. */
const BLOCK_MS = 1000;
/**
 * The marker entries of a feed that tell a reader whether a large change is still being recorded. DEFER starts such a change,
 * which the feed records over several commits, and READY or RESET ends it. STOP is not in the list, because the change stays
 * incomplete if the feed stops.
 */
const MARKS = ["RESET", "DEFER", "READY"];
const POSITION = /^([^/]+)\/(\d+)-(\d+)$/;

interface Place {
  readonly feed: string;
  readonly time: number;
  readonly number: number;
}

function placeOf(position: string): Place {
  const [, feed, time, number] = POSITION.exec(position) ?? [];
  if (feed === undefined)
    throw new QuorateError(
      "USAGE",
      `${JSON.stringify(position)} is not a position; pass one that read or info returned`,
    );
  return { feed, time: Number(time), number: Number(number) };
}

const positionOf = ({ feed, number, time }: Place): string => `${feed}/${time}-${number}`;
const idAfter = ({ number, time }: Place): string => `${time}-${number + 1}`;
const streamOf = (name: string): string => `quorate:feed:${name}`;
const unchanged = (reply: JsonReply): JsonReply => reply;

function infoOf(reply: JsonReply): FeedInfo {
  const fields = record(unchanged)(reply);
  const field = (name: string): JsonReply => fields[name] ?? null;
  return {
    name: text(field("name")),
    prefix: anything(field("prefix")) as FeedInfo["prefix"],
    stream: text(field("stream")),
    owner: text(field("owner")),
    state: text(field("state")) as FeedInfo["state"],
    reason: (text(field("reason")) || null) as FeedInfo["reason"],
    length: integer(field("length")),
    bytes: integer(field("bytes")),
    maxLength: integer(field("max-length")),
    maxBytes: integer(field("max-bytes")),
    whenFull: text(field("when-full")) as FeedInfo["whenFull"],
    ttl: flag(field("ttl")),
    position: `${text(field("id"))}/${text(field("last-id"))}`,
  };
}

/**
 * Returns the position from which a new reader starts, given the reply of FEED.INFO. That is just before the feed's last RESET
 * entry, which begins a copy of all keys.
 */
function startOf(reply: JsonReply): Place {
  const fields = record(anything)(reply);
  const reset = placeOf(`${fields["id"]}/${fields["last-reset"]}`);
  return { ...reset, number: reset.number - 1 };
}

interface Entry {
  readonly id: string;
  /** The change that the stream entry records, or undefined if the entry does not have the fields of a feed. */
  readonly change: FeedChange | undefined;
  readonly isLast: boolean;
}

function entryOf(reply: JsonReply): Entry {
  const [first, second] = tuple(reply, 2);
  const id = text(first!);
  const fields = list(anything)(second!) as FeedChange["args"];
  const [command, key, ...args] = fields.slice(0, -2).filter((_, at) => at % 2 === 1);
  const isChange = fields[0] === "command" && fields[2] === "key" && fields.at(-2) === "last";
  const change = isChange ? { id, command: String(command), key: key!, args } : undefined;
  return { id, change, isLast: fields.at(-1) === "1" };
}

/**
 * Reads the state of a feed and up to `count` of its next entries, in one transaction. If the reply would be too large, it asks
 * again for fewer entries.
 */
async function readEntries(client: Sender, name: string, after: Place, count: number): Promise<[FeedInfo, Entry[]]> {
  const range: Word[] = ["XRANGE", streamOf(name), idAfter(after), "+", "COUNT", count];
  const decode = (reply: JsonReply): [FeedInfo, Entry[]] => {
    const [info, entries] = tuple(reply, 2);
    const error = errorIn(info!) ?? errorIn(entries!);
    if (error !== undefined) throw new RejectedError(error.code, `${error.code} ${error.message}`);
    return [infoOf(info!), list(entryOf)(entries!)];
  };
  try {
    return await client.run(read(decode, "TXN.EXEC_RO", 0, 2, "FEED.INFO", name, range.length, ...range));
  } catch (error) {
    if (count === 1 || !(error instanceof RejectedError) || !/exceed/.test(error.message)) throw error;
    return await readEntries(client, name, after, Math.ceil(count / 8));
  }
}

/**
 * Reads the next transactions of a feed, where a transaction is a group of changes that must be applied together. It returns only
 * complete transactions: at least one, unless none is complete within `waitMs`.
 */
async function readFeed(client: Sender, name: string, options: FeedReadOptions): Promise<FeedPage> {
  const { after, count = COUNT, waitMs = 0 } = options;
  if (!Number.isSafeInteger(count) || count < 1)
    throw new QuorateError("USAGE", `count is ${count}, and must be a whole number from 1`);
  const deadline = new Deadline(waitMs);
  const gap = (problem: string): QuorateError =>
    new QuorateError(
      "GAP",
      `${problem}; read without a position to get all keys, if necessary after a restart of the feed`,
    );
  const transactions: FeedChange[][] = [];
  let open: FeedChange[] = [];
  let isDeferring = false;
  let place = after === undefined ? await client.run(read(startOf, "FEED.INFO", name)) : placeOf(after);
  let complete = place;
  while (transactions.length === 0) {
    const [info, entries] = await readEntries(client, name, place, count);
    const end = placeOf(info.position);
    if (end.feed !== place.feed || end.number < place.number) throw gap(`the feed '${name}' was replaced`);
    if (end.number === place.number) {
      if (info.state === "stopped")
        throw new QuorateError(
          "STOPPED",
          `the feed '${name}' has stopped (${info.reason}); remove the cause, and restart it`,
        );
      if (deadline.isOver) break;
      const ms = Math.ceil(Math.max(1, Math.min(deadline.remainingMs, BLOCK_MS)));
      const last = `${place.time}-${place.number}`;
      await client.run(read(nothing, "XREAD", "COUNT", 1, "BLOCK", ms, "STREAMS", streamOf(name), last));
      continue;
    }
    const before = place;
    for (const { change, id, isLast } of entries) {
      const next = placeOf(`${end.feed}/${id}`);
      if (change === undefined || next.number !== place.number + 1) break;
      place = next;
      open.push(change);
      if (MARKS.includes(change.command)) isDeferring = change.command === "DEFER";
      if (!isLast || isDeferring) continue;
      transactions.push(open);
      [open, complete] = [[], place];
    }
    if (place === before) throw gap(`entry ${place.number + 1} of the feed '${name}' is lost`);
  }
  return { transactions, position: positionOf(complete) };
}

/**
 * Returns the functions that manage and read feeds through a client.
 *
 * @example
 * const feeds = feedsOf(client);
 * await feeds.create("users", { prefix: "user:" });
 * const { transactions, position } = await feeds.read("users");
 */
export function feedsOf(client: Sender): Feeds {
  return {
    async create(name, { maxBytes, maxLength, prefix, ttl, whenFull }) {
      const limits = [...option("MAXLEN", maxLength), ...option("MAXBYTES", maxBytes), ...option("WHENFULL", whenFull)];
      await client.run(
        write(nothing, "FEED.CREATE", name, "PREFIX", prefix, ...limits, ...when("NOTTL", ttl === false)),
      );
    },
    info: async (name) => await client.run(read(infoOf, "FEED.INFO", name)),
    list: async () => await client.run(read(list(text), "FEED.LIST")),
    restart: async (name) => await client.run(write(nothing, "FEED.RESTART", name)),
    drop: async (name) => await client.run(write(nothing, "FEED.DROP", name)),
    read: (name, options = {}) => readFeed(client, name, options),
    trim: async (name, position) =>
      await client.run(write(nothing, "XTRIM", streamOf(name), "MINID", idAfter(placeOf(position)))),
  };
}
