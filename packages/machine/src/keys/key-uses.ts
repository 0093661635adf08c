// When and how often keys are used, for the eviction policies `lru` and `lfu`. Under other policies, nothing here runs.
//
// A write updates the use of its key at once. Reads are collected. Those in the log take effect at the end of their commit. Those
// of queries stay on their replica, until the replica reports them with EVICTION.TOUCH.
import type { Millis } from "@quorate/core";
import type { Meta } from "../accounts/meta.ts";
import { ByteMap } from "../base/byte-map.ts";
import { type ByteString, copyOf } from "../base/byte-string.ts";
import { nameOfKey } from "../base/database-names.ts";

/** The position of a policy is its code in records. */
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

/** Undefined if the policy needs no uses. */
export const useOrder = ({ evictionPolicy }: Meta): "lru" | "lfu" | undefined => ORDERS[evictionPolicy];

export interface KeyUse {
  /** Log time of the last use. */
  readonly at: Millis;
  /** The result of `recentUses` at that time. */
  readonly count: number;
}

export const USES_MAX: number = 2 ** 24;
const HALF_LIFE_MS = 300_000;
const HALVINGS_MAX = 25;

/** The number of uses, halved every five minutes of log time. */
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

/** Limits the memory of a replica between its reports, and the work at the end of a commit. */
const COLLECTED_KEYS_MAX = 8192;
const PAGE = 64;

/** Counts reads by key. While it is full, it ignores further keys. A key that is read often is likely to find room. */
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

  /** Removes each key that it returns, in the order of their first reads. */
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
