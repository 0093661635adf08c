// Reads the value of a key of a Redis server, as the commands that create it elsewhere. It uses only plain reads, so the versions
// of the servers may differ.
import { type ByteString, DOCUMENT } from "@quorate/machine";
import { type RespClient, RespError, type RespReply } from "./resp-client.ts";

/** A function that builds one command for writing a value, given the name of the target key. */
export type Step = (key: ByteString) => readonly ByteString[];

/** The error for a key that cannot be copied. The message gives the reason. */
export class NotCopied extends Error {
  override readonly name: string = "NotCopied";
}

type Reader = (source: RespClient, key: ByteString) => AsyncGenerator<Step>;

/** The number of elements of a collection or stream that one request reads from the Redis server. */
const PAGE = 500;
/**
 * The maximum total bytes of the elements in one command that writes an imported collection. More elements are split into several
 * commands. A single larger element gets a command of its own.
 */
export const PART_BYTES: number = 512 * 1024;

export const READERS: Readonly<Record<string, Reader>> = {
  string: async function* (source, key) {
    const value = await source.run("GET", key);
    if (value !== null) yield (name) => ["SET", name, textOf(value)];
  },
  list: async function* (source, key) {
    for (let at = 0; ; at += PAGE) {
      const elements = textsOf(await source.run("LRANGE", key, String(at), String(at + PAGE - 1)));
      for (const part of parts(elements, 1)) yield (name) => ["RPUSH", name, ...part];
      if (elements.length < PAGE) return;
    }
  },
  hash: readHash,
  set: scanned("SSCAN", 1, (name, members) => ["SADD", name, ...members]),
  zset: scanned("ZSCAN", 2, (name, pairs) => ["ZADD", name, ...pairs.map((_, at) => pairs[at ^ 1]!)]),
  stream: readStream,
  [DOCUMENT]: async function* (source, key) {
    const text = await source.run("JSON.GET", key);
    if (text !== null) yield (name) => ["JSON.SET", name, "$", textOf(text)];
  },
};

const readFields = scanned("HSCAN", 2, (name, fields) => ["HSET", name, ...fields]);

async function* readHash(source: RespClient, key: ByteString): AsyncGenerator<Step> {
  for await (const step of readFields(source, key)) {
    const fields = step(key).filter((_, at) => at > 0 && at % 2 === 0);
    // Redis before 7.4 does not know this command.
    const times = itemsOf(await source.send(["HPEXPIRETIME", key, "FIELDS", String(fields.length), ...fields]));
    yield step;
    for (const [at, time] of times.entries()) {
      // -2: the field has expired since it was read.
      if (time === -2) yield (name) => ["HDEL", name, fields[at]!];
      else if (time !== -1) yield (name) => ["HPEXPIREAT", name, textOf(time), "FIELDS", "1", fields[at]!];
    }
  }
}

function scanned(
  scan: string,
  width: number,
  step: (name: ByteString, elements: readonly ByteString[]) => readonly ByteString[],
): Reader {
  return async function* (source, key) {
    let cursor = "0";
    do {
      const [next, elements] = itemsOf(await source.run(scan, key, cursor, "COUNT", String(PAGE)));
      cursor = textOf(next);
      for (const part of parts(textsOf(elements), width)) yield (name) => step(name, part);
    } while (cursor !== "0");
  };
}

/** A stream may have no entries. It is created with this group, which is removed at the end. */
const CREATING_GROUP = "\0import";
export const CREATE_STREAM: Step = (name) => ["XGROUP", "CREATE", name, CREATING_GROUP, "0", "MKSTREAM"];
export const END_STREAM: Step = (name) => ["XGROUP", "DESTROY", name, CREATING_GROUP];

