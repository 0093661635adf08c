// Reads the etcd store in pages. Keys are printed text.
import type { JsonReply, JsonWord } from "@quorate/client/api";
import { run } from "../cluster/api.ts";
import { readAll } from "../data/database.ts";
import { bytesOf } from "../data/text.ts";
import { endOf, parseKey, printKey, wordOf } from "./bytes.ts";

/**
 * The interval at which the etcd page reloads its data. It is longer than the interval for a replica's status, because reads of
 * the etcd store cost more.
 */
export const REFRESH_MS = 5000;
const PAGE = 100;
/**
 * The maximum number of requests that the console sends to fill one page of the list of etcd keys. A page can need many, because
 * the keys of one large folder fill a whole reply, but give only one row. After this many requests, the list continues on the
 * next page.
 */
const REQUESTS_MAX = 20;
const SLASH = 0x2f;
/** The lowest possible etcd key. As the end of a range, it means that the range has no end. */
const ZERO = Uint8Array.of(0);

type KeyValue = readonly [
  key: JsonWord,
  value: JsonWord,
  created: number,
  revision: number,
  version: number,
  lease: string,
];
type Slice = readonly [
  revision: number,
  count: number,
  hasMore: number,
  keys: readonly KeyValue[],
  rest: JsonWord | null,
];

export interface Entry {
  /**
   * The name of this entry in the list of etcd keys: a key, or the common prefix of the keys that the console shows as one
   * folder.
   */
  readonly name: string;
  /** The revision of the key's last change. Missing for a folder. */
  readonly revision?: number;
}

export interface Page<T> {
  readonly items: readonly T[];
  /** Where the next page begins; undefined at the end. */
  readonly next: string | undefined;
}

/**
 * Reads one page of the etcd keys and folders directly below a prefix, starting at the key `from`. It reads no values, and skips
 * the keys inside a folder.
 */
export async function readEntries(prefix: string, from: string): Promise<Page<Entry>> {
  const start = parseKey(prefix);
  const end = wordOf(endOf(start) ?? ZERO);
  const items: Entry[] = [];
  let next: Uint8Array | undefined = parseKey(from || prefix || printKey(ZERO));
  for (let requests = 0; next !== undefined && items.length < PAGE && requests < REQUESTS_MAX; requests++) {
    const words = ["ETCD.RANGE", wordOf(next), "END", end, "LIMIT", PAGE + 1, "KEYSONLY", "SLICE"];
    const [, , hasMore, keys, rest] = (await run(...words)) as Slice;
    next = hasMore === 1 ? bytesOf(keys.at(-1)![0]) : rest === null ? undefined : bytesOf(rest);
    let folder: Uint8Array | undefined;
    for (const [word, , , revision] of hasMore === 1 ? keys.slice(0, -1) : keys) {
      const key = bytesOf(word);
      if (folder !== undefined && startsWith(key, folder)) continue;
      if (items.length === PAGE) return { items, next: printKey(key) };
      // A slash directly after the prefix would make a folder without a name.
      const length = key.indexOf(SLASH, start.length + 1) + 1;
      folder = length === 0 ? undefined : key.subarray(0, length);
      items.push(folder === undefined ? { name: printKey(key), revision } : { name: printKey(folder) });
    }
    if (folder !== undefined && next !== undefined && startsWith(next, folder)) next = endOf(folder);
  }
  return { items, next: next && printKey(next) };
}

const startsWith = (key: Uint8Array, prefix: Uint8Array): boolean => prefix.every((byte, at) => key[at] === byte);

export interface Version {
  readonly value: Uint8Array;
  readonly created: number;
  readonly revision: number;
  /** The etcd version of the key at this revision, or 0 if the revision deleted the key. */
  readonly version: number;
  /** The id of the key's lease, or "0" if it has none. */
  readonly lease: string;
}

/** Reads one page of the versions of a key, newest first. If `before` is not empty, the page begins below that revision. */
export async function readHistory(key: string, before: string): Promise<Page<Version>> {
  const read = async (revision: string) =>
    (await run(
      "ETCD.HISTORY",
      wordOf(parseKey(key)),
      ...(revision === "" ? [] : ["BEFORE", revision]),
    )) as readonly KeyValue[];
  const items = (await read(before)).map(([, value, created, revision, version, lease]) => {
    return { value: bytesOf(value), created, revision, version, lease };
  });
  const oldest = items.at(-1)?.revision.toString();
  // Read once more, because the reply does not say whether it is complete.
  return { items, next: oldest !== undefined && (await read(oldest)).length > 0 ? oldest : undefined };
}

export interface Lease {
  readonly id: string;
  /** The time until the lease expires, or -1 if it has ended. */
  readonly secondsLeft: number;
  readonly secondsGranted: number;
  readonly keys: readonly string[];
}

function leaseOf(id: string, reply: JsonReply): Lease {
  const [, secondsLeft, secondsGranted, keys] = reply as readonly [number, number, number, readonly JsonWord[]];
  return { id, secondsLeft, secondsGranted, keys: keys.map((key) => printKey(bytesOf(key))) };
}

/** Reads one page of the leases. It omits their keys, because one lease can have megabytes of keys. */
export async function readLeases(from: string): Promise<Page<Lease>> {
  const [, all] = (await run("ETCD.LEASES")) as readonly [number, readonly string[]];
  const ids = all.filter((id) => id >= from).sort();
  const replies = await readAll(ids.slice(0, PAGE).map((id) => ["ETCD.LEASE", id]));
  return {
    items: replies.flatMap((reply, at) => (reply === undefined ? [] : leaseOf(ids[at]!, reply))),
    next: ids[PAGE],
  };
}

export async function readLease(id: string): Promise<Lease> {
  return leaseOf(id, await run("ETCD.LEASE", id, "KEYS"));
}
