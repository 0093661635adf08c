// Keeps keys and values below a limit, for clusters that are used as a cache.
//
// Each commit that exceeds the limit ends with the removal of keys. Expired keys go first. Further keys are chosen from random
// samples, as in Redis, and the log seeds the random numbers: all replicas remove the same keys at the same point. key-uses.ts
// describes how reads count.

import type { Millis } from "@quorate/core";
import type { Budget } from "../accounts/budget.ts";
import type { Meta } from "../accounts/meta.ts";
import type { Tenants } from "../accounts/tenants.ts";
import { ByteMap } from "../base/byte-map.ts";
import type { ByteString } from "../base/byte-string.ts";
import { u48 } from "../base/packing.ts";
import { Random } from "../base/random.ts";
import { type Databases, dataBytes } from "./databases.ts";
import type { DerivedIndexes } from "./derived-indexes.ts";
import type { KeyEntry } from "./headers.ts";
import { EVICTION_POLICIES, type KeyReads, recentUses } from "./key-uses.ts";
import { type Keyspace, LEASES } from "./keyspace.ts";
import { reservationOf } from "./reservations.ts";

type Policy = (typeof EVICTION_POLICIES)[number];

type Candidate = readonly [key: ByteString, entry: KeyEntry];

interface EvictionParts {
  readonly budget: Budget;
  readonly databases: Databases;
  readonly keys: Keyspace;
  readonly meta: Meta;
  readonly derivedIndexes: DerivedIndexes;
  readonly tenants: Tenants;
}

/** The number of consecutive keys that eviction reads at one random position of a database, as candidates. */
const SAMPLE = 16;
const PLACES_MAX = 8;
/**
 * Eviction reads a random sample of keys, and evicts the best candidates in it. This is the largest fraction of a sample's
 * candidates that it evicts.
 */
const REMOVED_SHARE = 1 / 4;
/**
 * The number of consecutive random samples without a key that may be evicted, after which eviction gives up. Commands that add
 * data are then refused.
 */
const FAILURES_MAX = 64;
/** The steps for deleting an evicted key at a random place of the store, which its writes do not cover. */
const EVICTED_STEPS = 20;
/** The steps of one evicted key, including its part of the sample. */
const STEPS_PER_KEY = 80;
const POSITIONS = 2 ** 48;
/** The size with which a state without keys counts against `maxmemory`. With a limit below it, no command can add data. */
const EMPTY_BYTES = 64;

/** Whether the data are larger than `maxmemory`. The caller must check that this limit is set. */
export const exceedsLimit = (meta: Meta): boolean => EMPTY_BYTES + dataBytes(meta) > meta.dataBytesMax;

/** Whether the data exceed `maxmemory` and can be evicted, so that later commits will remove more keys. */
export function isEvicting(meta: Meta): boolean {
  return meta.dataBytesMax > 0 && meta.isFull === 0 && exceedsLimit(meta);
}

/** Returns the size of the data that just fit into `maxmemory`; `Infinity` if there is no such limit. */
export const fittingBytes = (meta: Meta): number =>
  meta.dataBytesMax === 0 ? Infinity : meta.dataBytesMax - EMPTY_BYTES;

/** Chooses and evicts keys during one commit. */
export class Eviction {
  readonly #parts: EvictionParts;
  readonly #seed: string;
  #random: Random | undefined;
  /** The consecutive samples of this commit without a candidate. Each commit tries again, even if earlier ones have given up. */
  #failures = 0;
  /**
   * The databases that further samples avoid. The keys that eviction spares can have most of the bytes, so the samples could
   * otherwise all miss the databases that have candidates. One sample is enough to avoid a database if it has seen all keys, or if
   * half of the tries have failed. Avoiding a large database earlier would shift its evictions to the small ones.
   */
  readonly #exhausted = new Set<number>();

  constructor(parts: EvictionParts, seed: string) {
    this.#parts = parts;
    this.#seed = seed;
  }

  get #policy(): Policy {
    return EVICTION_POLICIES[this.#parts.meta.evictionPolicy]!;
  }

  /** Whether this commit should read another sample. */
  get mayTry(): boolean {
    const { meta } = this.#parts;
    if (meta.isImporting !== 0) return false;
    return this.#policy !== "noeviction" && this.#failures < FAILURES_MAX && dataBytes(meta) > 0;
  }

  /** Whether no key can be evicted, as far as the samples of this commit and of earlier ones show. */
  get hasGivenUp(): boolean {
    return !this.mayTry || this.#parts.meta.evictionFailures >= FAILURES_MAX;
  }