async function* readStream(source: RespClient, key: ByteString): AsyncGenerator<Step> {
  yield CREATE_STREAM;
  for await (const [id, fields] of pages(source, ["XRANGE", key]))
    yield (name) => ["XADD", name, textOf(id), ...textsOf(fields)];
  const info = fieldsOf(await source.run("XINFO", "STREAM", key));
  const counts = info.has("entries-added")
    ? ["ENTRIESADDED", textOf(info.get("entries-added")), "MAXDELETEDID", textOf(info.get("max-deleted-entry-id"))]
    : [];
  yield (name) => ["XSETID", name, textOf(info.get("last-generated-id")), ...counts];
  for (const each of itemsOf(await source.run("XINFO", "GROUPS", key))) yield* readGroup(source, key, fieldsOf(each));
  yield END_STREAM;
}

async function* readGroup(
  source: RespClient,
  key: ByteString,
  fields: ReadonlyMap<string, RespReply>,
): AsyncGenerator<Step> {
  const group = textOf(fields.get("name"));
  const read = fields.get("entries-read") ?? null;
  const count = read === null ? [] : ["ENTRIESREAD", textOf(read)];
  yield (name) => ["XGROUP", "CREATE", name, group, textOf(fields.get("last-delivered-id")), ...count];
  for (const consumer of itemsOf(await source.run("XINFO", "CONSUMERS", key, group)))
    yield (name) => ["XGROUP", "CREATECONSUMER", name, group, textOf(fieldsOf(consumer).get("name"))];
  for await (const [id, consumer, idle, deliveries] of pages(source, ["XPENDING", key, group])) {
    const owner = textOf(consumer);
    const entry = textOf(id);
    const state = ["IDLE", textOf(idle), "RETRYCOUNT", textOf(deliveries), "FORCE", "KEEPREF"];
    yield (name) => ["XCLAIM", name, group, owner, "0", entry, ...state];
  }
}

/** Yields all entries that XRANGE or XPENDING returns, reading them page by page. */
async function* pages(source: RespClient, command: readonly ByteString[]): AsyncGenerator<readonly RespReply[]> {
  const count = command[0] === "XRANGE" ? ["COUNT", String(PAGE)] : [String(PAGE)];
  for (let from = "-"; ;) {
    const page = itemsOf(await source.run(...command, from, "+", ...count)).map(itemsOf);
    yield* page;
    if (page.length < PAGE) return;
    from = idAfter(textOf(page.at(-1)![0]));
  }
}

/** Returns the smallest stream ID after `id`. It is needed because Redis 5 and 6.0 have no exclusive ranges. */
export function idAfter(id: string): string {
  const [time = "0", sequence = "0"] = id.split("-");
  const next = BigInt(sequence) + 1n;
  return next < 2n ** 64n ? `${time}-${next}` : `${BigInt(time) + 1n}-0`;
}

/**
 * Splits the elements that a read has returned into parts of limited count and size, one for each write command. Each group of
 * `width` elements, such as a field and its value, stays in one part. The limits are needed because a scan may return more
 * elements than its COUNT, and elements may be large.
 */
export function* parts(elements: readonly ByteString[], width: number): Generator<readonly ByteString[]> {
  let part: ByteString[] = [];
  let bytes = 0;
  for (let at = 0; at < elements.length; at += width) {
    const next = elements.slice(at, at + width);
    const size = next.reduce((sum, { length }) => sum + length, 0);
    if (part.length === PAGE * width || (part.length > 0 && bytes + size > PART_BYTES)) {
      yield part;
      [part, bytes] = [[], 0];
    }
    part.push(...next);
    bytes += size;
  }
  if (part.length > 0) yield part;
}

/**
 * Returns the expiry of a key as Unix time in milliseconds: -1 if it has none, and -2 if the key is missing. Redis before 7.0 tells
 * only the remaining time, so the result is then not exact.
 */
export async function expiryOf(source: RespClient, key: ByteString): Promise<{ at: number; isExact: boolean }> {
  const exact = await source.send(["PEXPIRETIME", key]);
  if (typeof exact === "number") return { at: exact, isExact: true };
  const [ttl, time] = await Promise.all([source.run("PTTL", key), source.run("TIME")]);
  const [seconds, micros] = itemsOf(time).map(Number);
  return { at: Number(ttl) + (Number(ttl) < 0 ? 0 : seconds! * 1000 + Math.floor(micros! / 1000)), isExact: false };
}

