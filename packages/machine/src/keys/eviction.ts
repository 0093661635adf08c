// Keeps keys and values below a limit, for clusters that are used as a cache.
//
// Each commit that exceeds the limit ends with the removal of keys. They are chosen from random samples, as in Redis, and the
// log seeds the random numbers: all replicas remove the same keys at the same point. key-uses.ts describes how reads count.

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

/** Keys from one place of a sample. */
const SAMPLE = 16;
const PLACES_MAX = 8;
/** At most this share of the candidates in a sample is removed. */
const REMOVED_SHARE = 1 / 4;
/** After so many samples without a key that may be removed, the data counts as full. */
const FAILURES_MAX = 64;
const POSITIONS = 2 ** 48;
/** A state without keys takes memory, too. With a limit below it, no command can add data. */
const EMPTY_BYTES = 64;

const excessBytes = (meta: Meta): number => EMPTY_BYTES + dataBytes(meta) - meta.dataBytesMax;
const exceedsLimit = (meta: Meta): boolean => excessBytes(meta) > 0;

/** Whether later commits will remove more keys. */
export function isEvicting(meta: Meta): boolean {
  return meta.dataBytesMax > 0 && meta.isFull === 0 && exceedsLimit(meta);
}

export interface EvictionLimits {
  /** The keys that a commit removes. */
  readonly keys: number;
  /** It removes up to this many while the data is larger than `bytesBefore`, because one large value can displace many keys. */
  readonly keysMax: number;
  readonly bytesBefore: number;
  /** The work for the derived indexes of the keys. */
  readonly indexSteps: number;
}

/** The eviction of one commit. */
export class Eviction {
  readonly #parts: EvictionParts;
  readonly #random: Random;
  readonly #limits: EvictionLimits;
  readonly #stepsEnd: number;
  #removed = 0;
  #failures = 0;

  constructor(parts: EvictionParts, random: Random, limits: EvictionLimits) {
    this.#parts = parts;
    this.#random = random;
    this.#limits = limits;
    this.#stepsEnd = parts.derivedIndexes.steps + limits.indexSteps;
  }

  get #policy(): Policy {
    return EVICTION_POLICIES[this.#parts.meta.evictionPolicy]!;
  }

  get #canRemove(): boolean {
    return this.#policy !== "noeviction" && this.#failures < FAILURES_MAX && dataBytes(this.#parts.meta) > 0;
  }

  get continues(): boolean {
    const [{ bytesBefore, keys, keysMax }, { derivedIndexes, meta }] = [this.#limits, this.#parts];
    if (!exceedsLimit(meta) || !this.#canRemove || derivedIndexes.steps >= this.#stepsEnd) return false;
    return this.#removed < (dataBytes(meta) > bytesBefore ? keysMax : keys);
  }

  /** Removes the best keys of one sample. */
  removeSome(): void {
    const parts = this.#parts;
    const { meta } = parts;
    parts.databases.select(chooseDatabase(meta, this.#random));
    const sample = rank(sampleKeys(parts, this.#random), this.#policy, meta.time);
    this.#failures = sample.length === 0 ? this.#failures + 1 : 0;
    for (const [key] of sample.slice(0, Math.ceil(sample.length * REMOVED_SHARE))) {
      if (!exceedsLimit(meta)) break;
      parts.derivedIndexes.transaction++;
      parts.keys.remove(key, "evicted");
      meta.evictedCount++;
      this.#removed++;
      if (parts.derivedIndexes.steps >= this.#stepsEnd) break;
    }
  }

  end(isSuspended: boolean): void {
    const { meta } = this.#parts;
    meta.isFull = exceedsLimit(meta) && (isSuspended || !this.#canRemove) ? 1 : 0;
  }
}

/** A larger database is chosen more often. */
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
 * Neighbours in the order of hashes are a random sample. If many keys must go, several places are sampled together: one place
 * alone can contain only keys that should stay.
 */
function sampleKeys({ keys, meta, derivedIndexes }: EvictionParts, random: Random): readonly Candidate[] {
  const excessKeys = (excessBytes(meta) * keys.count) / Math.max(1, meta.dataBytes);
  const places = Math.min(PLACES_MAX, Math.ceil(excessKeys / (SAMPLE * REMOVED_SHARE)));
  const sample = new ByteMap<KeyEntry>();
  for (let place = 0; place < places; place++) {
    const after = keys.walk(u48(random.below(POSITIONS)), SAMPLE).keys;
    const fromStart = after.length < SAMPLE ? keys.walk("", SAMPLE - after.length).keys : [];
    for (const [key, entry] of [...after, ...fromStart]) sample.set(key, entry);
  }
  // The entries of an output are no data, so their removal would make no room.
  return [...sample].filter(([key]) => !derivedIndexes.all.some(({ output }) => output?.key === key));
}

/** The keys that may be removed, the best first. */
function rank(sample: readonly Candidate[], policy: Policy, time: Millis): readonly Candidate[] {
  const onlyVolatile = policy.startsWith("volatile");
  const found = sample.filter(([, { type, expireAt }]) => !LEASES.has(type) && (expireAt !== 0 || !onlyVolatile));
  if (policy.endsWith("random")) return found;
  if (policy === "volatile-ttl") return found.toSorted(([, a], [, b]) => a.expireAt - b.expireAt);
  const uses = ({ use }: KeyEntry): number => (policy.endsWith("lfu") ? recentUses(use, time) : 0);
  const usedAt = ({ use }: KeyEntry): number => use?.at ?? 0;
  return found.toSorted(([, a], [, b]) => uses(a) - uses(b) || usedAt(a) - usedAt(b) || a.revision - b.revision);
}

/** Adds reads to the uses of their keys. */
export function applyReads(parts: EvictionParts, reads: readonly KeyReads[]): void {
  for (const { database, key, count } of reads)
    if (parts.tenants.exists(database)) parts.databases.visit(database, () => parts.keys.touch(key, count));
}
