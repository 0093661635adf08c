// Keeps keys and values below a limit, for clusters that are used as a cache.
//
// Each commit that exceeds the limit ends with the removal of keys. Expired keys go first. Further keys are chosen from random
// samples, as in Redis, and the log seeds the random numbers: all replicas remove the same keys at the same point. key-uses.ts
// describes how reads count.

import type { Millis } from "@quorate/core";
import type { Meta } from "../accounts/meta.ts";
import type { Tenants } from "../accounts/tenants.ts";
import { ByteMap } from "../base/byte-map.ts";
import type { ByteString } from "../base/byte-string.ts";
import { u48 } from "../base/packing.ts";
import type { Random } from "../base/random.ts";
import { type Databases, dataBytes } from "./databases.ts";
import type { DerivedIndexes } from "./derived-indexes.ts";
import type { KeyEntry } from "./headers.ts";
import { EVICTION_POLICIES, type KeyReads, recentUses } from "./key-uses.ts";
import { type Keyspace, LEASES } from "./keyspace.ts";

type Policy = (typeof EVICTION_POLICIES)[number];

type Candidate = readonly [key: ByteString, entry: KeyEntry];

interface EvictionParts {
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
const POSITIONS = 2 ** 48;
/** The size with which a state without keys counts against `maxmemory`. With a limit below it, no command can add data. */
const EMPTY_BYTES = 64;

/** Whether the data are larger than `maxmemory`. The caller must check that this limit is set. */
export const exceedsLimit = (meta: Meta): boolean => EMPTY_BYTES + dataBytes(meta) > meta.dataBytesMax;

/** Whether the data exceed `maxmemory` and can be evicted, so that later commits will remove more keys. */
export function isEvicting(meta: Meta): boolean {
  return meta.dataBytesMax > 0 && meta.isFull === 0 && exceedsLimit(meta);
}

/**
 * An amount of eviction work: the number of keys to evict, and the steps for updating the derived indexes that cover those keys.
 */
interface EvictionWork {
  readonly keys: number;
  readonly indexSteps: number;
}

export interface EvictionLimits {
  /** The total size of all keys and values before the commit. */
  readonly bytesBefore: number;
  /**
   * The limit on the eviction work with which a commit makes room for the data that it has added itself. It applies while the
   * data are larger than before the commit, and is meant to let the commit evict as many bytes as it has added. Eviction then
   * keeps up even if one large value displaces many small keys, or if the displaced keys are expensive to remove because a
   * derived index covers them.
   */
  readonly caused: EvictionWork;
  /**
   * The most eviction work that the commit may do to remove data that exceeded `maxmemory` already before the commit, for example
   * because `maxmemory` was lowered.
   */
  readonly share: EvictionWork;
}

/** Evicts keys at the end of one commit, until the data is within `maxmemory` or the commit's limit for this work is reached. */
export class Eviction {
  readonly #parts: EvictionParts;
  readonly #random: Random;
  readonly #limits: EvictionLimits;
  /** Which of the two limits applies. Each has its own counts, so that large writes do not use up the share. */
  #phase: "caused" | "share";
  /** The number of evicted keys, and of expired keys and fields, that were removed in this phase. */
  #removed = 0;
  /**
   * The total steps that had been spent on updating derived indexes when this phase began. Evicting a key can update such
   * indexes, and the increase of the total shows how many steps the eviction has caused in this way.
   */
  #stepsBefore: number;
  #failures = 0;

  constructor(parts: EvictionParts, random: Random, limits: EvictionLimits) {
    this.#parts = parts;
    this.#random = random;
    this.#limits = limits;
    this.#phase = dataBytes(parts.meta) > limits.bytesBefore ? "caused" : "share";
    this.#stepsBefore = parts.derivedIndexes.steps;
  }

  get #policy(): Policy {
    return EVICTION_POLICIES[this.#parts.meta.evictionPolicy]!;
  }

  get #canRemove(): boolean {
    return this.#policy !== "noeviction" && this.#failures < FAILURES_MAX && dataBytes(this.#parts.meta) > 0;
  }