/** Returns the databases of a server, with the number of keys in each. With `only`, no other database is returned. */
export async function databasesOf(
  source: RespClient,
  only: number | undefined,
): Promise<readonly { readonly database: number; readonly keys: number }[]> {
  const found: { readonly database: number; readonly keys: number }[] = [];
  for (let database = only ?? 0; database === only || only === undefined; database++) {
    const selected = await source.send(["SELECT", String(database)]);
    if (selected instanceof RespError && database === (only ?? 0) && database !== 0) throw selected;
    // A Redis cluster has only database 0, and may refuse to select it.
    if (selected instanceof RespError && database !== 0) break;
    found.push({ database, keys: Number(await source.run("DBSIZE")) });
  }
  return found;
}

/** Returns the source code of each library of functions. Redis before 7.0 has none. */
export async function librariesOf(source: RespClient): Promise<readonly ByteString[]> {
  const reply = await source.send(["FUNCTION", "LIST", "WITHCODE"]);
  if (reply instanceof RespError && !/unknown command/.test(reply.message)) throw reply;
  return itemsOf(reply).map((library) => textOf(fieldsOf(library).get("library_code")));
}

/** Returns the names of the search indexes of the selected database, or none if the server refuses to list them. */
export async function indexesOf(server: RespClient): Promise<readonly ByteString[]> {
  return itemsOf(await server.send(["FT._LIST"])).map(textOf);
}

/** Returns the names of the tenants of a cluster, or none if the server is Redis or the user may not list them. */
export async function tenantsOf(server: RespClient): Promise<readonly ByteString[]> {
  return itemsOf(await server.send(["TENANT.LIST"])).map(textOf);
}

/** Returns the replication id of a server, the offset after its last write, and whether it follows another server. */
export async function placeOf(
  source: RespClient,
): Promise<{ readonly id: string; readonly offset: number; readonly isReplica: boolean }> {
  const info = textOf(await source.run("INFO", "replication"));
  const id = /^master_replid:(\w+)/m.exec(info)?.[1];
  const offset = /^master_repl_offset:(\d+)/m.exec(info)?.[1];
  if (id === undefined || offset === undefined) throw new RespError("INFO shows no replication offset");
  return { id, offset: Number(offset), isReplica: !/^role:master/m.test(info) };
}

const SCAN_COUNT = "1000";

/** Calls `visit` for the keys of the selected database that match a pattern, with `workers` concurrent calls. */
export async function forEachKey(
  source: RespClient,
  match: ByteString | undefined,
  workers: number,
  visit: (key: ByteString, worker: number) => Promise<void>,
): Promise<void> {
  let cursor = "0";
  do {
    const pattern = match === undefined ? [] : ["MATCH", match];
    const [next, found] = itemsOf(await source.run("SCAN", cursor, ...pattern, "COUNT", SCAN_COUNT));
    cursor = textOf(next);
    const keys = [...textsOf(found)];
    const work = async (_: unknown, worker: number): Promise<void> => {
      for (let key = keys.pop(); key !== undefined; key = keys.pop()) await visit(key, worker);
    };
    await Promise.all(Array.from({ length: workers }, work));
  } while (cursor !== "0");
}

export function itemsOf(reply: RespReply | undefined): readonly RespReply[] {
  return Array.isArray(reply) ? (reply as readonly RespReply[]) : [];
}

function textOf(reply: RespReply | undefined): ByteString {
  return String(reply);
}

function textsOf(reply: RespReply | undefined): readonly ByteString[] {
  return itemsOf(reply).map(textOf);
}

export function fieldsOf(reply: RespReply): ReadonlyMap<string, RespReply> {
  const items = itemsOf(reply);
  return new Map(items.flatMap((name, at) => (at % 2 === 0 ? [[textOf(name), items[at + 1]!] as const] : [])));
}
