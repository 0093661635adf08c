// When and how often keys are used, for the eviction policies `lru` and `lfu`. Under other policies, nothing here runs.
//
// A write updates the use of its key immediately. Reads are collected. Reads in the log take effect at the end of their commit.
// Reads of queries stay on their replica, until the replica reports them with EVICTION.TOUCH.
import type { Millis } from "@quorate/core";
import type { Meta } from "../accounts/meta.ts";
import { ByteMap } from "../base/byte-map.ts";
import { type ByteString, copyOf } from "../base/byte-string.ts";
import { nameOfKey } from "../base/database-names.ts";

/** The names of the eviction policies. The position of a policy is its code in records. */
export const EVICTION_POLICIES = [
  "noeviction",
  "allkeys-lru",
  "allkeys-random",
  "volatile-lru",
  "volatile-random",
  "volatile-ttl",
  "allkeys-lfu",
  "volatile-lfu",
] as const;

const ORDERS = EVICTION_POLICIES.map((policy) => (["lru", "lfu"] as const).find((order) => policy.endsWith(order)));

/** Returns whether the eviction policy orders keys by `lru` or by `lfu`; undefined if it does not track the use of keys. */
export const useOrder = ({ evictionPolicy }: Meta): "lru" | "lfu" | undefined => ORDERS[evictionPolicy];

export interface KeyUse {
  /** Log time of the last use. */
  readonly at: Millis;
  /** The number of uses of the key as of the time `at`. Older uses count less: the number is halved every five minutes. */
  readonly count: number;
}

export const USES_MAX: number = 2 ** 24;
const HALF_LIFE_MS = 300_000;
const HALVINGS_MAX = 25;

/**
 * Returns how often a key has been used, as of the log time `time`. The count is halved every five minutes of log time, so that
 * recent uses count most.
 */
export function recentUses(use: KeyUse | undefined, time: Millis): number {
  if (use === undefined) return 0;
  const halvings = Math.floor(time / HALF_LIFE_MS) - Math.floor(use.at / HALF_LIFE_MS);
  return use.count >>> Math.min(halvings, HALVINGS_MAX);
}

export function afterUses(use: KeyUse | undefined, time: Millis, count: number): KeyUse {
  return { at: time, count: Math.min(USES_MAX, recentUses(use, time) + count) };
}

export interface KeyReads {
  readonly database: number;
  readonly key: ByteString;
  count: number;
}

/**
 * The maximum number of keys in one table of read counts (`ReadCounts`). Such a table collects reads until they are added to the
 * keys' usage statistics for the eviction policies `lru` and `lfu`. The limit bounds the memory that a replica needs until it
 * reports its counts to the log, and the work at the end of a commit.
 */
const COLLECTED_KEYS_MAX = 8192;
const PAGE = 64;

/**
 * Counts the reads of each key, for the eviction policies `lru` and `lfu`. While it has the maximum number of keys, it ignores
 * the reads of further keys. That loses little, because a key that is read often is likely to be added before the table is full.
 */
export class ReadCounts {
  readonly #reads = new ByteMap<KeyReads>();

  get size(): number {
    return this.#reads.size;
  }

  add(database: number, key: ByteString, count: number): void {
    const name = nameOfKey(database, key);
    const known = this.#reads.get(name);
    if (known !== undefined) known.count = Math.min(USES_MAX, known.count + count);
    else if (this.size < COLLECTED_KEYS_MAX) this.#reads.set(copyOf(name), { database, key: copyOf(key), count });
  }

  /**
   * Yields each key that was read with the number of its reads, in the order in which the keys were first read. A key is removed
   * from this object when it is yielded.
   */
  *take(): Generator<KeyReads, void> {
    for (const [name, reads] of this.#reads) {
      this.#reads.delete(name);
      yield reads;
    }
  }

  takePage(): readonly KeyReads[] {
    const page: KeyReads[] = [];
    for (const reads of this.take()) if (page.push(reads) === PAGE) break;
    return page;
  }
}