  get #limit(): EvictionWork {
    return this.#limits[this.#phase];
  }

  /** The number of keys and fields that were removed under the limit `share`. */
  get removedInShare(): number {
    return this.#phase === "share" ? this.#removed : 0;
  }

  /** Records that keys or fields were removed, and begins the share if the commit has now made room for its own data. */
  countRemoved(count: number): void {
    const { derivedIndexes, meta } = this.#parts;
    this.#removed += count;
    if (this.#phase === "share" || dataBytes(meta) > this.#limits.bytesBefore) return;
    this.#phase = "share";
    this.#removed = 0;
    this.#stepsBefore = derivedIndexes.steps;
  }

  get #hasIndexSteps(): boolean {
    return this.#parts.derivedIndexes.steps - this.#stepsBefore < this.#limit.indexSteps;
  }

  /**
   * The next portion of the work, or undefined if the data fit or the commit's limit is reached. The portion ends when the
   * data have shrunk to `untilBytes`, because another limit applies from then on.
   */
  get portion(): (EvictionWork & { readonly untilBytes: number }) | undefined {
    const { meta, derivedIndexes } = this.#parts;
    const [bytes, { bytesBefore }] = [dataBytes(meta), this.#limits];
    const untilBytes = Math.max(meta.dataBytesMax - EMPTY_BYTES, this.#phase === "caused" ? bytesBefore : 0);
    const keys = this.#limit.keys - this.#removed;
    const indexSteps = this.#limit.indexSteps - (derivedIndexes.steps - this.#stepsBefore);
    return bytes > untilBytes && keys > 0 && indexSteps > 0 ? { keys, indexSteps, untilBytes } : undefined;
  }

  get continues(): boolean {
    return this.#canRemove && this.portion !== undefined;
  }

  /** Evicts the best candidates of one random sample of keys. */
  removeSome(): void {
    const parts = this.#parts;
    const { meta } = parts;
    parts.databases.select(chooseDatabase(meta, this.#random));
    const { keys, untilBytes } = this.portion!;
    const excessKeys = ((dataBytes(meta) - untilBytes) * parts.keys.count) / Math.max(1, meta.dataBytes);
    const sample = rank(sampleKeys(parts, this.#random, Math.min(keys, excessKeys)), this.#policy, meta.time);
    this.#failures = sample.length === 0 ? this.#failures + 1 : 0;
    for (const [key] of sample.slice(0, Math.ceil(sample.length * REMOVED_SHARE))) {
      if (!exceedsLimit(meta)) break;
      parts.derivedIndexes.transaction++;
      parts.keys.remove(key, "evicted");
      meta.evictedCount++;
      this.countRemoved(1);
      if (!this.#hasIndexSteps) break;
    }
  }

  end(isSuspended: boolean): void {
    const { meta } = this.#parts;
    meta.isFull = exceedsLimit(meta) && (isSuspended || !this.#canRemove) ? 1 : 0;
  }
}

/** Chooses a random database to evict from, with a probability in proportion to its size. */
function chooseDatabase(meta: Meta, random: Random): number {
  let position = random.below(dataBytes(meta));
  const databases = [[meta.database, meta] as const, ...meta.databases.all].toSorted(([a], [b]) => a - b);
  for (const [database, { dataBytes: bytes }] of databases) {
    if (position < bytes) return database;
    position -= bytes;
  }
  return 0;
}

/**
 * Returns a random sample of the selected database's keys, from which eviction chooses. Keys are stored in the order of their
 * hashes, so consecutive keys at a random position form such a sample. If many keys must be evicted, the sample combines several
 * positions, because the keys at a single position may all be ones that the eviction policy would rather keep. `wanted` is
 * the number of keys that this commit should still evict, so that a commit with a small share reads a small sample.
 */
function sampleKeys({ keys, derivedIndexes }: EvictionParts, random: Random, wanted: number): readonly Candidate[] {
  const places = Math.min(PLACES_MAX, Math.ceil(wanted / (SAMPLE * REMOVED_SHARE)));
  const sample = new ByteMap<KeyEntry>();
  for (let place = 0; place < places; place++) {
    const after = keys.walk(u48(random.below(POSITIONS)), SAMPLE).keys;
    const fromStart = after.length < SAMPLE ? keys.walk("", SAMPLE - after.length).keys : [];
    for (const [key, entry] of [...after, ...fromStart]) sample.set(key, entry);
  }
  // The output of a change capture does not count as data, so evicting it would make no room.
  return [...sample].filter(([key]) => !derivedIndexes.all.some(({ output }) => output?.key === key));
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