  /** Evicts the best candidates of one random sample of keys, until the data have shrunk to `untilBytes` or the steps are used. */
  removeSome(untilBytes: number, stepsMax: number): void {
    const parts = this.#parts;
    const { budget, databases, derivedIndexes, keys, meta } = parts;
    const random = (this.#random ??= new Random(this.#seed));
    databases.select(chooseDatabase(meta, random, this.#exhausted));
    const excessKeys = ((dataBytes(meta) - untilBytes) * keys.count) / Math.max(1, meta.dataBytes);
    const wanted = Math.min(stepsMax / STEPS_PER_KEY, excessKeys);
    const sample = rank(sampleKeys(parts, random, wanted), this.#policy, meta.time);
    this.#failures = sample.length === 0 ? this.#failures + 1 : 0;
    if (sample.length > 0) this.#exhausted.clear();
    else if (keys.count <= SAMPLE || this.#failures > FAILURES_MAX / 2) this.#exhausted.add(meta.database);
    meta.evictionFailures = sample.length === 0 ? Math.min(FAILURES_MAX, meta.evictionFailures + 1) : 0;
    const stepsEnd = budget.stepsLeft - stepsMax;
    for (const [key] of sample.slice(0, Math.ceil(sample.length * REMOVED_SHARE))) {
      derivedIndexes.transaction++;
      budget.step(EVICTED_STEPS);
      keys.remove(key, "evicted");
      meta.evictedCount++;
      if (!exceedsLimit(meta) || budget.stepsLeft <= stepsEnd) break;
    }
  }
}

/** Chooses a random database to evict from, with a probability in proportion to its size. It avoids those in `exhausted`. */
function chooseDatabase(meta: Meta, random: Random, exhausted: ReadonlySet<number>): number {
  const all = [[meta.database, meta] as const, ...meta.databases.all].toSorted(([a], [b]) => a - b);
  const others = all.filter(([database, { dataBytes: bytes }]) => bytes > 0 && !exhausted.has(database));
  const databases = others.length > 0 ? others : all;
  let position = random.below(databases.reduce((sum, [, { dataBytes: bytes }]) => sum + bytes, 0));
  for (const [database, { dataBytes: bytes }] of databases) {
    if (position < bytes) return database;
    position -= bytes;
  }
  return 0;
}

/**
 * Returns a random sample of the selected database's keys, except reserved ones. Keys are stored in the order of their
 * hashes, so consecutive keys at a random position form such a sample. If many keys must be evicted, the sample combines several
 * positions, because the keys at a single position may all be ones that the eviction policy would rather keep. `wanted` is
 * the number of keys that this turn should evict, so that a turn with few steps reads a small sample.
 */
function sampleKeys({ keys }: EvictionParts, random: Random, wanted: number): readonly Candidate[] {
  const places = Math.min(PLACES_MAX, Math.ceil(wanted / (SAMPLE * REMOVED_SHARE)));
  const sample = new ByteMap<KeyEntry>();
  for (let place = 0; place < places; place++) {
    const after = keys.walk(u48(random.below(POSITIONS)), SAMPLE).keys;
    const fromStart = after.length < SAMPLE ? keys.walk("", SAMPLE - after.length).keys : [];
    for (const [key, entry] of [...after, ...fromStart]) sample.set(key, entry);
  }
  return [...sample].filter(([key]) => reservationOf(keys.reservations, key) === undefined);
}

/** Returns the keys of a sample that the policy may evict, the best candidate first. */
function rank(sample: readonly Candidate[], policy: Policy, time: Millis): readonly Candidate[] {
  const onlyVolatile = policy.startsWith("volatile");
  const found = sample.filter(([, { type, expireAt }]) => !LEASES.has(type) && (expireAt !== 0 || !onlyVolatile));
  if (policy.endsWith("random")) return found;
  if (policy === "volatile-ttl") return found.toSorted(([, a], [, b]) => a.expireAt - b.expireAt);
  const uses = ({ use }: KeyEntry): number => (policy.endsWith("lfu") ? recentUses(use, time) : 0);
  const usedAt = ({ use }: KeyEntry): number => use?.at ?? 0;
  return found.toSorted(([, a], [, b]) => uses(a) - uses(b) || usedAt(a) - usedAt(b) || a.revision - b.revision);
}

/**
 * Updates the usage statistics of keys, on which the eviction policies `lru` and `lfu` are based. Each item of `reads` names a
 * key, and says how often it was read.
 */
export function applyReads(parts: EvictionParts, reads: readonly KeyReads[]): void {
  for (const { database, key, count } of reads)
    if (parts.tenants.exists(database)) parts.databases.visit(database, () => parts.keys.touch(key, count));
}
